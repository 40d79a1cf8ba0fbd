//! Unit tests. Rule numbers refer to the protocol's module documentation.

use super::tree::{Kind, Result};
use super::*;
use crate::replicated::Machine as _;
use crate::testing::{answered, request};
use node::testing::{Cluster, Machine, sent};
use std::time::Duration;

const SERVER: NodeId = NodeId(0);
const STORE: NodeId = NodeId(1);
const WORKERS: [NodeId; 2] = [NodeId(2), NodeId(3)];
const ITEM: u8 = 7;

fn config(role: Role) -> Config {
    let millis = Duration::from_millis;
    let ensemble = replicated::Config {
        members: vec![SERVER],
        election: millis(100),
        heartbeat: millis(30),
        batch: 8,
        compact_after: 0,
    };
    let (store, session, resend, work) = (STORE, millis(400), millis(100), millis(10));
    Config { role, store, session, resend, work, ephemeral: true, sync: true, ensemble }
}

/// Creates a cluster of four nodes: one server (the leader), the store and two workers.
fn cluster() -> Cluster<ZooKeeper> {
    let roles = [Role::Server, Role::Store, Role::Worker, Role::Worker];
    let mut cluster = Cluster::new(roles.map(config));
    assert!(cluster.expire(SERVER, "Ensemble"), "nobody has stood for election yet");
    cluster
}

fn swap(value: u32) -> Op {
    Op::Swap { item: ITEM, value }
}

/// Returns the responses that a worker has sent to clients.
fn told(cluster: &Cluster<ZooKeeper>, worker: NodeId) -> Vec<Ret> {
    answered(&cluster[worker]).into_iter().map(|(_, ret)| ret).collect()
}

/// Creates a worker that has opened its session and created lock znode 5.
fn in_line() -> Machine<ZooKeeper> {
    let mut worker = Machine::new(WORKERS[0], config(Role::Worker));
    worker.request(request(1), swap(1));
    for zxid in [1, 5] {
        let answer = Answer { zxid, result: Result::Done };
        answer_to(&mut worker, |nth| Msg::Answered { nth, answer });
    }
    worker
}

/// Answers the worker's latest request, and returns the messages that it sends next.
fn answer_to(worker: &mut Machine<ZooKeeper>, answer: impl Fn(u32) -> Msg) -> Vec<Msg> {
    let nth = sent(&worker.done).into_iter().rev().find_map(|(_, msg)| match msg {
        Msg::Command { nth, .. } | Msg::Look { nth, .. } => Some(nth),
        _ => None,
    });
    let effects = worker.deliver(SERVER, answer(nth.expect("it has asked something")));
    sent(&effects).into_iter().map(|(_, msg)| msg).collect()
}

fn children(nodes: &[Zxid]) -> impl Fn(u32) -> Msg {
    move |nth| Msg::Seen { nth, zxid: 5, seen: Seen::Children(nodes.to_vec()) }
}

#[test]
fn one_holder_comes_after_the_other() {
    let mut cluster = cluster();
    for (worker, value) in WORKERS.into_iter().zip([10, 20]) {
        cluster.request(worker, request(value), swap(value));
    }
    for worker in WORKERS {
        cluster.settle();
        assert!(cluster.expire(worker, "Done"), "{worker} does not hold the item");
    }
    cluster.settle();
    let befores = WORKERS.map(|worker| told(&cluster, worker));
    assert_eq!(befores, [[Ret::Swapped { before: 0 }], [Ret::Swapped { before: 10 }]]);
    let View::Server { locks, .. } = cluster[SERVER].view() else { panic!("it is a server") };
    assert!(locks.is_empty(), "5.15: {locks:?}");
}

/// The first decision wins, and later proposals receive it.
#[test]
fn a_transaction_has_one_outcome() {
    let mut cluster = cluster();
    let decide = |outcome| Op::Decide { transaction: 1, outcome };
    let inquire = Op::Inquire { transaction: 1 };
    let ops = [inquire, decide(Outcome::Abort), decide(Outcome::Commit), inquire];
    for (call, op) in (1..).zip(ops) {
        cluster.request(WORKERS[0], request(call), op);
    }
    cluster.settle();
    let decided = Ret::Decided(Outcome::Abort);
    assert_eq!(told(&cluster, WORKERS[0]), [Ret::Undecided, decided, decided, decided]);
}

/// Closing a session deletes its ephemeral znodes in the same change, and prevents the session from
/// creating more.
#[test]
fn nothing_outlives_a_session() {
    let mut tree = Tree::default();
    let session = tree.apply(&Command::Open).zxid;
    let lock = Command::Create { session, kind: Kind::Lock { item: ITEM, ephemeral: true } };
    let node = tree.apply(&lock).zxid;
    assert_eq!(tree.children(ITEM), [node]);
    tree.apply(&Command::Close { session });
    assert_eq!(tree.children(ITEM), []);
    assert_eq!(tree.apply(&lock).result, Result::SessionExpired);
}

/// The lowest znode holds the lock, and every other worker watches only its predecessor.
#[test]
fn a_release_wakes_one_worker() {
    let access =
        |write| Msg::Access { request: request(1), access: Access { item: ITEM, fence: 5, write } };
    assert_eq!(answer_to(&mut in_line(), children(&[5, 8])), [access(None)]);

    let mut worker = in_line();
    let looks = answer_to(&mut worker, children(&[2, 4, 5, 8]));
    let watch = Look::Watch { item: ITEM, node: 4 };
    assert!(matches!(looks[..], [Msg::Look { look, .. }] if look == watch), "{looks:?}");
    answer_to(&mut worker, |nth| Msg::Seen { nth, zxid: 5, seen: Seen::Watched });
    let View::Worker { lock, .. } = worker.view() else { panic!("it is a worker") };
    assert_eq!(lock, Lock::Behind(4));
    let looks = answer_to(&mut worker, |nth| Msg::Gone { nth });
    let list = Look::Children { item: ITEM };
    assert!(matches!(looks[..], [Msg::Look { look, .. }] if look == list), "{looks:?}");
}

#[test]
fn a_worker_whose_node_has_gone_begins_again() {
    let asks = answer_to(&mut in_line(), children(&[8]));
    let create = |msg: &Msg| matches!(msg, Msg::Command { command: Command::Create { .. }, .. });
    assert!(asks.iter().all(create) && asks.len() == 1, "{asks:?}");
}

/// A notification may be lost, so it is repeated until the client's next request.
#[test]
fn a_watch_is_told_until_it_is_heard() {
    let mut cluster = cluster();
    let [ann, bob] = WORKERS;
    let [opened, created] = [
        Command::Open,
        Command::Create { session: 1, kind: Kind::Lock { item: ITEM, ephemeral: true } },
    ];
    let server = &mut cluster[SERVER];
    server.deliver(ann, Msg::Command { nth: 1, command: opened });
    server.deliver(ann, Msg::Command { nth: 2, command: created });
    let watch = Look::Watch { item: ITEM, node: 2 };
    let watched = server.deliver(bob, Msg::Look { nth: 3, seen: 2, look: watch });
    assert_eq!(sent(&watched), [(bob, Msg::Seen { nth: 3, zxid: 2, seen: Seen::Watched })]);
    let ping = Msg::Ping { session: 9 };
    assert_eq!(sent(&server.deliver(bob, ping.clone())), [(bob, Msg::Pong { nth: 3 })]);

    let delete = Command::Delete { item: ITEM, node: 2 };
    let gone = (bob, Msg::Gone { nth: 3 });
    let deleted = server.deliver(ann, Msg::Command { nth: 3, command: delete });
    assert!(sent(&deleted).contains(&gone), "{deleted:?}");
    assert!(sent(&server.deliver(bob, ping.clone())).contains(&gone));
    let late = server.deliver(bob, Msg::Look { nth: 3, seen: 2, look: watch });
    assert_eq!(sent(&late), [gone], "a copy of the question");
    server.deliver(bob, Msg::Look { nth: 4, seen: 2, look: Look::Children { item: ITEM } });
    assert_eq!(sent(&server.deliver(bob, ping)), [(bob, Msg::Pong { nth: 4 })]);
}

/// Stale fencing tokens are rejected after a restart too, even if the newer holder has only read.
#[test]
fn the_store_refuses_old_fences() {
    let mut store = Machine::<ZooKeeper>::new(STORE, config(Role::Store));
    let mut access = |call, fence, write: Option<(u32, u32)>| {
        let request = request(call);
        let write = write.map(|(before, value)| Write { request, before, value });
        let access = Access { item: ITEM, fence, write };
        let told = sent(&store.deliver(WORKERS[0], Msg::Access { request, access }));
        store.restart();
        told.into_iter().next().map(|(_, msg)| msg)
    };
    assert_eq!(access(1, 4, None), Some(Msg::Holds { fence: 4, value: 0 }));
    assert_eq!(access(2, 6, None), Some(Msg::Holds { fence: 6, value: 0 }));
    assert_eq!(access(1, 4, Some((0, 1))), Some(Msg::Stale { fence: 4 }));
    let written = Some(Msg::Written { fence: 6, before: Some(0) });
    assert_eq!(access(2, 6, Some((0, 2))), written);
    assert_eq!(access(2, 6, Some((0, 2))), written, "a copy");
    assert_eq!(access(3, 8, None), Some(Msg::Holds { fence: 8, value: 2 }));
}
