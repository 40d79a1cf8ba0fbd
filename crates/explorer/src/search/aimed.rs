//! The `aimed` strategy: small cases with related faults. Each fault-free run gets several sets of
//! faults before the next one replaces it. Some faulty runs get further faults during recovery.

use super::disturbed::Disturbed;
use super::sketch::Sketch;
use super::space::Space;
use super::{Tried, echo, stall, zombie};
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::{Choices, SeededChoices};
use node::mix;
use world::Seed;

/// How many sets of faults are tried on one fault-free run.
const TIMES: u64 = 10;
/// How many are tried on a faulty run, if any.
const FURTHER: u64 = 2;
/// The maximum number of successive sets of faults in one case.
const DEEPEST: usize = 3;

#[derive(Default)]
pub(super) struct Aimed {
    /// A stack of runs to add faults to, each derived from the one below, with its remaining tries.
    runs: Vec<(Sketch, u64)>,
}

impl Aimed {
    /// Proposes and runs the next case.
    pub(super) fn next(&mut self, runner: &Runner<'_>, space: &Space<'_>, seed: Seed) -> Tried {
        let c = &mut SeededChoices::new(mix(seed.0, 2));
        while self.runs.pop_if(|(_, left)| *left == 0).is_some() {}
        let depth = self.runs.len();
        if let Some((run, left)) = self.runs.last_mut()
            && let Some(case) = (0..8).find_map(|_| disturbed(space, run, c))
        {
            *left -= 1;
            let tried = Tried::of(runner, case);
            if depth < DEEPEST
                && c.below(3) == 0
                && let Some(further) = run.recovery(&tried.run)
            {
                self.runs.push((further, FURTHER));
            }
            return tried;
        }
        let tried = Tried::of(runner, space.aimed(seed, c.pick(&[2, 4, 6, 10, 16]), c));
        self.runs = Sketch::new(&tried.run).map(|run| (run, TIMES)).into_iter().collect();
        tried
    }
}

fn disturbed(space: &Space<'_>, run: &Sketch, c: &mut SeededChoices) -> Option<AnyCase> {
    let mut case = run.case.clone();
    match c.below(10) {
        0 | 1 if !case.faults.is_empty() => echo::add(space, &mut case, run, c),
        0 => echo::whole(space, &mut case, run, c),
        1..3 => space.stop_a_node(&mut case, run, c),
        3..6 => stall::add(space, &mut case, run, c),
        6 | 7 => zombie::add(space, &mut case, run, c),
        _ => (0..=c.below(2)).for_each(|_| Disturbed { case: &mut case, space, run }.disturb(c)),
    }
    (case != run.case && space.admits(&case)).then_some(case)
}
