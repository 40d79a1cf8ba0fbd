//! A search that is stopped, by its time limit or by Ctrl-C, keeps the work of every thread.

use super::pair::{Pair, Pairs};
use checkers::Verdict;
use explorer::search::seed_of;
use explorer::{AnyScenario as _, Budget, Progress, Run, Shape, Strategy as Search};
use std::num::NonZero;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const CAMPAIGN: u64 = 1;
const BLOCK: u64 = 128;

/// A check that stops the search while its threads are out of step. Each thread takes a block
/// of consecutive cases. One is still in the first case of its block when the thread with the next
/// block finds a failure.
fn overtake(progress: &Progress, run: &Run<'_, Pair>) -> Verdict {
    let is = |index| run.case.seed == seed_of(CAMPAIGN, index);
    while is(BLOCK) && !progress.stop.load(Ordering::Relaxed) {
        std::thread::yield_now();
    }
    if is(2 * BLOCK) {
        progress.stop.store(true, Ordering::Relaxed);
        return Verdict::violated("pair", "ahead", "found by the later thread");
    }
    Verdict::Holds
}

#[test]
fn a_failure_behind_an_unfinished_block_counts() {
    for first in [false, true] {
        let (strategy, campaign, jobs) = (Search::Portfolio, Some(CAMPAIGN), NonZero::new(2));
        let budget = Budget { strategy, campaign, jobs, first, ..Budget::seeds(4 * BLOCK) };
        let progress = Arc::new(Progress::default());
        let shared = Arc::clone(&progress);
        let check = move |run: &Run<'_, Pair>| overtake(&shared, run);
        let shape = Shape { nodes: 2, calls: 1, ..Shape::default() };
        let report = Pairs { name: "overtaken", shape, check }.explore(&budget, &progress);
        let found: Vec<u64> = report.findings.iter().map(|finding| finding.index).collect();
        assert_eq!((found, report.cases), (vec![2 * BLOCK], BLOCK + 2));
    }
}
