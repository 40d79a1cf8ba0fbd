//! The way out of a case from which nothing can be left out. Many of its faults only make the
//! timing right. With a call a little earlier, or one partition for ten lost messages, they can go.
//!
//! The walk changes the case a little at a time, and goes on from each one that still fails. It
//! adds no operation and no fault. It moves them, and puts plainer faults in place of others.

use super::moves::Moves;
use super::needs::{causes, without};
use super::{LONGER, Shrinker};
use crate::case::erased::AnyCase;
use node::Dice;
use world::parts::STEP_LIMIT;
use world::{Faults, Kind, Seed};

/// Tries in a row that may bring nothing, for each fault or call that might go.
const PATIENCE: usize = 1_500;

/// Of more faults than these, most are there by chance: they say nothing about the bug.
pub(super) const FEW: usize = 3;

/// What is to become small, the most important first.
fn size(case: &AnyCase) -> (usize, usize) {
    (case.faults.len(), case.calls.len() + case.nodes.len())
}

/// How much in a case makes its story longer: slow syncs, uneven links, faults of many lines.
fn clutter(case: &AnyCase) -> usize {
    let long = |kind: &Kind| matches!(kind, Kind::CrashLoop { .. } | Kind::FullDisk { .. });
    let uneven = case.network.fastest != case.network.slowest;
    let faults = case.faults.iter().filter(|fault| long(&fault.kind)).count();
    2 * faults + usize::from(!case.sync.is_zero()) + usize::from(uneven)
}

impl Shrinker<'_> {
    /// How many tries this engine can afford. Where a run is a process, it costs a hundred others.
    fn tries(&self, tries: usize) -> usize {
        let dear = self.runner.engine().is_some_and(|engine| !engine.sees_effects());
        if dear { tries / 100 } else { tries }
    }

    /// Looks for a smaller case nearby, or one whose run is shorter.
    pub(super) fn walk(&mut self) {
        let (outcome, record) = self.runner.record(&self.best);
        let fails = outcome.verdict.anomaly().is_some_and(|a| a.signature() == self.signature);
        if !fails || outcome.steps >= STEP_LIMIT / LONGER {
            return;
        }
        let mut moves = Moves::new(self.runner, self.best.seed, record.events);
        let mut needs = self.needs(&mut moves);
        let (mut here, mut steps, mut idle) = (self.best.clone(), outcome.steps, 0);
        while !self.is_spent() {
            let faults = self.best.faults.len().saturating_sub(needs.len());
            let spare = (faults + self.best.calls.len().saturating_sub(4)).min(4);
            // A run of a few dozen steps costs next to nothing.
            let spare = if steps < 64 { 3 * spare } else { spare };
            if idle >= self.tries(PATIENCE / 3 + PATIENCE * spare) {
                return;
            }
            idle += 1;
            let next = moves.near(&here);
            // Most runs hold, and would go on long after the time of the failure.
            let runner = self.runner.within(steps + steps / 2 + 50);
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
                self.begun.best((here.calls.len(), here.faults.len()));
            }
            moves.events = self.runner.record(&here).1.events;
        }
    }

    /// The causes that the best case needs. A crash that only keeps a node away is none:
    /// a partition takes its place.
    fn needs(&mut self, moves: &mut Moves<'_>) -> Vec<Faults> {
        if self.best.faults.len() > FEW {
            return Vec::new();
        }
        for index in 0..self.best.faults.len() {
            let kind = self.best.faults[index].kind.kind();
            if causes(&self.best).iter().any(|cause| cause.has(kind)) {
                moves.events = self.runner.record(&self.best).1.events;
                for _ in 0..self.tries(100) {
                    if self.edit(|case| _ = moves.partition(case, index)) {
                        break;
                    }
                }
            }
        }
        moves.events = self.runner.record(&self.best).1.events;
        causes(&self.best)
    }

    /// Where every random fate changes all that follows, hardly one can be left out. This tries the
    /// calls and faults of `found` with fewer fates instead, drawn anew.
    pub(super) fn thin(&mut self, found: &AnyCase) {
        let (mut dice, stuck) = (Dice::new(found.seed.0), self.best.clone());
        let (mut here, mut fewest) = (found.clone(), usize::MAX);
        for _ in 0..self.tries(PATIENCE) {
            let mut next = AnyCase { seed: Seed(dice.bits()), ..here.clone() };
            let links = &mut next.network;
            let late = [&mut links.delay, &mut links.reorder, &mut links.duplicate];
            for chance in late.into_iter().chain([&mut links.loss, &mut links.corrupt]) {
                *chance >>= [0, 0, 1, 15][dice.below(4) as usize];
            }
            next.faults.retain(|_| dice.below(8) > 0);
            if self.fails(self.runner, &next).is_some() {
                let faults = next.faults.len() + self.runner.record(&next).1.drawn.len();
                if faults < fewest {
                    (here, fewest) = (next, faults);
                }
            }
            if fewest <= 4 * FEW {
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
