//! Tests for each rule of Paxos Commit, numbered as in its module documentation.

use crate::net::{
    COORDINATOR, agreed, answers, ask, call, count, forces, free_votes, heal, key, marks, sent,
};
use node::testing::Cluster;
use node::{Answer, Effect, NodeId, Rng};
use protocols::commit::{Config, Op, Outcome, Reading, Ret, TxId};
use protocols::paxos_commit::{Ballot, Msg, PaxosCommit, Timer, Vote};
use std::time::Duration;

type Agreed = Cluster<PaxosCommit>;

const P1: NodeId = NodeId(1);
const P2: NodeId = NodeId(2);
/// The first acceptor of [`three`]. Acceptors are numbered after the two participants.
const A1: NodeId = NodeId(3);
const A2: NodeId = NodeId(4);
const A3: NodeId = NodeId(5);
const TX: TxId = TxId { coordinator: COORDINATOR, incarnation: 1, seq: 0 };

fn cluster(participants: u16, acceptors: u16) -> Agreed {
    agreed(1, participants, acceptors, &Config::default())
}

/// Creates a cluster with two participants and three acceptors, so F = 1.
fn three() -> Agreed {
    cluster(2, 3)
}

/// Like [`three`], after both participants have voted. Their 2a messages are in flight.
fn voted() -> Agreed {
    let mut net = three();
    ask(&mut net, 0, &free_votes(2, None));
    assert!(net.pass("Prepare", P1) && net.pass("Prepare", P2));
    net
}

/// Delivers the phase 2a message of participant `from` to `acceptors`, and drops that participant's
/// other messages.
fn accepted_by(net: &mut Agreed, from: NodeId, acceptors: &[NodeId]) {
    for acceptor in acceptors {
        let wanted = |(sender, to, msg): &(NodeId, NodeId, Msg)| {
            sender == &from && to == acceptor && matches!(msg, Msg::Phase2a { .. })
        };
        let place = net.wire.iter().position(wanted).expect("it has voted");
        net.deliver(place);
    }
    net.wire.retain(|(sender, _, _)| *sender != from);
}

/// Drops all messages in flight, and stops these nodes permanently.
fn lose(net: &mut Agreed, lost: &[NodeId]) {
    net.wire.clear();
    for id in lost {
        net[*id].crash(0);
    }
}

/// Fires the participants' inquiry timers until none is in doubt.
fn inquire(net: &mut Agreed) {
    for _ in 0..8 {
        for id in [P1, P2] {
            _ = net.expire(id, "Inquire");
            net.settle();
        }
    }
}

fn outcomes(net: &Agreed) -> Vec<Option<Outcome>> {
    let outcome = |id: NodeId| net[id].view().decisions.first().map(|(_, outcome)| *outcome);
    [P1, P2].map(outcome).to_vec()
}

const COMMITTED: [Option<Outcome>; 2] = [Some(Outcome::Commit); 2];
const ABORTED: [Option<Outcome>; 2] = [Some(Outcome::Abort); 2];

#[test]
fn n_prepare_a_2a_to_every_acceptor_one_2b_of_each_and_n_decisions() {
    for (n, f) in (1..=4).flat_map(|n| [0, 1, 2].map(|f| (n, f))) {
        let acceptors = 2 * f + 1;
        let mut net = cluster(n, acceptors);
        ask(&mut net, 0, &free_votes(n, None));
        net.settle();
        let ok = Answer::Ok(Ret::Committed { values: Vec::new() });
        assert_eq!(answers(&net), [(call(0), ok)]);
        let messages = n + n * acceptors + acceptors + n;
        assert_eq!(sent(&net).len(), usize::from(messages));
        assert_eq!(forces(&net)[0], 0, "3.7: nothing of a leader is durable");
        assert!(forces(&net)[1..=n.into()].iter().all(|forces| *forces == 2));
        assert!(forces(&net)[usize::from(n) + 1..].iter().all(|forces| *forces == 1), "3.3");
    }
}

#[test]
fn an_abort_by_one_no_voter_costs_a_decision_less() {
    for (n, f) in (1..=4).flat_map(|n| [0, 1, 2].map(|f| (n, f))) {
        let acceptors = 2 * f + 1;
        let mut net = cluster(n, acceptors);
        ask(&mut net, 0, &free_votes(n, Some(n - 1)));
        net.settle();
        assert!(matches!(answers(&net)[..], [(_, Answer::Fail(_))]));
        let messages = n + n * acceptors + acceptors + n - 1;
        assert_eq!(sent(&net).len(), usize::from(messages));
        assert!(forces(&net)[1..=n.into()].iter().all(|forces| *forces == 1), "3.2: either way");
    }
}

#[test]
fn what_was_read_comes_with_the_votes() {
    let mut net = three();
    let op = Op::read_all([(1, key(0)), (0, key(2))]);
    ask(&mut net, 0, &op);
    net.settle();
    let reading = |at, key| Reading { at, key, balance: 10 };
    let values = vec![reading(1, key(0)), reading(0, key(2))];
    assert_eq!(answers(&net), [(call(0), Answer::Ok(Ret::Committed { values }))]);
}

/// An acceptor waits for all of a transaction's votes, then syncs once and sends one phase 2b.
#[test]
fn an_acceptor_waits_for_the_last_vote() {
    let mut net = voted();
    accepted_by(&mut net, P1, &[A1]);
    assert_eq!((count(&net, &["Phase2b"]), forces(&net)[A1.index()]), (0, 0));
    accepted_by(&mut net, P2, &[A1]);
    assert_eq!((count(&net, &["Phase2b"]), forces(&net)[A1.index()]), (1, 1));
}

/// An acceptor accepts one value per ballot, and ignores duplicates.
#[test]
fn a_copy_of_2a_is_not_answered() {
    let mut net = voted();
    let copies = net.wire.clone();
    net.settle();
    let before = (sent(&net).len(), answers(&net).len());
    net.wire = copies;
    net.settle();
    assert_eq!((sent(&net).len(), answers(&net).len()), before);
}

/// A transaction commits only if, for every participant, a majority of acceptors reports having
/// accepted its Prepared vote.
#[test]
fn a_majority_of_acceptors_is_enough_and_a_minority_is_not() {
    let mut net = voted();
    lose_acceptors_and_vote(&mut net, &[A3]);
    assert_eq!(outcomes(&net), COMMITTED);
    let mut net = voted();
    lose_acceptors_and_vote(&mut net, &[A2, A3]);
    assert_eq!(outcomes(&net), [None; 2]);
    inquire(&mut net);
    assert_eq!(outcomes(&net), [None; 2], "it cannot make progress without F+1 acceptors");
}

fn lose_acceptors_and_vote(net: &mut Agreed, lost: &[NodeId]) {
    lost.iter().for_each(|id| net[*id].crash(0));
    net.settle();
}

/// The protocol does not block when the coordinator and a minority of the acceptors are lost
/// permanently.
#[test]
fn those_who_live_commit_what_a_majority_has_accepted() {
    for lost in [A1, A2, A3] {
        let mut net = voted();
        accepted_by(&mut net, P1, &[A1, A2, A3]);
        accepted_by(&mut net, P2, &[A1, A2, A3]);
        lose(&mut net, &[COORDINATOR, lost]);
        inquire(&mut net);
        assert_eq!(outcomes(&net), COMMITTED);
        assert!(marks(&net).contains(&"a new leader commits"));
    }
}

/// If no acceptor in its quorum has accepted a vote from some participant, the new leader proposes
/// Aborted for that participant.
#[test]
fn a_vote_that_no_acceptor_of_the_quorum_knows_is_aborted() {
    let mut net = voted();
    accepted_by(&mut net, P1, &[A1, A2, A3]);
    lose(&mut net, &[COORDINATOR]);
    inquire(&mut net);
    assert_eq!(outcomes(&net), ABORTED);
}

/// A new leader proposes the value that was accepted in the highest ballot.
#[test]
fn of_two_votes_that_of_the_higher_ballot_counts() {
    let mut net = voted();
    // Only A1 has accepted P2's vote. With A1 down, A2 leads, and A2 and A3 accept Aborted.
    accepted_by(&mut net, P1, &[A1, A2, A3]);
    accepted_by(&mut net, P2, &[A1]);
    lose(&mut net, &[COORDINATOR, A1]);
    inquire(&mut net);
    assert_eq!(outcomes(&net), ABORTED);
    // A2 restarts and forgets the outcome, A1 returns with its old Prepared, and A3 fails.
    net.restart(A2);
    net.start(A1);
    lose(&mut net, &[A3]);
    inquired(&mut net, A1);
    assert_eq!(net[A1].view().decisions, [(TX, Outcome::Abort)]);
}

/// An acceptor syncs its promise to the log before it sends phase 1b.
#[test]
fn a_promise_outlives_a_power_loss() {
    let mut net = voted();
    let ballot = Ballot { round: 3, incarnation: 1, leader: A2 };
    net.wire.push((A2, A1, Msg::Phase1a { tx: TX, ballot }));
    assert!(net.pass("Phase1a", A1) && count(&net, &["Phase1b"]) == 1);
    net.restart(A1);
    let lower = Ballot { round: 2, incarnation: 9, leader: A3 };
    net.wire.push((A3, A1, Msg::Phase1a { tx: TX, ballot: lower }));
    assert!(net.pass("Phase1a", A1));
    assert_eq!((count(&net, &["Phase1b"]), count(&net, &["Outbid"])), (1, 1));
    accepted_by(&mut net, P1, &[A1]);
    accepted_by(&mut net, P2, &[A1]);
    assert_eq!(count(&net, &["Phase2b"]), 0, "ballot 0 is below the promise");
}

/// A participant votes only once. Otherwise a crash and a duplicate `Prepare` could put two values
/// into ballot 0.
#[test]
fn a_participant_never_votes_twice() {
    for no in [None, Some(0)] {
        let mut net = three();
        ask(&mut net, 0, &free_votes(2, no));
        let copies = net.wire.clone();
        // P1 forces its vote, and crashes before sending it.
        net[P1].crash_after = Some(1);
        assert!(net.pass("Prepare", P1));
        net.start(P1);
        net.wire = copies;
        let before = count(&net, &["Phase2a"]);
        assert!(net.pass("Prepare", P1));
        assert_eq!(count(&net, &["Phase2a"]), before);
        assert!(heal(&mut net));
        assert_eq!(outcomes(&net), ABORTED);
    }
}

/// A leader's state is volatile, and is rebuilt from the acceptors.
#[test]
fn a_coordinator_that_has_forgotten_everything_leads_what_it_is_asked_about() {
    let mut net = voted();
    accepted_by(&mut net, P1, &[A1, A2]);
    accepted_by(&mut net, P2, &[A1, A2]);
    lose(&mut net, &[]);
    net.restart(COORDINATOR);
    assert!(net.expire(P1, "Inquire"));
    net.settle();
    assert_eq!(outcomes(&net), COMMITTED);
    assert!(answers(&net).is_empty(), "the client asks again");
    ask(&mut net, 0, &free_votes(2, None));
    net.settle();
    assert_eq!(answers(&net), [(call(0), Answer::Ok(Ret::Already))]);
    assert_eq!(net[P1].durable().applied, [(call(0), 1)], "1.20");
}

#[test]
fn an_outbid_leader_takes_a_higher_round() {
    let mut net = voted();
    lose(&mut net, &[]);
    let ballot = Ballot { round: 7, incarnation: 1, leader: A3 };
    for to in [A1, A2, A3] {
        net.wire.push((A3, to, Msg::Phase1a { tx: TX, ballot }));
    }
    net.settle();
    assert!(net.expire(COORDINATOR, "Lead"));
    net.settle();
    assert!(marks(&net).contains(&"a leader was outbid"));
    assert!(net.expire(COORDINATOR, "Lead"));
    net.settle();
    assert_eq!(outcomes(&net), ABORTED);
}

/// A majority must consist of distinct acceptors in the same ballot.
#[test]
fn two_b_of_another_ballot_do_not_count() {
    let mut net = voted();
    lose(&mut net, &[]);
    let all = |ballot| {
        let votes = [P1, P2].map(|id| (id, Vote::Prepared { values: Vec::new() })).to_vec();
        Msg::Phase2b { tx: TX, ballot, votes }
    };
    net.wire.push((A1, COORDINATOR, all(Ballot::ZERO)));
    net.wire.push((A1, COORDINATOR, all(Ballot::ZERO)));
    let other = Ballot { round: 1, incarnation: 1, leader: COORDINATOR };
    net.wire.push((A2, COORDINATOR, all(other)));
    net.settle();
    assert!(answers(&net).is_empty(), "one acceptor twice, and one of another ballot");
    net.wire.push((A3, COORDINATOR, all(Ballot::ZERO)));
    net.settle();
    assert_eq!(answers(&net).len(), 1);
}

/// Delivers an inquiry from P2 to this node.
fn inquired(net: &mut Agreed, to: NodeId) {
    let (participants, acceptors) = (vec![P1, P2], vec![A1, A2, A3]);
    let group = protocols::paxos_commit::Group { participants, acceptors };
    net.wire.push((P2, to, Msg::Inquiry { tx: TX, group }));
    net.settle();
}

/// Lets the coordinator's ballots time out unanswered, and returns the timeout that it set for each
/// ballot.
fn backoffs(seed: u64, resend_interval: Duration, ballots: usize) -> Vec<Duration> {
    let mut net: Agreed = agreed(1, 2, 3, &Config { resend_interval, ..Config::default() });
    net[COORDINATOR].dice = Rng::new(seed);
    ask(&mut net, 0, &free_votes(2, None));
    let wait = |_| match net.fire(COORDINATOR, Timer::Lead(TX)).pop() {
        Some(Effect::SetTimer { after, .. }) => after,
        other => panic!("expected a timer, found {other:?}"),
    };
    (0..ballots).map(wait).collect()
}

#[test]
fn the_backoff_doubles_with_each_ballot_up_to_a_limit() {
    let least = [100, 200, 400, 800, 1_600, 3_200].into_iter().chain([4_000; 40]);
    for (waited, least) in backoffs(1, Duration::from_millis(50), 46).into_iter().zip(least) {
        assert!((least..2 * least).contains(&waited.as_millis()), "{waited:?}, not {least} ms");
    }
    let minute = Duration::from_secs(60);
    assert!(backoffs(1, minute, 1)[0] >= minute, "never below the configured interval");
}

#[test]
fn the_backoff_is_randomized() {
    let first = |seed| backoffs(seed, Duration::from_millis(50), 1)[0].as_millis();
    let waits: Vec<u128> = (0..50).map(first).collect();
    assert!(waits.iter().any(|wait| *wait < 120) && waits.iter().any(|wait| *wait > 180));
}
