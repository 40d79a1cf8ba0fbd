//! Runs one campaign for each scenario of `tribunal explore`, and reports its result.
//!
//! If the user has *named* scenarios, each gets a full report, and any violation fails the command.
//! In a search of all scenarios, some are known to be broken, so only a verdict other than the
//! expected one gets details and fails the command.
//!
//! A *campaign* is the search of one scenario. A *shard* is one machine's part of a campaign, and a
//! `Share` is the shard's result, which `merge` combines with the others.

use super::failures::{Found, report_failures};
use super::{Arguments, Outputs, budget, campaign_error};
use crate::exit::{self, Failure, worse};
use crate::report::shards::{ScenarioResult, ShardResult as _};
use crate::report::text::{self, Table, is_expected};
use crate::report::{json, junit, summary::Summary};
use crate::resolve::repros;
use crate::terminal::print::{note, print_line};
use crate::terminal::progress;
use crate::terminal::width::wrap;
use explorer::any::On;
use explorer::{
    AnyScenario, Budget, Counterexample, Drafts, Expected, Finding, Focus, Report, Share, Verdict,
    signature, story,
};
use std::sync::atomic::{AtomicBool, Ordering};

/// The campaigns of one command, and what they have shown so far.
pub(super) struct Campaigns<'a> {
    arguments: &'a Arguments,
    engine: On<'a>,
    stop: &'a AtomicBool,
    /// Whether the rows are grouped under headings that say which verdict is expected.
    is_grouped: bool,
    table: Table,
    summary: Summary,
    /// The patterns of `--except` that no failure has matched yet.
    unmatched: Vec<&'a String>,
}

/// The result of one campaign, before it is reported.
struct Searched {
    report: Report,
    /// The result for `merge`, if this is a shard.
    share: Option<Share>,
    /// With `--seed`, the failure of that one run.
    failure: Option<Counterexample>,
    /// With `--seed`, the trace of that run if it has no failure.
    passing_story: Option<Vec<String>>,
}

impl Searched {
    fn new(report: Report) -> Self {
        Self { report, share: None, failure: None, passing_story: None }
    }
}

impl<'a> Campaigns<'a> {
    pub(super) fn new(arguments: &'a Arguments, engine: On<'a>, stop: &'a AtomicBool) -> Self {
        let is_grouped = !arguments.names_scenarios()
            && !arguments.output.json
            && arguments.shard.is_none()
            && arguments.mutant.is_none();
        Self {
            arguments,
            engine,
            stop,
            is_grouped,
            table: Table::new(is_grouped),
            summary: Summary::default(),
            unmatched: arguments.except.iter().collect(),
        }
    }

    /// Runs and reports one campaign per scenario. Returns the exit code.
    pub(super) fn run(
        mut self,
        chosen: &[&dyn AnyScenario],
        outputs: &mut Outputs<'_>,
    ) -> Result<u8, Failure> {
        if !self.arguments.output.json {
            print_line(self.table.header())?;
        }

        let mut code = exit::HOLDS;
        for (index, scenario) in chosen.iter().enumerate() {
            if self.stop.load(Ordering::Relaxed) {
                let remaining = chosen[index..].iter().map(|scenario| scenario.name()).collect();
                outputs.results.report_not_run(remaining)?;
                code = worse(code, exit::UNKNOWN);
                // Do not report unmatched `--except` patterns: the skipped scenarios might have
                // matched them.
                self.unmatched.clear();
                break;
            }

            if let Some(heading) = self.summary.heading(scenario.shape().expected)
                && self.is_grouped
            {
                print_line(wrap(heading))?;
            }
            code = worse(code, self.run_one(*scenario, outputs)?);
        }

        if self.is_grouped {
            print_line(self.summary.text())?;
        }
        for signature in self.unmatched {
            note!("tribunal: no case failed with {signature:?}, which --except names");
        }
        Ok(code)
    }

    /// Runs and reports the campaign of one scenario. Returns its exit code.
    fn run_one(
        &mut self,
        scenario: &dyn AnyScenario,
        outputs: &mut Outputs<'_>,
    ) -> Result<u8, Failure> {
        let arguments = self.arguments;
        let named = arguments.names_scenarios();
        let json = arguments.output.json;

        let budget = budget(scenario, arguments, self.engine);
        let root = arguments.repro_root(scenario);
        let drafts = Drafts::for_campaign(&root, &scenario.name(), &budget)
            .despite_stale(scenario.erased())
            .despite_unfocused(scenario.erased(), &budget);
        let Searched { mut report, share, failure, passing_story } =
            self.search(scenario, &budget, &drafts)?;

        // The focus changes the report's findings, so it is applied before any output.
        let missed = report.not_exercised(budget.expected_faults(&scenario.shape()));
        let focus = if arguments.seed.is_some() { None } else { arguments.focus(scenario) };
        let mut details = focus.map(|focus| settle_focus(focus, &mut report)).unwrap_or_default();
        details += &text::details(&report, arguments.seeds);
        details += &text::not_exercised(&report, missed);

        let is_shard = share.is_some();
        outputs.results.write_line(&match share {
            Some(share) => {
                ScenarioResult { scenario: scenario.name(), share }.to_line(&arguments.to_words())
            }
            None => json::report_json(&report, focus, missed),
        })?;
        if !json {
            let format_row = if is_shard { Table::shard_row } else { Table::row };
            print_line(format_row(&self.table, &report, missed))?;
        }
        if let Some(broken) = &report.broken {
            drafts.clear();
            return Err(campaign_error(&report, broken));
        }
        if named
            && !json
            && let Some(story) = passing_story
        {
            print_line(format!("\n{}", story.join("\n")))?;
        }

        // `report_failures` adds to the output of this JUnit case.
        outputs.cases.push(junit::Case {
            name: scenario.name(),
            problem: (exit_code(&report, named) != exit::HOLDS).then(|| report.verdict()),
            output: String::new(),
            time: report.elapsed,
        });
        let case = if arguments.shrink { None } else { failure };
        let found = Found { report: &report, budget: &budget, drafts: &drafts, case };
        let saved = report_failures(scenario, found, arguments, self.stop, outputs)?;

        // The statistics follow the failures, which matter more to a reader.
        self.report_statistics(&report, &details, is_shard, outputs)?;
        if report.verdict().holds() && arguments.mutant.is_none() {
            repros::warn_about_open(scenario, self.engine);
        }

        self.summary.is_focused |= focus.is_some();
        self.summary.add(scenario.shape().expected, &report, saved.as_deref());
        if let Some(pages) = &mut outputs.pages {
            pages.add_scenario(&report);
        }
        for ignored in &report.known {
            self.unmatched.retain(|pattern| !signature::matches_pattern(&ignored.anomaly, pattern));
        }
        Ok(if is_shard { shard_exit_code(&report, named) } else { exit_code(&report, named) })
    }

    /// Runs the case of `--seed`, merges the shards' results, or runs a campaign or one shard.
    fn search(
        &self,
        scenario: &dyn AnyScenario,
        budget: &Budget,
        drafts: &Drafts,
    ) -> Result<Searched, Failure> {
        let arguments = self.arguments;
        if let Some(seed) = arguments.seed {
            let rerun = scenario.rerun(seed, budget).map_err(Failure::usage)?;
            return Ok(Searched {
                passing_story: rerun.exhibit.is_none().then_some(rerun.story),
                failure: rerun.exhibit,
                ..Searched::new(rerun.report)
            });
        }

        if let Some(shard_results) = &arguments.shard_results
            && let Some(report) = shard_results.report(scenario, budget)
        {
            return Ok(Searched::new(report));
        }

        // `Drafts` saves failing cases, unshrunk, while the search is still running. A search of
        // all scenarios uses it only where no failure is expected.
        let expects_failure =
            arguments.mutant.is_some() || scenario.shape().expected != Expected::Holds;
        let drafts = (arguments.names_scenarios() || !expects_failure).then_some(drafts);

        let shard_count = arguments.shard.map_or(1, |shard| u64::from(shard.of()));
        let seeds = budget.seeds / shard_count;
        Ok(progress::track_campaign(&scenario.name(), seeds, self.stop, drafts, |progress| {
            let Some(shard) = arguments.shard else {
                return Searched::new(scenario.explore(budget, progress));
            };
            let (share, report) = explorer::explore_shard(
                &scenario.on(budget.narrow.engine.as_ref()),
                budget,
                shard,
                progress,
            );
            Searched { share: Some(share), ..Searched::new(report) }
        }))
    }

    /// Prints a campaign's details and the engine's totals, and adds the details to its JUnit case.
    fn report_statistics(
        &self,
        report: &Report,
        details: &str,
        is_shard: bool,
        outputs: &mut Outputs<'_>,
    ) -> Result<(), Failure> {
        let json = self.arguments.output.json;
        if !json && !is_shard && (self.arguments.names_scenarios() || !is_expected(report)) {
            let gap = if report.findings.is_empty() { "" } else { "\n" };
            print_line(wrap(&format!("{gap}{details}")))?;
        }
        if let Some(case) = outputs.cases.last_mut() {
            case.output += details;
        }

        let totals = self.engine.map(|engine| engine.totals()).unwrap_or_default();
        if !json && !totals.is_empty() {
            print_line(wrap(&text::totals(&totals)))?;
        }
        Ok(())
    }
}

/// Removes the failures outside the [focus](Arguments::focus) from the report, and returns a text
/// that describes them and the focus. If no failure is within the focus, the first failure outside
/// it becomes the finding, so that the scenario is not reported as holding.
fn settle_focus(focus: Focus, report: &mut Report) -> String {
    let others = std::mem::take(&mut report.known);
    let mut text = format!("  focus: {focus}; --no-focus or --faults lifts it\n");
    for Finding { anomaly, count, .. } in &others {
        let cases = story::plural(*count as usize, "case");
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

/// Returns a campaign's exit code. If the user named no scenario, the expected verdict counts as
/// success, even if it is a violation.
fn exit_code(report: &Report, named: bool) -> u8 {
    match report.verdict() {
        _ if !named && is_expected(report) => exit::HOLDS,
        Verdict::Violated(_) => exit::VIOLATED,
        Verdict::Unknown(_) => exit::UNKNOWN,
        Verdict::Holds if named => exit::HOLDS,
        // The search missed the bug in a scenario that is known to be broken, so its verdicts on
        // other scenarios are in doubt too.
        Verdict::Holds => exit::UNKNOWN,
    }
}

/// Returns a shard's exit code. Missing a coverage mark or an expected bug is no error, because
/// another shard may reach it. A case without a verdict makes the whole campaign unknown.
fn shard_exit_code(report: &Report, named: bool) -> u8 {
    match report.verdict() {
        Verdict::Violated(_) if named || !is_expected(report) => exit::VIOLATED,
        _ if report.interrupted || report.unknown > 0 && report.findings.is_empty() => {
            exit::UNKNOWN
        }
        _ => exit::HOLDS,
    }
}
