//! Tests Raft: the cost of fault-free runs, small searches, bugs that must be found, and the
//! scenario's own checks.

use crate::{
    breaks, calls, copies_do_no_harm, costs, finds, holds, jittery_case, ms, paid, run_ok,
};
use explorer::judge_recorded;
use node::NodeId;
use protocols::replicated::{Config, Op, RegisterCommand};
use scenarios::raft::{raft_decisions, raft_lock, raft_register, single_server};
use std::time::Duration;
use world::case::Case;
use world::fault::Direction;
use world::{EventKind, Fault, Kind, Origin, Place, TraceEvent};

const SERVERS: usize = 3;

/// Builds a case with three servers and a client that calls the first one once per second.
fn calm(commands: &[RegisterCommand]) -> Case<Op<RegisterCommand>, Config> {
    let config = Config {
        members: (0..SERVERS as u16).map(NodeId).collect(),
        election: Duration::from_millis(100),
        heartbeat: Duration::from_millis(33),
        batch: 4,
        compact_after: 0,
    };
    let ops: Vec<_> = commands.iter().copied().map(Op::Command).collect();
    let calls = calls(NodeId(0), ms(1_000), ms(1_000), &ops);
    jittery_case("raft_register", vec![config; SERVERS], calls, Duration::from_secs(6))
}

/// With N servers, a command takes 2(N − 1) messages in total, and one forced write on each server.
/// A query takes the same messages and no forced write.
#[test]
fn cost_of_a_fault_free_command_and_a_fault_free_query() {
    let commands = [RegisterCommand::Write { key: 0, value: 5 }, RegisterCommand::Read { key: 0 }];
    let (outcome, record) = run_ok(&raft_register(), &calm(&commands));
    assert_eq!(outcome.operations, (2, 2));
    let of = |call| record.events.iter().filter(move |e| e.origin == Some(Origin::Call(call)));
    let others = SERVERS - 1;
    let messages = [("send Append", others), ("send Appended", others)];
    assert_eq!(paid(of(0)), costs(&[&messages[..], &[("force Entry", SERVERS)]].concat()));
    assert_eq!(paid(of(1)), costs(&messages));
}

/// With N servers, an election takes 6(N − 1) messages, including those that replicate the new
/// leader's no-op entry. Each server makes two forced writes.
#[test]
fn cost_of_a_fault_free_election() {
    let (_, record) = run_ok(&raft_register(), &calm(&[]));
    let beats = |e: &&TraceEvent| e.what == EventKind::Timer && e.text == "Heartbeat";
    let elected = record.events.iter().find(beats).expect("a leader").at;
    let others = SERVERS - 1;
    let expected = [
        ("send RequestPreVote", others),
        ("send PreVote", others),
        ("send RequestVote", others),
        ("send Vote", others),
        ("send Append", others),
        ("send Appended", others),
        ("force Term", SERVERS),
        ("force Entry", SERVERS),
    ];
    assert_eq!(paid(record.events.iter().filter(|e| e.at < elected)), costs(&expected));
}

/// The leader is partitioned together with a client, while the majority elects a new leader and
/// commits a write. The old leader must not serve that client a stale read.
#[test]
fn a_leader_of_a_minority_serves_no_read() {
    let read = RegisterCommand::Read { key: 0 };
    let mut case = calm(&[read, RegisterCommand::Write { key: 0, value: 5 }, read, read]);
    (case.clients.count, case.heal_at, case.end_at) = (2, ms(3_500), ms(9_000));
    let (_, record) = judge_recorded(&raft_register(), &case);
    let beats = |e: &&TraceEvent| e.what == EventKind::Timer && e.text == "Heartbeat";
    let leader = record.events.iter().find(beats).expect("a leader").node;
    let other = NodeId((leader.0 + 1) % SERVERS as u16);
    let client = case.client_node(0);
    for (call, (client, to, at)) in case.calls.iter_mut().zip([
        (0, leader, ms(1_000)),
        (1, other, ms(2_000)),
        (0, leader, ms(2_500)),
        (1, other, ms(2_500)),
    ]) {
        (call.client, call.to, call.at) = (client, to, at);
    }
    let (direction, lasts) = (Direction::Both, ms(5_000));
    let kind = Kind::Cut { nodes: vec![leader, client], direction, lasts };
    case.faults = vec![Fault { id: 0, place: Place::At(ms(1_500)), kind }];
    let (outcome, record) = run_ok(&raft_register(), &case);
    let ends = [EventKind::Ok, EventKind::Info];
    let answers = record.events.iter().filter(|e| ends.contains(&e.what));
    let told: Vec<(NodeId, &str)> = answers.map(|e| (e.node, e.text.as_str())).collect();
    let answer = |at: usize| told.get(at).map_or("", |(_, text)| *text);
    assert_eq!([0, 1, 2].map(answer), ["Answer(Value(0))", "Answer(Written)", "Answer(Value(5))"]);
    assert_eq!(told.last(), Some(&(client, "outcome unknown")));
    let left = ("deposed leader left a read unserved".into(), 1);
    assert!(outcome.marks.contains(&left), "{:?}", outcome.marks);
}

#[test]
#[ignore = "slow"]
fn small_campaigns_hold() {
    holds(&raft_register());
    holds(&raft_lock());
    holds(&raft_decisions());
}

#[test]
#[ignore = "slow"]
fn planted_bugs_are_found_by_the_property_that_they_break() {
    finds(&raft_register(), "drop_force(Term)", "raft / election safety");
    finds(&raft_register(), "lose_on_restart", "raft / term goes back");
    finds(
        &raft_register(),
        "persist_instead_of_force(Entry)",
        "raft / committed without a majority",
    );
    finds(&raft_register(), "forget_timer(Heartbeat)", "progress / not caught up");
}

#[test]
#[ignore = "slow"]
fn a_message_that_is_handled_twice_does_no_harm() {
    copies_do_no_harm(&raft_register());
}

#[test]
fn the_naive_version_is_found_and_shrunk() {
    breaks(&single_server(), 1_000, &["linearizable / not linearizable"], (4, 3));
}
