//! What each case has shown besides its verdict, and the totals of a search.
//!
//! A case in which nothing fails may still have checked nothing. So every run returns its
//! [`Evidence`], which `judge` derives from the run's events. `rules` decides from the totals
//! whether the search holds, `doubts` what follows from observations that no check has judged,
//! and `recovery` whether a system has recovered.
//!
//! A *check* is a way in which a wrong result would have failed a case. A *shard* is the part of a
//! search that one process runs, and whose evidence is merged later.

mod clusters;
pub(crate) mod doubts;
pub(crate) mod error_replies;
mod facts;
pub(crate) mod judge;
pub(crate) mod liveness;
pub(crate) mod recovery;
pub(crate) mod rules;
pub(crate) mod statics;
pub(crate) mod strays;
pub(crate) mod uncounted;

pub(crate) use facts::suspects;
pub use facts::{CaseResult, Fact, Variation};

use checkers::Verdict;
use explorer::Budget;
use explorer::Exceptions as _;
use explorer::search::Rank;
use explorer::signature::matches_pattern;
use explorer::simulator::Counted;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use world::{FaultKind, Seed};

/// The record of one case. Shards store it, and those of earlier releases lack the newer fields.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Evidence {
    #[serde(deserialize_with = "facts::load")]
    pub(crate) facts: BTreeSet<Fact>,
    /// For each kind of operation, the number of attempts and of successes.
    pub(crate) operations: BTreeMap<String, (u32, u32)>,
    /// Everything that could have failed the case.
    pub(crate) checks: Checks,
    /// The faults that took effect, each with the checks of results that came after it.
    pub(crate) faults: Vec<(Hit, Checks)>,
    /// When the last generated fault ended, in nanoseconds.
    pub(crate) faults_end: u64,
    /// When the last fault was injected, in nanoseconds.
    pub(crate) last_fault: u64,
}

impl Evidence {
    /// Makes the case count as unchecked.
    pub(crate) fn forget_checks(&mut self) {
        self.checks.clear();
        self.faults.iter_mut().for_each(|(_, checks)| checks.clear());
    }

    /// Gives each [`Fact::Sent`] the result of its case.
    fn note_result(&mut self, case: &Counted<'_>) {
        let has_warning = self.facts.iter().any(|fact| matches!(fact, Fact::RepliesDiffer { .. }));
        let result = match case.verdict {
            Verdict::Violated(_) if case.is_ignored => CaseResult::Ignored,
            Verdict::Violated(_) => CaseResult::Violated,
            Verdict::Holds if has_warning => CaseResult::Warning,
            Verdict::Holds if !self.checks.is_empty() => CaseResult::Holds,
            _ => CaseResult::Unknown,
        };

        let update = |fact| match fact {
            Fact::Sent { write, .. } => Fact::Sent { write, result },
            other => other,
        };
        self.facts = std::mem::take(&mut self.facts).into_iter().map(update).collect();
    }

    /// Returns the reason why the pass of a saved case proves nothing, if that is so.
    ///
    /// A shrunk case often has no result to check even in a system that works. So a case without
    /// checks counts as vacuous only if `control`, its run without faults, neither
    /// checks anything nor has a success for each kind of operation.
    pub(crate) fn why_vacuous(&self, control: impl FnOnce() -> Self) -> Option<String> {
        let why = self.facts.iter().find_map(|fact| match fact {
            Fact::Unchecked(why) if self.checks.is_empty() => Some(why),
            _ => None,
        })?;

        let Self { checks, operations, .. } = control();
        let control_works =
            !operations.is_empty() && operations.values().all(|&(_, successes)| successes > 0);
        let is_vacuous = checks.is_empty() && !control_works;
        is_vacuous.then(|| format!("the case checked nothing: {why}"))
    }
}

/// A way in which a wrong result would have failed a case.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) enum Check {
    /// The body of a Rust test has received a response.
    Body,
    /// The checker has seen a result that could have been wrong.
    History,
    /// An `always` assertion was evaluated. With `Some`, a command of the workload evaluated it
    /// after a machine had answered that command. `None` stands for any other evaluation.
    Assertion(Option<Checker>),
    /// A command of the workload has exited with 0, after a machine had answered.
    Exit(Checker),
    /// The system has recovered. Either its machines were ready again after the heal, in a test
    /// that asks nothing else of them, or they have answered a repeat of the final command.
    Recovery,
    /// A test that is its own client has ended successfully.
    End,
}

pub(crate) type Checks = BTreeSet<Check>;

/// The commands of a workload that check results.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) enum Checker {
    /// Any client.
    Client,
    /// The script, or the command that runs after the heal.
    Final,
}

/// A kind of fault, on one group of machines or on any.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct Hit {
    pub(crate) group: Option<String>,
    pub(crate) kind: FaultKind,
}

/// A number of cases, and the seed of the first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Count {
    pub(crate) cases: u64,
    pub(crate) seed: Seed,
}

/// The evidence of a search's cases.
#[derive(Clone, Debug, Default)]
pub(crate) struct Totals {
    pub(crate) facts: BTreeMap<Fact, Count>,
    /// For each kind of operation: its attempts, its successes, and the first case to attempt it.
    pub(crate) operations: BTreeMap<String, (u64, u64, Seed)>,
    /// The number of cases with each set of checks. The key `Some(hit)` has the checks that
    /// followed that fault, and the key `None` has all checks of each case.
    pub(crate) checks: BTreeMap<Option<Hit>, BTreeMap<Checks, Count>>,
    /// The latest start of any case's faults, in nanoseconds.
    pub(crate) last_fault: u64,
    /// The latest end of any case's faults, in nanoseconds.
    pub(crate) faults_end: u64,
}

impl Totals {
    /// Adds the evidence of one case.
    fn add(&mut self, seed: Seed, evidence: Evidence) {
        let no_cases = Count { cases: 0, seed };

        // Facts that are alike share one entry, whose key is the first such fact of any case. A
        // case counts only once for each entry.
        let mut facts = BTreeSet::new();
        for fact in evidence.facts {
            let known = self.facts.keys().find(|known| known.is_like(&fact));
            let fact = known.cloned().unwrap_or(fact);
            if facts.insert(fact.clone()) {
                self.facts.entry(fact).or_insert(no_cases).cases += 1;
            }
        }

        // A case without a verdict has checked nothing that the search could rely on.
        if facts.contains(&Fact::Undecided) {
            return;
        }

        self.faults_end = self.faults_end.max(evidence.faults_end);
        self.last_fault = self.last_fault.max(evidence.last_fault);
        for (kind, (attempts, successes)) in evidence.operations {
            let (all_attempts, all_successes, _) =
                self.operations.entry(kind).or_insert((0, 0, seed));
            *all_attempts += u64::from(attempts);
            *all_successes += u64::from(successes);
        }

        let faults = evidence.faults.into_iter().map(|(hit, checks)| (Some(hit), checks));
        for (hit, checks) in faults.chain([(None, evidence.checks)]) {
            self.checks.entry(hit).or_default().entry(checks).or_insert(no_cases).cases += 1;
        }
    }

    /// Returns the number of cases with this fact.
    pub(crate) fn cases(&self, fact: &Fact) -> u64 {
        self.facts.get(fact).map_or(0, |count| count.cases)
    }

    pub(crate) fn has(&self, fact: &Fact) -> bool {
        self.facts.contains_key(fact)
    }

    /// Returns the number of cases with a check that `selects` accepts.
    pub(crate) fn checked_by(&self, selects: impl Fn(&Check) -> bool) -> u64 {
        let all = self.checks.get(&None).into_iter().flatten();
        all.filter(|(checks, _)| checks.iter().any(&selects)).map(|(_, count)| count.cases).sum()
    }

    /// Returns the cases that checked nothing after the fault `hit`, and the number of all cases
    /// with that fault. With `None`, returns the cases that checked nothing at all, and the number
    /// of all cases. The result is `None` if there is no such unchecked case.
    pub(crate) fn unchecked(&self, hit: &Option<Hit>) -> Option<(Count, u64)> {
        // A command that judges its results by assertions also exits with 0 if it has no result to
        // judge. So if it evaluates an assertion in any case, its exit does not count as a check.
        let asserts = |role| self.checked_by(|check| *check == Check::Assertion(Some(role))) > 0;
        let counts = |check: &Check| !matches!(*check, Check::Exit(role) if asserts(role));

        let all = self.checks.get(hit)?;
        let unchecked = all.iter().filter(|(checks, _)| !checks.iter().any(counts));
        let sum = |a: Count, b: Count| Count { cases: a.cases + b.cases, ..a };
        let unchecked = unchecked.map(|(_, count)| *count).reduce(sum)?;
        Some((unchecked, all.values().map(|count| count.cases).sum()))
    }
}

/// Adds up a search's evidence in the order of its cases, whichever thread has run them.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    merging: Mutex<Merging>,
    /// The entries of `ignore` and `--except`.
    patterns: Mutex<Vec<String>>,
    /// The groups that the test's faults may stop, and that must therefore survive a restart.
    restartable: OnceLock<Vec<String>>,
    /// Why the engine has stopped using snapshots.
    warning: OnceLock<String>,
    /// The number of runs from snapshots that `TRIBUNAL_SNAPSHOTS=verify` has repeated cold.
    pub(crate) verified: AtomicU64,
    /// The number of cases that are running again, to see whether an outage is only slow recovery.
    pub(crate) reruns: Arc<AtomicU64>,
}

/// A guard that is counted in [`Ledger::reruns`] until it is dropped.
pub(crate) struct AnnouncedRerun<'a>(&'a AtomicU64);

impl Drop for AnnouncedRerun<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The state of a [`Ledger`]. Cases end in any order, but are added in the order of their indices.
#[derive(Debug, Default)]
struct Merging {
    totals: Totals,
    /// The index of the next case to add.
    next: u64,
    /// Whether the search's last case has been added. A shard sets this from the start, so that
    /// all its cases stay in `waiting`.
    has_ended: bool,
    /// The cases that have ended, and have not been added.
    waiting: Entries,
}

/// For each index of a case: its seed, its evidence, and whether the search ends with it. The
/// results of shards store these tuples as they are.
pub(crate) type Entries = BTreeMap<u64, (Seed, Evidence, bool)>;

impl Ledger {
    fn lock(&self) -> MutexGuard<'_, Merging> {
        self.merging.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn announce_rerun(&self) -> AnnouncedRerun<'_> {
        self.reruns.fetch_add(1, Ordering::Relaxed);
        AnnouncedRerun(&self.reruns)
    }

    /// Records why the engine has stopped using snapshots. Only the first reason is kept.
    pub(crate) fn warn(&self, warning: String) {
        self.warning.get_or_init(|| warning);
    }

    pub(crate) fn warning(&self) -> Option<String> {
        self.warning.get().cloned()
    }

    pub(crate) fn set_restartable(&self, groups: Vec<String>) {
        self.restartable.get_or_init(|| groups);
    }

    pub(crate) fn restartable(&self) -> Vec<String> {
        self.restartable.get().cloned().unwrap_or_default()
    }

    /// Notes the failures that the next search ignores.
    pub(crate) fn set_patterns(&self, budget: &Budget) {
        *self.patterns() = budget.patterns().cloned().collect();
    }

    pub(crate) fn patterns(&self) -> MutexGuard<'_, Vec<String>> {
        self.patterns.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a new search.
    pub(crate) fn clear(&self) {
        *self.lock() = Merging::default();
    }

    /// Records a case, and adds it to the totals once all earlier cases are there.
    pub(crate) fn add(&self, case: Counted<'_>, mut evidence: Evidence) {
        if case.is_ignored
            && let Some(failure) = case.verdict.anomaly()
        {
            // A case reports only one failure, so an ignored one may hide another, and the case
            // counts as unchecked. The exception is a wrong reply, which is reported only if the
            // state and the recovery are correct.
            let hides_checks = Rank::of(failure) != Rank::Reply;
            if hides_checks {
                evidence.facts.insert(Fact::Ignored);
                evidence.forget_checks();
            }

            for (entry, pattern) in self.patterns().iter().enumerate() {
                if matches_pattern(failure, pattern) {
                    evidence.facts.insert(Fact::Matched { entry, hides_checks });
                }
            }
        } else if let Verdict::Unknown(_) = case.verdict {
            evidence.facts.insert(Fact::Undecided);
        }
        evidence.note_result(&case);

        let merging = &mut *self.lock();
        merging.waiting.insert(case.index, (case.seed, evidence, case.is_last));
        while !merging.has_ended
            && let Some((seed, evidence, is_last)) = merging.waiting.remove(&merging.next)
        {
            merging.totals.add(seed, evidence);
            merging.next += 1;
            merging.has_ended = is_last;
        }
    }

    /// Starts a shard, whose evidence is kept for [`take`](Self::take).
    pub(crate) fn start_shard(&self) {
        *self.lock() = Merging { has_ended: true, ..Merging::default() };
    }

    /// Removes and returns the evidence of a shard.
    pub(crate) fn take(&self) -> Entries {
        std::mem::take(&mut self.lock().waiting)
    }

    /// Replaces the totals with those of some shards.
    pub(crate) fn restore(&self, entries: Entries) {
        let mut totals = Totals::default();
        for (seed, evidence, is_last) in entries.into_values() {
            totals.add(seed, evidence);
            if is_last {
                break;
            }
        }
        self.lock().totals = totals;
    }

    /// Returns the totals of the cases that have ended so far.
    pub(crate) fn totals(&self) -> Totals {
        let merging = self.lock();
        let mut totals = merging.totals.clone();
        if merging.has_ended {
            return totals;
        }

        // A stopped search has skipped some cases, but those after the gap count too.
        for (seed, evidence, is_last) in merging.waiting.values() {
            totals.add(*seed, evidence.clone());
            if *is_last {
                break;
            }
        }
        totals
    }
}
