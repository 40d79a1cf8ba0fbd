//! Tests the document kit with a replicated register, and with a document that checks delivery
//! order.

use crate::{signature, signatures};
use explorer::{case_of_seed, judge};
use std::collections::BTreeSet;
use std::time::Duration;
use tribunal::foreign::document::{Delivery, Document, DocumentScenario};
use tribunal::prelude::*;
use world::{Call, Case, Fault, Kind, Network, Place, Seed};

/// A register that keeps the largest value, or with `BLIND` the last to arrive.
struct Largest<const BLIND: bool> {
    me: NodeId,
    value: (u8, NodeId),
    seen: BTreeSet<(u8, NodeId)>,
}

impl<const BLIND: bool> Document for Largest<BLIND> {
    type Edit = u8;
    type Update = (u8, NodeId);

    fn edits() -> impl Strategy<Value = u8> {
        any::<u8>()
    }

    fn new(me: NodeId) -> Self {
        Self { me, value: (0, NodeId(0)), seen: BTreeSet::new() }
    }

    fn edit(&mut self, value: u8) -> Self::Update {
        let update = (value, self.me);
        self.merge(&update);
        update
    }

    fn merge(&mut self, update: &Self::Update) {
        let new = self.seen.insert(*update);
        if if BLIND { new } else { *update > self.value } {
            self.value = *update;
        }
    }

    fn content(&self) -> String {
        format!("{:?}", self.value)
    }
}

#[test]
#[ignore = "slow"]
fn documents_converge_or_are_found_out() {
    let right = DocumentScenario::<Largest<false>>::new("largest");
    explore(&right, Budget::seeds(600)).assert_holds();
    let wrong = DocumentScenario::<Largest<true>>::new("last");
    let explored = explore(&wrong, Budget { first: true, ..Budget::seeds(1_000) });
    let anomaly = &explored.assert_violated().anomaly;
    assert_eq!(anomaly.signature(), "convergence / replicas differ");
}

/// Three replicas, and writes at these milliseconds: at n0, n1, and so on.
fn writes(times: &[u64]) -> (DocumentScenario<Largest<true>>, Case<u8, u16>) {
    let (scenario, ms) = (DocumentScenario::new("last"), Duration::from_millis);
    let call =
        |(n, at): (u16, &u64)| Call { id: n.into(), at: ms(*at), client: n, to: NodeId(n), op: 1 };
    let case = Case {
        nodes: vec![3; 3],
        calls: (0..).zip(times).map(call).collect(),
        faults: Vec::new(),
        network: Network { slowest: ms(1), ..Network::default() },
        ..case_of_seed(&scenario, Seed(0), &CaseOptions::default())
    };
    (scenario, case)
}

#[test]
fn neither_a_later_edit_nor_a_lost_replica_hides_a_difference() {
    let (scenario, case) = writes(&[5, 5, 300]);
    assert_eq!(signature(&scenario, &case), "convergence / replicas differ");
    let (_, mut case) = writes(&[5, 5]);
    let kind = Kind::Retire { node: NodeId(2) };
    case.faults.push(Fault { id: 0, place: Place::At(Duration::ZERO), kind });
    assert_eq!(signature(&scenario, &case), "convergence / replicas differ");
}

#[test]
fn a_run_that_compares_nothing_is_not_green() {
    let (scenario, case) = writes(&[0, 0]);
    let end_at = Duration::from_micros(1500);
    let verdict = judge(&scenario, &Case { heal_at: end_at, end_at, ..case }).verdict;
    assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict}");
}

/// Records the first update that is its own, a duplicate, or out of causal order.
struct Picky<const DELIVERY: usize> {
    me: NodeId,
    has: Vec<(NodeId, usize)>,
    wrong: Option<&'static str>,
}

impl<const DELIVERY: usize> Document for Picky<DELIVERY> {
    type Edit = bool;
    /// Every edit that the author has seen. The last one is new.
    type Update = Vec<(NodeId, usize)>;
    const DELIVERY: Delivery = [Delivery::Any, Delivery::Once, Delivery::Causal][DELIVERY];

    fn edits() -> impl Strategy<Value = bool> {
        Just(true)
    }

    fn new(me: NodeId) -> Self {
        Self { me, has: Vec::new(), wrong: None }
    }

    fn edit(&mut self, _: bool) -> Self::Update {
        self.has.push((self.me, self.has.len()));
        self.has.clone()
    }

    fn merge(&mut self, update: &Self::Update) {
        let (new, before) = update.split_last().expect("an edit");
        let early = before.iter().any(|edit| !self.has.contains(edit));
        let wrong =
            [(new.0 == self.me, "own"), (self.has.contains(new), "twice"), (early, "early")];
        self.wrong = self.wrong.or(wrong.iter().find(|(is, _)| *is).map(|(_, what)| *what));
        self.has.push(*new);
    }

    fn content(&self) -> String {
        format!("{:?}", self.wrong.map(|_| self.me))
    }

    fn symptom(&self) -> Option<&'static str> {
        self.wrong
    }
}

#[test]
#[ignore = "slow"]
fn updates_arrive_as_the_crate_demands_and_symptoms_tell_bugs_apart() {
    let [early, twice] =
        ["early", "twice"].map(|class| format!("convergence / replicas differ / {class}"));
    let mut any = signatures(&DocumentScenario::<Picky<0>>::new("any"), 100);
    any.sort();
    assert_eq!(any, [early.clone(), twice]);
    assert_eq!(signatures(&DocumentScenario::<Picky<1>>::new("once"), 100), [early]);
    explore(&DocumentScenario::<Picky<2>>::new("causal"), Budget::seeds(300)).assert_holds();
}

/// The partition only lets two writes cross. No part of this case can be left out as it is.
#[test]
fn a_fault_that_only_makes_the_timing_right_is_shrunk_away() {
    let (scenario, mut case) = writes(&[5, 100]);
    assert_eq!(signature(&scenario, &case), "");
    let (nodes, lasts) = (vec![NodeId(1)], Duration::from_millis(50));
    let kind = Kind::Cut { nodes, direction: world::Direction::Both, lasts };
    case.faults.push(Fault { id: 0, place: Place::At(Duration::ZERO), kind });
    assert_eq!(explorer::shrink(&scenario, case, "convergence / replicas differ").after, (2, 0));
}
