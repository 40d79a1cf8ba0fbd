//! Tests transactions: the cost of fault-free runs, small searches, and the anomalies of snapshot
//! isolation.

use crate::{breaks, calls, calm_case, copies_do_no_harm, costs, holds, ms, paid, run_ok};
use node::NodeId;
use protocols::transactions::file_system::entry;
use protocols::transactions::{Action, Config, Isolation, Key, Op, Role, Step};
use scenarios::transactions::{
    bank, both_leave, cross_renames, file_system, last_event, parcels, patients, percolator,
    registers, serializable, write_skew,
};
use world::Origin;
use world::case::Case;

/// Builds a case with an oracle, two tablets and a worker. Messages take 1 ms, and calls are 100 ms
/// apart.
fn case(scenario: &str, isolation: Isolation, ops: &[Op]) -> Case<Op, Config> {
    let nodes = [Role::Oracle, Role::Tablet, Role::Tablet, Role::Worker].map(|role| Config {
        role,
        oracle: NodeId(0),
        tablets: vec![NodeId(1), NodeId(2)],
        isolation,
        reserve: 50,
        lock_ttl: ms(100),
        patience: ms(50),
        backoff: ms(5),
        attempts: 4,
    });
    calm_case(scenario, nodes.to_vec(), calls(NodeId(3), ms(0), ms(100), ops))
}

fn op(steps: &[(u8, Action)]) -> Op {
    Op { steps: steps.iter().map(|&(key, action)| Step { key: Key(key), action }).collect() }
}

/// A transaction that writes w keys and reads r others takes 5w + 2r + 10 messages and w + 2 forced
/// writes. A read-only one takes 2r + 2 messages. The oracle forces once per block of timestamps.
#[test]
fn cost_of_fault_free_transactions() {
    let write = op(&[(0, Action::Append), (1, Action::Append), (2, Action::Read)]);
    let read = op(&[(0, Action::Read), (1, Action::Read)]);
    let case = case("percolator", Isolation::Snapshot, &[write, read]);
    let (outcome, record) = run_ok(&percolator(), &case);
    assert_eq!(outcome.operations, (2, 2));
    let of = |call| record.events.iter().filter(move |e| e.origin == Some(Origin::Call(call)));
    let written = [
        ("send GetTimestamp", 2),
        ("send Timestamp", 2),
        ("send Get", 4),
        ("send Value", 4),
        ("send Prewrite", 3),
        ("send Prewritten", 3),
        ("send Commit", 3),
        ("send Committed", 1),
        ("force Reserved", 1),
        ("force Prewritten", 3),
        ("force Committed", 1),
        ("persist Committed", 2),
    ];
    assert_eq!(paid(of(0)), costs(&written));
    let read =
        [("send GetTimestamp", 1), ("send Timestamp", 1), ("send Get", 2), ("send Value", 2)];
    assert_eq!(paid(of(1)), costs(&read));
}

/// Moving a directory writes its old entry, its new entry and its own row. The rows of its new
/// ancestors are rewritten unchanged.
#[test]
fn cost_of_a_fault_free_rename() {
    let rename = op(&[(entry(0, 0).0, Action::Rename(entry(2, 1)))]);
    let case = case("file_system", Isolation::Serializable, &[rename]);
    let (outcome, record) = run_ok(&file_system(), &case);
    assert_eq!(outcome.operations, (1, 1));
    let expected = [
        ("send GetTimestamp", 2),
        ("send Timestamp", 2),
        ("send Get", 5),
        ("send Value", 5),
        ("send Prewrite", 5),
        ("send Prewritten", 5),
        ("send Commit", 5),
        ("send Committed", 1),
        ("force Reserved", 1),
        ("force Prewritten", 5),
        ("force Committed", 1),
        ("persist Committed", 4),
    ];
    let of = record.events.iter().filter(|e| e.origin == Some(Origin::Call(0)));
    assert_eq!(paid(of), costs(&expected));
}

#[test]
#[ignore = "slow"]
fn small_campaigns_hold() {
    holds(&percolator());
    holds(&registers());
    holds(&bank());
    holds(&serializable());
    holds(&file_system());
    holds(&patients());
    holds(&parcels());
}

#[test]
#[ignore = "slow"]
fn duplicate_messages_do_no_harm() {
    copies_do_no_harm(&percolator());
}

/// Write skew: two transactions each read a key that the other writes. No fault is needed.
#[test]
#[ignore = "slow"]
fn snapshot_isolation_is_not_serializable() {
    breaks(&write_skew(), 100, &["isolation / G2-item"], (2, 0));
}

/// Two individually valid renames combine into a cycle, or a directory is removed while an entry is
/// added to it.
#[test]
#[ignore = "slow"]
fn snapshot_isolation_keeps_no_tree() {
    breaks(&cross_renames(), 1_000, &["file system / cycle", "file system / orphan"], (2, 0));
}

/// Doctors go off call, each relying on another to stay. The shrunk case may have three operations
/// although two can be enough: the shrinker does not merge operations, because a merged one might
/// be impossible to generate.
#[test]
#[ignore = "slow"]
fn snapshot_isolation_leaves_nobody_on_call() {
    breaks(&both_leave(), 100, &["patients / nobody on call"], (3, 0));
}

/// A late event moves a parcel back to an earlier stage, and a duplicate is counted twice.
#[test]
#[ignore = "slow"]
fn the_last_event_is_not_the_newest() {
    breaks(&last_event(), 100, &["parcels / went back", "parcels / handled twice"], (2, 0));
}
