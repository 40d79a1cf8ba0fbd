//! Runs a search's cases on several threads.
//!
//! The cases are numbered, and divided into *blocks* of consecutive ones. Each thread takes the
//! next block, and the results are merged in block order, so a report does not depend on the number
//! of threads. A *shard* is the range of cases that one machine runs, and a *sweep* is a systematic
//! search.

use super::budget::Exceptions as _;
use super::budget::{Budget, Progress};
use super::results::{Broken, Report};
use super::retries::{self, Retries};
use super::stats::{Merged, Stats};
use crate::case::erased::AnyCase;
use crate::case::protocol::Protocol;
use crate::case::runner::{RERUN_EVERY, Runner, runs_twice};
use crate::case::simulator::{Counted, Simulator, Snapshots};
use crate::case::space::CaseSpace;
use crate::case::{repeat, text};
use crate::generate::seeds::{BATCH_CASES, POOL_CASES};
use crate::run::abandon::unless_abandoned;
use crate::run::outcome::Outcome;
use crate::run::result::RunResult;
use crate::run::scenario::Scenario;
use crate::strategies::{Replay, Search, Strategy, Sweep, Tried};
use checkers::{Anomaly, STEPS, Verdict};
use std::num::NonZero;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A search with at most this many cases is *short*. If its engine has snapshots, a short
/// search runs on one thread.
const SHORT_SEARCH: u64 = 10;

/// Searches a scenario for failures, without shrinking or saving them. [`Scenario`] has an example
/// of `tribunal::explore`, which does that too.
pub fn explore<S: Scenario>(scenario: &S, budget: &Budget, progress: &Progress) -> Report {
    run(&Protocol::new(scenario, budget.narrow.engine.as_ref()), budget, progress)
}

/// Implements [`explore`] for any simulator.
pub(crate) fn run(simulator: &dyn Simulator, budget: &Budget, progress: &Progress) -> Report {
    let Executed { merged, elapsed, interrupted } =
        execute(simulator, budget, progress, Part::From(0));
    merged.total.report(simulator.space(), budget, elapsed, interrupted)
}

/// Like [`explore`], but can extend the search. Whenever the cases run out, `next_length` gets the
/// report so far, and returns the new total number of cases, or `None` to stop.
pub fn explore_while(
    simulator: &dyn Simulator,
    budget: &Budget,
    progress: &Progress,
    next_length: &dyn Fn(&Report) -> Option<u64>,
) -> Report {
    let mut budget = budget.clone();
    let mut done = execute(simulator, &budget, progress, Part::From(0));
    loop {
        let report = done.merged.total.clone().report(
            simulator.space(),
            &budget,
            done.elapsed,
            done.interrupted,
        );
        if budget.only.is_some() {
            return report;
        }
        let Some(seeds) = next_length(&report) else {
            return report;
        };

        budget.seeds = seeds;
        let more = execute(simulator, &budget, progress, Part::From(report.cases));
        done.merged.total.append(more.merged.total);
        done.elapsed += more.elapsed;
        done.interrupted = more.interrupted;
    }
}

/// The cases of a search to run.
#[derive(Clone, Copy)]
pub(super) enum Part<'a> {
    /// All cases from this index on.
    From(u64),
    /// The cases of a shard. The function maps the search's total number of cases to the shard's
    /// start index and exclusive end index.
    Shard(&'a dyn Fn(u64) -> (u64, u64)),
}

/// The merged results of the cases that were run.
pub(super) struct Executed {
    pub(super) merged: Merged,
    pub(super) elapsed: Duration,
    pub(super) interrupted: bool,
}

/// Runs a part of a search's cases.
#[expect(clippy::disallowed_methods, reason = "the time limit and the elapsed time")]
pub(super) fn execute(
    simulator: &dyn Simulator,
    budget: &Budget,
    progress: &Progress,
    part: Part<'_>,
) -> Executed {
    let is_shard = matches!(part, Part::Shard(_));
    let started = Instant::now();
    let seeds = if budget.only.is_some() { 1 } else { budget.seeds };
    let runner = budget.narrow.runner(simulator);
    let campaign = budget.campaign_for(simulator.space());
    let deadline = budget.time.and_then(|time| started.checked_add(time));

    let sweep = (budget.effective_strategy() == Strategy::Sweep)
        .then(|| Sweep::new(runner, &budget.narrow, campaign));
    // A sweep ends on its own, so its budget may be `u64::MAX`. Cap it, so that computing the end
    // of the last block cannot overflow.
    let seeds = if sweep.is_some() { seeds.min(u64::MAX / 2) } else { seeds };

    let is_short = seeds <= SHORT_SEARCH && !is_shard;
    let blocks = Blocks::new(runner, budget, is_short);
    let (from, to) = match part {
        Part::From(index) => (index, seeds),
        Part::Shard(range) => {
            let (from, to) = range(seeds);
            (blocks.round_up(from).min(seeds), blocks.round_up(to).min(seeds))
        }
    };
    let end_block = blocks.starting_at(to);
    let first = if from < to { blocks.containing(from) } else { end_block };

    let shared = Workers {
        blocks,
        runner,
        sweep,
        budget,
        progress,
        campaign,
        start: from,
        end: to,
        retries: Retries::new(from, first),
        last: AtomicU64::new(u64::MAX),
        deadline,
        merged: Mutex::new(Merged::starting(first, from, is_shard)),
    };
    shared.work_in_parallel(end_block - first);

    let mut merged = shared.merged.into_inner().unwrap_or_else(PoisonError::into_inner);
    merged.total.swept = shared.sweep.map(|sweep| {
        let is_over = || is_over(progress, deadline);
        sweep.swept(runner, &budget.narrow, merged.total.end, merged.gap, &is_over)
    });
    let interrupted = merged.total.cases < to - from && progress.stop.load(Ordering::Relaxed);
    Executed { merged, elapsed: started.elapsed(), interrupted }
}

#[expect(clippy::disallowed_methods, reason = "the time limit")]
fn is_over(progress: &Progress, deadline: Option<Instant>) -> bool {
    progress.stop.load(Ordering::Relaxed) || deadline.is_some_and(|end| Instant::now() >= end)
}

/// The number of random cases that a thread takes at once on the heap engine: small enough to
/// balance the load, and large enough to avoid contention. On other engines, cases are so slow that
/// each is its own block.
pub(super) const BLOCK: u64 = 32;

/// How many of a search's first cases are checked for a round trip through TOML.
const ROUND_TRIP_CASES: u64 = 100;

/// The division of a search's cases into blocks: small ones first, and then large ones.
#[derive(Clone, Copy)]
struct Blocks {
    /// The number of cases in a small block.
    size: u64,
    /// The index of the case at which the large blocks begin. A large block holds all the cases
    /// that select their operations from the same pool.
    large_from: u64,
}

impl Blocks {
    /// Chooses the sizes of the blocks for an engine. `is_short` marks a search of few cases.
    fn new(runner: Runner<'_>, budget: &Budget, is_short: bool) -> Self {
        if runner.is_heap() {
            return Self { size: BLOCK, large_from: budget.effective_strategy().random_prefix() };
        }

        // A batch is a group of cases that share a snapshot. Splitting it between threads costs a
        // snapshot for each thread, which is not worth it in a short search.
        let size = match (runner.has_snapshots(), is_short) {
            (true, true) => BATCH_CASES,
            (true, false) => BATCH_CASES / 2,
            (false, _) => 1,
        };
        Self { size, large_from: u64::MAX }
    }

    /// Returns the indices of the cases in a block.
    fn span(self, block: u64) -> Range<u64> {
        let small = self.large_from / self.size;
        if block < small {
            return block * self.size..(block + 1) * self.size;
        }
        let first = self.large_from + (block - small) * POOL_CASES;
        first..first + POOL_CASES
    }

    /// Rounds the index of a case up to the start of a block.
    fn round_up(self, case: u64) -> u64 {
        self.span(self.starting_at(case)).start
    }

    /// Returns the block that has this case.
    fn containing(self, case: u64) -> u64 {
        self.starting_at(case + 1) - 1
    }

    /// Returns the first block that starts at or after this case.
    fn starting_at(self, case: u64) -> u64 {
        match case.checked_sub(self.large_from) {
            Some(searched) => self.large_from / self.size + searched.div_ceil(POOL_CASES),
            None => case.div_ceil(self.size),
        }
    }
}

/// The state that a search's threads share.
struct Workers<'a> {
    blocks: Blocks,
    runner: Runner<'a>,
    sweep: Option<Sweep>,
    budget: &'a Budget,
    progress: &'a Progress,
    campaign: u64,
    /// The index of the first case, which may be within a block.
    start: u64,
    /// The exclusive end of the case indices.
    end: u64,
    /// Hands out the blocks, because a retry depends on the earlier ones.
    retries: Retries,
    /// The index at which the search stopped, or `u64::MAX` until then. Later cases do not count.
    last: AtomicU64,
    deadline: Option<Instant>,
    merged: Mutex<Merged>,
}

impl Workers<'_> {
    /// Runs all blocks, with no more threads than there are blocks.
    fn work_in_parallel(&self, block_count: u64) {
        let jobs = self.budget.jobs.or(self.runner.properties.jobs);
        let jobs = jobs.or_else(|| std::thread::available_parallelism().ok());
        let jobs = jobs.map_or(1, NonZero::get).min(block_count.max(1) as usize);
        if jobs == 1 {
            return self.work();
        }

        std::thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(|| self.work());
            }
        });
    }

    /// Takes and runs blocks until none is left, or the search ends.
    fn work(&self) {
        let mut search = Search::new(self.runner.simulator, &self.budget.narrow);
        // Check before taking a block. A block that is taken but never added would prevent later
        // ones from being merged.
        while !self.is_over() {
            let block = self.retries.take_block();
            let Range { start: first, end } = self.blocks.span(block.number);
            if first >= self.end || first > self.last.load(Ordering::Relaxed) {
                return;
            }
            let Some(end) = self.reach(end.min(self.end)).filter(|end| first < *end) else {
                return;
            };
            let stats = self.run_block(&mut search, first.max(self.start), end);
            let mut merged = self.merged.lock().unwrap_or_else(PoisonError::into_inner);
            merged.add(block.number, stats);
        }
    }

    /// Limits the case index `end` to the size of the sweep, if there is one. Returns `None` if the
    /// search is stopped or times out while that size is being computed.
    fn reach(&self, end: u64) -> Option<u64> {
        let Some(sweep) = &self.sweep else { return Some(end) };
        sweep.reach(self.runner, &self.budget.narrow, end, &|| self.is_over())
    }

    fn is_over(&self) -> bool {
        is_over(self.progress, self.deadline)
    }

    /// Generates and runs the case with this index.
    fn run_case(&self, search: &mut Search<'_>, index: u64) -> Tried {
        let Some(sweep) = &self.sweep else {
            let seed = self.budget.effective_strategy().seed(self.runner, self.campaign, index);
            // A failure in a run from a snapshot is normally confirmed by a run without one. Skip
            // that for a failure that ends the search, which is confirmed when it is explained, and
            // for one that is ignored or repeats a signature, which is never shown.
            let is_trusted = |anomaly: &Anomaly| {
                self.runner.properties.snapshots == Snapshots::Trusted
                    && (self.budget.stops_at(anomaly)
                        || self.budget.excepts(anomaly)
                        || self.progress.has_earlier(anomaly, index))
            };
            let replays = runs_twice(self.runner, index);
            let tried = search.run(self.budget.only.unwrap_or(seed), replays, &is_trusted);
            return if tried.run.checking.is_undecided { self.retry(index, tried) } else { tried };
        };
        let case = search.swept(sweep, index);
        let run = self.runner.run(&case);
        Tried { case, run, replay: Replay::Unconfirmed }
    }

    /// Runs a case whose checker has given up again with the full budget, if that is affordable.
    /// One that stays undecided passes as unchecked, unless it is the only case.
    fn retry(&self, index: u64, first: Tried) -> Tried {
        let Tried { case, mut run, .. } = first;
        self.retries.wait_for_blocks_before(self.blocks.containing(retries::window_start(index)));

        let mut steps = 0;
        if self.retries.allows(index) {
            let full = self.runner.run(&case);
            // The first try has reached its end, so the checker is what has timed out.
            let is_aborted = repeat::is_aborted(self.runner, &full.outcome);
            steps = if is_aborted { STEPS } else { full.checking.steps };
            if !is_aborted {
                run = full;
            }
        }
        self.retries.record(index, steps);

        if run.checking.is_undecided && self.budget.only.is_none() {
            run.outcome.verdict = Verdict::Holds;
        }
        // A check for determinism would spend the full budget again, so only a failure gets one.
        let is_violated = run.outcome.verdict.is_violated();
        Tried {
            case,
            run,
            replay: if is_violated { Replay::Unconfirmed } else { Replay::Confirmed },
        }
    }

    /// Runs the cases from `first` to just before `end`, unless the search ends among them.
    fn run_block(&self, search: &mut Search<'_>, first: u64, end: u64) -> Stats {
        let mut stats = Stats::starting_at(first);
        // When another thread ends the search at an earlier case, only a slow block stops early.
        let is_slow = first >= self.blocks.large_from || self.runner.has_snapshots();

        for index in first..end {
            let Some(tried) = unless_abandoned(|| self.run_case(search, index)) else {
                self.progress.stop.store(true, Ordering::Relaxed);
                break;
            };

            let is_last = self.count_case(index, tried, &mut stats);
            let is_past_end = is_slow && index > self.last.load(Ordering::Relaxed);
            if is_last || is_past_end {
                self.last.fetch_min(index, Ordering::Relaxed);
                stats.last = true;
                break;
            }
            // Keep the partial block, so that the findings of later blocks are still merged.
            if self.is_over() {
                break;
            }
        }
        stats
    }

    /// Adds a finished case to `stats` and to the progress. Returns whether it ends the search.
    fn count_case(&self, index: u64, tried: Tried, stats: &mut Stats) -> bool {
        let Tried { case, run: RunResult { mut outcome, data, .. }, replay } = tried;
        stats.end = index + 1;
        self.progress.cases.fetch_add(1, Ordering::Relaxed);
        self.progress.steps.fetch_add(outcome.steps, Ordering::Relaxed);
        let known = is_known(self.budget, self.runner, &case, &outcome);
        let violated = outcome.verdict.is_violated() && !known;
        if violated {
            self.progress.violations.fetch_add(1, Ordering::Relaxed);
        }

        let is_new = stats.is_new(&outcome.verdict, known);
        let text = self.check_replayable(index, &case, &mut outcome, replay, is_new);
        let stops = outcome.verdict.anomaly().is_some_and(|found| self.budget.stops_at(found));
        let is_last = text.is_err() || violated && stops;

        let verdict = &outcome.verdict;
        let counted = Counted { index, seed: case.seed, verdict, is_ignored: known, is_last };
        self.runner.simulator.count(counted, &*data);
        stats.add(index, &case, outcome, known, text);
        if is_new && !known && stats.broken.is_none() {
            self.progress.add_finding(stats.latest(index));
        }
        is_last
    }

    /// Checks that a case can be saved, and runs the same way again. That is too slow for every
    /// case, so it applies to a sample of them, and to the first with each signature (`is_new`).
    ///
    /// Returns the case as TOML, or an empty string if its serialization was not checked. The
    /// measurements of a second run may replace those in `outcome`.
    fn check_replayable(
        &self,
        index: u64,
        case: &AnyCase,
        outcome: &mut Outcome,
        replay: Replay,
        is_new: bool,
    ) -> Result<String, Broken> {
        let checks_text = index < ROUND_TRIP_CASES && self.runner.scenario().format().may_be_lossy;
        let text = if checks_text || is_new {
            round_trip(self.runner.scenario(), case)
        } else {
            Ok(String::new())
        };
        let text = match replay {
            Replay::Differs(event) => {
                return Err(Broken::Nondeterminism { seed: case.seed, event });
            }
            Replay::Confirmed => return text,
            Replay::Unconfirmed => text?,
        };
        if !is_new && !runs_twice(self.runner, index) {
            return Ok(text);
        }

        // The case has finished, so it counts even if its second run is abandoned.
        let again =
            unless_abandoned(|| self.check_determinism(case, outcome)).unwrap_or(Ok(None))?;
        // Metrics should describe ordinary runs, so only random cases contribute.
        let is_sampled = self.budget.effective_strategy().is_random(index)
            && (is_new || index.is_multiple_of(RERUN_EVERY));
        if is_sampled && let Some(again) = again {
            outcome.samples = again.samples;
        }
        Ok(text)
    }

    /// Runs a case again to check determinism. Returns the outcome of the second run, which also
    /// has measurements of pending work, or `None` if the case is not repeatable.
    fn check_determinism(
        &self,
        case: &AnyCase,
        outcome: &Outcome,
    ) -> Result<Option<Outcome>, Broken> {
        if !repeat::is_repeatable(self.runner, outcome) {
            return Ok(None);
        }
        let lossy = |reason| Broken::File { seed: case.seed, reason };
        let again = self.runner.monitor(case).map_err(lossy)?;
        if repeat::is_aborted(self.runner, &again) {
            return Ok(None);
        }

        // Only the second run measures pending work, and measuring can itself fail. So compare the
        // verdicts only if the first run failed.
        let lost = outcome.verdict.is_violated() && !repeat::agree(outcome, &again);
        if lost || again.digest != outcome.digest {
            let event = repeat::explain(self.runner, case, outcome, &again);
            return Err(Broken::Nondeterminism { seed: case.seed, event });
        }
        Ok(Some(again))
    }
}

/// Returns whether an outcome is a failure to ignore: one that [`Budget::except`] lists, or one
/// outside the scenario's focus in a focused search.
pub(super) fn is_known(
    budget: &Budget,
    runner: Runner<'_>,
    case: &AnyCase,
    outcome: &Outcome,
) -> bool {
    outcome.verdict.anomaly().is_some_and(|found| {
        budget.excepts(found) || budget.is_focused() && !runner.is_in_focus(case, outcome)
    })
}

/// Serializes a case, and checks that it is read back unchanged.
pub(super) fn round_trip(scenario: &dyn CaseSpace, case: &AnyCase) -> Result<String, Broken> {
    text::round_trip(scenario, case).map_err(|reason| Broken::File { seed: case.seed, reason })
}
