//! Runs a campaign's cases in blocks, on several threads.

use super::budget::{Budget, Progress};
use super::report::{Broken, Report};
use super::stats::{Merged, Stats};
use crate::case::erased::{AnyCase, Erased};
use crate::case::runner::{Runner, TWICE};
use crate::case::text;
use crate::generate::choices::seed_of;
use crate::generate::of_seed;
use crate::run::outcome::{Outcome, Record};
use crate::run::scenario::Scenario;
use crate::search::{Search, Strategy, Sweep, Swept};
use std::num::NonZero;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use world::TraceEvent;

/// Runs a campaign: searches a scenario for failures.
pub fn explore<S: Scenario>(scenario: &S, budget: &Budget, progress: &Progress) -> Report {
    run(scenario, budget, progress)
}

pub(crate) fn run(scenario: &dyn Erased, budget: &Budget, progress: &Progress) -> Report {
    let Tried { merged, elapsed, interrupted } = tried(scenario, budget, progress, None);
    merged.total.report(scenario, budget, elapsed, interrupted)
}

/// What was tried of a campaign.
pub(super) struct Tried {
    pub(super) merged: Merged,
    pub(super) elapsed: Duration,
    pub(super) interrupted: bool,
}

/// Runs the cases. `shard` maps the number of all cases to the range that this machine runs.
#[expect(clippy::disallowed_methods, reason = "a budget of real time, and how long it took")]
pub(super) fn tried(
    scenario: &dyn Erased,
    budget: &Budget,
    progress: &Progress,
    shard: Option<&dyn Fn(u64) -> (u64, u64)>,
) -> Tried {
    let started = Instant::now();
    let seeds = if budget.only.is_some() { 1 } else { budget.seeds };
    let engine = budget.narrow.engine.as_ref();
    let runner = Runner::new(scenario, engine).ignoring(budget.narrow.deaf_to.as_deref());
    let campaign = budget.campaign_for(scenario);
    let deadline = budget.time.and_then(|time| started.checked_add(time));
    let sweep = (budget.effective_strategy() == Strategy::Sweep).then(|| {
        // Counting the pairs runs every single fault. Time must be left to judge those.
        let counted = budget.time.and_then(|time| started.checked_add(time / 2));
        Sweep::new(runner, &budget.narrow, campaign, seeds, &|| is_over(progress, counted))
    });
    let swept = sweep.as_ref().map(|sweep| sweep.swept);
    let seeds = swept.map_or(seeds, |swept| seeds.min(swept.cases()));
    let random = budget.effective_strategy().begins_at_random();
    let blocks = Blocks { size: if engine.is_some() { 1 } else { BLOCK }, random };
    let (from, to) = shard.map_or((0, seeds), |range| range(seeds));
    let (first, behind) = (blocks.from(from), blocks.from(to));
    let (from, to) = (blocks.span(first).0.min(seeds), blocks.span(behind).0.min(seeds));
    let shared = Shared {
        blocks,
        runner,
        sweep,
        budget,
        progress,
        campaign,
        end: to,
        next: AtomicU64::new(first),
        last: AtomicU64::new(u64::MAX),
        deadline,
        merged: Mutex::new(Merged::starting(first, from, shard.is_some())),
    };
    let jobs = budget.jobs.or_else(|| engine?.jobs());
    let jobs = jobs.or_else(|| std::thread::available_parallelism().ok());
    let jobs = jobs.map_or(1, NonZero::get).min((behind - first).max(1) as usize);
    if jobs == 1 {
        shared.work();
    } else {
        std::thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(|| shared.work());
            }
        });
    }
    let mut merged = shared.merged.into_inner().unwrap_or_else(PoisonError::into_inner);
    merged.total.swept = swept.map(|swept| Swept { gap: merged.gap, ..swept });
    let interrupted = merged.total.cases < to - from && progress.stop.load(Ordering::Relaxed);
    Tried { merged, elapsed: started.elapsed(), interrupted }
}

#[expect(clippy::disallowed_methods, reason = "a budget of real time")]
fn is_over(progress: &Progress, deadline: Option<Instant>) -> bool {
    progress.stop.load(Ordering::Relaxed) || deadline.is_some_and(|end| Instant::now() >= end)
}

/// Seeds are handed out in blocks: few enough to share evenly, enough to meet rarely. Cases on
/// another engine take so long that each is a block.
pub(super) const BLOCK: u64 = 32;

/// So many cases of a campaign are written and read back.
const READ_BACK: u64 = 100;

/// So many cases are one block where one teaches the next.
const LESSON: u64 = 2048;

/// How a campaign's cases are divided.
#[derive(Clone, Copy)]
struct Blocks {
    /// Cases of a block in which each is drawn by itself.
    size: u64,
    /// So many of the first are.
    random: u64,
}

impl Blocks {
    /// The cases of a block: the first, and the one behind the last.
    fn span(self, block: u64) -> (u64, u64) {
        let small = self.random / self.size;
        if block < small {
            return (block * self.size, (block + 1) * self.size);
        }
        let first = self.random + (block - small) * LESSON;
        (first, first + LESSON)
    }

    /// The first block that begins at this case or behind it.
    fn from(self, case: u64) -> u64 {
        match case.checked_sub(self.random) {
            Some(learnt) => self.random / self.size + learnt.div_ceil(LESSON),
            None => case.div_ceil(self.size),
        }
    }
}

struct Shared<'a> {
    blocks: Blocks,
    runner: Runner<'a>,
    sweep: Option<Sweep>,
    budget: &'a Budget,
    progress: &'a Progress,
    campaign: u64,
    /// The case behind the last.
    end: u64,
    next: AtomicU64,
    /// Nothing behind this index counts.
    last: AtomicU64,
    deadline: Option<Instant>,
    merged: Mutex<Merged>,
}

impl Shared<'_> {
    fn work(&self) {
        // A block that is taken is also begun, or those behind it would never be merged.
        while !self.is_over() {
            let block = self.next.fetch_add(1, Ordering::Relaxed);
            let (first, end) = self.blocks.span(block);
            if first >= self.end || first > self.last.load(Ordering::Relaxed) {
                return;
            }
            let stats = self.block(first, end.min(self.end));
            let mut merged = self.merged.lock().unwrap_or_else(PoisonError::into_inner);
            merged.add(block, stats);
        }
    }

    fn is_over(&self) -> bool {
        is_over(self.progress, self.deadline)
    }

    fn block(&self, first: u64, end: u64) -> Stats {
        let mut stats = Stats::from(first);
        let narrow = &self.budget.narrow;
        let learns = first >= self.blocks.random;
        let mut search = learns.then(|| {
            Search::new(self.runner, narrow, self.budget.effective_strategy(), self.sweep.as_ref())
        });
        for index in first..end {
            let seed = self.budget.only.unwrap_or_else(|| seed_of(self.campaign, index));
            let (case, mut outcome) = match &mut search {
                None => {
                    let case = of_seed(self.runner.scenario(), seed, narrow);
                    let outcome = self.runner.judge(&case);
                    (case, outcome)
                }
                Some(search) => search.next(index, seed),
            };
            stats.end = index + 1;
            self.progress.cases.fetch_add(1, Ordering::Relaxed);
            self.progress.steps.fetch_add(outcome.steps, Ordering::Relaxed);
            let known = self.budget.knows(&outcome.verdict);
            let violated = outcome.verdict.is_violated() && !known;
            if violated {
                self.progress.violations.fetch_add(1, Ordering::Relaxed);
            }
            let is_new = stats.is_new(&outcome.verdict);
            let text = self.written(index < READ_BACK || is_new, &case);
            let text =
                text.and_then(|text| self.repeats(index, &case, &mut outcome).map(|()| text));
            stats.add(index, &case, outcome, text);
            if is_new && !known {
                self.progress.find(stats.latest(index));
            }
            let ended = learns && index > self.last.load(Ordering::Relaxed);
            if stats.broken.is_some() || violated && self.budget.first || ended {
                self.last.fetch_min(index, Ordering::Relaxed);
                stats.last = true;
                break;
            }
            // Other threads are in later blocks, and what they have found there counts.
            if learns && self.is_over() {
                break;
            }
        }
        stats
    }

    /// The text of a case that is wanted, if it survives its file.
    fn written(&self, wanted: bool, case: &AnyCase) -> Result<String, Broken> {
        if !wanted {
            return Ok(String::new());
        }
        let seed = case.seed;
        text::survives(self.runner.scenario(), case).map_err(|reason| Broken::File { seed, reason })
    }

    /// Whether a case runs the same again, for some of them. A monitor looks at the second run.
    fn repeats(&self, index: u64, case: &AnyCase, outcome: &mut Outcome) -> Result<(), Broken> {
        if !index.is_multiple_of(TWICE) || !self.runner.is_deterministic() {
            return Ok(());
        }
        let again = self.runner.monitor(case);
        if again.digest != outcome.digest {
            let event = first_difference(&self.runner, case);
            return Err(Broken::Nondeterminism { seed: case.seed, event });
        }
        outcome.samples = again.samples;
        Ok(())
    }
}

/// Runs a case again and again until two runs differ, and names the first event that does.
fn first_difference(runner: &Runner<'_>, case: &AnyCase) -> String {
    let (_, first) = runner.record(case);
    for _ in 0..100 {
        let (_, again) = runner.record(case);
        if let Some(event) = differs(&first, &again) {
            return event;
        }
    }
    "the digests differ, but a hundred recorded runs were alike".into()
}

fn differs(a: &Record, b: &Record) -> Option<String> {
    let pairs = a.events.iter().zip(&b.events).enumerate();
    let tell = |index: usize, event: &TraceEvent| {
        let TraceEvent { at, node, what, text, .. } = event;
        format!("event {index}, {:?} on {node}: {what} {text}", Duration::from_nanos(*at))
    };
    for (index, (x, y)) in pairs {
        if x != y {
            return Some(format!("{} / {}", tell(index, x), tell(index, y)));
        }
    }
    let shorter = a.events.len().min(b.events.len());
    let longer = if a.events.len() > shorter { &a.events } else { &b.events };
    longer.get(shorter).map(|event| format!("{} / the end of the run", tell(shorter, event)))
}
