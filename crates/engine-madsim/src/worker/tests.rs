//! Tests the engine's own checks: each finds a planted bug, and passes without it.

use checkers::Verdict;
use explorer::engines::madsim::planted::{DiskBug, is_rejection_reported, run};
use explorer::{CaseFor, CaseOptions, Run, Scenario, case_of_seed, seed_of};
use node::{Cx, Node, NodeId, RequestId};
use proptest::prelude::*;
use scenarios::two_phase_commit::two_phase_commit;
use std::collections::BTreeSet;

fn case<S: Scenario>(scenario: &S, index: u64) -> CaseFor<S> {
    case_of_seed(scenario, seed_of(3, index), &CaseOptions::default())
}

/// Returns the signatures found on disks that have this bug.
fn lying<S: Scenario>(scenario: &S, bug: Option<DiskBug>) -> BTreeSet<String> {
    let outcomes = (0..1_000).map(|index| run(scenario, &case(scenario, index), false, bug));
    outcomes.filter_map(|outcome| Some(outcome.verdict.anomaly()?.signature())).collect()
}

#[test]
fn a_disk_that_lies_is_found_and_an_honest_one_is_not() {
    let scenario = two_phase_commit();
    assert_eq!(lying(&scenario, None), BTreeSet::new());
    let syncs = lying(&scenario, Some(DiskBug::Sync));
    assert!(syncs.contains("log / durable record lost"), "{syncs:?}");
    let reads = lying(&scenario, Some(DiskBug::Read));
    assert!(reads.contains("log / refused for nothing"), "{reads:?}");
}

#[test]
fn a_frame_that_nobody_has_damaged_must_not_be_refused() {
    let case = case(&BadScenario(Mistake::Panics), 1);
    assert!(!is_rejection_reported::<BadNode>(&case, true));
    assert!(is_rejection_reported::<BadNode>(&case, false));
}

#[test]
fn a_case_runs_the_same_in_any_order_and_when_recorded() {
    let scenario = two_phase_commit();
    let digest = |index, recording| run(&scenario, &case(&scenario, index), recording, None);
    let first: Vec<_> = (0..30).map(|index| digest(index, false)).collect();
    for index in (0..30).rev() {
        assert_eq!(digest(index, true), first[index as usize], "case {index}");
    }
}

/// A node that misbehaves on request.
struct BadNode(Mistake);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, serde::Serialize, serde::Deserialize)]
enum Mistake {
    Panics,
    TalksToItself,
    SpeaksToNobody,
}

impl Node for BadNode {
    type Config = Mistake;
    type Op = u8;
    type Ret = u8;
    type Msg = u8;
    type Record = u8;
    type Timer = u8;

    fn new(_: NodeId, config: &Mistake) -> Self {
        Self(*config)
    }

    fn on_start(&mut self, _: &[u8], _: &mut Cx<Self>) {}

    fn on_request(&mut self, _: RequestId, _: u8, cx: &mut Cx<Self>) {
        match self.0 {
            Mistake::Panics => panic!("as planned"),
            Mistake::TalksToItself => cx.send(cx.me(), 1),
            Mistake::SpeaksToNobody => cx.send(NodeId(999), 1),
        }
    }

    fn on_message(&mut self, _: NodeId, msg: u8, cx: &mut Cx<Self>) {
        cx.send(cx.me(), msg);
    }

    fn on_timer(&mut self, _: u8, _: &mut Cx<Self>) {}
}

struct BadScenario(Mistake);

impl Scenario for BadScenario {
    type Node = BadNode;

    fn name(&self) -> String {
        "trouble".to_owned()
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        any::<u8>()
    }

    fn cluster(&self, _: &explorer::Shape) -> impl Strategy<Value = Vec<Mistake>> {
        Just(vec![self.0; 2])
    }

    fn check(&self, _: &Run<BadNode>) -> Verdict {
        Verdict::Holds
    }
}

/// A fatal mistake is a violation, and leaves no state behind for the next run.
#[test]
fn fatal_mistakes_are_violations_and_leave_no_state() {
    for (mistake, expected) in [
        (Mistake::Panics, "panic / panic"),
        (Mistake::TalksToItself, "progress / livelock"),
        (Mistake::SpeaksToNobody, "engine / no such way"),
    ] {
        let scenario = BadScenario(mistake);
        let calm = CaseOptions { faults: Some(world::Faults::NONE), ..CaseOptions::default() };
        let case = case_of_seed(&scenario, seed_of(1, 1), &calm);
        let outcome = run(&scenario, &case, false, None);
        let signature = outcome.verdict.anomaly().map(checkers::Anomaly::signature);
        let signature = signature.unwrap_or_default();
        assert!(signature.starts_with(expected), "{mistake:?}: {signature}");
        assert_eq!(run(&scenario, &case, false, None).digest, outcome.digest);
    }
}
