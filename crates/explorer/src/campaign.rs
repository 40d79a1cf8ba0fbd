//! Campaigns: many cases, run on all cores. The report is the same for any number of cores.

mod share;
mod stats;

pub use share::{Shard, Share, explore_shard, merge};

use crate::engine::Runner;
use crate::erased::{AnyCase, Erased};
use crate::generate::{Narrow, of_seed};
use crate::judge::{Outcome, Record};
use crate::measure::Metric;
use crate::scenario::{Expected, Scenario};
use crate::search::{Search, Strategy, Sweep, Swept};
use crate::text;
use checkers::{Anomaly, Verdict};
use node::mix;
use serde::{Deserialize, Serialize};
use stats::{Merged, Stats};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZero;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};
use world::{Seed, TraceEvent};

/// How many cases a campaign runs, and which.
#[derive(Clone, Debug)]
pub struct Budget {
    /// The maximum number of cases.
    pub seeds: u64,
    /// The time limit. Each thread then stops where it is, so the cases may have gaps.
    pub time: Option<Duration>,
    /// Exactly this case and no other.
    pub only: Option<Seed>,
    /// Names the stream of seeds; a hash of the scenario's name if absent.
    pub campaign: Option<u64>,
    /// Restrictions on the cases, and the planted bug.
    pub narrow: Narrow,
    /// The number of threads. By default the engine chooses: one per core on the heap engine. The
    /// report does not depend on it.
    pub jobs: Option<NonZero<usize>>,
    /// End at the first violation.
    pub first: bool,
    /// How cases are proposed.
    pub strategy: Strategy,
    /// Signatures of known failures to ignore. Such a failure neither changes the verdict nor stops
    /// the campaign. It is listed in [`Report::known`].
    pub except: Vec<String>,
}

impl Budget {
    /// This many random cases, the same ones each time, on all cores.
    pub fn seeds(seeds: u64) -> Self {
        Self {
            seeds,
            time: None,
            only: None,
            campaign: None,
            narrow: Narrow::default(),
            jobs: None,
            first: false,
            strategy: Strategy::default(),
            except: Vec::new(),
        }
    }

    /// Whether this is a finding that is set aside.
    fn knows(&self, verdict: &Verdict) -> bool {
        verdict.anomaly().is_some_and(|found| self.except.contains(&found.signature()))
    }
}

/// Lets another thread watch a running campaign, and stop it.
#[derive(Debug, Default)]
pub struct Progress {
    /// Cases done.
    pub cases: AtomicU64,
    /// Engine steps done.
    pub steps: AtomicU64,
    /// Violations so far, including repeats.
    pub violations: AtomicU64,
    /// One case per signature, added as soon as a thread finds it. It may not be the earliest case,
    /// and the list is unordered.
    pub found: Mutex<Vec<Finding>>,
    /// Set this to stop the campaign. It still reports its results so far.
    pub stop: AtomicBool,
}

impl Progress {
    fn find(&self, finding: Option<&Finding>) {
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(finding) = finding else { return };
        let signature = finding.anomaly.signature();
        if found.iter().all(|known| known.anomaly.signature() != signature) {
            found.push(finding.clone());
        }
    }
}

/// How often a kind of fault was drawn, and how often it changed anything.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Tally {
    /// Cases that had it.
    pub drawn: u64,
    /// Cases in which it had an effect.
    pub effective: u64,
}

/// The first case that showed an anomaly, and how many more did.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Finding {
    /// Its index in the campaign.
    pub index: u64,
    /// Its seed.
    pub seed: Seed,
    /// The digest of its run.
    pub digest: u64,
    /// What is wrong.
    pub anomaly: Anomaly,
    /// Cases with this signature.
    pub count: u64,
    /// The case, as text.
    pub case: String,
}

/// A defect of the scenario that makes its cases impossible to replay.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Broken {
    /// Two runs of one case differ.
    Nondeterminism {
        /// The case.
        seed: Seed,
        /// The first event that differs.
        event: String,
    },
    /// A case cannot be saved and read back unchanged.
    File {
        /// The case.
        seed: Seed,
        /// What is lost.
        reason: String,
    },
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nondeterminism { seed, event } => write!(
                f,
                "seed {seed} runs differently when run again: {event}; use BTreeMap instead of \
                 HashMap, and take time and random numbers from `cx`"
            ),
            Self::File { seed, reason } => {
                write!(f, "seed {seed}: the case cannot be saved and read back unchanged: {reason}")
            }
        }
    }
}

/// The result of a campaign.
#[derive(Clone, Debug)]
pub struct Report {
    /// The scenario.
    pub scenario: String,
    /// The planted bug, if any.
    pub mutant: Option<String>,
    /// The stream of seeds.
    pub campaign: u64,
    /// How its cases were proposed.
    pub strategy: Strategy,
    /// Cases judged.
    pub cases: u64,
    /// A hash of all cases' digests, in seed order. With a single case, that case's digest.
    pub digest: u64,
    /// Engine steps.
    pub steps: u64,
    /// Messages that arrived.
    pub deliveries: u64,
    /// Operations begun, and those that took effect.
    pub operations: (u64, u64),
    /// Fault kinds, in the order of tables.
    pub faults: BTreeMap<&'static str, Tally>,
    /// Marks, with the cases that reached them. The scenario's own are there even if never reached.
    pub marks: BTreeMap<String, u64>,
    /// Marks first reached in the last tenth of the cases, which suggests that more cases would
    /// reach more. Empty below 100 cases.
    pub late: Vec<String>,
    /// What its sweep consists of, if it is one.
    pub swept: Option<Swept>,
    /// The measurements, by name.
    pub metrics: BTreeMap<Cow<'static, str>, Metric>,
    /// Cases whose verdict is unknown.
    pub unknown: u64,
    /// Why one of those cases is unknown.
    pub reason: Option<String>,
    /// One of each signature, in the order of their first cases.
    pub findings: Vec<Finding>,
    /// Those that [`Budget::except`] set aside.
    pub known: Vec<Finding>,
    /// Why the campaign proves nothing, where that is so.
    pub vacuous: Vec<String>,
    /// The campaign could not go on.
    pub broken: Option<Broken>,
    /// It was ended early.
    pub interrupted: bool,
    /// Real time. Nothing else in here depends on it.
    pub elapsed: Duration,
    /// The expected verdict. A planted bug must be found, unless it is a harmless control.
    pub expected: Expected,
}

impl Report {
    /// The verdict on the scenario.
    pub fn verdict(&self) -> Verdict {
        if let Some(finding) = self.findings.first() {
            return Verdict::Violated(finding.anomaly.clone());
        }
        if let Some(why) = self.vacuous.first() {
            return Verdict::Unknown(why.clone());
        }
        match &self.reason {
            Some(reason) => Verdict::Unknown(reason.clone()),
            None if self.interrupted => {
                Verdict::Unknown(format!("interrupted after {} cases", self.cases))
            }
            None if self.cases == 0 => Verdict::Unknown("no case was tried".into()),
            None => Verdict::Holds,
        }
    }

    /// Whether the verdict is the expected one.
    pub fn is_expected(&self) -> bool {
        match self.expected {
            Expected::Holds => self.verdict().holds(),
            Expected::Violated => self.verdict().is_violated(),
        }
    }

    /// Returns `n` such that fewer than 1 in `n` random cases fail, at 95 % confidence. Cases that
    /// a strategy chose do not count. `None` if a case failed or was undecided, or below 30 cases.
    pub fn bound(&self) -> Option<u64> {
        let green = self.verdict().holds() && self.known.is_empty();
        // Of `n` cases none fails in one campaign of twenty, if one in `n / 3` does.
        let drawn = self.strategy.drawn_at_random(self.cases);
        (green && drawn >= 30).then_some(drawn / 3)
    }

    /// Marks that fewer than 1 case in 1,000 reached. What follows them is barely tested.
    pub fn rare(&self) -> Vec<String> {
        let rare =
            self.marks.iter().filter(|(_, cases)| (1..self.cases.div_ceil(1000)).contains(cases));
        rare.map(|(mark, _)| mark.clone()).collect()
    }

    /// What a sweep has shown, in a sentence. `None` if a case failed or was not decided.
    pub fn shown_by_sweep(&self) -> Option<String> {
        let green = self.verdict().holds() && self.known.is_empty();
        self.swept.filter(|_| green).map(|swept| swept.shown(self.cases))
    }

    /// Cases per second of real time, or 0 if the time is unknown.
    pub fn cases_per_second(&self) -> u64 {
        let cases = u128::from(self.cases) * 1_000_000;
        cases.checked_div(self.elapsed.as_micros()).unwrap_or_default() as u64
    }

    /// Asserts that the scenario holds.
    ///
    /// # Panics
    /// On any other verdict. The message lists the findings.
    pub fn assert_holds(&self) {
        let verdict = self.verdict();
        assert!(verdict.holds() && self.broken.is_none(), "{}: {verdict}", self.scenario);
    }
}

/// The stream of seeds that a name stands for.
pub fn campaign_of(name: &str) -> u64 {
    name.bytes().fold(0x7472_6962_756e_616c, |hash, byte| mix(hash, byte.into()))
}

/// The seed of a campaign's case.
pub fn seed_of(campaign: u64, index: u64) -> Seed {
    Seed(mix(campaign, index))
}

/// Runs a campaign: searches a scenario for failures.
pub fn explore<S: Scenario>(scenario: &S, budget: &Budget, progress: &Progress) -> Report {
    run(scenario, budget, progress)
}

pub(crate) fn run(scenario: &dyn Erased, budget: &Budget, progress: &Progress) -> Report {
    let Tried { merged, elapsed, interrupted } = tried(scenario, budget, progress, None);
    merged.total.report(scenario, budget, stream(scenario, budget), elapsed, interrupted)
}

/// The stream of seeds of a campaign.
fn stream(scenario: &dyn Erased, budget: &Budget) -> u64 {
    budget.campaign.unwrap_or_else(|| campaign_of(&scenario.name()))
}

/// What was tried of a campaign.
struct Tried {
    merged: Merged,
    elapsed: Duration,
    interrupted: bool,
}

#[expect(clippy::disallowed_methods, reason = "a budget of real time, and how long it took")]
fn tried(
    scenario: &dyn Erased,
    budget: &Budget,
    progress: &Progress,
    shard: Option<Shard>,
) -> Tried {
    let started = Instant::now();
    let seeds = if budget.only.is_some() { 1 } else { budget.seeds };
    let (runner, campaign) = (Runner::narrowed(scenario, &budget.narrow), stream(scenario, budget));
    let deadline = budget.time.and_then(|time| started.checked_add(time));
    let sweep = (strategy(budget) == Strategy::Sweep).then(|| {
        // Counting the pairs runs every single fault. Time must be left to judge those.
        let counted = budget.time.and_then(|time| started.checked_add(time / 2));
        Sweep::new(runner, &budget.narrow, campaign, seeds, &|| is_over(progress, counted))
    });
    let swept = sweep.as_ref().map(|sweep| sweep.swept);
    let seeds = swept.map_or(seeds, |swept| seeds.min(swept.cases()));
    let engine = budget.narrow.engine.as_ref();
    let random = strategy(budget).begins_at_random();
    let blocks = Blocks { size: if engine.is_some() { 1 } else { BLOCK }, random };
    let (from, to) = shard.unwrap_or(Shard::WHOLE).of_cases(seeds);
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
const BLOCK: u64 = 32;

/// Every so many cases, one is run twice.
pub(crate) const TWICE: u64 = 20;

/// So many cases of a campaign are written and read back.
const READ_BACK: u64 = 100;

/// So many cases are one block where one teaches the next.
const LESSON: u64 = 2048;

/// How cases are proposed: at random where they are narrowed down so far that nothing is learnt.
fn strategy(budget: &Budget) -> Strategy {
    let Narrow { engine, max_faults, max_calls, .. } = &budget.narrow;
    let narrowed = engine.is_some() || max_faults.is_some() || max_calls.is_some();
    if narrowed || budget.only.is_some() { Strategy::Random } else { budget.strategy }
}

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
        let mut search = learns
            .then(|| Search::new(self.runner, narrow, strategy(self.budget), self.sweep.as_ref()));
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
