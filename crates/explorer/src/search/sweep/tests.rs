//! Checks that skipping equivalent schedules loses no outcome, by comparing a sweep that skips them
//! with one that does not.

use super::*;
use crate::run::scenario::{Run, Scenario};
use crate::run::shape::Shape;
use checkers::Verdict;
use node::{Cx, Node, NodeId, RequestId};
use proptest::prelude::{Just, Strategy};
use std::collections::BTreeSet;
use world::{FaultKind, Faults, Observed};

/// A node in a cluster of two counters. It logs an increment, notifies the other node, and answers
/// with its own count.
struct Counter {
    other: NodeId,
    count: usize,
}

impl Node for Counter {
    type Config = ();
    type Op = u8;
    type Ret = usize;
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(me: NodeId, (): &()) -> Self {
        Self { other: NodeId(1 - me.0), count: 0 }
    }

    fn on_start(&mut self, log: &[()], _: &mut Cx<Self>) {
        self.count = log.len();
    }

    fn on_request(&mut self, request: RequestId, _: u8, cx: &mut Cx<Self>) {
        self.count += 1;
        cx.force(());
        cx.send(self.other, ());
        cx.reply(request, self.count);
    }

    fn on_message(&mut self, _: NodeId, (): (), cx: &mut Cx<Self>) {
        self.count += 1;
        cx.persist(());
    }

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

struct Counters(Faults);

impl Scenario for Counters {
    type Node = Counter;

    fn name(&self) -> String {
        "counters".into()
    }

    fn shape(&self) -> Shape {
        Shape { faults: self.0, ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = u8> {
        Just(0)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![(); 2])
    }

    fn check(&self, _: &Run<'_, Counter>) -> Verdict {
        Verdict::Holds
    }
}

/// Sweeps one workload of three calls up to a depth. Returns the number of cases and the histories.
fn outcomes(faults: Faults, depth: usize, prunes: bool) -> (u64, BTreeSet<Vec<u64>>) {
    let (scenario, narrow) = (Counters(faults), Narrow::default());
    let (runner, space) = (Runner::new(&scenario, None), Space::new(&scenario, &narrow));
    let workloads = workloads::choose(runner, &space, 1)[..1].to_vec();
    let (sweep, mut cursor) = (Sweep::of(runner, &space, workloads, prunes), Cursor::default());
    let (mut cases, mut histories) = (0, BTreeSet::new());
    while sweep.reach(runner, &narrow, cases + 1, &|| false) > Some(cases) {
        let case = sweep.case(runner, &space, cases, &mut cursor);
        if case.faults.len() > depth {
            break;
        }
        let history = runner.sketch(&case).1.history;
        histories.insert(history.iter().map(|&Observed { content, .. }| content).collect());
        cases += 1;
    }
    (cases, histories)
}

#[test]
fn pruning_runs_fewer_cases_and_reaches_the_same_outcomes() {
    use FaultKind::{Crash, Delay, Duplicate, Loss, PowerLoss};
    for (faults, depth) in [
        (Faults::ALL, 1),
        (Faults::ALL, 2),
        (Faults::of(&[Loss, Delay, Duplicate]), 3),
        (Faults::of(&[Loss, Crash, PowerLoss]), 3),
    ] {
        let ((few, pruned), (all, whole)) =
            (outcomes(faults, depth, true), outcomes(faults, depth, false));
        let sizes = (pruned.len(), whole.len());
        assert!(pruned == whole, "{faults:?} to depth {depth}: {sizes:?} outcomes");
        assert!(few < all && whole.len() > 5, "{few} of {all} cases, {sizes:?} outcomes");
    }
}
