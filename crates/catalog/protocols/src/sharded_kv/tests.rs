//! Unit tests of the rules in the protocol's module documentation.

use super::*;
use crate::testing::{answered, request};
use node::Effect;
use node::testing::{Cluster, Machine, forced, sent};
use std::time::Duration;

const AUTHORITY: NodeId = NodeId(0);
const ANN: NodeId = NodeId(1);
const BOB: NodeId = NodeId(2);
const ROUTER: NodeId = NodeId(3);
const RANGE: Range = Range(0);
const READ: Op = Op::Read { key: 0 };

fn config(role: Role) -> Config {
    Config { role, authority: AUTHORITY, owners: vec![ANN], resend: Duration::from_millis(10) }
}

/// Creates a cluster in which Ann owns the only range.
fn cluster() -> Cluster<Shards> {
    Cluster::new([Role::Authority, Role::Server, Role::Server, Role::Router].map(config))
}

fn server(node: NodeId) -> Machine<Shards> {
    Machine::new(node, config(Role::Server))
}

fn write(value: u32) -> Op {
    Op::Write { key: 0, value }
}

fn move_to(to: NodeId) -> Op {
    Op::Move { range: RANGE, to }
}

fn ask(call: u32, op: Op) -> Msg {
    Msg::Ask { request: request(call), op, epoch: 1 }
}

fn give(epoch: u32, node: NodeId) -> Msg {
    Msg::Give { range: RANGE, owner: Owner { epoch, node } }
}

fn take(epoch: u32, value: u32) -> Msg {
    let mut shard = Shard::default();
    shard.write(request(1), 0, value);
    Msg::Take { range: RANGE, epoch, shard }
}

/// Returns the result that a server sent to the router, if any.
fn told(effects: &[Effect<Shards>]) -> Option<Ret> {
    sent(effects).into_iter().find_map(|(_, msg)| match msg {
        Msg::Answer { ret, .. } => ret,
        _ => None,
    })
}

/// The old owner hands its data to the new one. A router with a stale map is redirected.
#[test]
fn a_range_moves_with_all_that_it_holds() {
    let mut cluster = cluster();
    for (call, op) in (1..).zip([write(5), move_to(BOB), READ, write(6), move_to(ANN), READ]) {
        cluster.request(ROUTER, request(call), op);
        cluster.settle();
    }
    let expected = [Ret::Written, Ret::Moves, Ret::Value(5), Ret::Written, Ret::Moves];
    let expected: Vec<_> = (1..).zip(expected.into_iter().chain([Ret::Value(6)])).collect();
    assert_eq!(answered(&cluster[ROUTER]), expected);
    cluster.restart(ROUTER);
    cluster.request(ROUTER, request(7), READ);
    cluster.settle();
    assert_eq!(answered(&cluster[ROUTER]).last(), Some(&(7, Ret::Value(6))));
}

/// After giving a range away, a server redirects requests for it to the new owner.
#[test]
fn who_gave_a_range_away_says_who_has_it() {
    let mut ann = server(ANN);
    ann.deliver(AUTHORITY, give(2, BOB));
    for op in [READ, write(5)] {
        let effects = ann.deliver(ROUTER, ask(1, op));
        let owner = Owner { epoch: 2, node: BOB };
        assert_eq!(sent(&effects), [(ROUTER, Msg::Moved { range: RANGE, owner })]);
    }
}

/// A new owner ignores a request that arrives before the range's data does, and the router retries.
#[test]
fn who_comes_before_the_range_is_not_sent_back() {
    let mut bob = server(BOB);
    let early = Msg::Ask { request: request(1), op: READ, epoch: 2 };
    assert_eq!(sent(&bob.deliver(ROUTER, early.clone())), []);
    bob.deliver(ANN, take(2, 5));
    assert_eq!(told(&bob.deliver(ROUTER, early)), Some(Ret::Value(5)));
}

/// `Released` is forced before the range is sent, and `Take` is resent until it is acknowledged.
#[test]
fn a_range_leaves_after_its_release_and_is_sent_until_it_is_taken() {
    let mut ann = server(ANN);
    let effects = ann.deliver(AUTHORITY, give(2, BOB));
    let kinds: Vec<_> = effects.iter().filter(|e| !matches!(e, Effect::SetTimer { .. })).collect();
    assert!(
        matches!(
            kinds[..],
            [
                Effect::Force(Record::Released { .. }),
                Effect::Send(BOB, Msg::Take { .. }),
                Effect::Send(AUTHORITY, Msg::Gave { .. }),
            ]
        ),
        "{effects:?}"
    );
    assert_eq!(sent(&ann.restart()).len(), 1, "the range, to Bob");
    assert_eq!(sent(&ann.fire(Timer::Taken(RANGE))).len(), 1);
    ann.deliver(BOB, Msg::Taken { range: RANGE, epoch: 2 });
    assert_eq!(ann.view().moving, []);
}

/// On `Take`, a server forces the range only if the epoch is new, but always replies `Taken`.
#[test]
fn a_late_copy_of_a_range_is_not_taken() {
    let mut bob = server(BOB);
    assert_eq!(forced(&bob.deliver(ANN, take(2, 5))).len(), 1);
    bob.deliver(ROUTER, ask(2, write(6)));
    let again = bob.deliver(ANN, take(2, 5));
    assert_eq!(forced(&again), []);
    assert_eq!(sent(&again), [(ANN, Msg::Taken { range: RANGE, epoch: 2 })]);
    assert_eq!(told(&bob.deliver(ROUTER, ask(3, READ))), Some(Ret::Value(6)));
    bob.deliver(AUTHORITY, give(3, ANN));
    assert_eq!(forced(&bob.deliver(ANN, take(2, 5))), [], "somebody else has it now");
}

/// Each client's last write moves with the range, so the new owner deduplicates a retry. Older
/// requests get no response.
#[test]
fn a_write_is_done_once_wherever_its_copies_come() {
    let mut bob = server(BOB);
    bob.deliver(ANN, take(2, 5));
    let again = bob.deliver(ROUTER, ask(1, write(5)));
    assert_eq!((forced(&again).len(), told(&again)), (0, Some(Ret::Written)));
    bob.deliver(ROUTER, ask(2, write(6)));
    bob.restart();
    let late = bob.deliver(ROUTER, ask(1, write(5)));
    assert_eq!((forced(&late).len(), told(&late)), (0, None));
    assert_eq!(told(&bob.deliver(ROUTER, ask(3, READ))), Some(Ret::Value(6)));
}

/// A range's next move waits until the server that last gave the range away has acknowledged
/// `Give`. A restarted authority resends that `Give`.
#[test]
fn moves_of_a_range_come_one_after_the_other() {
    let mut cluster = cluster();
    cluster.request(ROUTER, request(1), move_to(BOB));
    assert!(cluster.pass("Ask", AUTHORITY));
    cluster.wire.clear();
    cluster.request(ROUTER, request(2), move_to(ANN));
    assert!(cluster.pass("Ask", AUTHORITY));
    assert_eq!(cluster.wire, [], "it waits");
    assert_eq!(sent(&cluster.restart(AUTHORITY)), [(ANN, give(2, BOB))]);
    cluster.settle();
    cluster.fire(ROUTER, Timer::Answer(request(2)));
    cluster.settle();
    assert_eq!(answered(&cluster[ROUTER]), [(2, Ret::Moves)]);
    assert_eq!(cluster[ANN].view().owners[&RANGE], ANN);
    assert_eq!(cluster[AUTHORITY].view().moving, []);
}

/// A server ignores `Give` for a range that it has not received yet, and relies on the authority to
/// resend it.
#[test]
fn a_range_goes_on_when_it_has_come() {
    let mut bob = server(BOB);
    assert_eq!(sent(&bob.deliver(AUTHORITY, give(3, ANN))), []);
    bob.deliver(ANN, take(2, 5));
    let given = sent(&bob.deliver(AUTHORITY, give(3, ANN)));
    assert_eq!(given[0], (ANN, take(3, 5)));
}
