//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::request;
use node::testing::{Machine, sent};
use node::{Answer, Effect, EffectKind};

type Effects = Vec<Effect<AntiEntropy>>;

const ANN: NodeId = NodeId(0);
const BOB: NodeId = NodeId(1);
const CAROL: NodeId = NodeId(2);
const KEY: Key = Key(0);
const UNIT: Duration = Duration::from_millis(10);
const INTERVAL: Duration = Duration::from_millis(50);
const THOUGHT: Duration = Duration::from_millis(5);

fn config() -> Config {
    Config { replicas: 3, unit: UNIT, interval: INTERVAL, thought: THOUGHT }
}

fn dot(node: NodeId, nth: u64) -> Dot {
    Dot { node, nth }
}

fn seen(dots: &[Dot]) -> Seen {
    let mut seen = Seen::default();
    dots.iter().for_each(|dot| seen.add(*dot));
    seen
}

/// Creates a test replica that leaves coverage marks out of the effects it returns.
fn replica(me: NodeId) -> Machine<AntiEntropy> {
    let mut replica = Machine::new(me, config());
    assert_eq!(replica.done, [ROUND]);
    replica.ignore = &[EffectKind::Mark];
    replica.wall = 1_000 * UNIT;
    replica
}

const ROUND: Effect<AntiEntropy> =
    Effect::SetTimer { after: INTERVAL, timer: Timer::Round, background: true };

/// Delivers a message, and returns the reply if there is one.
fn answer(replica: &mut Machine<AntiEntropy>, from: NodeId, msg: Msg) -> Option<Msg> {
    let sent = sent(&replica.deliver(from, msg));
    assert!(sent.len() <= 1 && sent.iter().all(|(to, _)| *to == from), "{sent:?}");
    sent.into_iter().next().map(|(_, msg)| msg)
}

fn write(replica: &mut Machine<AntiEntropy>, call: u32, value: u32) -> Effects {
    replica.request(request(call), Op::Write { key: KEY, value })
}

fn edit(replica: &mut Machine<AntiEntropy>, call: u32, value: u32) {
    assert_eq!(replica.request(request(call), Op::Edit { key: KEY, value }), [thinks(call)]);
    replica.fire(Timer::Save(request(call)));
}

/// Runs a round, and returns the digest and its recipient.
fn digest(replica: &mut Machine<AntiEntropy>) -> (NodeId, Msg) {
    sent(&replica.fire(Timer::Round)).pop().expect("a round tells somebody")
}

/// Returns the values of the record's siblings.
fn values(replica: &mut Machine<AntiEntropy>) -> Vec<u32> {
    let effects = replica.request(request(99), Op::Read { key: KEY });
    let [Effect::Reply(_, Answer::Ok(Ret::Siblings(siblings)))] = &effects[..] else {
        panic!("{effects:?}");
    };
    siblings.iter().map(|sibling| sibling.value).collect()
}

fn thinks(call: u32) -> Effect<AntiEntropy> {
    Effect::SetTimer { after: THOUGHT, timer: Timer::Save(request(call)), background: false }
}

/// Runs an exchange between two replicas to completion.
fn sync(here: &mut Machine<AntiEntropy>, there: &mut Machine<AntiEntropy>) -> Vec<&'static str> {
    let mut msg = Some(digest(here).1);
    let mut said = Vec::new();
    while let Some(next) = msg.take() {
        said.push(if matches!(next, Msg::Digest { .. }) { "digest" } else { "delta" });
        msg = match said.len() % 2 {
            1 => answer(there, here.id, next),
            _ => answer(here, there.id, next),
        };
    }
    said
}

/// A write is forced before it is acknowledged. The first one also forces a timestamp reservation.
#[test]
fn a_write_is_on_disk_before_it_is_acknowledged() {
    let mut ann = replica(ANN);
    let version = |nth, stamp, value| Version {
        key: KEY,
        dot: dot(ANN, nth),
        context: Seen::default(),
        stamp,
        value,
    };
    let first = version(1, (1_000, 0, 0), 7);
    let written =
        |call, version| Record::Written { operation: request(call), read: vec![], version };
    let told = |call, nth| Effect::Reply(request(call), Answer::Ok(Ret::Written(dot(ANN, nth))));
    let effects = write(&mut ann, 1, 7);
    let bound = Effect::Force(Record::Reserved(1_100));
    assert_eq!(effects, [bound, Effect::Force(written(1, first)), told(1, 1)]);
    let second = version(2, (1_000, 1, 0), 8);
    let effects = write(&mut ann, 2, 8);
    assert_eq!(effects, [Effect::Force(written(2, second)), told(2, 2)]);
    assert_eq!(write(&mut ann, 1, 7), [told(1, 1)], "it is done");
    ann.restart();
    assert_eq!(write(&mut ann, 2, 8), [told(2, 2)], "and stays so");
    assert_eq!(values(&mut ann), [7, 8]);
}

/// An edit replaces exactly the versions that it read.
#[test]
fn an_edit_replaces_what_its_editor_has_read() {
    let mut ann = replica(ANN);
    write(&mut ann, 1, 1);
    write(&mut ann, 2, 2);
    assert_eq!(ann.request(request(3), Op::Edit { key: KEY, value: 3 }), [thinks(3)]);
    assert_eq!(ann.request(request(3), Op::Edit { key: KEY, value: 3 }), [], "a copy");
    write(&mut ann, 4, 4);
    ann.fire(Timer::Save(request(3)));
    assert_eq!(values(&mut ann), [4, 3]);
    ann.timers.push(Timer::Save(request(3)));
    assert_eq!(ann.fire(Timer::Save(request(3))), [], "it is saved");
    edit(&mut ann, 5, 5);
    assert_eq!(values(&mut ann), [5]);
}

/// A replica answers a `Digest` with a `Delta` if the peer is missing versions, or with its own
/// `Digest` if the peer is missing nothing but has newer versions. It merges a `Delta`, and sends
/// one back if the peer is behind.
#[test]
fn replicas_tell_each_other_what_they_have_missed() {
    let (mut ann, mut bob) = (replica(ANN), replica(BOB));
    assert_eq!(sync(&mut ann, &mut bob), ["digest"], "nothing new");
    write(&mut ann, 1, 1);
    assert_eq!(sync(&mut bob, &mut ann), ["digest", "delta"], "turned to its writer");
    assert_eq!(values(&mut bob), [1]);
    edit(&mut bob, 2, 2);
    assert_eq!(sync(&mut bob, &mut ann), ["digest", "digest", "delta"], "its writer turns");
    assert_eq!(values(&mut ann), [2]);
    edit(&mut ann, 3, 3);
    edit(&mut bob, 4, 4);
    assert_eq!(sync(&mut ann, &mut bob), ["digest", "delta", "delta"]);
    assert_eq!(values(&mut ann), values(&mut bob), "in one order");
    assert_eq!(values(&mut ann).len(), 2);
    edit(&mut bob, 5, 5);
    sync(&mut ann, &mut bob);
    assert_eq!((values(&mut ann), values(&mut bob)), (vec![5], vec![5]));
}

/// A duplicate delta neither restores a superseded version nor writes to the log.
#[test]
fn an_old_delta_brings_nothing_back() {
    let (mut ann, mut bob) = (replica(ANN), replica(BOB));
    write(&mut ann, 1, 1);
    let empty = Msg::Digest { stamp: (1_000, 0, 1), seen: Seen::default() };
    let old = answer(&mut ann, BOB, empty).expect("a delta");
    bob.deliver(ANN, old.clone());
    edit(&mut bob, 2, 2);
    let forced = bob.log.len();
    bob.deliver(ANN, old);
    assert_eq!(values(&mut bob), [2]);
    assert_eq!(bob.log.len(), forced);
}

/// A received `Delta` is forced before the replica replies.
#[test]
fn what_has_come_is_on_disk_before_it_is_told_of() {
    let (mut ann, mut bob) = (replica(ANN), replica(BOB));
    write(&mut ann, 1, 1);
    write(&mut bob, 1, 2);
    let empty = Msg::Digest { stamp: (1_000, 0, 1), seen: Seen::default() };
    let delta = answer(&mut ann, BOB, empty).expect("a delta");
    let effects = bob.deliver(ANN, delta);
    let [Effect::Force(Record::Merged { seen: merged, .. }), Effect::Send(ANN, Msg::Delta { .. })] =
        &effects[..]
    else {
        panic!("{effects:?}");
    };
    assert_eq!(*merged, seen(&[dot(ANN, 1)]));
    bob.restart();
    assert_eq!(bob.node.store.seen, seen(&[dot(ANN, 1), dot(BOB, 1)]));
    assert_eq!(values(&mut bob).len(), 2);
    write(&mut bob, 2, 3);
    assert_eq!(bob.node.store.seen.of(BOB), 2, "its own writes go on from where they were");
}

/// Successive rounds go to each other replica in turn.
#[test]
fn rounds_go_round() {
    let mut bob = replica(BOB);
    let told: Vec<NodeId> = (0..4).map(|_| digest(&mut bob).0).collect();
    assert!(told == [ANN, CAROL, ANN, CAROL] || told == [CAROL, ANN, CAROL, ANN], "{told:?}");
}

/// A message is rejected if its timestamp is more than 500 units ahead of the local wall clock.
#[test]
fn who_is_too_far_ahead_is_refused() {
    let (mut ann, mut bob) = (replica(ANN), replica(BOB));
    bob.wall = 1_501 * UNIT;
    write(&mut bob, 1, 1);
    assert_eq!(sync(&mut bob, &mut ann), ["digest"]);
    assert_eq!((ann.node.store.seen.of(BOB), ann.node.view.refused), (0, Some(Duration::ZERO)));
    ann.wall = 1_002 * UNIT;
    assert_eq!(sync(&mut bob, &mut ann), ["digest", "digest", "delta"]);
    assert_eq!(values(&mut ann), [1]);
}

/// An upper bound on an incarnation's timestamps is forced before any of them is sent.
#[test]
fn a_later_life_stamps_later() {
    let mut ann = replica(ANN);
    let stamp = |ann: &mut Machine<AntiEntropy>| match digest(ann).1 {
        Msg::Digest { stamp, .. } | Msg::Delta { stamp, .. } => stamp,
    };
    assert_eq!(stamp(&mut ann), (1_000, 0, 0));
    ann.wall = 20 * UNIT;
    assert_eq!(stamp(&mut ann), (1_000, 1, 0));
    ann.restart();
    assert_eq!(stamp(&mut ann), (1_100, 1, 0));
    ann.restart();
    assert_eq!(stamp(&mut ann), (1_200, 1, 0));
}
