//! `tribunal explore`: runs a campaign for each scenario, and reports and saves its failures.

mod arguments;
mod test;

use crate::exit::{self, Failure, worse};
use crate::report::html::Pages;
use crate::report::results::Results;
use crate::report::shards::{ScenarioResult, ShardResult as _, Shards};
use crate::report::text::{self, Table, is_expected};
use crate::report::{json, junit, summary::Summary};
use crate::resolve::scenarios::{Registry, find};
use crate::resolve::{engines, repros, systems};
use crate::terminal::print::{note, print_line};
use crate::terminal::width::wrap;
use crate::terminal::{paste, progress};
use arguments::RecordedArguments;
pub(crate) use arguments::{Arguments, Output};
use clap::Parser as _;
use explorer::any::On;
use explorer::subject::OnEngine;
use explorer::{
    AnyScenario, Broken, Budget, CaseOptions, Counterexample, Drafts, Effort, Expected, Finding,
    Focus, Report, SeedToken, Share, Strategy, Verdict, repro, signature, story,
};
use html_report::hints::suggestion;
use node::MutationKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use test_runner::{Failures, SavedFailure};
use world::Faults;
use world::Mutant;

/// The default number of cases per scenario.
const DEFAULT_SEEDS: u64 = 20_000;
/// The default number of cases for all scenarios together: about a minute's work.
const ALL_SEEDS: u64 = 200_000;

/// Reports the shards' results, as if one machine had run the campaign.
pub(crate) fn merge(
    registry: &Registry,
    shard_results: Shards<ScenarioResult>,
    output: Output,
) -> Result<u8, Failure> {
    let RecordedArguments { arguments } =
        RecordedArguments::try_parse_from(&shard_results.arguments).map_err(|_| {
            Failure::bad_input(format!(
                "the shards record arguments that explore does not accept: {:?}",
                shard_results.arguments
            ))
        })?;
    let no_focus = arguments.no_focus || shard_results.predate_focus();
    let shard_results = Some(Arc::new(shard_results));
    run(registry, &Arguments { shard_results, no_focus, output, ..arguments })
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    if let Some(package) = test::package(registry, arguments) {
        return test::run(&package, arguments);
    }
    point_to_test(arguments)?;

    let mut chosen: Vec<&dyn AnyScenario> = if arguments.scenarios.is_empty() {
        registry.iter().map(|scenario| &**scenario).collect()
    } else {
        let find =
            |name: &String| find(registry, name).map_err(|error| test::with_hint(error, name));
        arguments.scenarios.iter().map(find).collect::<Result<_, _>>()?
    };
    if arguments.scenarios.is_empty() {
        chosen.sort_by_key(|scenario| scenario.shape().expected == Expected::Violated);
    }
    let engine = arguments.engine.as_deref();
    check_strategy(arguments)?;
    if let Some(kind) =
        arguments.faults.and_then(|faults| faults.only(Faults::SERVICE).all().next())
    {
        return Err(Failure::usage(format!("only services and programs have the fault {kind}")));
    }
    if let Some(other) = engine.filter(|engine| engines::is_non_heap(engine)) {
        drop_synchronous(&mut chosen, other, !arguments.scenarios.is_empty())?;
    }
    if chosen.is_empty() {
        return Err(Failure::usage("there is no scenario to explore"));
    }
    for scenario in &chosen {
        check_mutant(*scenario, arguments.mutant.as_ref(), engine)?;
    }
    if let Some(shard_results) = &arguments.shard_results {
        shard_results.check(&chosen)?;
    }
    let Output { json, out, report, .. } = &arguments.output;
    if arguments.shard.is_some() && !json && out.is_none() {
        let message = "a shard must save its result for `merge`: add --out FILE";
        return Err(Failure::usage(message));
    }
    // With a time budget, the number of cases is unlimited.
    let seeds =
        arguments.budget.is_none().then(|| arguments.seeds.unwrap_or(default_seeds(&chosen)));
    let arguments = &Arguments { seeds, ..arguments.clone() };
    engines::prepare(&chosen, arguments.mutant.as_ref(), engine)?;
    let only = if arguments.scenarios.is_empty() { &[][..] } else { &chosen };
    let engine = engines::open(engine, only)?;
    // Check the outputs now, so that a long campaign does not fail at its end.
    for scenario in &chosen {
        repros::check_writable(&arguments.repro_root(*scenario))?;
    }
    let mut results = Results::open(*json, out.as_deref())?;
    let mut pages = report.as_deref().map(Pages::open).transpose()?;
    let stop = progress::stop_on_interrupt()?;
    if let Err(why) = explorer::logs::filter() {
        note!("{why}");
    }
    let mut outputs = Outputs { results: &mut results, pages: pages.as_mut(), cases: Vec::new() };
    let code = run_campaigns(&chosen, arguments, engine.as_ref(), &stop, &mut outputs);
    // The scenarios that an error or an interruption has cut off must not look as if they passed.
    for scenario in &chosen[outputs.cases.len()..] {
        let why = code.as_ref().err().map_or("interrupted".into(), |error| error.message.clone());
        outputs.cases.push(junit::Case::of_test(&scenario.name(), Err(why), Default::default()));
    }
    let written = junit::write(arguments.output.junit.as_deref(), &outputs.cases);
    written.unwrap_or_else(|error| results.defer_error(error));
    repros::warn_about_unclaimed(registry);
    // If standard output failed, the results are incomplete and must not replace the old file.
    let stdout_failed = matches!(&code, Err(failure) if failure.code == exit::FILE);
    let closed = if stdout_failed { Ok(()) } else { results.close() };
    let page = pages.map(Pages::close).transpose();
    let code = code?;
    closed?;
    if let Some(page) = page?.filter(|_| !json) {
        print_line(format!("  report   {}", page.display()))?;
    }
    Ok(code)
}

/// Tells a user who searches the whole catalog beside a `tribunal.toml` how to test that file.
fn point_to_test(arguments: &Arguments) -> Result<(), Failure> {
    let searches_catalog = cfg!(feature = "built-in") && arguments.scenarios.is_empty();
    if !searches_catalog || arguments.output.json || !Path::new(systems::FILE).is_file() {
        return Ok(());
    }

    print_line(format!(
        "To test your {}, run `tribunal test`. This searches the built-in protocols.\n",
        systems::FILE
    ))
}

/// Returns the default number of cases per scenario, dividing `ALL_SEEDS` among the scenarios that
/// are expected to hold. The others stop at their first failure, so they need no share.
fn default_seeds(chosen: &[&dyn AnyScenario]) -> u64 {
    let holding = chosen.iter().filter(|scenario| scenario.shape().expected == Expected::Holds);
    DEFAULT_SEEDS.min(ALL_SEEDS / holding.count().max(1) as u64)
}

/// The JSON lines, HTML pages and JUnit cases that campaigns write.
struct Outputs<'a> {
    results: &'a mut Results,
    pages: Option<&'a mut Pages>,
    cases: Vec<junit::Case>,
}

/// Drops the scenarios that assume bounded message delays, which only the heap engine guarantees.
/// Fails instead if the user named one.
fn drop_synchronous(
    chosen: &mut Vec<&dyn AnyScenario>,
    engine: &str,
    named: bool,
) -> Result<(), Failure> {
    for scenario in chosen.extract_if(.., |scenario| scenario.shape().synchronous) {
        let name = scenario.name();
        let why =
            format!("{name} needs a bound on message delays, and {engine} does not guarantee one");
        if named {
            return Err(Failure::usage(format!("{why}: the heap engine does")));
        }
        note!("{why}: skipped");
    }
    Ok(())
}

/// Checks that the scenario has this mutant, and that the engine can run it.
fn check_mutant(
    scenario: &dyn AnyScenario,
    mutant: Option<&Mutant>,
    engine: Option<&str>,
) -> Result<(), Failure> {
    let Some(Mutant::Own(requested)) = mutant else { return Ok(()) };
    if let Some(name) = engine.filter(|engine| engines::is_non_heap(engine)) {
        return Err(Failure::usage(format!(
            "{name} has no mutant {requested:?}: use the heap engine"
        )));
    }
    let own = scenario.mutants().into_iter().map(|(id, _)| id);
    if own.clone().any(|id| id == requested) {
        return Ok(());
    }
    let all = own.chain(MutationKind::ALL.map(MutationKind::name));
    Err(Failure::usage(format!(
        "{} has no mutant {requested:?}{}; `{}` shows all",
        scenario.name(),
        suggestion(all, requested),
        paste::line(&["list", &scenario.name()])
    )))
}

/// Runs and reports one campaign per scenario. Returns the exit code.
fn run_campaigns(
    chosen: &[&dyn AnyScenario],
    arguments: &Arguments,
    engine: On<'_>,
    stop: &AtomicBool,
    outputs: &mut Outputs<'_>,
) -> Result<u8, Failure> {
    let mut code = exit::HOLDS;
    let named = !arguments.scenarios.is_empty();
    let mut unmatched: Vec<&String> = arguments.except.iter().collect();
    let json = arguments.output.json;
    let grouped = !named && !json && arguments.shard.is_none() && arguments.mutant.is_none();
    let (table, mut summary) = (Table::new(grouped), Summary::default());
    if !json {
        print_line(table.header())?;
    }
    for (index, scenario) in chosen.iter().enumerate() {
        if stop.load(Ordering::Relaxed) {
            let remaining = chosen[index..].iter().map(|scenario| scenario.name()).collect();
            outputs.results.report_not_run(remaining)?;
            code = worse(code, exit::UNKNOWN);
            unmatched.clear();
            break;
        }
        if let Some(heading) = summary.heading(scenario.shape().expected).filter(|_| grouped) {
            print_line(wrap(heading))?;
        }
        let budget = budget(*scenario, arguments, engine);
        let root = arguments.repro_root(*scenario);
        let drafts = Drafts::for_campaign(&root, &scenario.name(), &budget)
            .despite_stale(scenario.erased())
            .despite_unfocused(scenario.erased(), &budget);
        let expected = arguments.mutant.is_some() || scenario.shape().expected != Expected::Holds;
        let live_drafts = Some(&drafts).filter(|_| named || !expected);
        let (mut report, share, rerun) = match arguments.seed {
            Some(seed) => {
                let rerun = scenario.rerun(seed, &budget).map_err(Failure::usage)?;
                (rerun.report, None, Some((rerun.exhibit, rerun.story)))
            }
            None => {
                let (report, share) =
                    run_campaign(*scenario, arguments, &budget, stop, live_drafts);
                (report, share, None)
            }
        };
        let is_complete = share.is_none();
        let missed = report.not_exercised(budget.expected_faults(&scenario.shape()));
        let focus = arguments.focus(*scenario).filter(|_| arguments.seed.is_none());
        let details = focus.map(|focus| settle_focus(focus, &mut report)).unwrap_or_default()
            + &text::details(&report, arguments.seeds)
            + &text::not_exercised(&report, missed);
        outputs.results.write_line(&match share {
            Some(share) => {
                ScenarioResult { scenario: scenario.name(), share }.to_line(&arguments.to_words())
            }
            None => json::report_json(&report, focus, missed),
        })?;
        if !json {
            print_line(if is_complete {
                table.row(&report, missed)
            } else {
                table.shard_row(&report, missed)
            })?;
        }
        if let Some(broken) = &report.broken {
            drafts.clear();
            return Err(campaign_error(&report, broken));
        }
        if let Some((None, story)) = rerun.as_ref().filter(|_| named && !json) {
            print_line(format!("\n{}", story.join("\n")))?;
        }
        outputs.cases.push(junit::Case {
            name: scenario.name(),
            problem: (exit_code(&report, named) != exit::HOLDS).then(|| report.verdict()),
            output: String::new(),
            time: report.elapsed,
        });
        let case = rerun.and_then(|(case, _)| case).filter(|_| !arguments.shrink);
        let found = Found { report: &report, budget: &budget, drafts: &drafts, case };
        let saved = report_failures(*scenario, found, arguments, stop, outputs)?;

        // The statistics follow the failures, which matter more to a reader.
        let gap = if report.findings.is_empty() { "" } else { "\n" };
        if !json && is_complete && (named || !is_expected(&report)) {
            print_line(wrap(&format!("{gap}{details}")))?;
        }
        if let Some(case) = outputs.cases.last_mut() {
            case.output += &details;
        }
        let totals = engine.as_ref().map(|engine| engine.totals()).unwrap_or_default();
        if !json && !totals.is_empty() {
            print_line(wrap(&text::totals(&totals)))?;
        }

        if report.verdict().holds() && arguments.mutant.is_none() {
            repros::warn_about_open(*scenario, engine);
        }
        summary.is_focused |= focus.is_some();
        summary.add(scenario.shape().expected, &report, saved.as_deref());
        if let Some(pages) = &mut outputs.pages {
            pages.add_scenario(&report);
        }
        unmatched.retain(|one| {
            !report.known.iter().any(|f| signature::matches_pattern(&f.anomaly, one))
        });
        code = worse(
            code,
            if is_complete { exit_code(&report, named) } else { shard_exit_code(&report, named) },
        );
    }
    if grouped {
        print_line(summary.text())?;
    }
    for signature in unmatched {
        note!("tribunal: no case failed with {signature:?}, which --except names");
    }
    Ok(code)
}

/// Takes the failures outside the focus out of the report, and describes them and the focus. If no
/// failure is within the focus, the first other one counts, so that the scenario does not hold.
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

/// Converts a campaign that could not run reliably into the command's error.
fn campaign_error(report: &Report, broken: &Broken) -> Failure {
    let code = match broken {
        Broken::Nondeterminism { .. } => exit::NONDETERMINISM,
        Broken::File { .. } => exit::USAGE,
    };
    Failure { code, message: format!("{}: {}", report.scenario, broken) }
}

/// Refuses a strategy that other flags would override.
fn check_strategy(arguments: &Arguments) -> Result<(), Failure> {
    let is_limited = arguments.max_faults.is_some() || arguments.max_calls.is_some();
    let message = match arguments.strategy {
        None | Some(Strategy::Random) => return Ok(()),
        _ if is_limited => "--max-faults and --max-calls run only random cases",
        _ if matches!(arguments.seed, Some(SeedToken::Seed(_))) => "--seed selects its own case",
        Some(Strategy::Sweep) if arguments.engine.as_deref().is_some_and(engines::is_non_heap) => {
            "a sweep needs the heap engine"
        }
        _ => return Ok(()),
    };
    Err(Failure::usage(format!("{message}: omit --strategy")))
}

fn budget(scenario: &dyn AnyScenario, arguments: &Arguments, engine: On<'_>) -> Budget {
    let expects_failure =
        arguments.mutant.is_some() || scenario.shape().expected == Expected::Violated;
    let budget = Budget {
        seeds: arguments.seeds.unwrap_or(test_runner::overrides::UNLIMITED),
        time: arguments.budget,
        only: None,
        campaign: arguments.campaign.map(|campaign| campaign.0),
        narrow: CaseOptions {
            faults: arguments.faults,
            max_faults: arguments.max_faults,
            max_calls: arguments.max_calls,
            mutant: arguments.mutant.clone(),
            engine: engine.cloned(),
            ..CaseOptions::default()
        },
        jobs: arguments.jobs,
        first: arguments.first || expects_failure,
        strategy: arguments.strategy.unwrap_or_default(),
        except: arguments.except.clone(),
    };
    match arguments.focus(scenario) {
        // A seed gives the case that it gave in the search, but any failure counts.
        Some(focus) if arguments.seed.is_some() => {
            Budget { except: Vec::new(), ..budget.focused(focus) }
        }
        Some(focus) => budget.focused(focus),
        None => budget,
    }
}

/// Runs a campaign or one shard of it, or merges the shards' results. For a shard, also returns its
/// partial result, the `Share`.
fn run_campaign(
    scenario: &dyn AnyScenario,
    arguments: &Arguments,
    budget: &Budget,
    stop: &AtomicBool,
    drafts: Option<&Drafts>,
) -> (Report, Option<Share>) {
    let shard_results = arguments.shard_results.as_ref();
    if let Some(report) =
        shard_results.and_then(|shard_results| shard_results.report(scenario, budget))
    {
        return (report, None);
    }
    let seeds = arguments.shard.map_or(budget.seeds, |shard| budget.seeds / u64::from(shard.of()));
    progress::track_campaign(&scenario.name(), seeds, stop, drafts, |progress| {
        match arguments.shard {
            None => (scenario.explore(budget, progress), None),
            Some(shard) => {
                let (share, report) = explorer::explore_shard(scenario, budget, shard, progress);
                (report, Some(share))
            }
        }
    })
}

/// A campaign's findings, and the context needed to shrink and save them.
struct Found<'a> {
    report: &'a Report,
    budget: &'a Budget,
    drafts: &'a Drafts,
    /// With `--seed`, the failure of that one run. It is kept so that the case does not run again.
    case: Option<Counterexample>,
}

/// Adds `--no-focus` to the flags that rerun a failure, if they have only its seed.
fn without_focus(case: Counterexample) -> Counterexample {
    let Some(SeedToken::Seed(seed)) = case.token() else { return case };
    let origin = |rest| format!("\norigin = \"--seed {seed}{rest}\"");
    Counterexample { repro: case.repro.replacen(&origin(""), &origin(" --no-focus"), 1), ..case }
}

/// Saves one case for each signature, and shrinks and prints the first few. Returns the first file.
fn report_failures(
    scenario: &dyn AnyScenario,
    Found { report, budget, drafts, mut case }: Found<'_>,
    arguments: &Arguments,
    stop: &AtomicBool,
    outputs: &mut Outputs<'_>,
) -> Result<Option<PathBuf>, Failure> {
    let mut first = None;
    let (named, json) = (!arguments.scenarios.is_empty(), arguments.output.json);
    let subject = &OnEngine { scenario, narrow: budget.narrow.clone() };
    let failures = Failures { subject, budget, report };
    let mut explain = |finding: &_| match case.take() {
        Some(case) => Ok(Some(case)),
        None if arguments.output.no_shrink => failures.explain(finding, None),
        None => {
            let effort = &Effort::default();
            let shrink = || failures.explain(finding, Some(effort));
            progress::track_shrinking(&report.scenario, stop, effort, shrink)
        }
    };
    let is_lifted = scenario.erased().focus().is_some() && arguments.focus(scenario).is_none();
    let adjust = |case| if is_lifted { without_focus(case) } else { case };
    let prepare = |finding: &_| explain(finding).map(|case| case.map(adjust));
    for (Finding { seed, anomaly, .. }, failure) in failures.save_each(drafts, prepare) {
        let SavedFailure { case, path: saved, is_minor } = match failure {
            Ok(Some(failure)) => failure,
            Ok(None) if json => continue,
            Ok(None) => {
                print_line(format!(
                    "  seed {seed} failed once, but not on a second run: {anomaly}"
                ))?;
                continue;
            }
            Err(broken) => {
                drafts.clear();
                return Err(campaign_error(report, &broken));
            }
        };
        outputs.results.write_line(&json::failure_json(&case, saved.as_deref().ok(), None))?;
        if let Some(last) = outputs.cases.last_mut().filter(|_| !is_minor) {
            last.output += &format!("{}\n", text::failure(&case, saved.as_deref().ok(), None));
        }
        // A page that cannot be written is reported at the end, and does not stop the run.
        if let Some(pages) = &mut outputs.pages
            && !is_minor
            && let Err(error) = pages.add_failure(scenario, &case, saved.as_deref().ok())
        {
            outputs.results.defer_error(error);
        }
        if !json && (named || !is_expected(report)) {
            print_line("")?;
            print_line(match is_minor {
                true => text::short_failure(&case, saved.as_deref().ok()),
                false => text::failure(&case, saved.as_deref().ok(), None),
            })?;
        }
        // Print the repro's text if saving failed, or if the file will be lost with the CI machine.
        let lost = saved.is_err() || repro::in_ci() && !is_expected(report);
        if !json && lost {
            print_line(&case.repro)?;
        }
        match saved {
            Ok(path) => first = first.or(Some(path)),
            Err(error) => outputs.results.defer_error(error.into()),
        }
    }
    drafts.clear();
    Ok(first)
}
