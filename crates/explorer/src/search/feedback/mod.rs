//! A search that continues earlier runs from the steps at which they reached rare states.
//!
//! `features` describes a run's states, and a [`Corpus`] keeps one `recipe` for each feature. Each
//! case depends on all earlier ones, so no seed identifies it. That is why only fuzz targets search
//! this way.

mod features;
mod recipe;
#[cfg(test)]
mod tests;

use super::Search;
use crate::case::erased::AnyCase;
use crate::run::outcome::Outcome;
use features::CLASSES;
use node::{Rng, mix};
use recipe::{Branch, Reached, Recipe};
use rustc_hash::FxHashMap;
use std::sync::Arc;
use world::Seed;

/// The most features that a corpus keeps in each class.
const MAX_FEATURES: usize = 1 << 14;
/// The number of runs after which a corpus starts again, empty and with other operations.
const MAX_RUNS: u32 = 1 << 18;
/// The number of inputs before a corpus starts. A fuzzer's first inputs are always the same, and
/// would give every corpus the same operations.
const SKIPPED_INPUTS: u64 = 16;
/// The number of fresh runs with which a corpus starts.
const FIRST_RUNS: u32 = 100;
/// The number of features that are sampled for a run, which continues from the rarest.
const SAMPLED: usize = 16;

/// The chances, in 1,000, that a run is fresh, and that a branch changes the theme or the order of
/// the remaining operations.
const FRESH: u16 = 200;
const RESTYLE: u16 = 150;
const SHUFFLE: u16 = 500;

/// The runs of one scenario that a fuzz target can continue. Its size is bounded.
#[derive(Debug, Default)]
pub struct Corpus {
    inputs: u64,
    /// The key of the pool from which all runs select their operations.
    pool: u64,
    runs: u32,
    classes: [Entries; CLASSES],
}

/// The features of one class.
#[derive(Debug, Default)]
struct Entries {
    all: Vec<Entry>,
    by_feature: FxHashMap<u64, usize>,
}

/// A feature, with the run that reached it with the most calls, faults and time left.
#[derive(Debug)]
struct Entry {
    recipe: Arc<Recipe>,
    reached: Reached,
    /// How many runs have reached the feature, or have continued from it.
    visits: u32,
    /// The last run that reached it.
    last_run: u32,
}

impl Corpus {
    /// Counts an input with this hash. Returns the RNG for its runs, or `None` if it gets no runs.
    pub(crate) fn begin_input(&mut self, hash: u64) -> Option<Rng> {
        self.inputs += 1;
        (self.inputs > SKIPPED_INPUTS).then(|| Rng::new(mix(hash, self.inputs)))
    }

    /// Runs one case under the scheduler, and learns from it. Returns `None` if the scenario
    /// rejects the case.
    pub(crate) fn run(
        &mut self,
        search: &mut Search<'_>,
        rng: &mut Rng,
    ) -> Option<(AnyCase, Outcome)> {
        if self.runs.is_multiple_of(MAX_RUNS) {
            *self = Self { inputs: self.inputs, pool: rng.bits(), ..Self::default() };
        }
        self.runs += 1;
        let recipe = self.branch(rng);
        let recipe = recipe.unwrap_or_else(|| Recipe { seed: Seed(rng.bits()), branches: vec![] });
        let pool = search.pool.get(&search.space, self.pool);
        let (case, outcome, reached) = recipe.run(&search.runner, &search.space, pool)?;
        // Continuing a failure that the target ignores would only find it again.
        if outcome.verdict.holds() {
            self.learn(&Arc::new(recipe), reached);
        }
        Some((case, outcome))
    }

    /// Returns a recipe that continues from a rare feature, or `None` if the run should be fresh.
    fn branch(&mut self, rng: &mut Rng) -> Option<Recipe> {
        let entries = &mut self.classes[rng.below(CLASSES as u64) as usize].all;
        if entries.is_empty() || self.runs <= FIRST_RUNS || rng.per_mille(FRESH) {
            return None;
        }
        let sampled = (0..SAMPLED).map(|_| rng.below(entries.len() as u64) as usize);
        let rarest = sampled.min_by_key(|index| entries[*index].visits)?;
        let Entry { recipe, reached, visits, .. } = &mut entries[rarest];
        *visits += 1;
        let branch = Branch {
            step: reached.step,
            key: rng.bits(),
            restyles: rng.per_mille(RESTYLE),
            shuffled: if rng.per_mille(SHUFFLE) { reached.remaining.calls } else { 0 },
        };
        Some(Recipe { seed: recipe.seed, branches: [&recipe.branches[..], &[branch]].concat() })
    }

    fn learn(&mut self, recipe: &Arc<Recipe>, features: Vec<Reached>) {
        let last_run = self.runs;
        for reached in features {
            let Entries { all, by_feature } = &mut self.classes[reached.class as usize];
            let Some(&index) = by_feature.get(&reached.feature) else {
                if all.len() < MAX_FEATURES {
                    by_feature.insert(reached.feature, all.len());
                    all.push(Entry { recipe: Arc::clone(recipe), reached, visits: 1, last_run });
                }
                continue;
            };
            let known = &mut all[index];
            if known.last_run != last_run {
                (known.last_run, known.visits) = (last_run, known.visits + 1);
                if reached.remaining.score >= known.reached.remaining.score {
                    (known.recipe, known.reached) = (Arc::clone(recipe), reached);
                }
            }
        }
    }
}
