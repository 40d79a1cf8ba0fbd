//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::request;
use node::testing::{Machine, sent};
use node::{Answer, Effect};
use std::slice::from_ref;
use std::time::Duration;

type Effects = Vec<Effect<DurableQueue>>;

const BROKER: NodeId = NodeId(0);
const STORE: NodeId = NodeId(1);
const FRONT: NodeId = NodeId(2);
const A: NodeId = NodeId(3);
const B: NodeId = NodeId(4);
const LEASE: Duration = Duration::from_millis(100);
const RETENTION: Duration = Duration::from_secs(1);

fn config(role: Role) -> Config {
    Config {
        role,
        broker: BROKER,
        store: STORE,
        lease: LEASE,
        resend: Duration::from_millis(10),
        poll: Duration::from_millis(50),
        tries: 2,
        trouble: 0,
        retention: RETENTION,
        compact_after: 2,
    }
}

fn credit(account: u16) -> Job {
    Job { account, amount: 5, poison: false }
}

fn stamp(epoch: Incarnation, seq: u32) -> Stamp {
    Stamp { producer: FRONT, epoch, seq }
}

/// Returns the job message for the request numbered `call`, with `wait` set so that it gets a
/// reply.
fn job(call: u32, account: u16) -> Letter {
    Letter::Job { id: request(call), job: credit(account), wait: true }
}

fn receipt(life: Incarnation, at: u32, nth: u32) -> Receipt {
    Receipt { life, at, nth }
}

fn machine(role: Role) -> Machine<DurableQueue> {
    let me = match role {
        Role::Broker => BROKER,
        Role::Store => STORE,
        Role::Front => FRONT,
        Role::Worker => A,
    };
    Machine::new(me, config(role))
}

fn ask(front: &mut Machine<DurableQueue>, call: u32, wait: bool) -> Effects {
    front.request(request(call), Op { job: credit(0), wait })
}

fn publish(broker: &mut Machine<DurableQueue>, stamp: Stamp, letter: Letter) -> Vec<(NodeId, Msg)> {
    sent(&broker.deliver(FRONT, Msg::Publish { stamp, letter }))
}

fn take(broker: &mut Machine<DurableQueue>, from: NodeId) -> Vec<(NodeId, Msg)> {
    sent(&broker.deliver(from, Msg::Take { queue: Queue::Jobs }))
}

fn commit(store: &mut Machine<DurableQueue>, call: u32, dead: bool) -> Effects {
    let (id, job) = (request(call), credit(0));
    let (receipt, reply_to) = (receipt(1, 0, 1), Some(stamp(1, call + 1)));
    store.deliver(A, Msg::Commit { receipt, id, job, reply_to, dead })
}

fn open(machine: &Machine<DurableQueue>) -> usize {
    machine.view().open.len()
}

/// The broker syncs a message to its log before confirming it, and recognizes duplicates by their
/// stamp.
#[test]
fn a_message_is_durable_before_its_producer_knows() {
    let mut broker = machine(Role::Broker);
    let (stamp, letter) = (stamp(1, 1), job(0, 0));
    let published = (FRONT, Msg::Published { stamp });
    let effects = broker.deliver(FRONT, Msg::Publish { stamp, letter });
    assert_eq!(effects[0], Effect::Force(Record::Published { stamp, letter }));
    assert_eq!(sent(&effects), from_ref(&published));
    assert_eq!(publish(&mut broker, stamp, letter), from_ref(&published), "a copy");
    broker.restart();
    assert_eq!(publish(&mut broker, stamp, letter), [published], "also after a restart");
    assert_eq!(open(&broker), 1);
}

/// The broker ignores a message that follows a sequence gap or comes from an older epoch.
#[test]
fn a_gap_is_not_taken_and_an_older_life_not_heard() {
    let mut broker = machine(Role::Broker);
    assert_eq!(publish(&mut broker, stamp(1, 2), job(1, 0)), []);
    assert_eq!(publish(&mut broker, stamp(1, 1), job(0, 0)).len(), 1);
    assert_eq!(publish(&mut broker, stamp(1, 2), job(1, 0)).len(), 1);
    assert_eq!(publish(&mut broker, stamp(2, 1), job(2, 0)).len(), 1, "a new life counts from 1");
    assert_eq!(publish(&mut broker, stamp(1, 3), job(3, 0)), []);
    assert_eq!(open(&broker), 3);
}

/// When a lease expires, the message is redelivered with a new receipt, and the old receipt is
/// ignored.
#[test]
fn an_old_receipt_changes_nothing() {
    let mut broker = machine(Role::Broker);
    publish(&mut broker, stamp(1, 1), job(0, 0));
    let (stamp, letter) = (stamp(1, 1), job(0, 0));
    let deliver = |to, receipt| [(to, Msg::Deliver { receipt, stamp, letter })];
    assert_eq!(take(&mut broker, A), deliver(A, receipt(1, 0, 1)));
    assert_eq!(take(&mut broker, B), [], "it is leased");
    assert_eq!(sent(&broker.fire(Timer::Lease(receipt(1, 0, 1)))), deliver(B, receipt(1, 0, 2)));
    broker.timers.push(Timer::Lease(receipt(1, 0, 1)));
    assert_eq!(broker.fire(Timer::Lease(receipt(1, 0, 1))), [], "an old timer");
    broker.deliver(A, Msg::Ack { receipt: receipt(1, 0, 1) });
    broker.deliver(A, Msg::Nack { receipt: receipt(1, 0, 1) });
    assert_eq!((open(&broker), take(&mut broker, A)), (1, vec![]), "still leased to B");
    let effects = broker.deliver(B, Msg::Ack { receipt: receipt(1, 0, 2) });
    assert!(effects.contains(&Effect::Persist(Record::Acked { stamp })));
    assert_eq!(open(&broker), 0);
}

/// A receipt includes the broker's incarnation, because a restart may renumber queue positions.
#[test]
fn a_receipt_from_before_the_restart_fits_nothing() {
    let mut broker = machine(Role::Broker);
    publish(&mut broker, stamp(1, 1), job(0, 0));
    take(&mut broker, A);
    broker.deliver(A, Msg::Ack { receipt: receipt(1, 0, 1) });
    publish(&mut broker, stamp(1, 2), job(1, 0));
    broker.restart();
    let (receipt_now, stamp, letter) = (receipt(2, 1, 1), stamp(1, 2), job(1, 0));
    assert_eq!(take(&mut broker, B), [(B, Msg::Deliver { receipt: receipt_now, stamp, letter })]);
    broker.deliver(A, Msg::Ack { receipt: receipt(1, 1, 1) });
    assert_eq!(open(&broker), 1);
}

/// A `Nack` ends the lease immediately. Each redelivery doubles the lease.
#[test]
fn a_message_that_is_given_back_goes_again_at_once() {
    let mut broker = machine(Role::Broker);
    publish(&mut broker, stamp(1, 1), job(0, 0));
    take(&mut broker, A);
    take(&mut broker, B);
    let effects = broker.deliver(A, Msg::Nack { receipt: receipt(1, 0, 1) });
    let (receipt, stamp, letter) = (receipt(1, 0, 2), stamp(1, 1), job(0, 0));
    assert_eq!(sent(&effects), [(B, Msg::Deliver { receipt, stamp, letter })]);
    let timer = Timer::Lease(receipt);
    assert!(effects.contains(&Effect::SetTimer { after: LEASE * 2, timer, background: false }));
}

/// An account's next job is delivered once the previous one is acked. Other accounts do not wait.
#[test]
fn jobs_of_one_account_go_one_after_the_other() {
    let mut broker = machine(Role::Broker);
    for (seq, account) in [(1, 0), (2, 0), (3, 1)] {
        publish(&mut broker, stamp(1, seq), job(seq, account));
    }
    let deliver = |to, at, letter| {
        let (receipt, stamp) = (receipt(1, at, 1), stamp(1, at + 1));
        [(to, Msg::Deliver { receipt, stamp, letter })]
    };
    assert_eq!(take(&mut broker, A), deliver(A, 0, job(1, 0)));
    assert_eq!(take(&mut broker, B), deliver(B, 2, job(3, 1)));
    take(&mut broker, B);
    let effects = broker.deliver(A, Msg::Ack { receipt: receipt(1, 0, 1) });
    assert_eq!(sent(&effects), deliver(B, 1, job(2, 0)));
}

/// A compacted log keeps the queued messages and each producer's last stamp.
#[test]
fn compaction_forgets_no_producer() {
    let mut broker = machine(Role::Broker);
    for seq in 1..=3 {
        publish(&mut broker, stamp(1, seq), job(seq, seq as u16));
    }
    for at in 0..2 {
        take(&mut broker, A);
        broker.deliver(A, Msg::Ack { receipt: receipt(1, at, 1) });
    }
    let (last, left) = (stamp(1, 3), job(3, 3));
    let expected = [Record::Last { stamp: last }, Record::Published { stamp: last, letter: left }];
    assert_eq!(broker.log, expected);
    broker.restart();
    assert_eq!(publish(&mut broker, stamp(1, 2), job(2, 2)).len(), 1, "known, though it is gone");
    assert_eq!(open(&broker), 1);
}

/// The effect, the inbox row and the outbox row are one record. A redelivery changes nothing, and a
/// republished job gets its reply again.
#[test]
fn a_transaction_is_one_record() {
    let mut store = machine(Role::Store);
    let (id, job) = (request(0), credit(0));
    let (reply_to, ret) = (stamp(1, 1), Ret::Done { account: 0, line: 1 });
    let publish = |seq, reply_to| {
        let stamp = Stamp { producer: STORE, epoch: 2, seq };
        (BROKER, Msg::Publish { stamp, letter: Letter::Reply { id, reply_to, ret } })
    };
    let committed = (A, Msg::Committed { receipt: receipt(1, 0, 1) });
    store.restart();
    let effects = commit(&mut store, 0, false);
    let record = Record::Committed { id, job, reply_to: Some(reply_to), ret };
    assert_eq!(effects[0], Effect::Force(record));
    assert_eq!(sent(&effects), [publish(1, reply_to), committed.clone()]);
    assert_eq!(sent(&commit(&mut store, 0, false)), from_ref(&committed), "a copy");
    let (receipt, reply_to) = (receipt(1, 0, 1), stamp(2, 1));
    let again = Msg::Commit { receipt, id, job, reply_to: Some(reply_to), dead: false };
    let effects = store.deliver(A, again);
    assert!(effects.contains(&Effect::Force(Record::Again { id, reply_to, ret })));
    assert_eq!(sent(&effects), [publish(2, reply_to), committed], "a front that has forgotten");
    assert_eq!(store.durable().done[&0], [(id, 5)]);
}

/// The store marks an outbox row as published only after publishing it, so after a restart it
/// publishes the unmarked rows again.
#[test]
fn the_relay_marks_what_is_published() {
    let mut store = machine(Role::Store);
    commit(&mut store, 0, false);
    let reply = |epoch| Stamp { producer: STORE, epoch, seq: 1 };
    let again = sent(&store.restart());
    assert!(matches!(again[..], [(BROKER, Msg::Publish { stamp: s, .. })] if s == reply(2)));
    assert_eq!(store.deliver(BROKER, Msg::Published { stamp: reply(1) }), [], "of an older life");
    let effects = store.deliver(BROKER, Msg::Published { stamp: reply(2) });
    assert_eq!(effects[1], Effect::Persist(Record::Marked { reply_to: stamp(1, 1) }));
    assert_eq!((sent(&store.start()), open(&store)), (vec![], 0));
}

/// A job is either completed or dead-lettered, whichever commits first.
#[test]
fn what_is_dead_is_never_done() {
    let mut store = machine(Role::Store);
    commit(&mut store, 0, true);
    commit(&mut store, 0, false);
    commit(&mut store, 1, false);
    commit(&mut store, 1, true);
    let durable = store.durable();
    assert_eq!(durable.dead, [request(0)]);
    assert_eq!(durable.done[&0], [(request(1), 5)], "a dead job takes no line");
}

/// Inbox rows are deleted after the retention time; statements, dead letters and replies stay.
#[test]
fn the_inbox_forgets_and_the_statement_does_not() {
    let mut store = machine(Role::Store);
    commit(&mut store, 0, true);
    commit(&mut store, 1, false);
    let before = store.durable();
    assert!(!store.fire(Timer::Sweep).iter().any(|e| matches!(e, Effect::Snapshot(_))));
    store.now = RETENTION;
    assert!(store.fire(Timer::Sweep).iter().any(|e| matches!(e, Effect::Snapshot(_))));
    assert_eq!(store.durable(), before);
    assert_eq!(store.restart().iter().filter(|e| matches!(e, Effect::Send(..))).count(), 2);
    let ret = Ret::Done { account: 0, line: 2 };
    assert!(sent(&commit(&mut store, 2, false)).iter().any(|(_, msg)| matches!(
        msg,
        Msg::Publish { letter: Letter::Reply { ret: r, .. }, .. } if *r == ret
    )));
}

/// The worker resends `Commit` until the store confirms it, and only then acks the message.
#[test]
fn a_worker_acknowledges_what_is_committed() {
    let mut worker = machine(Role::Worker);
    let (receipt, stamp, letter) = (receipt(1, 0, 1), stamp(1, 1), job(0, 0));
    let (id, job, reply_to) = (request(0), credit(0), Some(stamp));
    let commit = (STORE, Msg::Commit { receipt, id, job, reply_to, dead: false });
    let effects = worker.deliver(BROKER, Msg::Deliver { receipt, stamp, letter });
    assert_eq!(sent(&effects), from_ref(&commit));
    assert_eq!(sent(&worker.fire(Timer::Commit(receipt))), [commit]);
    assert_eq!(sent(&worker.fire(Timer::Poll)), [], "one job at a time");
    let effects = worker.deliver(STORE, Msg::Committed { receipt });
    let take = (BROKER, Msg::Take { queue: Queue::Jobs });
    assert_eq!(sent(&effects), [(BROKER, Msg::Ack { receipt }), take.clone()]);
    assert_eq!(worker.deliver(STORE, Msg::Committed { receipt }), [], "a copy");
    assert_eq!(sent(&worker.fire(Timer::Poll)), [take]);
}

/// A failing job is nacked, and dead-lettered after too many attempts.
#[test]
fn poison_becomes_a_dead_letter() {
    let mut worker = machine(Role::Worker);
    let poison = Job { poison: true, ..credit(0) };
    let (stamp, id) = (stamp(1, 1), request(0));
    let letter = Letter::Job { id, job: poison, wait: false };
    for nth in 1..=2 {
        let receipt = receipt(1, 0, nth);
        let effects = worker.deliver(BROKER, Msg::Deliver { receipt, stamp, letter });
        assert_eq!(sent(&effects)[0], (BROKER, Msg::Nack { receipt }));
    }
    let receipt = receipt(1, 0, 3);
    let effects = worker.deliver(BROKER, Msg::Deliver { receipt, stamp, letter });
    let commit = Msg::Commit { receipt, id, job: poison, reply_to: None, dead: true };
    assert_eq!(sent(&effects), [(STORE, commit)]);
}

/// A front end resends a job until the broker confirms it. A client that did not ask for the result
/// then gets `Accepted`.
#[test]
fn a_front_publishes_until_it_is_answered() {
    let mut front = machine(Role::Front);
    let publish = sent(&ask(&mut front, 0, false));
    assert!(matches!(&publish[..], [(BROKER, Msg::Publish { stamp: s, .. })] if *s == stamp(1, 1)));
    assert_eq!(sent(&front.fire(Timer::Publish(stamp(1, 1)))), publish);
    assert_eq!(ask(&mut front, 0, false), [], "a copy of the request");
    let effects = front.deliver(BROKER, Msg::Published { stamp: stamp(1, 1) });
    assert!(effects.contains(&Effect::Reply(request(0), Answer::Ok(Ret::Accepted))));
    front.timers.push(Timer::Publish(stamp(1, 1)));
    assert_eq!(front.fire(Timer::Publish(stamp(1, 1))), [], "an old timer");
}

/// A reply is matched by its request id. It is acked even if no client is waiting for it.
#[test]
fn a_reply_finds_its_request() {
    let mut front = machine(Role::Front);
    ask(&mut front, 0, true);
    ask(&mut front, 1, true);
    let (receipt, reply_to) = (receipt(1, 0, 1), stamp(1, 1));
    let ret = Ret::Done { account: 0, line: 1 };
    for (call, expected) in [(1, 1), (7, 0)] {
        let letter = Letter::Reply { id: request(call), reply_to, ret };
        let effects = front.deliver(BROKER, Msg::Deliver { receipt, stamp: reply_to, letter });
        let reply = Effect::Reply(request(call), Answer::Ok(ret));
        assert_eq!(effects.iter().filter(|effect| **effect == reply).count(), expected);
        assert!(effects.contains(&Effect::Send(BROKER, Msg::Ack { receipt })));
    }
    assert!(front.view().open.contains(&request(0)), "still waits");
}
