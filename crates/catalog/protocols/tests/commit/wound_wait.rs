//! Tests for each rule of wound-wait.

use crate::net::{Commit, answers, call, count, heal, key, marks, with};
use node::testing::Cluster;
use node::{Answer, NodeId};
use protocols::commit::{Config, Locking, Op, Ret};
use protocols::naive::TwoPhaseLocking;
use protocols::two_phase_commit::TwoPhaseCommit;

type Tpc = Cluster<TwoPhaseCommit>;

/// The first of two coordinators. Using two lets the transactions' messages overtake each other.
const C1: NodeId = NodeId(0);
const C2: NodeId = NodeId(1);
const P1: NodeId = NodeId(2);
const P2: NodeId = NodeId(3);

fn net() -> Tpc {
    with(2, 2, &Config { locking: Locking::WoundWait, ..Config::default() })
}

/// Returns the older transaction, a transfer from P1 to P2 that is sent to C1 as request 0.
/// [`back`] is the same transfer in the opposite direction.
fn there() -> Op {
    Op::transfer((0, key(0)), (1, key(0)), 3)
}

fn back() -> Op {
    Op::transfer((1, key(0)), (0, key(0)), 3)
}

/// Starts the transfers `there` and `back`, and lets each take its first lock: the older at P1, the
/// younger at P2. `kind` names the message that takes the lock.
fn crossed<N: Commit>(net: &mut Cluster<N>, kind: &str) {
    net.request(C1, call(0), there());
    assert!(net.pass(kind, P1));
    let late = net.wire.iter().position(|(_, to, _)| *to == P2).expect("the older's other half");
    let late = net.wire.remove(late);
    net.request(C2, call(1), back());
    assert!(net.pass(kind, P2));
    net.wire.push(late);
}

fn both_commit(net: &Tpc) {
    let committed = |number| (call(number), Answer::Ok(Ret::Committed { values: Vec::new() }));
    assert!(answers(net).contains(&committed(0)), "{:?}", answers(net));
    assert!(answers(net).contains(&committed(1)), "{:?}", answers(net));
    assert_eq!(answers(net).len(), 2);
    for id in [P1, P2] {
        assert_eq!(net[id].durable().balances[0], (key(0), 10));
        assert!(net[id].view().is_idle());
    }
}

/// The wounded transaction's coordinator aborts and restarts it. No timeout is needed.
#[test]
fn the_older_wounds_the_younger_waits_and_both_commit() {
    let mut net = net();
    crossed(&mut net, "Work");
    net.settle();
    both_commit(&net);
    assert_eq!(count(&net, &["Wound"]), 1);
    assert_eq!(count(&net, &["Refused"]), 0);
    for mark in ["a younger transaction waited", "a wounded transaction began again"] {
        assert!(marks(&net).contains(&mark), "{mark}: {:?}", marks(&net));
    }
}

/// Without wound-wait, two transactions deadlock when each holds a lock that the other needs.
#[test]
fn without_an_age_they_wait_for_each_other_for_ever() {
    let mut net: Cluster<TwoPhaseLocking> = with(2, 2, &Config::default());
    crossed(&mut net, "Lock");
    assert!(!heal(&mut net));
    assert_eq!(answers(&net), []);
    assert_eq!((net[P1].view().locks.len(), net[P2].view().locks.len()), (1, 1));
}

/// A younger requester neither wounds the holder nor is refused.
#[test]
fn a_younger_requester_only_waits() {
    let mut net = net();
    net.request(C1, call(0), there());
    assert!(net.pass("Work", P1) && net.pass("Work", P2));
    net.request(C2, call(1), back());
    assert!(net.pass("Work", P1) && net.pass("Work", P2));
    assert_eq!(net[P1].view().working.len(), 2, "one works, and one waits");
    net.settle();
    both_commit(&net);
    assert_eq!(count(&net, &["Wound", "Refused"]), 0);
}

/// An older transaction waits for a prepared lock holder instead of wounding it.
#[test]
fn a_prepared_one_is_not_wounded() {
    let mut net = net();
    net.request(C2, call(1), back());
    for (kind, to) in [("Work", P1), ("Work", P2), ("Done", C2), ("Done", C2)] {
        assert!(net.pass(kind, to), "{kind}");
    }
    assert!(net.pass("Prepare", P1) && net.pass("Prepare", P2));
    net.request(C1, call(0), there());
    assert!(net.pass("Work", P1) && net.pass("Work", P2));
    assert_eq!(count(&net, &["Wound"]), 0);
    assert!(marks(&net).contains(&"an older transaction waited for a prepared one"));
    net.settle();
    both_commit(&net);
}

/// All locks are held until the outcome is durable.
#[test]
fn who_waits_gets_the_lock_after_the_commit_is_on_record() {
    let mut net = net();
    net.request(C1, call(0), there());
    assert!(net.pass("Work", P1) && net.pass("Work", P2));
    net.request(C2, call(1), back());
    assert!(net.pass("Work", P1));
    for (kind, to) in [("Done", C1), ("Done", C1), ("Prepare", P1), ("Prepare", P2)] {
        assert!(net.pass(kind, to), "{kind}");
    }
    assert!(net.pass("Vote", C1) && net.pass("Vote", C1));
    let done = count(&net, &["Done"]);
    let holder = net[P1].view().locks[0].1;
    assert_eq!(holder.coordinator, C1, "voted, decided, and not told");
    assert!(net.pass("Decision", P1));
    assert_eq!(net[P1].durable().committed, [holder]);
    assert_eq!(count(&net, &["Done"]), done + 1);
    assert_eq!(net[P1].view().locks[0].1.coordinator, C2);
}

/// If the abort decision was lost, a wound makes the coordinator send it again.
#[test]
fn a_wound_finds_an_abort_whose_news_was_lost() {
    let mut net = net();
    net.request(C2, call(1), back());
    assert!(net.pass("Work", P1) && net.pass("Work", P2));
    assert!(net.expire(C2, "Vote"));
    net.wire.clear();
    net.request(C1, call(0), there());
    net.settle();
    let answers = answers(&net);
    assert!(matches!(answers[..], [(request, Answer::Ok(_)), _] if request == call(0)));
}

/// A late `Wound` aborts nothing if its transaction has committed and been forgotten.
#[test]
fn a_wound_that_finds_nothing_is_not_answered() {
    let mut net = net();
    net.request(C2, call(1), Op::read_all([(0, key(0)), (1, key(0))]));
    assert!(net.pass("Work", P1) && net.pass("Work", P2));
    net.request(C1, call(0), there());
    assert!(net.pass("Work", P1));
    for (kind, to) in [("Done", C2), ("Done", C2), ("Prepare", P1), ("Prepare", P2)] {
        assert!(net.pass(kind, to), "{kind}");
    }
    assert!(net.pass("Vote", C2) && net.pass("Vote", C2));
    let decisions = count(&net, &["Decision"]);
    assert!(net.pass("Wound", C2));
    assert_eq!(count(&net, &["Decision"]), decisions);
    net.settle();
    assert!(answers(&net).iter().all(|(_, answer)| matches!(answer, Answer::Ok(_))));
    assert_eq!((answers(&net).len(), count(&net, &["Wound"])), (2, 1));
}

/// A restart drops the lock queue. That is safe, because waiting transactions have not voted yet.
#[test]
fn a_restarted_participant_has_no_queue() {
    let mut net = net();
    crossed(&mut net, "Work");
    net.restart(P1);
    net.restart(P2);
    assert!(heal(&mut net));
    assert_eq!(net[P1].durable().balances[0].1 + net[P2].durable().balances[0].1, 20);
}
