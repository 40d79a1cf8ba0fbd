//! Runs one search for each scenario of `tribunal explore`, and reports its result.
//!
//! If the user has *named* scenarios, each gets a full report, and any violation fails the command.
//! In a search of all scenarios, some are known to be broken, so only a verdict other than the
//! expected one gets details and fails the command.

use super::{Arguments, budget, campaign_error};
use crate::exit::{self, Failure, worse};
use crate::report::html::Pages;
use crate::report::results::Results;
use crate::report::shards::{ScenarioResult, ShardResult as _};
use crate::report::summary::Summary;
use crate::report::text::{self, Table};
use crate::resolve::repros;
use crate::terminal::print::note;
use crate::terminal::progress;
use crate::terminal::width::wrap;
use explorer::Exceptions as _;
use explorer::any::On;
use explorer::subject::OnEngine;
use explorer::{AnyScenario, Budget, Drafts, Expected, Finding, Focus, Report, signature, trace};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use test_runner::exit::{is_expected, of_scenario, of_shard};
use test_runner::report::{json, junit};
use test_runner::{Failures, Found, Scope};
use world::{FaultKind, Faults};

/// The searches of one command, and what they have shown so far.
pub(super) struct Searches<'a> {
    pub(super) arguments: &'a Arguments,
    engine: On<'a>,
    pub(super) stop: &'a AtomicBool,
    pub(super) results: &'a mut Results,
    pub(super) pages: Option<&'a mut Pages>,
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
        let budget = &budget(scenario, arguments, self.engine);
        let subject = &OnEngine { scenario, narrow: budget.narrow.clone() };
        let drafts = Drafts::for_search(&arguments.repro_root(scenario), &scenario.name(), budget)
            .despite_stale(scenario.erased())
            .despite_unfocused(scenario.erased(), budget);
        let Found { mut report, shard, failure, passing_trace } =
            self.search(subject, budget, &drafts)?;

        // The focus changes the report's findings, so it is applied before any output.
        let missed = report.not_exercised(budget.expected_faults(&scenario.shape()));
        let focus = if arguments.seed.is_some() { None } else { arguments.focus(scenario) };
        let mut details = focus.map(|focus| settle_focus(focus, &mut report)).unwrap_or_default();
        details += &text::details(&report, arguments.seeds);
        details += &text::not_exercised(&report, missed);

        let report = &report;
        self.write_row(report, shard.as_deref(), focus, missed)?;
        if let Some(broken) = &report.broken {
            drafts.clear();
            return Err(campaign_error(report, broken));
        }
        if let Some(trace) = passing_trace.filter(|_| is_named) {
            self.results.print(format!("\n{}", trace.join("\n")))?;
        }

        let code = if shard.is_some() { of_shard } else { of_scenario }(report, is_named);
        let mut case = junit::Case {
            name: scenario.name(),
            problem: (code != exit::HOLDS).then(|| report.verdict()),
            output: String::new(),
            time: report.elapsed,
        };
        let failures = Failures { subject, budget, report };
        let failure = failure.filter(|_| !arguments.shrink);
        let saved = self.report_failures(scenario, &failures, &drafts, failure, &mut case.output);
        case.output += &details;
        self.results.suite.cases.push(case);
        let saved = saved?;

        // The statistics follow the failures, which matter more to a reader.
        if shard.is_none() && (is_named || !is_expected(report)) {
            let gap = if report.findings.is_empty() { "" } else { "\n" };
            self.results.print(wrap(&format!("{gap}{details}")))?;
        }
        let totals = self.engine.map(|engine| engine.totals()).unwrap_or_default();
        if !totals.is_empty() {
            self.results.print(wrap(&text::totals(&totals)))?;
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

    /// Runs the cases that the flags select, and shows their progress.
    fn search(
        &self,
        subject: &OnEngine<'_>,
        budget: &Budget,
        drafts: &Drafts,
    ) -> Result<Found, Failure> {
        let arguments = self.arguments;
        let name = subject.scenario.name();
        let (scope, cases) = match (arguments.seed, &arguments.shard_results, arguments.shard) {
            (Some(seed), ..) => (Scope::Seed(seed), 1),
            (_, Some(shards), _) => (Scope::Merge(shards.of(&name)), 0),
            (.., Some(shard)) => (Scope::Shard(shard), budget.seeds / u64::from(shard.of())),
            _ => (Scope::Whole, budget.seeds),
        };

        // `Drafts` saves failing cases, unshrunk, while the search is still running. A search of
        // all scenarios uses it only where no failure is expected.
        let expects_failure =
            arguments.mutant.is_some() || subject.scenario.shape().expected != Expected::Holds;
        let drafts = (arguments.names_scenarios() || !expects_failure).then_some(drafts);
        let search = |progress: &_| test_runner::search(subject, budget, &scope, progress);
        progress::track_search(&name, cases, self.stop, drafts, search).map_err(Failure::usage)
    }

    /// Writes a search's JSON line and its row of the table. `shard` is the result for `merge`.
    fn write_row(
        &mut self,
        report: &Report,
        shard: Option<&str>,
        focus: Option<Focus>,
        missed: Faults,
    ) -> Result<(), Failure> {
        if let Some(shard) = shard {
            let share = serde_json::from_str(shard).expect("a scenario's shard is a `Share`");
            let result = ScenarioResult { scenario: report.scenario.clone(), share };
            self.results.write_line(&result.to_line(&self.arguments.to_words()))?;
            return self.results.print(self.table.shard_row(report, missed));
        }

        let mut line = json::report(report, is_expected(report));
        line["not_exercised"] = missed.iter().map(FaultKind::name).collect();
        if let Some(focus) = focus {
            line["focus"] = focus.to_string().into();
        }
        self.results.write_line(&line)?;
        self.results.print(self.table.row(report, missed))
    }
}

/// Removes the failures outside the [focus](Arguments::focus) from the report, and returns a text
/// that describes them and the focus. If no failure is within the focus, the first failure outside
/// it becomes the finding, so that the scenario is not reported as holding.
fn settle_focus(focus: Focus, report: &mut Report) -> String {
    let others = std::mem::take(&mut report.known);
    let mut text = format!("  focus: {focus}; --no-focus or --faults lifts it\n");
    for Finding { anomaly, count, .. } in &others {
        let cases = trace::plural(*count as usize, "case");
        text += &match anomaly.signature() {
            same if same == focus.signature => {
                format!("  the same violation in other circumstances: {cases}\n")
            }
            other => format!("  outside the focus: {other}, in {cases}\n"),
        };
    }
    if report.findings.is_empty() {
        text += "  no case failed within the focus: try more cases\n";
        report.findings.extend(others.into_iter().next());
    }
    text
}
