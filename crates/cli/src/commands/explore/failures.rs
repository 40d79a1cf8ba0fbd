//! Reports the failures that a search of `tribunal explore` has found.

use super::{Searches, campaign_error};
use crate::exit::Failure;
use crate::report::failure;
use crate::terminal::progress;
use explorer::{AnyScenario, Counterexample, Drafts, Effort, Finding, SeedToken, repro};
use std::path::PathBuf;
use test_runner::exit::is_expected;
use test_runner::report::json;
use test_runner::{Failures, SavedFailure};

/// Adds `--no-focus` to a saved case's `origin`, the flags that rerun it, if `--seed` is the only
/// flag there.
fn without_focus(mut case: Counterexample) -> Counterexample {
    let Some(SeedToken::Seed(seed)) = case.token() else { return case };
    let origin = |rest| format!("\norigin = \"--seed {seed}{rest}\"");
    case.repro = case.repro.replacen(&origin(""), &origin(" --no-focus"), 1);
    case
}

impl Searches<'_> {
    /// Saves one case for each signature, and shrinks and prints the first few. Adds those to
    /// `junit`, and returns the first file. `ready` is a failure that need not run again.
    pub(super) fn report_failures(
        &mut self,
        scenario: &dyn AnyScenario,
        failures: &Failures<'_>,
        drafts: &Drafts,
        mut ready: Option<Counterexample>,
        junit: &mut String,
    ) -> Result<Option<PathBuf>, Failure> {
        let Self { arguments, stop, .. } = *self;
        let report = failures.report;
        let mut explain = |finding: &_| match ready.take() {
            Some(case) => Ok(Some(case)),
            None if arguments.output.no_shrink => failures.explain(finding, None),
            None => {
                let effort = &Effort::default();
                let shrink = || failures.explain(finding, Some(effort));
                progress::track_shrinking(&report.scenario, stop, effort, shrink)
            }
        };

        // A focus limits the search of a known-bad protocol to one flaw. If this search ran without
        // the scenario's focus, the command that reruns a failure must too.
        let is_lifted = scenario.erased().focus().is_some() && arguments.focus(scenario).is_none();
        let adjust = |case| if is_lifted { without_focus(case) } else { case };
        let prepare = |finding: &_| explain(finding).map(|case| case.map(adjust));

        let mut first = None;
        for (Finding { seed, anomaly, .. }, saved) in failures.save_each(drafts, prepare) {
            let saved = saved.inspect_err(|_| drafts.clear());
            match saved.map_err(|broken| campaign_error(report, &broken))? {
                Some(saved) => {
                    let path = self.report_failure(scenario, saved, is_expected(report), junit)?;
                    first = first.or(path);
                }
                None => self.results.print(format!(
                    "  seed {seed} failed once, but not on a second run: {anomaly}"
                ))?,
            }
        }

        drafts.clear();
        Ok(first)
    }

    /// Writes one failure to each output. Returns its file, if it could be saved.
    fn report_failure(
        &mut self,
        scenario: &dyn AnyScenario,
        SavedFailure { case, path: saved, is_minor }: SavedFailure,
        is_expected: bool,
        junit: &mut String,
    ) -> Result<Option<PathBuf>, Failure> {
        let path = saved.as_deref().ok();
        self.results.write_line(&json::failure(&failure::describe(&case, path, None)))?;

        let section =
            if is_minor { failure::short(&case, path) } else { failure::full(&case, path, None) };
        if !is_minor {
            *junit += &format!("{section}\n\n");
            // A page that cannot be written is reported at the end, and does not stop the run.
            if let Some(pages) = &mut self.pages
                && let Err(error) = pages.add_failure(scenario, &case, path)
            {
                self.results.defer_error(error);
            }
        }

        if self.arguments.names_scenarios() || !is_expected {
            self.results.print(format!("\n{section}\n"))?;
        }
        // Print the repro's text if saving failed, or if the file will be lost with the CI machine.
        if saved.is_err() || (repro::in_ci() && !is_expected) {
            self.results.print(&case.repro)?;
        }
        Ok(saved.map_err(|error| self.results.defer_error(error.into())).ok())
    }
}
