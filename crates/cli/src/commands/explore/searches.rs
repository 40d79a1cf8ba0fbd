//! Prints the table of `tribunal explore`, and writes each scenario's results to the outputs.
//!
//! If the user has *named* scenarios, each gets a full report, and any violation fails the command.
//! In a search of all scenarios, some are known to be broken, so only a verdict other than the
//! expected one gets details and fails the command.

use super::{Arguments, budget, search_error};
use crate::exit::{self, Failure, worse};
use crate::report::failure;
use crate::report::html::Pages;
use crate::report::results::Results;
use crate::report::shards::{ScenarioResult, ShardResult as _};
use crate::report::summary::Summary;
use crate::report::table::Table;
use crate::resolve::repros;
use crate::terminal::print::note;
use crate::terminal::progress;
use crate::terminal::width::{width, wrap};
use explorer::any::On;
use explorer::{AnyScenario, Effort, Expected, Finding, repro, signature};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use test_runner::exit::is_expected;
use test_runner::report::{json, junit};
use test_runner::{Findings, Found, SavedFailure, ScenarioSearch, Scope};

/// The searches of one command, and what they have shown so far.
pub(super) struct Searches<'a> {
    arguments: &'a Arguments,
    engine: On<'a>,
    stop: &'a AtomicBool,
    results: &'a mut Results,
    pages: Option<&'a mut Pages>,
    /// Whether the rows are grouped under headings that say which verdict is expected.
    is_grouped: bool,
    table: Table,
    summary: Summary,
    /// The patterns of `--except` that no failure has matched yet.
    unmatched: Vec<&'a String>,
}

impl<'a> Searches<'a> {
    pub(super) fn new(
        arguments: &'a Arguments,
        engine: On<'a>,
        stop: &'a AtomicBool,
        results: &'a mut Results,
        pages: Option<&'a mut Pages>,
    ) -> Self {
        let is_grouped = !arguments.names_scenarios()
            && !arguments.output.json
            && arguments.shard.is_none()
            && arguments.mutant.is_none();
        Self {
            arguments,
            engine,
            stop,
            results,
            pages,
            is_grouped,
            table: Table::new(is_grouped),
            summary: Summary::default(),
            unmatched: arguments.except.iter().collect(),
        }
    }

    /// Runs and reports one search per scenario. Returns the exit code.
    pub(super) fn run(mut self, chosen: &[&dyn AnyScenario]) -> Result<u8, Failure> {
        let code = self.run_each(chosen);

        // Record the scenarios that an error or an interruption has left unfinished, so that the
        // JUnit report does not look like a pass.
        let cases = &mut self.results.suite.cases;
        for scenario in &chosen[cases.len()..] {
            let why = code.as_ref().err().map_or("interrupted".into(), Failure::to_string);
            cases.push(junit::Case::of_error(&scenario.name(), why, Duration::ZERO));
        }
        code
    }

    fn run_each(&mut self, chosen: &[&dyn AnyScenario]) -> Result<u8, Failure> {
        self.results.print(self.table.header())?;

        let mut code = exit::HOLDS;
        for (index, scenario) in chosen.iter().enumerate() {
            if self.stop.load(Ordering::Relaxed) {
                let remaining = chosen[index..].iter().map(|scenario| scenario.name()).collect();
                self.results.report_not_run(remaining)?;
                code = worse(code, exit::UNKNOWN);
                // Do not report unmatched `--except` patterns: the skipped scenarios might have
                // matched them.
                self.unmatched.clear();
                break;
            }

            if let Some(heading) = self.summary.heading(scenario.shape().expected)
                && self.is_grouped
            {
                self.results.print(wrap(heading))?;
            }
            code = worse(code, self.run_one(*scenario)?);
        }

        if self.is_grouped {
            self.results.print(self.summary.text())?;
        }
        for signature in &self.unmatched {
            note!("tribunal: no case failed with {signature:?}, which --except names");
        }
        Ok(code)
    }

    /// Runs and reports the search of one scenario. Returns its exit code.
    fn run_one(&mut self, scenario: &dyn AnyScenario) -> Result<u8, Failure> {
        let arguments = self.arguments;
        let is_named = arguments.names_scenarios();
        let search = &self.prepare(scenario);
        let findings = self.search(scenario, search)?;
        let Findings { found, focus, statistics, .. } = &findings;
        let report = &found.report;

        self.write_row(&findings)?;
        if let Some(broken) = &report.broken {
            search.drafts.clear();
            return Err(search_error(report, broken));
        }
        if let Some(trace) = found.passing_trace.as_ref().filter(|_| is_named) {
            self.results.print(format!("\n{}", trace.join("\n")))?;
        }

        let code = findings.exit_code(is_named);
        let mut case = junit::Case {
            name: scenario.name(),
            problem: (code != exit::HOLDS).then(|| report.verdict()),
            output: String::new(),
            time: report.elapsed,
        };
        let saved = self.report_failures(scenario, search, found, &mut case.output);
        case.output += &statistics.to_string();
        self.results.suite.cases.push(case);
        let saved = saved?;

        // The statistics follow the failures, which matter more to a reader.
        if found.shard.is_none() && (is_named || !is_expected(report)) {
            let gap = if report.findings.is_empty() { "" } else { "\n" };
            self.results.print(wrap(&format!("{gap}{statistics}")))?;
        }
        let totals = self.engine.map_or_default(|engine| engine.totals());
        if !totals.is_empty() {
            let totals = Vec::from_iter(totals.iter().map(|(what, n)| format!("{n} {what}")));
            let line = format!("  faults with an effect so far: {}", totals.join(", "));
            self.results.print(wrap(&line))?;
        }
        if report.verdict().holds() && arguments.mutant.is_none() {
            repros::warn_about_open(scenario, self.engine);
        }

        self.summary.is_focused |= focus.is_some();
        self.summary.add(scenario.shape().expected, report, saved.as_deref());
        if let Some(pages) = &mut self.pages {
            pages.add_scenario(report);
        }
        for ignored in &report.known {
            self.unmatched.retain(|pattern| !signature::matches_pattern(&ignored.anomaly, pattern));
        }
        Ok(code)
    }

    /// Returns the search that the flags select.
    fn prepare<'s>(&self, scenario: &'s dyn AnyScenario) -> ScenarioSearch<'s> {
        let arguments = self.arguments;
        let scope = match (arguments.seed, &arguments.shard_results, arguments.shard) {
            (Some(seed), ..) => Scope::Seed(seed),
            (_, Some(shards), _) => Scope::Merge(shards.of(&scenario.name())),
            (.., Some(shard)) => Scope::Shard(shard),
            _ => Scope::Whole,
        };
        let budget = budget(scenario, arguments, self.engine);
        let repros = arguments.repro_root(scenario);
        ScenarioSearch::new(scenario, budget, scope, arguments.focus(scenario), &repros)
    }

    /// Runs a search under a progress bar.
    fn search(
        &self,
        scenario: &dyn AnyScenario,
        search: &ScenarioSearch<'_>,
    ) -> Result<Findings, Failure> {
        // A search of all scenarios saves a failure at once only where none is expected.
        let expects_failure =
            self.arguments.mutant.is_some() || scenario.shape().expected != Expected::Holds;
        let has_drafts = self.arguments.names_scenarios() || !expects_failure;
        let drafts = has_drafts.then_some(&search.drafts);

        let run = |progress: &_| search.run(progress, width());
        progress::track_search(&scenario.name(), search.cases(), self.stop, drafts, run)
            .map_err(Failure::usage)
    }

    /// Writes a search's JSON line and its row of the table.
    fn write_row(&mut self, findings: &Findings) -> Result<(), Failure> {
        let Found { report, shard, .. } = &findings.found;
        let Some(shard) = shard else {
            self.results.write_line(&findings.json())?;
            return self.results.print(self.table.row(report, findings.missed));
        };

        let share = serde_json::from_str(shard).expect("a scenario's shard is a `Share`");
        let result = ScenarioResult { scenario: report.scenario.clone(), share };
        self.results.write_line(&result.to_line(&self.arguments.to_words()))?;
        self.results.print(self.table.shard_row(report, findings.missed))
    }

    /// Shrinks a search's failures under a progress bar, and reports each one once it is saved.
    /// Adds the reports to `junit`, and returns the first file.
    fn report_failures(
        &mut self,
        scenario: &dyn AnyScenario,
        search: &ScenarioSearch<'_>,
        Found { report, failure, .. }: &Found,
        junit: &mut String,
    ) -> Result<Option<PathBuf>, Failure> {
        let Self { arguments, stop, .. } = *self;
        let failures = search.failures(report);
        // The failure of a single seed runs again only to be shrunk.
        let mut ready = failure.clone().filter(|_| !arguments.shrink);
        let mut explain = |finding: &_| match ready.take() {
            Some(case) => Ok(Some(case)),
            None if arguments.output.no_shrink => failures.explain(finding, None),
            None => {
                let effort = &Effort::default();
                let shrink = || failures.explain(finding, Some(effort));
                progress::track_shrinking(&report.scenario, stop, effort, shrink)
            }
        };
        let prepare = |finding: &_| Ok(explain(finding)?.map(|case| search.with_flags(case)));

        let mut first = None;
        for (Finding { seed, anomaly, .. }, saved) in failures.save_each(&search.drafts, prepare) {
            let saved = saved.inspect_err(|_| search.drafts.clear());
            match saved.map_err(|broken| search_error(report, &broken))? {
                Some(saved) => {
                    let path = self.report_failure(scenario, saved, is_expected(report), junit)?;
                    first = first.or(path);
                }
                None => self.results.print(format!(
                    "  seed {seed} failed once, but not on a second run: {anomaly}"
                ))?,
            }
        }

        search.drafts.clear();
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
        let failure = failure::describe(&case, path, None);
        self.results.write_line(&json::failure(&failure))?;

        let section = match is_minor {
            true => failure.brief(&failure::commands(path)),
            false => failure.with_commands(&failure::commands(path)),
        };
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
