//! The interface between a subject under test and the code that drives it. A protocol, a service
//! and a store implement it, so they share one test runner and one set of commands.
//!
//! A *draft* is a failing case that is saved before it is shrunk. A *neighbor* is a slightly
//! changed copy of a saved case. A *shard* is one machine's share of a search. [`OnEngine`]
//! implements the interface for any scenario.

pub use crate::case::runner::RERUN_EVERY;
pub use crate::report::replayed::Checked;
pub use crate::triage::removals::{FailingRun, Removal, Variant, Wording};
pub use crate::triage::replay::MAX_NEIGHBORS;

use crate::any::{AnyScenario, CaseSource, Counterexample, Replay, Rerun};
use crate::case::repro::{self, ReproError, parse_any};
use crate::case::runner::Runner;
use crate::case::simulator::{AnyCase, Protocol, Simulator};
use crate::generate::CaseOptions;
use crate::page::Inside;
use crate::report::describe::describe_single;
use crate::report::why::Why;
use crate::search::{self, Broken, Budget, Finding, Progress, Report, SeedToken, Shard};
use crate::shrink::Effort;
use crate::triage::counterexample::{counterexample_of_case, counterexample_of_source};
use crate::triage::drafts::Drafts;
use crate::triage::refit::refit;
use crate::triage::replay;
use checkers::Anomaly;
use checkers::message::Field;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::PoisonError;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

const NO_SHARDS: &str = "this test cannot be divided into shards";

/// A saved case.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedCase {
    /// The file, for messages.
    pub path: PathBuf,
    /// The file's contents.
    pub text: String,
}

impl SavedCase {
    /// Reads a saved case.
    ///
    /// # Errors
    /// If the file cannot be read, or is not text.
    pub fn read(path: &Path) -> Result<Self, ReproError> {
        Ok(Self { path: path.to_owned(), text: repro::read(path)? })
    }
}

/// The reason why a subject cannot carry out a command.
#[derive(Clone, Debug, thiserror::Error, Serialize, Deserialize)]
pub enum Error {
    /// A file cannot be read or written.
    #[error("{0}")]
    File(String),
    /// A saved case is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The command does not apply to this subject.
    #[error("{0}")]
    Unsupported(String),
    /// The system under test does not start, so there is no verdict.
    #[error("{0}")]
    NotStarted(String),
    /// The subject cannot run.
    #[error("{0}")]
    Internal(String),
    /// The command was interrupted during a case that did not end in time.
    #[error("interrupted while a case was still running")]
    Interrupted,
}

impl From<ReproError> for Error {
    fn from(error: ReproError) -> Self {
        match error {
            ReproError::File { .. } => Self::File(error.to_string()),
            ReproError::Text { .. } => Self::Invalid(error.to_string()),
        }
    }
}

/// Which files [`Cases::export`] writes, and where.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Export {
    /// The name of the machine. It may be `None` only if the case has a single machine.
    pub machine: Option<String>,
    /// The crash after which the files are exported, counted from 1. `None` means the last crash
    /// for a store, and the end of the run for any other subject.
    pub crash: Option<usize>,
    /// The destination directory.
    pub to: PathBuf,
}

impl Export {
    /// Checks that nothing would be overwritten.
    ///
    /// # Errors
    /// If the directory has an entry, or is a file.
    pub fn check_empty(&self) -> Result<(), Error> {
        let to = &self.to;
        let shown = to.display();
        if to.read_dir().is_ok_and(|mut entries| entries.next().is_some()) || to.is_file() {
            let message = format!("{shown} already exists: expected a new or empty directory");
            return Err(Error::File(message));
        }
        Ok(())
    }
}

/// The commands on a subject's saved cases. Each fails if the case is not one of this subject.
pub trait Cases: Sync {
    /// Runs a case, and compares the result with its file. Unless `once` is set, a run that differs
    /// from the saved one is repeated, to detect nondeterminism.
    fn replay(&self, case: &SavedCase, once: bool) -> Result<Replay, Error>;

    /// Like [`Cases::replay`]. If the case passes on changed code, this also tries at most `limit`
    /// of its neighbors. Only services and systems have any.
    fn check(&self, case: &SavedCase, once: bool, _limit: usize) -> Result<Checked, Error> {
        self.replay(case, once).map(Checked::from)
    }

    /// Shrinks a case. Returns `None` if it does not fail.
    fn shrink(&self, case: &SavedCase, effort: &Effort) -> Result<Option<Counterexample>, Error>;

    /// Moves the faults whose events no longer happen, and returns the case's new text.
    fn refit(&self, case: &SavedCase) -> Result<String, Error>;

    /// Writes the files on a disk into a new directory, and describes them.
    fn export(&self, case: &SavedCase, export: &Export) -> Result<String, Error>;

    /// Explains why a case fails. Returns `None` if it does not.
    fn why(&self, case: &SavedCase) -> Result<Option<Why>, Error>;

    /// Returns what a case's page shows besides its trace.
    fn inside(&self, case: &SavedCase) -> Inside {
        // The page is useful without an explanation, so ignore an error from `why`.
        Inside::explained(self.why(case).ok().flatten())
    }
}

/// Something that can be searched for failures.
pub trait Subject: Sync {
    /// Returns the name under which its cases are saved.
    fn name(&self) -> String;

    /// Returns the commands on its saved cases.
    fn cases(&self) -> &dyn Cases;

    /// Returns the place for a search's failures until they are shrunk, below `root`.
    fn drafts(&self, root: &Path, budget: &Budget) -> Drafts;

    /// Searches for failures.
    fn search(&self, budget: &Budget, progress: &Progress) -> Report;

    /// Runs one shard of a search, and returns its report and its result for [`Subject::merge`].
    fn search_shard(&self, _: &Budget, _: Shard, _: &Progress) -> Result<(Report, String), String> {
        Err(NO_SHARDS.to_owned())
    }

    /// Combines the results of all shards into the report of one search.
    fn merge(&self, _budget: &Budget, _shards: &[String]) -> Result<Report, String> {
        Err(NO_SHARDS.to_owned())
    }

    /// Runs the case of one seed. Fails if the subject has no such case.
    fn rerun(&self, seed: SeedToken, budget: &Budget) -> Result<Rerun, String>;

    /// Describes a finding of `report`, after shrinking it if there is an `effort`. Returns `None`
    /// if the engine is not deterministic and the failure does not repeat.
    fn explain(
        &self,
        report: &Report,
        finding: &Finding,
        effort: Option<&Effort>,
    ) -> Result<Option<Counterexample>, Broken>;

    /// Returns the time limit for shrinking in a test. An expected failure gets less time.
    fn shrink_time(&self, is_unexpected: bool) -> Duration {
        usual_shrink_time(is_unexpected)
    }

    /// Returns whether its cases run programs, and so take long.
    fn has_slow_runs(&self) -> bool {
        false
    }

    /// Returns what to print below the verdict of a search.
    fn summary(&self, _report: &Report, _failure: Option<&Counterexample>) -> Summary {
        Summary::default()
    }
}

/// Returns the default of [`Subject::shrink_time`].
pub fn usual_shrink_time(is_unexpected: bool) -> Duration {
    if is_unexpected { Effort::default().time } else { Duration::from_secs(10) }
}

/// The end of a test's report.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// What the listed faults did not reach. These lines come directly under the verdict.
    pub gaps: Vec<Field>,
    /// What the search covered, and what it did not.
    pub lines: Vec<Field>,
    /// The limits of every search of this subject. They are shown only if the verdict holds.
    pub limits: Vec<Field>,
    /// The warnings that the user must see even if the test passes.
    pub warnings: Vec<String>,
    /// How to build the tests so that they run faster. A process shows this only once.
    pub build_advice: Option<String>,
    /// The entries of [`Budget::except`] that no case has matched, if a whole sweep has run.
    pub unmatched: Vec<String>,
    /// The seed of a case that shows why the verdict is unknown, and is unknown by itself too.
    pub seed: Option<SeedToken>,
    /// The seed of one of the many cases that together make the verdict unknown.
    pub example: Option<SeedToken>,
    /// The failures of the test's first run, which precedes the cases and so cannot be saved.
    pub first_run: Vec<Anomaly>,
    /// What the cases have checked, for the report in JSON.
    pub evidence: Option<serde_json::Value>,
}

/// Runs `work`, while another thread calls `on_tick` every `tick` with the number of ticks so far.
pub fn ticking<T>(
    tick: Duration,
    mut on_tick: impl FnMut(u64) + Send,
    work: impl FnOnce() -> T,
) -> T {
    std::thread::scope(|scope| {
        // The sender is dropped when `work` returns or panics.
        let (_working, done) = channel::<()>();
        scope.spawn(move || {
            let mut count = 0;
            while done.recv_timeout(tick) == Err(RecvTimeoutError::Timeout) {
                count += 1;
                on_tick(count);
            }
        });
        work()
    })
}

/// Saves a running search's new findings as drafts, and returns a message about each. `saved` is
/// the number of findings that are already saved, and is updated.
pub fn save_findings(progress: &Progress, drafts: &Drafts, saved: &mut usize) -> Vec<String> {
    let found = progress.found.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let save = |finding: &Finding| {
        let case = drafts.origin(finding).map_or("a case".into(), |seed| format!("seed {seed}"));
        let signature = finding.anomaly.signature();
        format!("{case} fails: {signature}\n{}", drafts.save_and_describe(finding))
    };

    let already_saved = std::mem::replace(saved, found.len());
    found.iter().skip(already_saved).map(save).collect()
}

/// A scenario on an engine.
pub struct OnEngine<'a> {
    /// The scenario.
    pub scenario: &'a dyn AnyScenario,
    /// The engine, and the restrictions on the cases.
    pub narrow: CaseOptions,
}

impl OnEngine<'_> {
    fn protocol(&self) -> Protocol<'_> {
        self.scenario.on(self.narrow.engine.as_ref())
    }
}

impl Cases for OnEngine<'_> {
    fn replay(&self, case: &SavedCase, once: bool) -> Result<Replay, Error> {
        Ok(<dyn Simulator>::check(&self.protocol(), case, once, 0)?.replay)
    }

    fn shrink(&self, case: &SavedCase, effort: &Effort) -> Result<Option<Counterexample>, Error> {
        <dyn Simulator>::shrink(&self.protocol(), case, effort)
    }

    fn refit(&self, case: &SavedCase) -> Result<String, Error> {
        <dyn Simulator>::refit(&self.protocol(), case)
    }

    fn export(&self, case: &SavedCase, _: &Export) -> Result<String, Error> {
        let expected = "expected the case of a store, a service or a system";
        Err(Error::Unsupported(format!("{}: {expected}", case.path.display())))
    }

    fn inside(&self, case: &SavedCase) -> Inside {
        match self.narrow.engine {
            None => Inside::of(self.scenario, &case.path, &case.text),
            Some(_) => Inside::default(),
        }
    }

    fn why(&self, SavedCase { path, text }: &SavedCase) -> Result<Option<Why>, Error> {
        if let Some(engine) = &self.narrow.engine {
            return Err(Error::Unsupported(format!(
                "{} runs on {}: `why` works for the heap engine, services and stores",
                path.display(),
                engine.name()
            )));
        }
        Ok(self.scenario.why(path, text)?)
    }
}

impl Subject for OnEngine<'_> {
    fn name(&self) -> String {
        self.scenario.name()
    }

    fn cases(&self) -> &dyn Cases {
        self
    }

    fn drafts(&self, root: &Path, budget: &Budget) -> Drafts {
        Drafts::for_search(root, &self.name(), budget)
    }

    fn search(&self, budget: &Budget, progress: &Progress) -> Report {
        self.scenario.explore(budget, progress)
    }

    fn search_shard(
        &self,
        budget: &Budget,
        shard: Shard,
        progress: &Progress,
    ) -> Result<(Report, String), String> {
        let (share, report) = search::explore_shard(&self.protocol(), budget, shard, progress);
        Ok((report, serde_json::to_string(&share).map_err(|error| error.to_string())?))
    }

    fn merge(&self, budget: &Budget, shards: &[String]) -> Result<Report, String> {
        let shares = shards.iter().map(|text| serde_json::from_str(text));
        let shares = shares.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())?;
        search::merge(&self.protocol(), budget, &shares)
            .map_err(|_| "a shard is missing".to_owned())
    }

    fn rerun(&self, seed: SeedToken, budget: &Budget) -> Result<Rerun, String> {
        self.scenario.rerun(seed, budget)
    }

    fn explain(
        &self,
        report: &Report,
        finding: &Finding,
        effort: Option<&Effort>,
    ) -> Result<Option<Counterexample>, Broken> {
        <dyn Simulator>::explain(&self.protocol(), report, finding, &self.narrow, effort)
    }
}

/// The methods of [`Subject`] and [`Cases`] that work alike for every simulator.
#[expect(missing_docs, reason = "those traits document them")]
impl dyn Simulator + '_ {
    pub fn rerun(&self, seed: SeedToken, budget: &Budget) -> Result<Rerun, String> {
        let single = search::run_seed(self, seed, budget)?;
        Ok(describe_single(budget.narrow.runner(self), single, &seed.flags(&budget.narrow)))
    }

    pub fn explain(
        &self,
        report: &Report,
        finding: &Finding,
        narrow: &CaseOptions,
        effort: Option<&Effort>,
    ) -> Result<Option<Counterexample>, Broken> {
        // On other engines than `heap`, each livelocked run lasts until its deadline, which is too
        // slow to shrink.
        let properties = self.properties();
        let is_too_slow = properties.engine.is_some() && finding.anomaly.class == "livelock";
        let effort = if is_too_slow { None } else { effort };

        let source = CaseSource::Finding(finding, report.token(finding));
        match counterexample_of_source(self, source, narrow, effort) {
            // On a nondeterministic engine, a failure that does not repeat is no defect.
            Err(_) if !properties.is_deterministic => Ok(None),
            result => result,
        }
    }

    pub fn check(&self, case: &SavedCase, once: bool, limit: usize) -> Result<Checked, Error> {
        Ok(replay::check(Runner::new(self), &case.path, &case.text, !once, limit)?)
    }

    pub fn shrink(
        &self,
        SavedCase { path, text }: &SavedCase,
        effort: &Effort,
    ) -> Result<Option<Counterexample>, Error> {
        let saved = parse_any(self.space(), path, text)?;
        let counterexample = counterexample_of_case(Runner::new(self), saved.case, Some(effort));
        let invalid = |why: Broken| ReproError::Text { path: path.into(), reason: why.to_string() };

        // Keep the saved seed only if the run is unchanged. Otherwise the seed may no longer find
        // the failure.
        Ok(counterexample.map_err(invalid)?.map(|counterexample| match repro::origin(text) {
            Some(flags) if repro::hex(counterexample.digest) == saved.digest => {
                counterexample.with_origin(&flags)
            }
            _ => counterexample,
        }))
    }

    pub fn refit(&self, case: &SavedCase) -> Result<String, Error> {
        Ok(refit(Runner::new(self), &case.path, &case.text)?)
    }

    /// Reads a saved case.
    pub fn parse(&self, saved: &SavedCase) -> Result<AnyCase, Error> {
        Ok(parse_any(self.space(), &saved.path, &saved.text)?.case)
    }

    /// Records the run of a saved case, in order to explain it. Returns `None` if it does not fail.
    pub fn failing_run(&self, saved: &SavedCase) -> Result<Option<FailingRun<'_>>, Error> {
        Ok(FailingRun::record(Runner::new(self).with_logs(), self.parse(saved)?))
    }
}
