//! Tests data synchronization: the cost of fault-free runs, a small search, and bugs that must be
//! found.

use crate::{breaks, calm_case, campaign, costs, finds, ms, paid, run_ok};
use explorer::{AnyScenario, CaseOptions};
use node::NodeId;
use protocols::data_sync::{Config, Key, Op};
use scenarios::data_sync::{data_sync, lamport, wall_clock};
use std::time::Duration;
use world::{Call, Case, FaultKind, Origin, TraceEvent};

const KEY: Key = Key(0);
const READ: Op = Op::Read { key: KEY };
const WRITE: Op = Op::Write { key: KEY, value: 7 };
const EDIT: Op = Op::Edit { key: KEY, value: 8 };

/// Builds a case with two replicas that sync every 100 ms, for `rounds` rounds. Messages take 1 ms,
/// and the calls go to the first replica at the given times.
fn calm(ops: &[(Duration, Op)], rounds: u32) -> Case<Op, Config> {
    let calls = (0..).zip(ops).map(|(id, (at, op))| Call {
        id,
        at: *at,
        client: 0,
        to: NodeId(0),
        op: *op,
    });
    let config = Config { replicas: 2, unit: ms(10_000), interval: ms(100), thought: ms(5) };
    let end_at = ms(100) * rounds + ms(50);
    Case { heal_at: end_at, end_at, ..calm_case("data_sync", vec![config; 2], calls.collect()) }
}

/// Asserts the cost of the events caused by `origins`.
#[track_caller]
fn pays(ops: &[(Duration, Op)], rounds: u32, origins: &[Origin], expected: &[(&str, usize)]) {
    let (_, record) = run_ok(&data_sync(), &calm(ops, rounds));
    let of = |event: &&TraceEvent| event.origin.is_some_and(|origin| origins.contains(&origin));
    assert_eq!(paid(record.events.iter().filter(of)), costs(expected));
}

/// The first write costs one extra forced write, for a record that reserves a range of timestamps.
#[test]
fn a_write_costs_1_force_and_a_read_nothing() {
    let ops = [(ms(10), WRITE), (ms(20), WRITE), (ms(30), EDIT), (ms(40), READ)];
    pays(&ops, 1, &[Origin::Call(0)], &[("force Reserved", 1), ("force Written", 1)]);
    pays(&ops, 1, &[Origin::Call(1)], &[("force Written", 1)]);
    pays(&ops, 1, &[Origin::Call(2)], &[("force Written", 1)]);
    pays(&ops, 1, &[Origin::Call(3)], &[]);
}

#[test]
fn a_round_that_finds_nothing_new_costs_1_message() {
    let round = |rounds| [("force Reserved", 1), ("send Digest", rounds)];
    pays(&[], 1, &[Origin::Boot(0)], &round(1));
    pays(&[], 9, &[Origin::Boot(0)], &round(9));
}

/// Both replicas start a sync round at the same time, so the delta is sent twice. The second copy
/// causes no forced write.
#[test]
fn a_write_is_synced_for_2_or_3_messages_and_1_force() {
    let two = [(ms(10), WRITE), (ms(20), WRITE)];
    for ops in [&two[..1], &two] {
        let asked =
            [("force Merged", 1), ("force Reserved", 1), ("send Delta", 1), ("send Digest", 1)];
        pays(ops, 1, &[Origin::Boot(1)], &asked);
        pays(ops, 1, &[Origin::Boot(0)], &[("send Delta", 1), ("send Digest", 2)]);
    }
}

#[test]
#[ignore = "slow"]
fn a_small_campaign_holds_and_is_measured() {
    let report = campaign(&data_sync(), 2_000, CaseOptions::default());
    report.assert_holds();
    let metrics: Vec<_> = report.metrics.keys().map(|name| name.to_string()).collect();
    assert_eq!(metrics, ["sync_latency", "sync_ops"]);
    for kind in [FaultKind::WallOffset, FaultKind::WallDrift, FaultKind::WallJump] {
        let tally = report.faults[kind.name()];
        assert!(tally.effective > 100, "{kind}: {tally:?}");
    }
}

#[test]
#[ignore = "slow"]
fn planted_bugs_are_found_by_the_property_that_they_break() {
    finds(&data_sync(), "send_before_force(Written)", "convergence / acknowledged, not written");
    finds(&data_sync(), "persist_instead_of_force(Merged)", "convergence / replica went back");
    finds(&data_sync(), "drop_force(Reserved)", "clock / stamp went back");
    finds(&data_sync(), "lose_on_restart", "convergence / version twice");
    finds(&data_sync(), "forget_timer(Round)", "convergence / diverged");
    finds(&data_sync(), "forget_timer(Save)", "progress / operation never ends");
}

#[test]
#[ignore = "slow"]
fn the_naive_versions_are_found_and_shrunk() {
    let lost = ["convergence / older version wins", "convergence / acknowledged write lost"];
    breaks(&wall_clock(), 1_000, &lost, (4, 3));
    for counterexample in [&wall_clock() as &dyn AnyScenario, &lamport()] {
        breaks(counterexample, 1_000, &["convergence / version lost"], (4, 3));
    }
    breaks(&lamport(), 1_000, &["convergence / diverged"], (4, 3));
}
