//! A random walk that escapes local minima. When nothing more can be removed from a case, many of
//! its faults often serve only to set the timing. They become removable once a call starts a little
//! earlier, or one partition replaces ten lost messages.
//!
//! The walk makes small changes, and continues from each case that still fails. A change can move a
//! call or a fault, or replace a fault by a simpler one, but never adds a call or a fault.

use super::moves::Moves;
use super::needs::{causes, without};
use super::{STEP_FACTOR, Shrinker};
use crate::case::erased::AnyCase;
use crate::run::result::RunResult;
use node::Rng;
use world::parts::STEP_LIMIT;
use world::{Faults, Kind, Seed};

/// The maximum number of consecutive tries without progress, per fault or call that might be
/// removable.
const MAX_IDLE_TRIES: usize = 1_500;

/// The fault count above which most faults are assumed to be incidental to the bug.
pub(super) const FEW_FAULTS: usize = 3;

/// Returns the size to minimize: first the number of faults, and then that of calls and nodes.
fn size(case: &AnyCase) -> (usize, usize) {
    (case.faults.len(), case.calls.len() + case.nodes.len())
}

/// Scores the features that make a failure's printed trace longer: slow syncs, varying latency, and
/// faults that produce many events.
fn clutter(case: &AnyCase) -> usize {
    let long = |kind: &Kind| matches!(kind, Kind::CrashLoop { .. } | Kind::FullDisk { .. });
    let uneven = case.network.fastest != case.network.slowest;
    let faults = case.faults.iter().filter(|fault| long(&fault.kind)).count();
    2 * faults + usize::from(!case.sync.is_zero()) + usize::from(uneven)
}

impl Shrinker<'_> {
    /// Reduces a number of tries for engines that start a process for each run, because their runs
    /// cost about a hundred times more.
    fn tries(&self, tries: usize) -> usize {
        let expensive = !self.runner.properties.sees_effects;
        if expensive { tries / 100 } else { tries }
    }

    /// Searches among similar cases for one that is smaller or has a shorter run.
    pub(super) fn walk(&mut self) {
        if self.is_exhausted() {
            return;
        }
        let RunResult { outcome, record, .. } = self.runner.trace(&self.best);
        if !self.is_same_failure(&outcome) || outcome.steps >= STEP_LIMIT / STEP_FACTOR {
            return;
        }
        let mut moves = Moves::new(self.runner, self.best.seed, record.events);
        let mut needs = self.needs(&mut moves);
        let (mut here, mut steps, mut idle) = (self.best.clone(), outcome.steps, 0);
        while !self.is_exhausted() {
            let faults = self.best.faults.len().saturating_sub(needs.len());
            let spare = (faults + self.best.calls.len().saturating_sub(4)).min(4);
            // Very short runs are cheap, so try more of them.
            let spare = if steps < 64 { 3 * spare } else { spare };
            if idle >= self.tries(MAX_IDLE_TRIES / 3 + MAX_IDLE_TRIES * spare) {
                return;
            }
            idle += 1;
            let next = moves.near(&here);
            // Most candidates pass, so stop them soon after the step at which the failure occurred.
            let runner = self.runner.with_step_limit(steps + steps / 2 + 50);
            let lacks = needs.iter().any(|cause| !causes(&next).contains(cause));
            if lacks || next == here || size(&next) > size(&here) {
                continue;
            }
            let Some(took) = self.fails(runner, &next) else { continue };
            let other = |cause: &Faults| self.fails(self.runner, &without(&next, *cause)).is_some();
            if needs.iter().any(other) {
                continue;
            }
            let smaller = size(&next) < size(&self.best);
            here = next;
            if smaller || (clutter(&here), took) < (clutter(&self.best), steps - steps / 8) {
                self.best = here;
                if smaller {
                    self.drop_faults();
                    needs = self.needs(&mut moves);
                }
                (here, steps, idle) = (self.best.clone(), took, 0);
                self.deadline.report_best((here.calls.len(), here.faults.len()));
            }
            moves.events = self.runner.trace(&here).record.events;
        }
    }

    /// Returns the fault classes that the best case needs. First tries to replace each fault of
    /// those classes with a partition, since the fault may serve only to make a node unreachable.
    fn needs(&mut self, moves: &mut Moves<'_>) -> Vec<Faults> {
        if self.best.faults.len() > FEW_FAULTS {
            return Vec::new();
        }
        for index in 0..self.best.faults.len() {
            let kind = self.best.faults[index].kind.kind();
            if causes(&self.best).iter().any(|cause| cause.has(kind)) {
                moves.events = self.runner.trace(&self.best).record.events;
                for _ in 0..self.tries(100) {
                    if self.edit(|case| _ = moves.partition(case, index)) {
                        break;
                    }
                }
            }
        }
        moves.events = self.runner.trace(&self.best).record.events;
        causes(&self.best)
    }

    /// Retries the original failing case, `found`, with new seeds and lower message fault rates.
    /// This helps when each message fault changes everything after it, so that none can be removed
    /// individually.
    pub(super) fn reduce_fault_rates(&mut self, found: &AnyCase) {
        let (mut rng, stuck) = (Rng::new(found.seed.0), self.best.clone());
        let (mut here, mut fewest) = (found.clone(), usize::MAX);
        for _ in 0..self.tries(MAX_IDLE_TRIES) {
            let mut next = AnyCase { seed: Seed(rng.bits()), ..here.clone() };
            let links = &mut next.network;
            let late = [&mut links.delay, &mut links.reorder, &mut links.duplicate];
            for chance in late.into_iter().chain([&mut links.loss, &mut links.corrupt]) {
                *chance >>= [0, 0, 1, 15][rng.below(4) as usize];
            }
            next.faults.retain(|_| rng.below(8) > 0);
            if self.fails(self.runner, &next).is_some() {
                let faults = next.faults.len() + self.runner.trace(&next).record.drawn.len();
                if faults < fewest {
                    (here, fewest) = (next, faults);
                }
            }
            if fewest <= 4 * FEW_FAULTS {
                break;
            }
        }
        if here != *found {
            self.best = here;
            self.begin();
            if size(&stuck) <= size(&self.best) || !self.best.network.fates().is_empty() {
                self.best = stuck;
            }
        }
    }
}
