//! Finds the moment from which a failure is certain.
//!
//! A *continuation* replays the failing run up to a *branch point*, and goes on with another seed
//! and without further faults. A failure counts as certain there if every continuation has it.
//! Runs are too expensive for statistics, so this first tries the moment of the last fault, and
//! bisects only if that is wrong.

use checkers::Verdict;
use explorer::simulator::AnyCase;
use explorer::subject::FailingRun;
use explorer::why::{Futures, Turning, last_fault};
use std::collections::BTreeMap;

/// The number of continuations from each branch point.
const CONTINUATIONS: u32 = 8;
/// The number of continuations from each branch point if runs are slow.
const FEW_CONTINUATIONS: u32 = 4;

/// The branch points to try first, as offsets back from the point just after the last fault.
///
/// Offset 1 precedes offset 0, so that the later point can continue from the earlier one's
/// snapshot. Offset 2 is for a reset, which is armed before its own event and so is certain one
/// point sooner.
const GUESSES: [usize; 3] = [1, 0, 2];

/// Runs a case up to a time in nanoseconds, and from there with another seed.
pub(crate) type Branch<'a> = &'a dyn Fn(&AnyCase, u64, u64) -> Verdict;

/// Runs the continuations of a failing run, each at most once.
pub(super) struct Continuations<'a> {
    run: &'a FailingRun<'a>,
    branch: Branch<'a>,
    is_slow: bool,
    /// The time of each branch point. A run can branch only between events with different times.
    times: Vec<u64>,
    /// Whether a continuation fails, by its branch point and its number.
    known: BTreeMap<(usize, u32), bool>,
}

impl<'a> Continuations<'a> {
    pub(super) fn new(run: &'a FailingRun<'a>, branch: Branch<'a>, is_slow: bool) -> Self {
        let mut times = vec![0];
        times.extend(run.events.iter().map(|event| event.at + 1));
        times.dedup();

        Self { run, branch, is_slow, times, known: BTreeMap::new() }
    }

    /// Returns the results at the two adjacent branch points where the search ends.
    ///
    /// Also returns them as a [`Turning`] if the failure becomes certain between the two. There is
    /// none if, for example, the failure is certain from the start.
    pub(super) fn bisect(mut self) -> (Vec<Futures>, Option<Turning>) {
        let after_fault = last_fault(&self.run.events)
            .map(|fault| self.times.partition_point(|at| *at <= fault.at));
        let guesses = after_fault.map(|point| GUESSES.map(|back| point.saturating_sub(back)));
        let mut guesses = guesses.into_iter().flatten();

        let mut open = 0;
        let mut certain = self.times.len() - 1;
        while certain - open > 1 {
            let guess = guesses.find(|point| (open + 1..certain).contains(point));
            let point = guess.unwrap_or(open.midpoint(certain));
            if self.first_pass(point).is_some() {
                open = point;
            } else {
                certain = point;
            }
        }

        let before = self.measure(open);
        let after = self.measure(certain);
        let is_turning = before.failed < before.tried && after.failed == after.tried;
        (vec![before, after], is_turning.then_some(Turning { before, after }))
    }

    /// Counts the failing continuations of a branch point. Slow runs stop at the first that passes.
    fn measure(&mut self, point: usize) -> Futures {
        let tried = match self.first_pass(point) {
            Some(number) if self.is_slow => number + 1,
            _ => self.count(),
        };

        Futures {
            step: point as u64,
            events: self.run.events.partition_point(|event| event.at < self.times[point]),
            failed: (0..tried).filter(|number| self.fails(point, *number)).count() as u32,
            tried,
        }
    }

    fn count(&self) -> u32 {
        if self.is_slow { FEW_CONTINUATIONS } else { CONTINUATIONS }
    }

    /// Returns the number of the first continuation that does not have the failure.
    fn first_pass(&mut self, point: usize) -> Option<u32> {
        (0..self.count()).find(|number| !self.fails(point, *number))
    }

    fn fails(&mut self, point: usize, number: u32) -> bool {
        *self.known.entry((point, number)).or_insert_with(|| {
            let seed = node::mix(self.run.case.seed.0, number.into());
            self.run.recurs_in(&(self.branch)(&self.run.case, self.times[point], seed))
        })
    }
}
