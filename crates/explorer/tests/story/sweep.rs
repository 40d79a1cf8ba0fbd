//! A sweep tries every single fault and then every pair, and says no more than it has shown.

use checkers::Verdict;
use explorer::{
    AnyScenario as _, Budget, Progress, Report, Run, Scenario, Shape, Strategy as Search,
};
use node::{Cx, Node, NodeId, RequestId};
use proptest::prelude::{Just, Strategy};
use world::{FaultKind, Faults};

/// A node that logs the start and end of a job, and reruns an unfinished job after a restart.
struct Job;

const BEGUN: bool = true;

impl Node for Job {
    type Config = ();
    type Op = u8;
    type Ret = ();
    type Msg = ();
    type Record = bool;
    type Timer = ();

    fn new(_: NodeId, (): &()) -> Self {
        Self
    }

    fn on_start(&mut self, log: &[bool], cx: &mut Cx<Self>) {
        if log.last() == Some(&BEGUN) {
            cx.force(BEGUN);
            cx.force(!BEGUN);
        }
    }

    fn on_request(&mut self, request: RequestId, _: u8, cx: &mut Cx<Self>) {
        cx.force(BEGUN);
        cx.force(!BEGUN);
        cx.reply(request, ());
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

/// A scenario that fails if a job is interrupted this many times.
struct Interrupted(usize);

impl Scenario for Interrupted {
    type Node = Job;

    fn name(&self) -> String {
        "job".into()
    }

    fn shape(&self) -> Shape {
        Shape {
            calls: 1,
            faults: Faults::of(&[FaultKind::Crash, FaultKind::Loss]),
            ..Shape::default()
        }
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        Just(0)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![()])
    }

    fn check(&self, run: &Run<'_, Job>) -> Verdict {
        match run.durable(NodeId(0)).starts_with(&vec![BEGUN; self.0 + 1]) {
            true => Verdict::violated("job", "begun again", "too often"),
            false => Verdict::Holds,
        }
    }
}

fn sweep(crashes: usize, seeds: u64) -> Report {
    let budget = Budget { strategy: Search::Sweep, first: true, ..Budget::seeds(seeds) };
    Interrupted(crashes).explore(&budget, &Progress::default())
}

/// Three fault-free cases, and for each, a crash before and after three effects and two lost
/// messages.
const BEFORE_PAIRS: u64 = 3 + 3 * (2 * 3 + 2);

#[test]
fn single_faults_come_first_and_pairs_meet_the_recovery() {
    let (one, two) = (sweep(1, 10_000), sweep(2, 10_000));
    assert!(one.verdict().is_violated() && one.cases <= BEFORE_PAIRS, "{}", one.cases);
    assert!(two.verdict().is_violated() && two.cases > BEFORE_PAIRS, "{}", two.cases);
    assert_eq!(two.shown_by_sweep(), None);
}

#[test]
fn it_ends_by_itself_and_says_how_far_it_came() {
    let shown = |seeds| sweep(3, seeds).shown_by_sweep().expect("no two faults break it");
    let singles = "no single fault at any of 9 effects and 6 messages of 3 calm cases";
    assert!(shown(10).starts_with("none of the first 7 of 24 single faults"), "{}", shown(10));
    assert_eq!(shown(BEFORE_PAIRS), format!("{singles} breaks it; no pair was tried"));
    assert!(shown(BEFORE_PAIRS + 5).starts_with(&format!("{singles}, and none of the first 5 of")));
    assert_eq!(shown(u64::MAX / 64), format!("{singles}, and no pair, breaks it"));
}

#[test]
fn marks_that_few_cases_reach_are_named() {
    let marks = [("never", 0), ("rare", 4), ("common", 5)].map(|(mark, n)| (mark.to_owned(), n));
    assert_eq!(Report { cases: 5_000, marks: marks.into(), ..sweep(3, 1) }.rare(), ["rare"]);
}
