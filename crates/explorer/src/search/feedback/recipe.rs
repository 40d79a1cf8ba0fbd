//! Recipes: scheduled runs that repeat an earlier run up to some step, and then depart from it.

use super::features::{Class, Features};
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::run::outcome::Outcome;
use crate::run::watch::Schedule;
use crate::search::scheduled;
use crate::search::scheduler::{Remaining, Scheduler};
use crate::search::space::Space;
use crate::search::workload::Pool;
use node::Rng;
use std::sync::{Arc, OnceLock};
use world::Seed;
use world::parts::{Control, Observation};

/// A description of a scheduled run. It holds none of the scenario's values, so it is small, and it
/// gives a valid case of any scenario.
#[derive(Clone, Debug)]
pub(super) struct Recipe {
    /// Selects the cluster, the operations and the scheduler's first choices.
    pub(super) seed: Seed,
    /// The branches, in the order of their steps.
    pub(super) branches: Vec<Branch>,
}

/// A point from which the scheduler makes different choices.
#[derive(Clone, Copy, Debug)]
pub(super) struct Branch {
    /// The number of steps before it.
    pub(super) step: u32,
    /// The scheduler's seed from then on.
    pub(super) key: u64,
    /// Whether the scheduler also draws a new theme.
    pub(super) restyles: bool,
    /// How many of the last operations are shuffled. None of them may have started.
    pub(super) shuffled: u16,
}

/// A feature of a run, and the point at which the run reached it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reached {
    pub(super) class: Class,
    pub(super) feature: u64,
    pub(super) step: u32,
    pub(super) remaining: Remaining,
}

impl Recipe {
    /// Runs the recipe, and also returns the features between its last branch and the heal. Returns
    /// `None` if the scenario rejects the case.
    pub(super) fn run(
        &self,
        runner: &Runner<'_>,
        space: &Space<'_>,
        pool: &Pool,
    ) -> Option<(AnyCase, Outcome, Vec<Reached>)> {
        let (mut case, scheduler) = scheduled::prepare(space, pool, self.seed);
        for branch in &self.branches {
            branch.shuffle(&mut case);
        }
        let result = Arc::new(OnceLock::new());
        let branching = Branching {
            scheduler,
            branches: self.branches.iter().rev().copied().collect(),
            step: 0,
            features: Features::new(case.nodes.len()),
            reached: Vec::new(),
            result: Arc::clone(&result),
        };
        let (case, outcome) = scheduled::finish(runner, space, case, Box::new(branching))?;
        let reached = Arc::into_inner(result).and_then(OnceLock::into_inner);
        Some((case, outcome, reached.unwrap_or_default()))
    }
}

impl Branch {
    /// Shuffles the operations. The very last one stays, because it is often the final read.
    fn shuffle(&self, case: &mut AnyCase) {
        let (count, mut rng) = (case.calls.len(), Rng::new(!self.key));
        let last = count.saturating_sub(1);
        for at in count.saturating_sub(self.shuffled.into())..last {
            case.calls.swap(at, at + rng.below((last - at) as u64) as usize);
            case.calls[at].id = at as u32;
        }
    }
}

/// A scheduler that follows a recipe, and collects the run's features.
struct Branching {
    scheduler: Scheduler,
    /// The remaining branches, in reverse order.
    branches: Vec<Branch>,
    step: u32,
    features: Features,
    reached: Vec<Reached>,
    /// Receives `reached` at the heal.
    result: Arc<OnceLock<Vec<Reached>>>,
}

impl Schedule for Branching {
    fn act(&mut self, run: &mut dyn Control) -> Option<u64> {
        let Some(remaining) = self.scheduler.remaining(run.now()) else {
            *run.observations() = None;
            self.result.get_or_init(|| std::mem::take(&mut self.reached));
            return self.scheduler.act(run);
        };
        let (step, observations) = (self.step, run.observations().get_or_insert_default());
        for handler in observations.chunk_by(|_, next| matches!(next, Observation::Effect(..))) {
            self.features.observe(handler, step, |class, feature| {
                if self.branches.is_empty() {
                    self.reached.push(Reached { class, feature, step, remaining });
                }
            });
        }
        observations.clear();
        if let Some(branch) = self.branches.pop_if(|branch| branch.step == step) {
            self.scheduler.reseed(branch.key, branch.restyles);
        }
        self.step += 1;
        self.scheduler.act(run)
    }
}
