//! Tests orders over two-phase commit: the cost of fault-free runs, a small search, and bugs that
//! must be found.

use crate::{
    breaks, calls, calm_case, campaign, costs, holds, holds_with_few, ms, paid, planted, run_ok,
    signatures,
};
use node::NodeId;
use protocols::commit::{Config, Op};
use scenarios::orders_2pc::{cancel, cluster, forgetful, orders_2pc, place, report};
use world::Case;

/// Builds a fault-free case with one client and sequential calls.
fn calm(ops: &[Op]) -> Case<Op, Config> {
    let timing = Config {
        vote_timeout: ms(400),
        work_timeout: ms(400),
        compact_after: 1000,
        ..Config::default()
    };
    let calls = calls(NodeId(0), ms(1_000), ms(1_000), ops);
    Case {
        heal_at: ms(5_000),
        end_at: ms(20_000),
        ..calm_case("orders_2pc", cluster(1, &timing), calls)
    }
}

#[track_caller]
fn calm_costs(ops: &[Op], expected: &[(&str, usize)]) {
    let (_, record) = run_ok(&orders_2pc(), &calm(ops));
    // Skip time 0, when the nodes write their initial state.
    let servers = record.events.iter().filter(|event| event.node < NodeId(4) && event.at > 0);
    assert_eq!(paid(servers), costs(expected));
}

/// With three participants, the execution round takes 6 messages, and the commit takes 12 starting
/// at `Prepare`. The coordinator forces its log once, and each participant twice.
#[test]
fn an_order_costs_18_messages_and_7_forces() {
    let expected = [
        ("force Commit", 1),
        ("force Committed", 3),
        ("force Prepared", 3),
        ("persist End", 1),
        ("send Ack", 3),
        ("send Decision", 3),
        ("send Done", 3),
        ("send Prepare", 3),
        ("send Vote", 3),
        ("send Work", 3),
    ];
    calm_costs(&[place(0)], &expected);
}

/// A report is read-only, so it needs no second phase.
#[test]
fn a_report_costs_12_messages_and_no_force() {
    let expected = [("send Done", 3), ("send Prepare", 3), ("send Vote", 3), ("send Work", 3)];
    calm_costs(&[report()], &expected);
}

#[test]
#[ignore = "slow"]
fn a_small_campaign_holds() {
    holds(&orders_2pc());
    holds_with_few(&orders_2pc());
}

/// A finished order can be neither placed again nor cancelled.
#[test]
fn an_order_ends_once() {
    let ops = [place(0), cancel(0), place(0), cancel(1), place(1), report()];
    let (_, record) = run_ok(&orders_2pc(), &calm(&ops));
    let told = |what: &str| {
        let told = |text: &str| text.starts_with(what);
        record.events.iter().filter(|event| event.node == NodeId(0) && told(&event.text)).count()
    };
    assert_eq!((told("Ok(Committed"), told("Fail(")), (3, 3));
}

#[test]
#[ignore = "slow"]
fn a_part_of_an_order_is_found() {
    let found = signatures(&campaign(&orders_2pc(), 1_000, planted("lose_on_restart")));
    assert!(found.iter().any(|found| found == "orders / partial order"), "{found:?}");
}

/// No fault is needed: when an item is sold out, the other participants keep their reservations.
#[test]
fn who_is_not_told_of_a_refusal_waits_forever() {
    breaks(&forgetful(), 100, &["progress / in doubt"], (2, 0));
}
