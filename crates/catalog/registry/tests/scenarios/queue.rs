//! Tests the queue: the cost of fault-free runs, a small search, and bugs that must be found.

use crate::{
    breaks, calls, costs, finds, holds_with_few, jittery_case, ms, paid as cost_of, run_ok,
};
use node::NodeId;
use protocols::queue::{Config, Job, Op, Role};
use scenarios::queue::{acknowledge_first, pop_then_process, queue};
use std::collections::BTreeMap;
use std::time::Duration;
use world::Origin;
use world::case::Case;

const FRONT: NodeId = NodeId(2);

/// Builds a fault-free case with one client, front end and worker. Calls are one second apart.
fn calm(waits: &[bool]) -> Case<Op, Config> {
    let config = Config {
        role: Role::Broker,
        broker: NodeId(0),
        store: NodeId(1),
        lease: Duration::from_secs(1),
        resend: Duration::from_secs(1),
        poll: Duration::from_secs(100),
        tries: 3,
        trouble: 0,
        retention: Duration::from_secs(100),
        compact_after: 100,
    };
    let roles = [Role::Broker, Role::Store, Role::Front, Role::Worker];
    let job = Job { account: 0, amount: 5, poison: false };
    let ops: Vec<_> = waits.iter().map(|wait| Op { job, wait: *wait }).collect();
    let calls = calls(FRONT, ms(1_000), ms(1_000), &ops);
    jittery_case(
        "queue",
        roles.map(|role| Config { role, ..config.clone() }).to_vec(),
        calls,
        Duration::from_secs(6),
    )
}

/// Counts the sends and log writes caused by `call`. The count includes one `Take`: not the one
/// that fetched this call's message, but the one sent with the `Ack` to fetch the next message.
fn paid(waits: &[bool], call: u32) -> BTreeMap<String, usize> {
    let (_, record) = run_ok(&queue(), &calm(waits));
    cost_of(record.events.iter().filter(|event| event.origin == Some(Origin::Call(call))))
}

/// The costs of a job's three stages. Publishing takes 2 messages and 1 forced write, and consuming
/// takes 3 messages. The transaction takes 1 forced write, plus 2 messages because the store is a
/// separate node.
const PUBLISH: [(&str, usize); 3] =
    [("send Publish", 1), ("force Published", 1), ("send Published", 1)];
const CONSUME: [(&str, usize); 4] =
    [("send Take", 1), ("send Deliver", 1), ("send Ack", 1), ("persist Acked", 1)];
const TRANSACTION: [(&str, usize); 3] =
    [("send Commit", 1), ("force Committed", 1), ("send Committed", 1)];

#[test]
fn a_job_costs_7_messages_and_2_forces() {
    let expected = costs(&[&PUBLISH[..], &CONSUME, &TRANSACTION].concat());
    assert_eq!(paid(&[false], 0), expected);
    assert_eq!(paid(&[false, false], 1), expected, "and so does the next one");
}

#[test]
fn a_reply_costs_5_messages_and_1_force_more() {
    let doubled = |(what, times): (&'static str, usize)| (what, 2 * times);
    let queued = [PUBLISH.map(doubled).to_vec(), CONSUME.map(doubled).to_vec()].concat();
    let expected = costs(&[&queued[..], &TRANSACTION, &[("persist Marked", 1)]].concat());
    assert_eq!(paid(&[true], 0), expected);
}

small_campaigns!(queue());

#[test]
#[ignore = "slow"]
fn a_few_faults_do_not_break_it() {
    holds_with_few(&queue());
}

#[test]
#[ignore = "slow"]
fn planted_bugs_are_found_by_the_property_that_they_break() {
    finds(&queue(), "send_before_force(Published)", "delivery / lost");
    finds(&queue(), "send_before_force(Committed)", "delivery / lost");
    finds(&queue(), "lose_on_restart", "delivery / duplicate");
    finds(&queue(), "forget_timer(Lease)", "progress / queue not drained");
}

#[test]
#[ignore = "slow"]
fn the_naive_versions_are_found_and_shrunk() {
    breaks(&pop_then_process(), 1_000, &["delivery / lost", "delivery / wrong reply"], (4, 3));
    breaks(&acknowledge_first(), 1_000, &["delivery / lost", "delivery / duplicate"], (4, 3));
}
