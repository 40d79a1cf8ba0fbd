//! Tests inventory protocols: the cost of fault-free runs, small searches, and bugs that must be
//! found.

use crate::{breaks, calls, calm_case, effects, holds, ms, run_ok};
use node::NodeId;
use protocols::stock::{Config, Item, Op, Role};
use scenarios::stock::{by_value, get_set, optimistic, pooled, row_lock, watch, without_exec};
use world::{Case, EventKind};

const STORE: NodeId = NodeId(0);
const WORKER: NodeId = NodeId(1);

/// Builds a case with a store and two workers. Messages take 1 ms, and calls are 100 ms apart.
fn case(scenario: &str, ops: &[Op]) -> Case<Op, Config> {
    let roles = [Role::Store, Role::Worker, Role::Worker];
    let nodes = roles.map(|role| Config {
        role,
        store: STORE,
        think: ms(1),
        patience: ms(50),
        backoff: ms(5),
        attempts: 4,
    });
    calm_case(scenario, nodes.to_vec(), calls(WORKER, ms(0), ms(100), ops))
}

/// Without a conflict, a sale takes 4 messages and 1 forced write.
#[test]
fn cost_of_a_fault_free_sale() {
    let (_, record) = run_ok(&optimistic(), &case("optimistic", &[Op::Sell { item: Item(0) }]));
    let expected = [
        (WORKER, EventKind::Send, "Read"),
        (STORE, EventKind::Send, "Row"),
        (WORKER, EventKind::Send, "Update"),
        (STORE, EventKind::Force, "Updated"),
        (STORE, EventKind::Send, "Done"),
    ];
    assert_eq!(effects(&record.events), expected);
}

/// A read takes 2 messages.
#[test]
fn cost_of_a_fault_free_look() {
    let (_, record) = run_ok(&optimistic(), &case("optimistic", &[Op::Look { item: Item(0) }]));
    let expected = [(WORKER, EventKind::Send, "Read"), (STORE, EventKind::Send, "Row")];
    assert_eq!(effects(&record.events), expected);
}

/// Open, read and execute are round trips, and close is one message: 7 messages and 1 forced write.
#[test]
fn cost_of_a_fault_free_sale_under_watch() {
    let (_, record) = run_ok(&watch(), &case("watch", &[Op::Sell { item: Item(0) }]));
    let expected = [
        (WORKER, EventKind::Send, "Open"),
        (STORE, EventKind::Send, "Opened"),
        (WORKER, EventKind::Send, "Pipeline"),
        (STORE, EventKind::Send, "Replies"),
        (WORKER, EventKind::Send, "Pipeline"),
        (STORE, EventKind::Force, "Executed"),
        (STORE, EventKind::Send, "Replies"),
        (WORKER, EventKind::Send, "Close"),
    ];
    assert_eq!(effects(&record.events), expected);
}

/// Open, lock, update and commit are round trips, and close is one message: 9 messages and 1 forced
/// write.
#[test]
fn cost_of_a_fault_free_sale_under_a_row_lock() {
    let (_, record) = run_ok(&row_lock(), &case("row_lock", &[Op::Sell { item: Item(0) }]));
    let expected = [
        (WORKER, EventKind::Send, "Open"),
        (STORE, EventKind::Send, "Opened"),
        (WORKER, EventKind::Send, "Run"),
        (STORE, EventKind::Send, "Ran"),
        (WORKER, EventKind::Send, "Run"),
        (STORE, EventKind::Send, "Ran"),
        (WORKER, EventKind::Send, "Run"),
        (STORE, EventKind::Force, "Committed"),
        (STORE, EventKind::Send, "Ran"),
        (WORKER, EventKind::Send, "Close"),
    ];
    assert_eq!(effects(&record.events), expected);
}

/// A read that does not lock the row takes 5 messages.
#[test]
fn cost_of_a_fault_free_look_past_a_row_lock() {
    let (_, record) = run_ok(&row_lock(), &case("row_lock", &[Op::Look { item: Item(0) }]));
    let expected = [
        (WORKER, EventKind::Send, "Open"),
        (STORE, EventKind::Send, "Opened"),
        (WORKER, EventKind::Send, "Run"),
        (STORE, EventKind::Send, "Ran"),
        (WORKER, EventKind::Send, "Close"),
    ];
    assert_eq!(effects(&record.events), expected);
}

#[test]
#[ignore = "slow"]
fn small_campaigns_hold() {
    holds(&optimistic());
    holds(&watch());
    holds(&row_lock());
}

#[test]
fn without_a_version_updates_are_lost() {
    breaks(&get_set(), 100, &["linearizable / not linearizable"], (2, 0));
}

#[test]
#[ignore = "slow"]
fn the_same_value_again_is_not_the_same_value_still() {
    breaks(&by_value(), 1_000, &["linearizable / not linearizable"], (3, 1));
}

#[test]
fn without_exec_nothing_is_done() {
    breaks(&without_exec(), 100, &["linearizable / not linearizable"], (2, 0));
}

#[test]
fn a_session_is_whoever_the_pool_lends_it_to() {
    breaks(&pooled(), 100, &["linearizable / not linearizable"], (2, 0));
}
