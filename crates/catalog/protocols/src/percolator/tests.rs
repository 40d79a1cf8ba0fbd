//! Unit tests of the rules in the protocol's module documentation.
//!
//! In these tests, the first tablet stores the key `X` and the primary row of every odd-numbered
//! request.

use super::super::transactions::file_system::{entry, read_directories};
use super::super::transactions::parcels::{PARCELS, Stage};
use super::super::transactions::patients::doctors;
use super::super::transactions::{Action, Key, Step};
use super::*;
use crate::testing::request;
use node::testing::{Cluster, Machine, answers, forced, sent};
use node::{Answer, Effect};
use std::time::Duration;

const ORACLE: NodeId = NodeId(0);
const TABLET: NodeId = NodeId(1);
const OTHER_TABLET: NodeId = NodeId(2);
const WORKER: NodeId = NodeId(3);
const OTHER_WORKER: NodeId = NodeId(4);
const LOCK_TTL: Duration = Duration::from_millis(100);
/// A key on the first tablet. `Y` is on the second.
const X: Key = Key(0);
const Y: Key = Key(1);

fn config(role: Role) -> Config {
    Config {
        role,
        oracle: ORACLE,
        tablets: vec![TABLET, OTHER_TABLET],
        isolation: Isolation::Snapshot,
        reserve: 3,
        lock_ttl: LOCK_TTL,
        patience: Duration::from_millis(50),
        backoff: Duration::from_millis(5),
        attempts: 2,
    }
}

fn cluster(isolation: Isolation) -> Cluster<Percolator> {
    let roles = [Role::Oracle, Role::Tablet, Role::Tablet, Role::Worker, Role::Worker];
    Cluster::new(roles.map(|role| Config { isolation, ..config(role) }))
}

fn tx(start_ts: Ts) -> Tx {
    Tx { start_ts, operation: request(start_ts as u32) }
}

fn op(steps: &[(Key, Action)]) -> Op {
    Op { steps: steps.iter().map(|&(key, action)| Step { key, action }).collect() }
}

fn list(list: &[i64]) -> Value {
    Value::List(list.to_vec())
}

fn told(reads: &[&[i64]]) -> Answer<Ret> {
    Answer::Ok(Ret { reads: reads.iter().map(|list| list.to_vec()).collect() })
}

/// Returns a worker's responses to a request, across all its incarnations.
fn answered(cluster: &Cluster<Percolator>, worker: NodeId, call: u32) -> Vec<Answer<Ret>> {
    let mut answers = answers(&cluster[worker].done);
    answers.retain(|(request, _)| request.call == call);
    answers.into_iter().map(|(_, answer)| answer).collect()
}

/// Delivers a message to a tablet, and returns its response.
fn says(tablet: &mut Machine<Percolator>, msg: Msg) -> Option<Msg> {
    let effects = tablet.deliver(WORKER, msg);
    sent(&effects).pop().map(|(_, msg)| msg)
}

fn tablet() -> Machine<Percolator> {
    Machine::new(TABLET, config(Role::Tablet))
}

fn prewrite(tablet: &mut Machine<Percolator>, tx: Tx, row: Row) -> bool {
    match says(tablet, Msg::Prewrite { tx, row, value: list(&[tx.start_ts as i64]) }) {
        Some(Msg::Prewritten { .. }) => true,
        Some(Msg::Conflict { .. }) => false,
        other => panic!("{other:?}"),
    }
}

fn get(tablet: &mut Machine<Percolator>, start_ts: Ts) -> Option<Msg> {
    says(tablet, Msg::Get { tx: tx(start_ts), row: Row::Key(X) })
}

fn value(start_ts: Ts, value: Option<Value>) -> Option<Msg> {
    Some(Msg::Value { tx: tx(start_ts), row: Row::Key(X), value })
}

fn check(tablet: &mut Machine<Percolator>, lock: Tx) -> Fate {
    match says(tablet, Msg::Check { lock, tx: tx(90), row: Row::Key(X) }) {
        Some(Msg::Checked { fate, .. }) => fate,
        other => panic!("{other:?}"),
    }
}

/// Timestamps are reserved in blocks, and a restarted oracle starts above the last block.
#[test]
fn no_timestamp_is_given_out_twice() {
    let mut oracle = Machine::<Percolator>::new(ORACLE, config(Role::Oracle));
    let mut given = Vec::new();
    for nth in 0..8 {
        if nth == 5 {
            oracle.restart();
        }
        let question = Question { operation: request(1), life: 1, nth };
        match says(&mut oracle, Msg::GetTimestamp { question }) {
            Some(Msg::Timestamp { ts, .. }) => given.push(ts),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(given, [1, 2, 3, 4, 5, 7, 8, 9]);
    assert_eq!(forced(&oracle.done), [3, 6, 9].map(|ts| Record::Reserved { ts }));
}

/// A prewrite conflicts if another transaction holds the lock, or has committed since `start_ts`.
#[test]
fn of_two_at_once_one_writes() {
    let mut tablet = tablet();
    let row = Row::Key(X);
    assert!(prewrite(&mut tablet, tx(5), row));
    assert!(!prewrite(&mut tablet, tx(6), row), "it is locked");
    tablet.deliver(WORKER, Msg::Commit { tx: tx(5), row, commit_ts: 8 });
    assert!(!prewrite(&mut tablet, tx(7), row), "it was written since");
    assert!(!prewrite(&mut tablet, tx(5), row), "a late copy locks nothing");
    assert!(prewrite(&mut tablet, tx(9), row));
}

/// `Get` returns the snapshot's value, unless an older transaction holds the lock.
#[test]
fn a_read_sees_the_moment_at_which_it_began() {
    let mut tablet = tablet();
    for (start_ts, commit_ts) in [(1, 2), (5, 8)] {
        assert!(prewrite(&mut tablet, tx(start_ts), Row::Key(X)));
        assert_eq!(get(&mut tablet, start_ts), value(start_ts, (start_ts > 1).then(|| list(&[1]))));
        let locked = Msg::Locked { tx: tx(6), row: Row::Key(X), by: tx(start_ts) };
        assert_eq!(get(&mut tablet, 6), Some(locked));
        let row = Row::Key(X);
        tablet.deliver(WORKER, Msg::Commit { tx: tx(start_ts), row, commit_ts });
    }
    assert_eq!(get(&mut tablet, 7), value(7, Some(list(&[1]))));
    assert_eq!(get(&mut tablet, 9), value(9, Some(list(&[5]))));
}

/// A primary lock is rolled back once its worker has not renewed it for `lock_ttl`.
#[test]
fn a_lock_lives_for_as_long_as_it_is_renewed() {
    let mut tablet = tablet();
    let (lock, row) = (tx(1), primary(tx(1)));
    assert!(prewrite(&mut tablet, lock, row));
    tablet.now += LOCK_TTL / 2;
    assert!(prewrite(&mut tablet, lock, row), "its worker is heard of");
    tablet.now += LOCK_TTL * 3 / 4;
    assert_eq!(check(&mut tablet, lock), Fate::Alive);
    tablet.now += LOCK_TTL / 4;
    let before = forced(&tablet.done).len();
    assert_eq!(check(&mut tablet, lock), Fate::RolledBack);
    let record = Record::RolledBack { tx: lock, row };
    assert_eq!(forced(&tablet.done)[before..], [record], "before anybody hears");
    let gone = says(&mut tablet, Msg::Commit { tx: lock, row, commit_ts: 3 });
    assert_eq!(gone, Some(Msg::Gone { tx: lock }));
}

/// A late prewrite must not lock a row for a transaction that was rolled back.
#[test]
fn a_roll_back_is_for_good() {
    let mut tablet = tablet();
    assert_eq!(check(&mut tablet, tx(1)), Fate::RolledBack, "it has not come yet");
    assert!(!prewrite(&mut tablet, tx(1), primary(tx(1))));
    tablet.restart();
    assert!(!prewrite(&mut tablet, tx(1), primary(tx(1))));
}

/// The primary's commit record is the commit point. It is forced once, even if `Commit` is resent.
#[test]
fn a_commit_of_the_primary_is_for_good() {
    let mut tablet = tablet();
    let (lock, row) = (tx(1), primary(tx(1)));
    assert!(prewrite(&mut tablet, lock, row));
    let commit = Msg::Commit { tx: lock, row, commit_ts: 3 };
    assert_eq!(says(&mut tablet, commit.clone()), Some(Msg::Committed { tx: lock }));
    tablet.now += LOCK_TTL * 2;
    tablet.restart();
    assert_eq!(check(&mut tablet, lock), Fate::Committed { commit_ts: 3 });
    assert_eq!(says(&mut tablet, commit), Some(Msg::Committed { tx: lock }));
    assert_eq!(forced(&tablet.done).len(), 2, "locked and written, once each");
}

/// All writes of a committed transaction are visible to transactions that start later.
#[test]
fn what_is_written_is_read() {
    let mut cluster = cluster(Isolation::Snapshot);
    let write = op(&[(X, Action::Append), (X, Action::Read), (Y, Action::Write)]);
    cluster.request(WORKER, request(1), write);
    cluster.settle();
    assert_eq!(answered(&cluster, WORKER, 1), [told(&[&[10]])]);
    let read = op(&[(X, Action::Read), (Y, Action::Read)]);
    cluster.request(OTHER_WORKER, request(2), read);
    cluster.settle();
    assert_eq!(answered(&cluster, OTHER_WORKER, 2), [told(&[&[10], &[12]])]);
}

/// A retried request finds its stored result, even at another worker.
#[test]
fn an_operation_is_done_once_whoever_is_asked() {
    let mut cluster = cluster(Isolation::Snapshot);
    let add = op(&[(X, Action::Append), (X, Action::Read)]);
    for (worker, call) in [(WORKER, 1), (OTHER_WORKER, 2), (OTHER_WORKER, 1)] {
        cluster.request(worker, request(call), add.clone());
        cluster.settle();
    }
    assert_eq!(answered(&cluster, OTHER_WORKER, 2), [told(&[&[10, 20]])]);
    assert_eq!(answered(&cluster, OTHER_WORKER, 1), [told(&[&[10]])]);
}

/// Starts a transaction that writes `X` and `Y`. As soon as a message named `kind` is in flight to
/// node `to`, crashes the worker and drops all messages in flight.
fn dies_before(kind: &str, to: NodeId) -> Cluster<Percolator> {
    let mut cluster = cluster(Isolation::Snapshot);
    let write = op(&[(X, Action::Write), (Y, Action::Write)]);
    cluster.request(WORKER, request(1), write);
    let is_there = |cluster: &Cluster<Percolator>| {
        cluster.wire.iter().any(|(_, at, msg)| *at == to && node::variant(msg) == kind)
    };
    while !is_there(&cluster) {
        cluster.deliver(0);
    }
    cluster[WORKER].crash(0);
    cluster.wire.clear();
    cluster
}

/// A reader that finds a lock checks the lock holder's primary row. If the primary has committed,
/// the reader commits the locked row too.
#[test]
fn what_a_dead_worker_has_committed_is_committed_everywhere() {
    let mut cluster = dies_before("Commit", OTHER_TABLET);
    let read = op(&[(X, Action::Read), (Y, Action::Read)]);
    cluster.request(OTHER_WORKER, request(2), read);
    cluster.settle();
    assert_eq!(answered(&cluster, OTHER_WORKER, 2), [told(&[&[10], &[11]])]);
    assert!(cluster[OTHER_TABLET].view().locks.is_empty());
}

/// A reader rolls back an uncommitted transaction once its primary lock has expired.
#[test]
fn what_a_dead_worker_has_not_committed_is_rolled_back() {
    let mut cluster = dies_before("Commit", TABLET);
    let read = op(&[(X, Action::Read), (Y, Action::Read)]);
    cluster.request(OTHER_WORKER, request(2), read);
    cluster.settle();
    assert_eq!(answered(&cluster, OTHER_WORKER, 2), [], "it may be alive");
    cluster[TABLET].now += LOCK_TTL;
    assert!(cluster.expire(OTHER_WORKER, "Next"));
    cluster.settle();
    assert_eq!(answered(&cluster, OTHER_WORKER, 2), [told(&[&[], &[]])]);
}

/// The client and the secondary rows are notified once, after the primary commits.
#[test]
fn the_client_hears_when_it_is_decided() {
    let mut cluster = dies_before("Commit", TABLET);
    cluster.start(WORKER);
    cluster[TABLET].now += LOCK_TTL;
    cluster.request(WORKER, request(3), op(&[(Y, Action::Write)]));
    while !cluster.wire.iter().any(|(_, _, msg)| matches!(msg, Msg::Committed { .. })) {
        assert_eq!(answered(&cluster, WORKER, 3), []);
        cluster.deliver(0);
    }
    let effects = cluster.deliver(cluster.wire.len() - 1);
    assert_eq!(answers(&effects), [(request(3), told(&[]))]);
    let [(OTHER_TABLET, Msg::Commit { row: Row::Key(Y), .. })] = sent(&effects)[..] else {
        panic!("{effects:?}")
    };
}

/// A late response to an earlier timestamp request is not used as `commit_ts`, since it may have
/// been issued before the rows were locked.
#[test]
fn a_commit_is_stamped_after_its_locks() {
    let mut cluster = cluster(Isolation::Snapshot);
    cluster.request(WORKER, request(1), op(&[(X, Action::Write)]));
    assert!(cluster.pass("GetTimestamp", ORACLE));
    let late = cluster.wire[0].clone();
    while !cluster.wire.iter().any(|(_, _, msg)| matches!(msg, Msg::GetTimestamp { .. })) {
        cluster.deliver(0);
    }
    assert_eq!(cluster[WORKER].deliver(ORACLE, late.2), []);
}

/// An unanswered request is retried with exponential backoff.
#[test]
fn a_slow_oracle_is_asked_more_rarely() {
    let mut worker = Machine::<Percolator>::new(WORKER, config(Role::Worker));
    let wait = |effects: Vec<Effect<Percolator>>| match effects.last() {
        Some(Effect::SetTimer { after, .. }) => *after,
        _ => panic!("{effects:?}"),
    };
    let first = wait(worker.request(request(1), op(&[(X, Action::Read)])));
    let later = [(); 3].map(|()| wait(worker.fire(Timer::Next(request(1)))));
    assert_eq!(later, [2, 4, 8].map(|times| first * times));
}

/// Under serializable isolation, a writing transaction also rewrites the keys that it only read.
#[test]
fn promotion_makes_two_that_read_what_the_other_writes_conflict() {
    for (isolation, rows) in [(Isolation::Snapshot, 2), (Isolation::Serializable, 3)] {
        let mut cluster = cluster(isolation);
        cluster.request(WORKER, request(1), op(&[(X, Action::Read), (Y, Action::Append)]));
        cluster.request(OTHER_WORKER, request(2), op(&[(Y, Action::Read), (X, Action::Append)]));
        cluster.settle();
        let locked = |tablet: NodeId| cluster[tablet].durable().locked;
        let of_first = [locked(TABLET), locked(OTHER_TABLET)].concat();
        let of_first = of_first.iter().filter(|(tx, ..)| tx.operation == request(1)).count();
        assert_eq!(of_first, rows);
        let ok = [answered(&cluster, WORKER, 1), answered(&cluster, OTHER_WORKER, 2)].concat();
        assert_eq!(ok.len(), if isolation == Isolation::Snapshot { 2 } else { 1 }, "{ok:?}");
    }
}

/// After too many conflicts the operation fails, and leaves no locks.
#[test]
fn conflicts_end() {
    let mut cluster = cluster(Isolation::Snapshot);
    assert!(prewrite(&mut cluster[TABLET], tx(50), Row::Key(X)));
    let write = op(&[(X, Action::Write), (Y, Action::Write)]);
    cluster.request(WORKER, request(1), write);
    cluster.settle();
    assert!(cluster.expire(WORKER, "Next"));
    cluster.settle();
    let failed = Answer::Fail("too many conflicts".into());
    assert_eq!(answered(&cluster, WORKER, 1), [failed]);
    assert!(cluster[OTHER_TABLET].view().locks.is_empty());
    let left = cluster[TABLET].view().locks;
    assert_eq!(left.into_keys().collect::<Vec<_>>(), [Row::Key(X)]);
    let kinds = cluster[WORKER].done.iter().filter(|effect| matches!(effect, Effect::Reply(..)));
    assert_eq!(kinds.count(), 1);
}

/// In the initial tree, `/a`, `/b` and `/a/a` are directories, and `/a/b` is a file.
#[test]
fn names_are_given_and_taken_as_posix_says() {
    let (root, first) = (|name| entry(0, name), |name| entry(1, name));
    let calls = [
        (root(0), Action::Rename(entry(3, 0)), Some("it would be below itself")),
        (root(0), Action::Unlink, Some("the directory is not empty")),
        (root(2), Action::Unlink, Some("no such name")),
        (root(2), Action::Link(1), Some("no such file")),
        (root(1), Action::Link(4), Some("the name is taken")),
        (root(2), Action::Make(4), Some("the inode is in use")),
        (first(1), Action::Rename(root(1)), Some("one is a directory, and the other is not")),
        (root(2), Action::Link(4), None),
        (root(2), Action::Rename(first(1)), None), // links to one file: both are kept
        (first(1), Action::Unlink, None),
        (first(0), Action::Unlink, None),
        (entry(3, 0), Action::Make(6), Some("no such directory")),
        (root(1), Action::Rename(first(0)), None),
    ];
    let mut cluster = cluster(Isolation::Serializable);
    for (call, &(key, action, refused)) in (1..).zip(&calls) {
        cluster.request(WORKER, request(call), op(&[(key, action)]));
        cluster.settle();
        let answer = refused.map_or_else(|| told(&[]), |why| Answer::Fail(why.into()));
        assert_eq!(answered(&cluster, WORKER, call), [answer], "{key:?} {action:?}");
    }
    cluster.request(WORKER, request(99), read_directories([0, 1]));
    cluster.settle();
    let (left, unchanged) = ([4], [0]);
    let names = [&[][..], &unchanged, &left, &[2], &unchanged, &[]];
    assert_eq!(answered(&cluster, WORKER, 99), [told(&names)]);
}

/// Under serializable isolation, renaming a directory also rewrites the rows of its new ancestors,
/// so it conflicts with any rename that moves one of them.
#[test]
fn two_directories_are_not_moved_into_each_other() {
    for (isolation, ok) in [(Isolation::Snapshot, 2), (Isolation::Serializable, 1)] {
        let mut cluster = cluster(isolation);
        let moves = [(WORKER, 1, 0, entry(2, 1)), (OTHER_WORKER, 2, 1, entry(1, 2))];
        for (worker, call, name, to) in moves {
            cluster.request(worker, request(call), op(&[(entry(0, name), Action::Rename(to))]));
        }
        cluster.settle();
        let told = [answered(&cluster, WORKER, 1), answered(&cluster, OTHER_WORKER, 2)].concat();
        assert_eq!(told.len(), ok, "{told:?}");
    }
}

/// A doctor may go off call only if another stays.
#[test]
fn the_last_doctor_stays_on_call() {
    let mut cluster = cluster(Isolation::Serializable);
    let calls = [Action::GoOffCall; 3].into_iter().zip(doctors()).zip(1..);
    for ((action, doctor), call) in calls {
        cluster.request(WORKER, request(call), op(&[(doctor, action)]));
        cluster.settle();
    }
    let answers = [1, 2, 3].map(|call| answered(&cluster, WORKER, call));
    let refused = Answer::Fail("nobody else is on call".into());
    assert_eq!(answers, [[told(&[])], [told(&[])], [refused]]);
}

/// Scan events may be duplicated or reordered. A parcel that has been shipped cannot be
/// transferred.
#[test]
fn a_parcel_never_goes_back() {
    let (parcel, transfer) = (Key(0), Action::Transfer(Key(PARCELS + 1)));
    let calls = [
        (Action::Scan(Stage::Packed), told(&[&[1]])),
        (Action::Scan(Stage::Packed), told(&[&[0]])),
        (transfer, told(&[])),
        (Action::Scan(Stage::Delivered), told(&[&[1]])),
        (Action::Scan(Stage::Shipped), told(&[&[0]])),
        (transfer, Answer::Fail("it has left".into())),
    ];
    let mut cluster = cluster(Isolation::Snapshot);
    for (call, (action, expected)) in (1..).zip(calls) {
        cluster.request(WORKER, request(call), op(&[(parcel, action)]));
        cluster.settle();
        assert_eq!(answered(&cluster, WORKER, call), [expected], "{action:?}");
    }
    let rows = [parcel, Key(PARCELS), Key(PARCELS + 1)];
    cluster.request(WORKER, request(9), Op::reads(rows));
    cluster.settle();
    let delivered = [Stage::Delivered as i64, i64::from(PARCELS) + 1];
    assert_eq!(answered(&cluster, WORKER, 9), [told(&[&delivered, &[1, 3], &[1, 1]])]);
}
