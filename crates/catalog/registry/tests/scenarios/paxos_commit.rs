//! Tests Paxos Commit: the cost of fault-free runs, a small search, and non-blocking progress.

use crate::commit::{forces, sends, votes};
use crate::{calls, copies_do_no_harm, detects, holds, jittery_case, ms, run_ok};
use explorer::judge;
use node::NodeId;
use protocols::commit::{Action, Config, Key, Op, Role};
use scenarios::bank;
use scenarios::paxos_commit::paxos_commit;
use std::collections::BTreeSet;
use std::time::Duration;
use world::case::Case;
use world::fault::EffectPattern;
use world::{Edge, Fault, Kind, Place};

const COORDINATOR: NodeId = NodeId(0);

/// Builds a fault-free case with one call that has one action per participant.
fn calm(actions: &[Action], acceptors: u16) -> Case<Op, Config> {
    let participants = actions.len() as u16;
    let ids = |first: u16, count: u16| (first..first + count).map(NodeId).collect();
    let coordinator = Role::Coordinator {
        participants: ids(1, participants),
        acceptors: ids(1 + participants, acceptors),
    };
    let participant = Role::Participant { balances: vec![(Key(0), 10)] };
    let mut roles = vec![coordinator];
    roles.extend(vec![participant; actions.len()]);
    roles.extend(vec![Role::Acceptor; usize::from(acceptors)]);
    let config = |role| Config { role, ..Config::default() };
    jittery_case(
        "paxos_commit",
        roles.into_iter().map(config).collect(),
        calls(COORDINATOR, ms(0), ms(0), &[votes(actions)]),
        Duration::from_secs(20),
    )
}

/// Returns the number of messages, and the number of forced writes at each node.
fn cost(actions: &[Action], acceptors: u16) -> (usize, Vec<usize>) {
    let case = calm(actions, acceptors);
    let (outcome, record) = run_ok(&paxos_commit(), &case);
    let (_, ok) = outcome.operations;
    assert_eq!(ok, u32::from(!actions.contains(&Action::Veto)));
    (sends(&record), (0..case.nodes.len()).map(|node| forces(&record, node)).collect())
}

#[test]
fn a_commit_costs_2fn_plus_2f_plus_1_messages_more_than_3n_and_1_force_before_each_answer() {
    for (n, f) in (1..=4).flat_map(|n| [0, 1, 2].map(|f| (n, f))) {
        let mut forces = vec![0];
        forces.extend(vec![2; n]);
        forces.extend(vec![1; 2 * f + 1]);
        let messages = 3 * n + 2 * f * n + 2 * f + 1;
        assert_eq!(cost(&vec![Action::Add(1); n], 2 * f as u16 + 1), (messages, forces));
    }
}

#[test]
fn one_no_voter_costs_one_message_less_and_a_force_at_each_participant() {
    for (n, f) in (1..=4).flat_map(|n| [0, 1, 2].map(|f| (n, f))) {
        let mut actions = vec![Action::Add(1); n];
        actions[n - 1] = Action::Veto;
        let mut forces = vec![0];
        forces.extend(vec![1; n + 2 * f + 1]);
        let messages = 3 * n + 2 * f * n + 2 * f;
        assert_eq!(cost(&actions, 2 * f as u16 + 1), (messages, forces));
    }
}

#[test]
#[ignore = "slow"]
fn every_generic_mutant_is_found_but_the_one_that_does_no_harm() {
    for mutant in [
        "drop_force(Accepted)",
        "drop_force(Prepared)",
        "persist_instead_of_force(Accepted)",
        "persist_instead_of_force(Prepared)",
        "send_before_force(Accepted)",
        "send_before_force(Prepared)",
        "forget_timer(Inquire)",
        "forget_timer(Lead)",
        "lose_on_restart",
    ] {
        detects(&paxos_commit(), mutant, 20_000);
    }
    copies_do_no_harm(&paxos_commit());
}

#[test]
#[ignore = "slow"]
fn it_holds_also_when_nodes_are_lost_permanently() {
    holds(&paxos_commit());
}

#[test]
#[ignore = "slow"]
fn the_bank_holds_over_it() {
    holds(&bank::agreed());
}

/// The coordinator and one other node fail permanently. The test tries every such pair, and every
/// combination of failure points among each node's first ten effects. The survivors still finish,
/// unlike in two-phase commit.
#[test]
fn nobody_waits_for_the_coordinator_and_another_one_wherever_they_are_lost() {
    let all_yes = calm(&[Action::Add(1); 2], 3);
    let lost = |node: u16, nth| {
        let (node, effect) = (NodeId(node), EffectPattern::default());
        let place = Place::Effect { edge: Edge::Before, node, effect, origin: None, nth };
        (place, Kind::Retire { node })
    };
    let mut marks = BTreeSet::new();
    let most = 10;
    for other in 1..all_yes.nodes.len() as u16 {
        for (first, second) in (1..=most).flat_map(|a| (1..=most).map(move |b| (a, b))) {
            let mut case = all_yes.clone();
            let faults = (0..).zip([lost(0, first), lost(other, second)]);
            case.faults = faults.map(|(id, (place, kind))| Fault { id, place, kind }).collect();
            let outcome = judge(&paxos_commit(), &case);
            assert!(outcome.verdict.holds(), "{}: {:?}", outcome.verdict, case.faults);
            marks.extend(outcome.marks.into_iter().map(|(mark, _)| mark));
        }
    }
    for reached in ["a new leader aborts", "a new leader commits"] {
        assert!(marks.contains(reached), "{reached}: {marks:?}");
    }
}
