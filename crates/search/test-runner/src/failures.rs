//! Shrinks and saves the failures of a finished search, for tests, fuzzers and the command line.

use explorer::subject::Subject;
use explorer::{Broken, Budget, Counterexample, Drafts, Effort, Finding, Report, ReproError};
use std::path::PathBuf;

/// How many failures of one search are shrunk. Further ones often have the cause of an earlier one.
const MAX_SHRUNK: usize = 5;

/// The failures of a finished search, one for each signature.
pub struct Failures<'a> {
    /// What was searched.
    pub subject: &'a dyn Subject,
    /// The search's budget.
    pub budget: &'a Budget,
    /// The search's result.
    pub report: &'a Report,
}

/// A failure that has run again, and has been saved.
pub struct SavedFailure {
    /// The case and its story.
    pub case: Counterexample,
    /// Its file, or that of an earlier case with the same signature.
    pub path: Result<PathBuf, ReproError>,
    /// Whether it comes after the first few, which deserve a full report.
    pub is_minor: bool,
}

impl Failures<'_> {
    /// Describes a finding, after shrinking it if there is an `effort`. Returns `None` if it does
    /// not repeat, on an engine that makes no such promise.
    ///
    /// # Errors
    /// If it should repeat, but does not.
    pub fn explain(
        &self,
        finding: &Finding,
        effort: Option<&Effort>,
    ) -> Result<Option<Counterexample>, Broken> {
        let Self { subject, budget, report } = self;
        let case = subject.explain(report, finding, effort)?;
        // An ignored failure can have the same signature, so shrinking may end in one.
        match case.as_ref().is_some_and(|case| budget.excepts(&case.anomaly)) {
            true => subject.explain(report, finding, None),
            false => Ok(case),
        }
    }

    /// Saves each finding in place of its draft, as the iterator advances. `prepare` gives the case
    /// of each of the first few, usually by [`Self::explain`]. The others are saved as they are.
    pub fn save_each(
        &self,
        drafts: &Drafts,
        mut prepare: impl FnMut(&Finding) -> Result<Option<Counterexample>, Broken>,
    ) -> impl Iterator<Item = (&Finding, Result<Option<SavedFailure>, Broken>)> {
        self.report.findings.iter().enumerate().map(move |(nth, finding)| {
            let is_minor = nth >= MAX_SHRUNK;
            let case = if is_minor { self.explain(finding, None) } else { prepare(finding) };
            let save = |case| SavedFailure { path: drafts.replace(&case), case, is_minor };
            (finding, case.map(|case| case.map(save)))
        })
    }
}
