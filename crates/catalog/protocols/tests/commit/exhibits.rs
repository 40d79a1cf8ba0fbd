//! Demonstrates the bug in each naive commit protocol.

use crate::net::{COORDINATOR, Commit, answers, ask, bank, call, fire, heal, key, transfer};
use node::testing::Cluster;
use node::{Answer, NodeId};
use protocols::commit::{Action, Item, Outcome};
use protocols::naive::{
    ThreePhaseCommitA, ThreePhaseCommitB, ThreePhaseCommitC, TwoPhaseCommitA, TwoPhaseCommitB,
    TwoPhaseCommitC, TwoPhaseCommitD, TwoPhaseCommitE,
};

const A: NodeId = NodeId(1);
const B: NodeId = NodeId(2);

/// Runs a transfer on which participant B votes No, without faults.
fn one_no<N: Commit>() -> Cluster<N> {
    let mut net = bank(2);
    let mut op = transfer();
    op.items.push(Item { at: 1, key: key(1), action: Action::Veto });
    ask(&mut net, 0, &op);
    net.settle();
    net
}

/// Runs a transfer on which all vote Yes, without faults.
fn all_yes<N: Commit>() -> Cluster<N> {
    let mut net = bank(2);
    ask(&mut net, 0, &transfer());
    net.settle();
    assert!(matches!(answers(&net)[..], [(_, Answer::Ok(_))]));
    net
}

fn split<N: Commit>(net: &Cluster<N>) -> bool {
    net[A].durable().committed == net[B].durable().aborted && !net[A].durable().committed.is_empty()
}

#[test]
fn version_a_lets_each_participant_decide_for_itself() {
    let net = one_no::<TwoPhaseCommitA>();
    assert!(split(&net));
    assert!(matches!(answers(&net)[..], [(_, Answer::Fail(_))]));
    assert_eq!(all_yes::<TwoPhaseCommitA>()[A].durable().applied, [(call(0), 1)]);
}

#[test]
fn version_b_decides_after_everybody_has_executed() {
    let net = one_no::<TwoPhaseCommitB>();
    assert!(split(&net));
    // One node has both committed and aborted the same transaction.
    assert_eq!(net[A].durable().committed, net[A].durable().aborted);
    assert_eq!(all_yes::<TwoPhaseCommitB>()[A].durable().applied, [(call(0), 1)]);
}

#[test]
fn version_c_commits_although_another_participant_never_prepared() {
    let net = one_no::<TwoPhaseCommitC>();
    assert!(split(&net));
    assert!(matches!(answers(&net)[..], [(_, Answer::Ok(_))]));
    assert_eq!(all_yes::<TwoPhaseCommitC>()[A].durable().applied, [(call(0), 1)]);
}

#[test]
fn version_d_orphans_who_has_prepared() {
    let mut net = one_no::<TwoPhaseCommitD>();
    assert!(matches!(answers(&net)[..], [(_, Answer::Fail(_))]));
    assert!(!heal(&mut net));
    assert_eq!(
        net[A].view().in_doubt,
        net[A].durable().prepared.iter().map(|p| p.tx).collect::<Vec<_>>()
    );
    assert_eq!(net[A].view().locks.len(), 1);
}

#[test]
fn version_d_commits_a_duplicate_call_twice() {
    let mut net = all_yes::<TwoPhaseCommitD>();
    assert!(heal(&mut net));
    ask(&mut net, 0, &transfer());
    net.settle();
    assert_eq!(net[A].durable().applied, [(call(0), 2)]);
}

#[test]
fn version_d_forgets_its_commit_loop_in_a_crash() {
    let mut net: Cluster<TwoPhaseCommitD> = bank(2);
    ask(&mut net, 0, &transfer());
    assert!(net.pass("Prepare", A) && net.pass("Prepare", B) && net.pass("Ready", COORDINATOR));
    net[COORDINATOR].crash_after = Some(1);
    assert!(net.pass("Ready", COORDINATOR));
    assert!(!heal(&mut net));
    assert_eq!((net[A].durable().committed.len(), net[B].durable().committed.len()), (1, 0));
}

#[test]
fn version_e_never_tells_its_participants() {
    let mut net = all_yes::<TwoPhaseCommitE>();
    assert!(!heal(&mut net));
    assert!(net[A].durable().committed.is_empty());
    assert_eq!(net[A].view().in_doubt.len(), 1);
}

#[test]
fn version_e_lets_the_first_one_decide() {
    let net = one_no::<TwoPhaseCommitE>();
    let decided = net[COORDINATOR].durable().decided[0].tx;
    assert_eq!(net[B].durable().aborted, [decided]);
    assert_eq!(net[COORDINATOR].view().decisions, [(decided, Outcome::Commit)]);
}

#[test]
fn three_phases_a_confirm_what_each_one_has_decided_for_itself() {
    let net = one_no::<ThreePhaseCommitA>();
    assert!(split(&net));
    assert!(matches!(answers(&net)[..], [(_, Answer::Fail(_))]));
    assert_eq!(all_yes::<ThreePhaseCommitA>()[A].durable().applied, [(call(0), 1)]);
}

#[test]
fn three_phases_b_roll_back_what_all_were_ready_for() {
    let net = all_yes::<ThreePhaseCommitB>();
    for participant in [A, B] {
        let durable = net[participant].durable();
        assert_eq!((durable.committed.len(), durable.committed), (1, durable.aborted));
    }
    assert_eq!(one_no::<ThreePhaseCommitB>()[A].view().in_doubt.len(), 1);
}

#[test]
fn three_phases_c_commit_and_call_it_a_failure() {
    let mut net = bank::<ThreePhaseCommitC>(2);
    ask(&mut net, 0, &transfer());
    while !net.pass("Confirm", COORDINATOR) {
        net.deliver(0);
    }
    net.wire.clear();
    fire(&mut net, COORDINATOR, 0);
    assert!(matches!(answers(&net)[..], [(_, Answer::Fail(_))]));
    assert_eq!(net[A].durable().applied, [(call(0), 1)]);
    // After a No vote, a later `commit()` commits every participant.
    let mut net = one_no::<ThreePhaseCommitC>();
    assert_eq!(net[A].view().in_doubt.len(), 1);
    ask(&mut net, 0, &transfer());
    net.settle();
    assert_eq!((net[A].durable().committed.len(), net[B].durable().committed.len()), (1, 1));
}
