//! The entry points for a scenario's tests, and [`Explored`], the result on which they assert.
//!
//! `search` produces that result for any subject, and `report` saves and formats its failures.
//!
//! A *draft* is a failing case that is saved unshrunk while a slow search is still running, so that
//! it survives if the process is killed. The shrunk case later replaces it.

mod report;
mod search;

#[cfg_attr(not(feature = "processes"), expect(unused_imports, reason = "only scenarios run"))]
pub(crate) use report::{Reported, Source};
pub(crate) use search::{Plan, run};

use crate::Scope;
use crate::caller::Caller;
use crate::saved::{Replayed, repro_dir, warn};
use explorer::Exceptions as _;
use explorer::subject::{OnEngine, Subject};
use explorer::{
    Budget, Counterexample, Drafts, Expected, Finding, Report, ReproError, Scenario, SeedToken,
    Swept, Verdict, page, printable, repro,
};
use std::cell::Cell;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use world::parts::fault_words;

/// A finished search, with its first failure shrunk.
#[non_exhaustive]
pub struct Explored {
    /// The search's results.
    pub report: Report,
    /// The first failure, shrunk.
    pub counterexample: Option<Counterexample>,
    /// The findings that directly follow the first, with their traces. They are not shrunk.
    later: Vec<Counterexample>,
    /// Saved cases that contradict their status, each with its trace.
    pub contradicted: Vec<String>,
    /// The replays of the subject's own saved cases.
    pub(crate) replayed: Vec<Replayed>,
    /// The messages in `contradicted` that are about saved cases that no test runs.
    #[cfg_attr(not(feature = "processes"), expect(dead_code, reason = "only scenarios run"))]
    pub(crate) unclaimed: Vec<String>,
    /// The result for `merge`, if the search is a shard.
    pub(crate) shard: Option<String>,
    files: Files,
    pub(crate) caller: Caller,
    /// What the first failure's HTML page shows besides its trace.
    inside: page::Inside,
}

/// The files of a search's failures.
struct Files {
    drafts: AssertUnwindSafe<Drafts>,
    /// The drafts at the end of the search, by signature. The user has been told their paths.
    announced: Vec<(String, PathBuf)>,
    /// Whether the drafts are kept on drop. A scenario's drafts are kept only if the test reports
    /// or saves its failure.
    are_kept: AtomicBool,
}

impl Drop for Files {
    fn drop(&mut self) {
        if !self.are_kept.load(Ordering::Relaxed) {
            self.drafts.clear();
        }
    }
}

/// Replays the scenario's saved cases from the package's `tests/repros`, then searches for new
/// failures. Call [`Explored::assert_holds`] on the result, as the example of [`Scenario`] does.
pub fn explore<S: Scenario>(scenario: &S, budget: Budget) -> Explored {
    // In CI, nothing is written to the source tree.
    let new = if repro::in_ci() { Caller::Scenario(1).temporary_repros() } else { repro_dir() };
    explore_scenario(scenario, budget, repro_dir(), new)
}

/// Like [`explore`], with saved cases in a directory other than `tests/repros`.
pub fn explore_with<S: Scenario>(scenario: &S, budget: Budget, repros: &Path) -> Explored {
    explore_scenario(scenario, budget, repros.to_owned(), repros.to_owned())
}

/// Replays the cases below `saved`, and runs a search that saves new ones below `repros`.
fn explore_scenario(
    scenario: &dyn explorer::AnyScenario,
    budget: Budget,
    saved: PathBuf,
    repros: PathBuf,
) -> Explored {
    // Numbers the searches of a test, for `TRIBUNAL_CALL`.
    thread_local!(static CALLS: Cell<u32> = const { Cell::new(0) });
    crate::nested::decline_if_simulated();

    let call = CALLS.get() + 1;
    CALLS.set(call);
    let expects_pass =
        budget.narrow.mutant.is_none() && scenario.shape().expected == Expected::Holds;
    let subject = OnEngine { scenario, narrow: budget.narrow.clone() };
    let expected_faults = budget.expected_faults(&scenario.shape());
    let plan = Plan {
        budget: crate::overrides::apply(budget, expects_pass),
        scope: selected_seed(call).map_or(Scope::Whole, Scope::Seed),
        expects_pass,
        shrink_time: Some(subject.shrink_time(expects_pass)),
        saved: vec![saved],
        stops_at_saved: false,
        repros,
        outlook: Arc::default(),
        caller: Caller::Scenario(call),
    };
    let is_search = !plan.is_one_seed();
    let explored =
        run(&subject, plan, &AtomicBool::new(false)).unwrap_or_else(|why| panic!("{why}"));

    let missed = explored.report.not_exercised(expected_faults);
    if is_search && explored.verdict().holds() && !missed.is_empty() {
        let kinds = fault_words(missed, ", ");
        println!("{}: faults not exercised: {kinds}", printable(&scenario.name()));
    }
    explored
}

/// Reads `TRIBUNAL_SEED`, which selects a single case to run. If a test has several searches,
/// `TRIBUNAL_CALL` restricts the seed to one of them.
#[expect(clippy::disallowed_methods, reason = "a test entry point may read the environment")]
fn selected_seed(call: u32) -> Option<SeedToken> {
    let seed = std::env::var("TRIBUNAL_SEED").ok()?.parse();
    let seed = seed.unwrap_or_else(|error| panic!("TRIBUNAL_SEED: {error}"));
    let Ok(chosen) = std::env::var("TRIBUNAL_CALL") else { return Some(seed) };
    let Ok(chosen) = chosen.parse::<u32>() else {
        panic!("TRIBUNAL_CALL={chosen:?}: expected a number")
    };
    (chosen == call).then_some(seed)
}

impl Explored {
    /// Returns the verdict on the scenario.
    pub fn verdict(&self) -> Verdict {
        self.report.verdict()
    }

    /// Asserts that the scenario holds, and that its saved cases match their status. After a
    /// systematic search, it prints the bound that was exhausted.
    ///
    /// # Panics
    /// Otherwise. The message has the trace of the shrunk case, and the file that it is saved in.
    #[track_caller]
    pub fn assert_holds(&self) {
        self.files.are_kept.store(true, Ordering::Relaxed);
        if let Some(broken) = &self.report.broken {
            panic!("{}: {}", self.report.scenario, printable(&broken.to_string()));
        }

        let mut problems = self.contradicted.clone();
        problems.extend(self.new_failure().map(|new| self.tell(new).to_string()));
        let verdict = self.verdict();
        // A violation is already reported by its case, but an unknown verdict never is.
        let explained = verdict.holds() || verdict.is_violated() && !problems.is_empty();
        if !explained {
            problems.push(format!("{}: {verdict}", self.report.scenario));
        }

        // In a nightly search, a common failure must not hide the rarer ones.
        let later = self.save_later_findings(crate::overrides::has_time_budget());
        problems.extend(later.into_iter().map(|failure| failure.section.to_string()));
        assert!(problems.is_empty(), "{}", printable(&problems.join("\n\n")));

        self.warn_of_open_cases(self.replayed.iter());
        if let Some(bound) = self.report.shown_by_sweep() {
            println!("{}: {bound}\n  {}", printable(&self.report.scenario), Swept::limits());
        }
    }

    /// Returns the first failure, unless it is a saved case that fails again.
    pub(crate) fn new_failure(&self) -> Option<&Counterexample> {
        let counterexample = self.counterexample.as_ref()?;
        let is_replayed = self.replayed.iter().any(|case| {
            case.problem().is_some()
                && case.failure().is_some()
                && counterexample.is_saved_as(&case.path)
        });
        if is_replayed { None } else { Some(counterexample) }
    }

    /// Returns the findings to save from a search that has stopped at a failure. That is only the
    /// first finding, except for a system. Its search continues past cases that differ from a
    /// serial run only in their replies, so it may have several findings.
    fn kept_findings(&self) -> &[Finding] {
        let findings = &self.report.findings;
        match self.caller {
            Caller::Command(_) => findings,
            _ => findings.get(..1).unwrap_or_default(),
        }
    }

    /// Warns of each open case that still fails, which a passing test would otherwise hide.
    pub(crate) fn warn_of_open_cases<'a>(&self, cases: impl Iterator<Item = &'a Replayed>) {
        for line in cases.filter_map(Replayed::open_failure) {
            warn(&format!("{}: {line}", self.report.scenario));
        }
    }

    /// Asserts that a failure was found, as expected of a known-bad protocol or a mutant.
    /// Nothing is saved.
    ///
    /// # Panics
    /// If no failure was found.
    #[track_caller]
    pub fn assert_violated(&self) -> &Counterexample {
        if let Some(broken) = &self.report.broken {
            panic!("{}: {}", self.report.scenario, printable(&broken.to_string()));
        }
        match &self.counterexample {
            Some(counterexample) => counterexample,
            None => panic!(
                "{}: {} in {} cases, expected a violation",
                self.report.scenario,
                self.verdict(),
                self.report.cases
            ),
        }
    }

    /// Saves the first failure, unless an open case with its signature and engine is saved already.
    /// Returns the path.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn save(&self) -> Option<Result<PathBuf, ReproError>> {
        self.counterexample.as_ref().map(|counterexample| self.save_case(counterexample))
    }

    fn save_case(&self, case: &Counterexample) -> Result<PathBuf, ReproError> {
        self.files.are_kept.store(true, Ordering::Relaxed);
        self.files.drafts.replace(case)
    }
}
