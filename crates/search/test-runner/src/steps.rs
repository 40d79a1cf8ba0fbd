//! The steps that tests, fuzzers and the command line share: search, and then shrink and save what
//! the search has found.

use explorer::Exceptions as _;
use explorer::abandon::unless_abandoned;
use explorer::subject::Subject;
use explorer::{
    Broken, Budget, Counterexample, Drafts, Effort, Finding, Progress, Report, ReproError,
    SeedToken, Shard,
};
use std::path::PathBuf;

/// How many failures of one search are shrunk. Further ones often have the cause of an earlier one.
const MAX_SHRUNK: usize = 5;

/// The cases that a search runs.
pub enum Scope {
    /// All that its budget allows.
    Whole,
    /// Only the case of this seed, once.
    Seed(SeedToken),
    /// One machine's share.
    Shard(Shard),
    /// None, because these are the results of all shards.
    Merge(Vec<String>),
}

/// The result of a search, before any failure is shrunk.
pub struct Found {
    /// The totals and the findings.
    pub report: Report,
    /// For [`Scope::Shard`], the result to merge.
    pub shard: Option<String>,
    /// For [`Scope::Seed`], the failure of that run.
    pub failure: Option<Counterexample>,
    /// For [`Scope::Seed`], the trace of that run if it has no failure.
    pub passing_trace: Option<Vec<String>>,
}

/// Runs the cases of a scope.
///
/// # Errors
/// If the subject has no such seed, cannot be divided into shards, or refuses their results.
pub(crate) fn search(
    subject: &dyn Subject,
    budget: &Budget,
    scope: &Scope,
    progress: &Progress,
) -> Result<Found, String> {
    let bare = |report| Found { report, shard: None, failure: None, passing_trace: None };
    let found = unless_abandoned(|| match scope {
        Scope::Whole => Ok(bare(subject.search(budget, progress))),
        Scope::Seed(seed) => subject.rerun(*seed, budget).map(|rerun| Found {
            passing_trace: rerun.counterexample.is_none().then_some(rerun.story),
            failure: rerun.counterexample,
            ..bare(rerun.report)
        }),
        Scope::Shard(shard) => subject
            .search_shard(budget, *shard, progress)
            .map(|(report, result)| Found { shard: Some(result), ..bare(report) }),
        Scope::Merge(shards) => subject.merge(budget, shards).map(bare),
    });

    // A search still reports if its running cases are abandoned. So if the whole search was
    // abandoned, it had not finished a case yet.
    found.unwrap_or_else(|| {
        let mut report = explorer::search::empty_report(&subject.name());
        report.interrupted = true;
        Ok(bare(report))
    })
}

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
    /// The case and its trace.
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
