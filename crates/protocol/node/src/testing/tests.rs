//! Tests of how `Machine` and `Cluster` handle effects, crashes and messages.

use super::{Cluster, Machine, sent};
use crate::{Answer, Cx, Effect, EffectKind, Node, NodeId, RequestId};
use std::time::Duration;

/// A node that logs requests and messages, and forwards requests.
struct Scribe(Vec<u32>);

const REQUEST: RequestId = RequestId { client: NodeId(9), call: 0 };
const A: NodeId = NodeId(0);
const B: NodeId = NodeId(1);
const SOON: Duration = Duration::from_millis(1);

impl Node for Scribe {
    type Config = NodeId;
    type Op = u32;
    type Ret = Vec<u32>;
    type Msg = u32;
    type Record = u32;
    type Timer = Option<u32>;

    fn new(_: NodeId, _: &NodeId) -> Self {
        Self(Vec::new())
    }

    fn on_start(&mut self, log: &[u32], cx: &mut Cx<Self>) {
        self.0 = log.to_vec();
        cx.set_background_timer(SOON, None);
    }

    fn on_request(&mut self, request: RequestId, op: u32, cx: &mut Cx<Self>) {
        self.0.push(op);
        cx.persist(op);
        cx.send(B, op);
        cx.force(op + 1);
        cx.set_timer(SOON, Some(op));
        cx.reply(request, self.0.clone());
    }

    fn on_message(&mut self, _: NodeId, msg: u32, cx: &mut Cx<Self>) {
        cx.persist(msg);
    }

    fn on_timer(&mut self, timer: Option<u32>, cx: &mut Cx<Self>) {
        cx.snapshot(timer.into_iter().collect());
    }
}

#[test]
fn a_crash_takes_what_is_not_synced_or_a_part_of_it() {
    for (keep, log) in [(0, vec![1, 2]), (1, vec![1, 2, 7]), (usize::MAX, vec![1, 2, 7, 8])] {
        let mut machine = Machine::<Scribe>::new(A, B);
        machine.request(REQUEST, 1);
        machine.deliver(B, 7);
        machine.deliver(B, 8);
        assert_eq!((machine.synced, &machine.log[..]), (2, &[1, 2, 7, 8][..]));
        machine.crash(keep);
        assert_eq!((machine.deliver(B, 9), &machine.timers[..]), (vec![], &[][..]), "it is down");
        machine.start();
        assert_eq!((&machine.node.0, machine.incarnation), (&log, 2));
    }
}

#[test]
fn a_crash_falls_between_any_two_effects() {
    let all = [
        Effect::Persist(1),
        Effect::Send(B, 1),
        Effect::Force(2),
        Effect::SetTimer { after: SOON, timer: Some(1), background: false },
        Effect::Reply(REQUEST, Answer::Ok(vec![1])),
    ];
    for (done, found) in [(0, 0), (1, 0), (2, 0), (3, 2), (4, 2), (5, 2), (6, 2)] {
        let mut machine = Machine::<Scribe>::new(A, B);
        machine.crash_after = Some(done);
        assert_eq!(machine.request(REQUEST, 1), all[..done.min(5)]);
        assert!(!machine.up);
        machine.restart();
        assert_eq!(machine.node.0.len(), found, "after {done}");
    }
}

#[test]
fn a_timer_runs_out_once_and_not_in_another_life() {
    let mut machine = Machine::<Scribe>::new(A, B);
    machine.request(REQUEST, 1);
    machine.request(REQUEST, 1);
    assert_eq!(machine.timers, [None, Some(1)]);
    assert_eq!(machine.fire(Some(1)), [Effect::Snapshot(vec![1])]);
    assert_eq!((&machine.timers[..], &machine.log[..]), (&[None][..], &[1][..]));
    machine.request(REQUEST, 3);
    machine.restart();
    assert_eq!(machine.timers, [None]);
}

#[test]
#[should_panic(expected = "Some(1) is not set at n0")]
fn a_timer_that_nobody_set_does_not_run_out() {
    Machine::<Scribe>::new(A, B).fire(Some(1));
}

#[test]
fn what_is_ignored_is_done() {
    let mut machine = Machine::<Scribe>::new(A, B);
    machine.ignore = &[EffectKind::Persist, EffectKind::SetTimer, EffectKind::Reply];
    assert_eq!(machine.request(REQUEST, 1), [Effect::Send(B, 1), Effect::Force(2)]);
    assert_eq!((machine.log.len(), machine.timers.len(), machine.done.len()), (2, 2, 6));
}

#[test]
fn messages_arrive_as_the_test_says() {
    let mut cluster = Cluster::<Scribe>::new([B, A]);
    cluster.request(A, REQUEST, 1);
    cluster.request(A, REQUEST, 3);
    assert_eq!(cluster.wire, [(A, B, 1), (A, B, 3)]);
    let copy = cluster.wire[1];
    cluster.wire.push(copy);
    cluster.wire.push((B, NodeId(2), 5)); // there is no such node
    assert!(cluster.pass("3", B) && !cluster.pass("3", A));
    cluster.settle();
    assert_eq!(cluster[B].log, [3, 1, 3]);

    cluster[B].crash(0);
    cluster.request(A, REQUEST, 7);
    cluster.settle();
    cluster.start(B);
    assert!(cluster.expire(A, "Some") && !cluster.expire(B, "Some"));
    assert_eq!((sent(&cluster[A].done).len(), cluster[B].log.len()), (3, 0));
}
