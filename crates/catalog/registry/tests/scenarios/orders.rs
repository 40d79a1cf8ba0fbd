//! Tests orders: the cost of fault-free runs, small searches, and bugs that must be found.

use crate::{breaks, calm_case, effects, finds, holds_with_few, ms, run_ok};
use explorer::Scenario;
use node::NodeId;
use protocols::orders::{Config, Locks, Op, Order, Role};
use scenarios::orders::{lock_only, locked, saga, tcc, undo_in_memory, without_rows};
use world::{Call, Case, EventKind};

const ORCHESTRATOR: NodeId = NodeId(0);
const STOCK: NodeId = NodeId(1);
const PAYMENT: NodeId = NodeId(2);
const SHIPPING: NodeId = NodeId(3);

/// Builds a fault-free case with this much stock and this many coins.
fn calm(stock: u32, coins: u32) -> Case<Op, Config> {
    let order = Order { number: 1, customer: 0, item: 0, quantity: 2 };
    let roles = [(Role::Orchestrator, 0), (Role::Stock, stock), (Role::Payment, coins)];
    let nodes = roles.into_iter().chain([(Role::Shipping, 0)]).map(|(role, opening)| Config {
        role,
        stock: STOCK,
        payment: PAYMENT,
        shipping: SHIPPING,
        opening,
        resend: ms(50),
        patience: ms(100),
        locks: None,
    });
    calm_case(
        "orders_saga",
        nodes.collect(),
        vec![Call { id: 0, at: ms(1), client: 0, to: ORCHESTRATOR, op: Op::Place { order } }],
    )
}

/// Asserts the saga's sends and log writes, in order.
#[track_caller]
fn costs(case: &Case<Op, Config>, expected: &[(NodeId, EventKind, &str)]) {
    paid(&saga(), case, expected);
}

#[track_caller]
fn paid<S: Scenario>(
    scenario: &S,
    case: &explorer::CaseFor<S>,
    expected: &[(NodeId, EventKind, &str)],
) {
    let (_, record) = run_ok(scenario, case);
    assert_eq!(effects(&record.events), expected);
}

/// Returns the effects of one call to the service `to`, including the response. If `before` is not
/// empty, the list starts with the orchestrator forcing a record of that name.
fn call(
    to: NodeId,
    before: &'static str,
    names: [&'static str; 3],
) -> Vec<(NodeId, EventKind, &'static str)> {
    let [call, record, answer] = names;
    let mut paid = vec![(ORCHESTRATOR, EventKind::Force, before)];
    paid.retain(|_| !before.is_empty());
    paid.push((ORCHESTRATOR, EventKind::Send, call));
    paid.push((to, EventKind::Force, record));
    paid.push((to, EventKind::Send, answer));
    paid
}

const DO: [&str; 3] = ["Do", "Did", "Did"];
const COMPENSATE: [&str; 3] = ["Compensate", "Undid", "Compensated"];

/// The orchestrator forces `Started`, then `Done` after each of the four steps. Each step also
/// takes 2 messages and 1 forced write at its service.
#[test]
fn a_completed_order_costs_8_messages_and_9_forces() {
    let end = vec![(ORCHESTRATOR, EventKind::Force, "Done")];
    let paid = [
        call(STOCK, "Started", DO),
        call(PAYMENT, "Done", DO),
        call(STOCK, "Done", DO),
        call(SHIPPING, "Done", DO),
        end,
    ];
    costs(&calm(2, 2), &paid.concat());
}

/// The final `Ended` record is not forced.
#[test]
fn a_refused_charge_costs_6_messages_and_6_forces() {
    let end = vec![(ORCHESTRATOR, EventKind::Persist, "Ended")];
    let paid = [
        call(STOCK, "Started", DO),
        call(PAYMENT, "Done", DO),
        call(STOCK, "Aborted", COMPENSATE),
        end,
    ];
    costs(&calm(2, 1), &paid.concat());
}

#[test]
fn an_order_that_is_sold_out_costs_2_messages_and_3_forces() {
    let end = vec![(ORCHESTRATOR, EventKind::Force, "Aborted")];
    costs(&calm(1, 2), &[call(STOCK, "Started", DO), end].concat());
}

const WORKER: NodeId = NodeId(4);

/// Like [`calm`], but with a lock server instead of the orchestrator, and two workers.
fn calm_under_a_lock(stock: u32, coins: u32) -> Case<Op, Config> {
    let mut case = calm(stock, coins);
    let locks = Locks {
        server: ORCHESTRATOR,
        workers: vec![WORKER, NodeId(5)],
        ttl: ms(300),
        drift_ppm: 50_000,
    };
    case.scenario = "orders_lock".into();
    case.nodes[0].role = Role::LockServer;
    case.nodes.iter_mut().for_each(|config| config.locks = Some(locks.clone()));
    let worker = Config { role: Role::Worker, ..case.nodes[0].clone() };
    case.nodes.extend([worker.clone(), worker]);
    case.calls[0].to = WORKER;
    case
}

/// Returns the effects of a worker's call: the request, the forced write at node `at`, and the
/// response.
fn under_a_lock(at: NodeId, names: [&'static str; 3]) -> Vec<(NodeId, EventKind, &'static str)> {
    let [call, record, answer] = names;
    vec![
        (WORKER, EventKind::Send, call),
        (at, EventKind::Force, record),
        (at, EventKind::Send, answer),
    ]
}

const WRITE: [&str; 3] = ["Write", "Wrote", "State"];

fn release() -> Vec<(NodeId, EventKind, &'static str)> {
    vec![(WORKER, EventKind::Send, "Lock"), (ORCHESTRATOR, EventKind::Persist, "Lock")]
}

/// The acquire, the read, the three writes and the three steps each take 2 messages and 1 forced
/// write. The release takes 1 message and is not forced.
#[test]
fn an_order_under_a_lock_costs_17_messages_and_8_forces() {
    let expected = [
        under_a_lock(ORCHESTRATOR, ["Lock", "Lock", "Lock"]),
        under_a_lock(SHIPPING, ["Read", "Token", "State"]),
        under_a_lock(SHIPPING, WRITE),
        under_a_lock(STOCK, DO),
        under_a_lock(PAYMENT, DO),
        under_a_lock(SHIPPING, WRITE),
        under_a_lock(STOCK, DO),
        under_a_lock(SHIPPING, WRITE),
        release(),
    ];
    paid(&locked(), &calm_under_a_lock(2, 2), &expected.concat());
}

#[test]
fn a_refused_charge_under_a_lock_costs_15_messages_and_7_forces() {
    let expected = [
        under_a_lock(ORCHESTRATOR, ["Lock", "Lock", "Lock"]),
        under_a_lock(SHIPPING, ["Read", "Token", "State"]),
        under_a_lock(SHIPPING, WRITE),
        under_a_lock(STOCK, DO),
        under_a_lock(PAYMENT, DO),
        under_a_lock(STOCK, ["Undo", "Undid", "Undone"]),
        under_a_lock(SHIPPING, WRITE),
        release(),
    ];
    paid(&locked(), &calm_under_a_lock(2, 1), &expected.concat());
}

const BRANCHES: [NodeId; 3] = [STOCK, PAYMENT, SHIPPING];

/// Returns the effects of the coordinator forcing `record` and then calling every branch.
fn told(record: &'static str) -> Vec<(NodeId, EventKind, &'static str)> {
    let calls = BRANCHES.map(|_| (ORCHESTRATOR, EventKind::Send, "Call"));
    [vec![(ORCHESTRATOR, EventKind::Force, record)], calls.to_vec()].concat()
}

/// Returns each branch's forced write and response. A branch that refuses writes nothing.
fn done(refuses: Option<NodeId>) -> Vec<(NodeId, EventKind, &'static str)> {
    let mut done = Vec::new();
    for node in BRANCHES {
        done.extend([(node, EventKind::Force, "Called"), (node, EventKind::Send, "Called")]);
    }
    done.retain(|(node, what, _)| refuses != Some(*node) || *what == EventKind::Send);
    done
}

/// An order takes 12 messages, 2 forced writes at the coordinator and 2 at each branch. `Ended` is
/// not forced, and a refusal saves one forced write.
#[test]
fn cost_of_an_order_by_try_confirm_cancel() {
    for (stock, refuses) in [(2, None), (1, Some(STOCK))] {
        let end = vec![(ORCHESTRATOR, EventKind::Persist, "Ended")];
        let expected = [told("Started"), done(refuses), told("Decided"), done(None), end];
        let case = Case { scenario: "orders_tcc".into(), ..calm(stock, 2) };
        paid(&tcc(), &case, &expected.concat());
    }
}

small_campaigns!(saga(), tcc(), locked());

#[test]
#[ignore = "slow"]
fn a_few_faults_do_not_break_it() {
    holds_with_few(&saga());
    holds_with_few(&locked());
}

#[test]
#[ignore = "slow"]
fn planted_bugs_are_found_by_the_property_that_they_break() {
    for (mutant, signature) in [
        ("send_before_force(Started)", "conservation / leaked reservation"),
        ("send_before_force(Did)", "idempotency / effect lost"),
        ("lose_on_restart", "conservation / leaked reservation"),
        ("forget_timer(Call)", "progress / order never ends"),
    ] {
        finds(&saga(), mutant, signature);
    }
}

#[test]
#[ignore = "slow"]
fn undo_in_memory_is_found_and_shrunk() {
    let errors = ["conservation / leaked reservation", "conservation / reserved twice"];
    breaks(&undo_in_memory(), 1_000, &errors, (4, 3));
}

/// Without deduplication, a duplicate call runs twice, and a delayed one runs too late.
#[test]
fn calls_without_rows_are_found_and_shrunk() {
    breaks(&without_rows(), 100, &["conservation / more than reserved"], (2, 0));
}

/// If the lease expires in the middle of an order, either the order's steps run again or the order
/// is never finished.
#[test]
#[ignore = "slow"]
fn a_lock_alone_is_found_and_shrunk() {
    let errors = ["conservation / reserved twice", "conservation / leaked reservation"];
    breaks(&lock_only(), 1_000, &errors, (4, 3));
}

#[test]
#[ignore = "slow"]
fn planted_bugs_under_a_lock_are_found() {
    for (mutant, signature) in [
        ("send_before_force(Did)", "conservation / paid without reservation"),
        ("forget_timer(Left)", "progress / order never ends"),
    ] {
        finds(&locked(), mutant, signature);
    }
}
