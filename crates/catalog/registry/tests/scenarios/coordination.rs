//! Tests coordination: the cost of fault-free runs, a small search, and bugs that must be found.

use crate::{calls, calm_case, campaign, costs, ms, paid, run_ok, signatures};
use explorer::CaseOptions;
use node::NodeId;
use protocols::commit::Outcome;
use protocols::coordination::{Config, Op, Role};
use protocols::replicated;
use scenarios::coordination::{coordination, plain_nodes, without_sync};
use world::case::Case;

/// Builds a case with three servers, a store and a worker. Messages take 1 ms. Calls are 300 ms
/// apart, starting after a leader is elected.
fn case(ops: &[Op]) -> Case<Op, Config> {
    let ensemble = replicated::Config {
        members: (0..3).map(NodeId).collect(),
        election: ms(60),
        heartbeat: ms(20),
        batch: 8,
        compact_after: 0,
    };
    let nodes = [Role::Server, Role::Server, Role::Server, Role::Store, Role::Worker];
    let nodes = nodes.map(|role| Config {
        role,
        store: NodeId(3),
        session: ms(400),
        resend: ms(100),
        work: ms(10),
        ephemeral: true,
        sync: true,
        ensemble: ensemble.clone(),
    });
    calm_case("coordination", nodes.to_vec(), calls(NodeId(4), ms(300), ms(300), ops))
}

/// Asserts the cost of the last operation, excluding Raft traffic and pings.
#[track_caller]
fn last_costs(ops: &[Op], expected: &[(&str, usize)]) {
    let (_, record) = run_ok(&coordination(), &case(ops));
    let begun = ms(300) * ops.len() as u32;
    let last = record.events.iter().filter(|event| u128::from(event.at) >= begun.as_nanos());
    let mut paid = paid(last);
    paid.retain(|what, _| !["Ensemble", "Ping", "Pong"].iter().any(|noise| what.ends_with(noise)));
    assert_eq!(paid, costs(expected));
}

#[test]
fn cost_of_fault_free_operations() {
    let swap = |value| Op::Swap { item: 0, value };
    let (transaction, outcome) = (0, Outcome::Commit);
    let [decide, inquire] = [Op::Decide { transaction, outcome }, Op::Inquire { transaction }];
    let (command, answered) = (("send Command", 1), ("send Answered", 1));
    let (look, seen) = (("send Look", 1), ("send Seen", 1));
    let lock = [
        ("send Command", 2),
        ("send Answered", 2),
        look,
        seen,
        ("send Access", 2),
        ("send Holds", 1),
        ("send Written", 1),
        ("force Accessed", 2),
    ];
    last_costs(&[swap(1), swap(2)], &lock);
    last_costs(&[swap(1), decide], &[command, answered]);
    last_costs(&[decide, inquire], &[command, answered, look, seen]);
}

small_campaigns!(coordination());

/// The read goes to a follower that has not learned the decision yet. The case is not shrunk here,
/// since that is slow.
#[test]
#[ignore = "slow"]
fn a_decision_that_is_read_without_a_sync_is_missed() {
    let found = signatures(&campaign(&without_sync(), 1_000, CaseOptions::default()));
    assert_eq!(found, ["linearizable / not linearizable"]);
}

/// A worker dies while holding the lock, and its non-ephemeral znode blocks all others.
#[test]
#[ignore = "slow"]
fn a_plain_node_is_held_forever() {
    let found = signatures(&campaign(&plain_nodes(), 100, CaseOptions::default()));
    assert!(found.iter().any(|found| found == "progress / lock never free"), "{found:?}");
}
