//! A service as the subject of a test: its search, with the evidence that a pass needs.

use crate::report;
use crate::scenario::Service;
use explorer::subject::{Cases, OnEngine, Subject, Summary};
use explorer::{
    Broken, Budget, CaseOptions, Counterexample, Drafts, Effort, Expected, Finding, Progress,
    Report, Rerun, SeedToken,
};
use std::path::Path;
use std::time::Duration;

/// A search with fewer cases runs more, until a fault takes effect or it has run this many.
const MIN_CASES_WITHOUT_EFFECT: u64 = 32;

/// A service on its engine.
pub struct Trials<'a> {
    on: OnEngine<'a>,
    runs_programs: bool,
}

impl<'a> Trials<'a> {
    /// Creates the subject. `narrow` has the engine from [`campaign`](crate::campaign).
    pub fn new(service: &'a Service, narrow: CaseOptions) -> Self {
        Self { on: OnEngine { scenario: service, narrow }, runs_programs: service.runs_programs }
    }
}

impl Subject for Trials<'_> {
    fn name(&self) -> String {
        self.on.name()
    }

    fn cases(&self) -> &dyn Cases {
        &self.on
    }

    fn drafts(&self, root: &Path, budget: &Budget) -> Drafts {
        self.on.drafts(root, budget)
    }

    fn search(&self, budget: &Budget, progress: &Progress) -> Report {
        let mut report = self.on.search(budget, progress);
        while budget.time.is_none() && needs_more_cases(&report) {
            report =
                self.on.search(&Budget { seeds: 2 * report.cases, ..budget.clone() }, progress);
        }
        // A campaign in which no operation succeeded already has the more basic reason.
        if report.operations.1 > 0 {
            let reasons = report::vacuous(&report);
            report.vacuous.splice(..0, reasons);
        }
        report::advise(&mut report);
        report
    }

    fn rerun(&self, seed: SeedToken, budget: &Budget) -> Result<Rerun, String> {
        let mut rerun = self.on.rerun(seed, budget)?;
        report::advise(&mut rerun.report);
        Ok(rerun)
    }

    fn explain(
        &self,
        report: &Report,
        finding: &Finding,
        effort: Option<&Effort>,
    ) -> Result<Option<Counterexample>, Broken> {
        self.on.explain(report, finding, effort)
    }

    /// Cases with programs are so slow that an expected failure needs the usual time.
    fn shrink_time(&self, is_unexpected: bool) -> Duration {
        self.on.shrink_time(is_unexpected || self.runs_programs)
    }

    fn summary(&self, report: &Report, failure: Option<&Counterexample>) -> Summary {
        let mut lines = Vec::from_iter(failure.and_then(report::note));
        lines.push(report::tried(report));
        lines.extend(report::coverage(report));
        lines.extend(report::limits(report));
        let stray = report::stray_writes(report).filter(|_| report.expected == Expected::Holds);
        Summary { lines, warnings: stray.iter().map(|it| format!("nodes wrote {it}")).collect() }
    }
}

/// Returns whether a short campaign is inconclusive only because no fault has taken effect yet.
fn needs_more_cases(report: &Report) -> bool {
    (1..MIN_CASES_WITHOUT_EFFECT).contains(&report.cases)
        && report.findings.is_empty()
        && !report.vacuous.is_empty()
        && report.operations.1 > 0
        && report.unknown == 0
        && report.broken.is_none()
        && !report.interrupted
}
