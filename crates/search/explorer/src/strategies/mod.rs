//! Search strategies, which choose a search's cases. They only propose cases: shrinking, saving
//! and replaying do not depend on them.
//!
//! - A random case is generated from its seed, by [`generate`](crate::generate).
//! - A *scheduled* case gets a `workload` of conflicting operations, and a `scheduler` chooses its
//!   times and faults during the run. The result is an ordinary case, which replays without the
//!   scheduler. That scheduler is for the heap engine, and another simulator may have its own
//!   (`delegated`). Otherwise such a case keeps the times and faults of a random one.
//! - The `sweep` systematically tries faults and message orders on a few small workloads.
//!
//! No case of a search depends on the outcome of another, so threads and shards can divide it
//! freely.

mod delegated;
mod scheduled;
mod scheduler;
mod space;
mod strategy;
mod sweep;
mod workload;

pub use strategy::Strategy;
pub use sweep::Swept;

pub(crate) use sweep::Sweep;

use crate::case::erased::{AnyCase, typed};
use crate::case::protocol::Protocol;
use crate::case::repeat;
use crate::case::runner::Runner;
use crate::case::simulator::Simulator;
use crate::generate::seeds::{batched_seed, pool_of, scheduled_seed, seed_of};
use crate::generate::{CaseOptions, DISKS, SeededChoices, from_seed};
use crate::run::outcome::Outcome;
use crate::run::result::RunResult;
use crate::run::scenario::{CaseFor, Scenario};
use crate::run::watch::Purpose;
use checkers::{Anomaly, Verdict};
use space::Space;
use strategy::RANDOM_PREFIX;
use workload::CachedPool;
use world::Seed;

/// If a scenario favors the scheduler, only the last case in each group of this many is random.
const FAVORED_PERIOD: u64 = 4;

impl Strategy {
    /// Returns the seed of the case with this index. This is not used for a sweep. A search with
    /// costly runs has few cases, so it skips the all-random ones with which other searches start.
    pub(crate) fn seed(self, runner: Runner<'_>, campaign: u64, mut index: u64) -> Seed {
        let skips_prefix = self != Self::Random && runner.has_costly_runs();
        if skips_prefix {
            match runner.simulator.planned_seed(campaign, index) {
                Ok(planned) => return planned,
                Err(among_others) => index = among_others.saturating_add(RANDOM_PREFIX),
            }
        }

        let is_random = if skips_prefix && runner.properties.favors_scheduler {
            index % FAVORED_PERIOD == FAVORED_PERIOD - 1
        } else {
            self.is_random(index)
        };
        if !is_random {
            scheduled_seed(campaign, index)
        } else if runner.has_snapshots() {
            batched_seed(campaign, index)
        } else {
            seed_of(campaign, index)
        }
    }
}

/// Generates the case of a seed. This runs the protocol if the case is a scheduled one, because its
/// times and faults are chosen during a run.
pub fn case_of_seed<S: Scenario>(scenario: &S, seed: Seed, narrow: &CaseOptions) -> CaseFor<S> {
    typed(&case_of(&Protocol::new(scenario, narrow.engine.as_ref()), seed, narrow))
}

/// Generates the case of any seed, random or scheduled.
pub(crate) fn case_of(simulator: &dyn Simulator, seed: Seed, narrow: &CaseOptions) -> AnyCase {
    let (case, _) = Search::new(simulator, narrow).generate(seed);
    case
}

/// The result of comparing a case's first run with its replay.
pub(crate) enum Replay {
    /// The case needs no further check for determinism.
    Confirmed,
    /// The search must still apply its usual check for determinism.
    Unconfirmed,
    /// The two runs differ in this way.
    Differs(String),
}

/// A case that a search has run.
pub(crate) struct Tried {
    pub(crate) case: AnyCase,
    pub(crate) run: RunResult,
    pub(crate) replay: Replay,
}

/// Generates and runs cases. Each thread has its own `Search`, which caches the data that
/// consecutive cases share.
pub(crate) struct Search<'a> {
    runner: Runner<'a>,
    space: Space<'a>,
    pool: CachedPool,
    cursor: sweep::Cursor,
}

impl<'a> Search<'a> {
    pub(crate) fn new(simulator: &'a dyn Simulator, narrow: &'a CaseOptions) -> Self {
        let runner = narrow.runner(simulator);
        let space = Space::new(runner, narrow);
        Self { runner, space, pool: CachedPool::default(), cursor: sweep::Cursor::default() }
    }

    /// Generates and runs the case of a seed.
    ///
    /// If the first run used the scheduler or a snapshot, the case is replayed without them when it
    /// does not pass, or when `replays` is set. A failure that `is_trusted` accepts is never
    /// replayed, and neither is a case whose checker has given up.
    pub(crate) fn run(
        &mut self,
        seed: Seed,
        replays: bool,
        is_trusted: &dyn Fn(&Anomaly) -> bool,
    ) -> Tried {
        let runner = self.runner;
        let (case, mut first) = self.generate(seed);
        if first.is_none() && runner.has_snapshots() {
            first = Some(runner.with(Purpose::Search).run(&case));
        }

        let mut replay = Replay::Unconfirmed;
        let mut run = match first {
            Some(first) if first.outcome.verdict.anomaly().is_some_and(is_trusted) => {
                return Tried { case, run: first, replay: Replay::Confirmed };
            }
            Some(first) if first.checking.is_undecided => first,
            Some(first) if first.outcome.verdict.holds() && !replays => first,
            Some(first) => {
                let mut cold = runner.run(&case);
                replay = self.compare_runs(seed, &case, &first.outcome, &mut cold.outcome);
                cold
            }
            None => runner.with(Purpose::Search).run(&case),
        };

        // Metrics should describe ordinary runs, not those that the scheduler has prolonged.
        let is_scheduled = pool_of(seed).is_some();
        if is_scheduled {
            run.outcome.samples.clear();
        }
        Tried { case, run, replay }
    }

    /// Compares a run under the scheduler or from a snapshot with its replay. The search reports
    /// the verdict of `replayed`, which this function may change to unknown.
    fn compare_runs(
        &self,
        seed: Seed,
        case: &AnyCase,
        first: &Outcome,
        replayed: &mut Outcome,
    ) -> Replay {
        // Only the heap engine promises that a replay equals the first run.
        if self.runner.is_heap() {
            return match repeat::check_replay(self.runner, case, first, replayed) {
                Ok(()) => Replay::Unconfirmed,
                Err(difference) => Replay::Differs(difference),
            };
        }
        if repeat::agree(first, replayed) {
            return Replay::Confirmed;
        }

        // Unless a faulty snapshot explains it, a failure that vanishes must not count as a pass.
        if !self.runner.simulator.blame_snapshots(case)
            && replayed.verdict.holds()
            && let Some(anomaly) = first.verdict.anomaly()
        {
            let why = format!("seed {seed} failed ({anomaly}), but not when it was replayed");
            replayed.verdict = Verdict::Unknown(why);
        }
        Replay::Unconfirmed
    }

    /// Returns the case with this index in a sweep.
    pub(crate) fn swept(&mut self, sweep: &Sweep, index: u64) -> AnyCase {
        sweep.case(self.runner, &self.space, index, &mut self.cursor)
    }

    /// Returns the case of a seed, and its outcome if it has run under the scheduler.
    pub(crate) fn generate(&mut self, seed: Seed) -> (AnyCase, Option<RunResult>) {
        let space = &self.space;
        if let Some(case) = self.runner.simulator.planned_case(seed) {
            return (case, None);
        }
        let random = || from_seed(self.runner, seed, space.narrow);
        // Only random cases support limits on their size, and only a scheduled seed has a pool.
        if space.narrow.limits_size() {
            return (random(), None);
        }
        let Some(key) = pool_of(seed) else {
            return (random(), None);
        };

        let pool = self.pool.get(space, key);
        if self.runner.is_heap() {
            return match scheduled::run(&self.runner, space, pool, seed) {
                Some((case, outcome)) => (case, Some(outcome.into())),
                None => (random(), None),
            };
        }
        if let Some((case, run)) = delegated::run(self.runner, space, pool, seed) {
            return (case, Some(run));
        }

        let mut case = random();
        // Conflicting operations from the pool may all be reads, so that a disk fault has no
        // effect. Keep the random operations if only disk faults are allowed.
        let needs_writes = !space.allowed.is_empty() && space.allowed.without(DISKS).is_empty();
        if !needs_writes {
            pool.contend(space, &mut case, &mut SeededChoices::new(!seed.0));
        }
        (case, None)
    }
}
