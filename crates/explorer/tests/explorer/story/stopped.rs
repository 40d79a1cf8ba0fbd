//! A campaign that is stopped, by its time limit or by Ctrl-C, keeps the work of every thread.

use super::pair::{Op, Pair};
use checkers::Verdict;
use explorer::campaign::seed_of;
use explorer::{AnyScenario as _, Budget, Progress, Run, Scenario, Shape, Strategy as Search};
use proptest::prelude::{Just, Strategy};
use std::num::NonZero;
use std::sync::atomic::Ordering;

const CAMPAIGN: u64 = 1;
const BLOCK: u64 = 128;

/// A scenario that stops the campaign while its threads are out of step. Each thread takes a block
/// of consecutive cases. One is still in the first case of its block when the thread with the next
/// block finds a failure.
#[derive(Default)]
struct Overtaken(Progress);

impl Scenario for Overtaken {
    type Node = Pair;

    fn name(&self) -> String {
        "overtaken".into()
    }

    fn shape(&self) -> Shape {
        Shape { nodes: 2, calls: 1, ..Shape::default() }
    }

    fn op(&self) -> impl Strategy<Value = Op> {
        Just(Op::Read)
    }

    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<()>> {
        Just(vec![(); 2])
    }

    fn check(&self, run: &Run<'_, Pair>) -> Verdict {
        let is = |index| run.case.seed == seed_of(CAMPAIGN, index);
        while is(BLOCK) && !self.0.stop.load(Ordering::Relaxed) {
            std::thread::yield_now();
        }
        if is(2 * BLOCK) {
            self.0.stop.store(true, Ordering::Relaxed);
            return Verdict::violated("pair", "ahead", "found by the later thread");
        }
        Verdict::Holds
    }
}

#[test]
fn a_failure_behind_an_unfinished_block_counts() {
    for first in [false, true] {
        let (strategy, campaign, jobs) = (Search::Portfolio, Some(CAMPAIGN), NonZero::new(2));
        let budget = Budget { strategy, campaign, jobs, first, ..Budget::seeds(4 * BLOCK) };
        let scenario = Overtaken::default();
        let report = scenario.explore(&budget, &scenario.0);
        let found: Vec<u64> = report.findings.iter().map(|finding| finding.index).collect();
        assert_eq!((found, report.cases), (vec![2 * BLOCK], BLOCK + 2));
    }
}
