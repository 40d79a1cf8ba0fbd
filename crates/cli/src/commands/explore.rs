//! `tribunal explore`: searches for the seed that breaks a scenario.

mod arguments;

use crate::exit::{self, Failure};
use crate::report::html::Pages;
use crate::report::results::Results;
use crate::report::shards::{self, Shares};
use crate::report::text::{self, Table, is_expected};
use crate::report::{json, summary::Summary};
use crate::resolve::scenarios::{Registry, find};
use crate::resolve::{engines, repros};
use crate::terminal::print::say;
use crate::terminal::suggest::suggestion;
use crate::terminal::width::fit;
use crate::terminal::{paste, progress};
use arguments::Asked;
pub(crate) use arguments::{Arguments, Output};
use clap::Parser as _;
use explorer::any::On;
use explorer::{
    AnyScenario, Broken, Budget, Drafts, Effort, Expected, Narrow, Report, Share, Strategy,
    Verdict, repro,
};
use node::MutationKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use world::Mutant;

/// Cases of a scenario when nothing is said.
const DEFAULT_SEEDS: u64 = 20_000;
/// The default number of cases for all scenarios together: about a minute's work.
const ALL_SEEDS: u64 = 200_000;

/// Reports the shards' results, as if one machine had run the campaign.
pub(crate) fn merged(registry: &Registry, shares: Shares, output: Output) -> Result<u8, Failure> {
    let Asked { arguments } = Asked::try_parse_from(shares.asked()).map_err(|_| {
        Failure::bad_input(format!(
            "the shards record arguments that explore does not accept: {:?}",
            shares.asked()
        ))
    })?;
    run(registry, &Arguments { shares: Some(Arc::new(shares)), output, ..arguments })
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let mut chosen: Vec<&dyn AnyScenario> = if arguments.scenarios.is_empty() {
        registry.iter().map(|scenario| &**scenario).collect()
    } else {
        arguments.scenarios.iter().map(|name| find(registry, name)).collect::<Result<_, _>>()?
    };
    if arguments.scenarios.is_empty() {
        chosen.sort_by_key(|scenario| scenario.shape().expected == Expected::Violated);
    }
    let engine = arguments.engine.as_deref();
    let narrowed = arguments.max_faults.is_some()
        || arguments.seed.is_some()
        || engine.is_some_and(engines::is_another);
    if narrowed && arguments.strategy.is_some_and(|strategy| strategy != Strategy::Random) {
        let message = "--engine, --max-faults and --seed run only random cases: omit --strategy";
        return Err(Failure::usage(message));
    }
    if let Some(other) = engine.filter(|engine| engines::is_another(engine)) {
        leave_out_bounded(&mut chosen, other, !arguments.scenarios.is_empty())?;
    }
    for scenario in &chosen {
        planted(*scenario, arguments.mutant.as_ref(), engine)?;
    }
    if let Some(shares) = &arguments.shares {
        shares.check(&chosen)?;
    }
    let Output { json, out, report, .. } = &arguments.output;
    if arguments.shard.is_some() && !json && out.is_none() {
        let message = "a shard must save its result for `merge`: add --out FILE";
        return Err(Failure::usage(message));
    }
    // Unless time decides.
    let seeds = arguments.budget.is_none().then(|| arguments.seeds.unwrap_or(enough(&chosen)));
    let arguments = &Arguments { seeds, ..arguments.clone() };
    engines::prepare(&chosen, arguments.mutant.as_ref(), engine)?;
    let only = if arguments.scenarios.is_empty() { &[][..] } else { &chosen };
    let engine = engines::named(engine, only)?;
    // What cannot be written at the end should be known at the start.
    repros::writable(&arguments.root())?;
    let mut results = Results::open(*json, out.as_deref())?;
    let mut pages = report.as_deref().map(Pages::open).transpose()?;
    let stop = progress::stop_on_interrupt()?;
    let mut written = Written { results: &mut results, pages: pages.as_mut() };
    let code = campaigns(&chosen, arguments, engine.as_ref(), &stop, &mut written);
    // Where nobody hears the results, no part of them takes the place of a whole file.
    let unheard = matches!(&code, Err(failure) if failure.code == exit::FILE);
    let closed = if unheard { Ok(()) } else { results.close() };
    let page = pages.map(Pages::close).transpose();
    let code = code?;
    closed?;
    if let Some(page) = page?.filter(|_| !json) {
        say(format!("  report   {}", page.display()))?;
    }
    Ok(code)
}

/// How many cases of each when nothing is said. An exhibit ends with its first few.
fn enough(chosen: &[&dyn AnyScenario]) -> u64 {
    let holding = chosen.iter().filter(|scenario| scenario.shape().expected == Expected::Holds);
    DEFAULT_SEEDS.min(ALL_SEEDS / holding.count().max(1) as u64)
}

/// What a campaign writes beside the repros.
struct Written<'a> {
    results: &'a mut Results,
    pages: Option<&'a mut Pages>,
}

/// A promise that rests on a bound for messages is put to the heap engine, which keeps one.
fn leave_out_bounded(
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
        eprintln!("{why}: left out");
    }
    Ok(())
}

/// Whether the bug is a generic one, or the scenario's own, which only the heap engine has.
fn planted(
    scenario: &dyn AnyScenario,
    mutant: Option<&Mutant>,
    engine: Option<&str>,
) -> Result<(), Failure> {
    let Some(Mutant::Own(asked)) = mutant else { return Ok(()) };
    if let Some(name) = engine.filter(|engine| engines::is_another(engine)) {
        return Err(Failure::usage(format!("{name} has no mutant {asked:?}: use the heap engine")));
    }
    let own = scenario.mutants().into_iter().map(|(id, _)| id);
    if own.clone().any(|id| id == asked) {
        return Ok(());
    }
    let all = own.chain(MutationKind::ALL.map(MutationKind::name));
    Err(Failure::usage(format!(
        "{} has no mutant {asked:?}{}; `{}` shows all",
        scenario.name(),
        suggestion(all, asked),
        paste::line(&["list"])
    )))
}

fn campaigns(
    chosen: &[&dyn AnyScenario],
    arguments: &Arguments,
    engine: On<'_>,
    stop: &AtomicBool,
    written: &mut Written<'_>,
) -> Result<u8, Failure> {
    let mut code = exit::HOLDS;
    let named = !arguments.scenarios.is_empty();
    let root = arguments.root();
    let mut unseen: Vec<&String> = arguments.except.iter().collect();
    let json = arguments.output.json;
    let grouped = !named && !json && arguments.shard.is_none() && arguments.mutant.is_none();
    let (table, mut summary) = (Table::fitting(grouped), Summary::default());
    if !json {
        say(table.head())?;
    }
    for (index, scenario) in chosen.iter().enumerate() {
        if stop.load(Ordering::Relaxed) {
            let left = chosen[index..].iter().map(|scenario| scenario.name()).collect();
            written.results.not_run(left)?;
            code = worse(code, exit::UNKNOWN);
            unseen.clear();
            break;
        }
        if let Some(heading) = summary.heading(scenario.shape().expected).filter(|_| grouped) {
            say(fit(heading))?;
        }
        let drafts = Drafts::new(&root, &scenario.name(), &narrow(arguments, engine));
        let expected = arguments.mutant.is_some() || scenario.shape().expected != Expected::Holds;
        let shown = Some(&drafts).filter(|_| named || !expected);
        let (report, share) = campaign(*scenario, arguments, engine, stop, shown);
        let is_whole = share.is_none();
        written.results.line(&match share {
            Some(share) => shards::line(&arguments.asked(), &scenario.name(), share),
            None => json::report_json(&report),
        })?;
        if !json {
            say(if is_whole { table.row(&report) } else { table.shard_row(&report) })?;
            if is_whole && (named || !is_expected(&report)) {
                say(fit(&text::details(&report, arguments.seeds)))?;
            }
        }
        let totals = engine.as_ref().map(|engine| engine.totals()).unwrap_or_default();
        if !json && !totals.is_empty() {
            say(fit(&text::totals(&totals)))?;
        }
        if let Some(broken) = &report.broken {
            return Err(unfit(&report, broken));
        }
        let saved = show_failures(*scenario, &report, arguments, engine, stop, &drafts, written)?;
        summary.add(scenario.shape().expected, &report, saved.as_deref());
        if let Some(pages) = &mut written.pages {
            pages.scenario(&report);
        }
        unseen.retain(|one| report.known.iter().all(|f| f.anomaly.signature() != **one));
        code = worse(code, if is_whole { judge(&report, named) } else { partly(&report, named) });
    }
    if grouped {
        say(summary.text())?;
    }
    for signature in unseen {
        eprintln!("tribunal: no case failed with {signature:?}, which --except names");
    }
    Ok(code)
}

/// Of two verdicts' codes the worse: a violation wins over not knowing.
fn worse(one: u8, other: u8) -> u8 {
    if one == exit::VIOLATED || other == exit::HOLDS { one } else { other }
}

/// With names, the verdicts themselves; without, whether each is the expected one.
fn judge(report: &Report, named: bool) -> u8 {
    match report.verdict() {
        _ if !named && is_expected(report) => exit::HOLDS,
        Verdict::Violated(_) => exit::VIOLATED,
        Verdict::Unknown(_) => exit::UNKNOWN,
        Verdict::Holds if named => exit::HOLDS,
        // An exhibit that was not found broken: the search has lost its sight.
        Verdict::Holds => exit::UNKNOWN,
    }
}

/// The same of a shard, which cannot show that something was never reached, or never found.
fn partly(report: &Report, named: bool) -> u8 {
    match report.verdict() {
        Verdict::Violated(_) if named || !is_expected(report) => exit::VIOLATED,
        _ if report.interrupted => exit::UNKNOWN,
        _ => exit::HOLDS,
    }
}

fn unfit(report: &Report, broken: &Broken) -> Failure {
    let code = match broken {
        Broken::Nondeterminism { .. } => exit::NONDETERMINISM,
        Broken::File { .. } => exit::USAGE,
    };
    Failure { code, message: format!("{}: {}", report.scenario, broken) }
}

fn narrow(arguments: &Arguments, engine: On<'_>) -> Narrow {
    Narrow {
        faults: arguments.faults,
        max_faults: arguments.max_faults,
        mutant: arguments.mutant.clone(),
        engine: engine.cloned(),
        ..Narrow::default()
    }
}

/// Runs a campaign, or a shard of it, which is for `merge`; or merges the shards' results.
fn campaign(
    scenario: &dyn AnyScenario,
    arguments: &Arguments,
    engine: On<'_>,
    stop: &AtomicBool,
    drafts: Option<&Drafts>,
) -> (Report, Option<Share>) {
    let found_at_once =
        arguments.mutant.is_some() || scenario.shape().expected == Expected::Violated;
    let budget = Budget {
        seeds: arguments.seeds.unwrap_or(u64::MAX / 64),
        time: arguments.budget,
        only: arguments.seed,
        campaign: arguments.campaign.map(|campaign| campaign.0),
        narrow: narrow(arguments, engine),
        jobs: arguments.jobs,
        first: arguments.first || found_at_once,
        strategy: arguments.strategy.unwrap_or(Strategy::Portfolio),
        except: arguments.except.clone(),
    };
    let shares = arguments.shares.as_ref();
    if let Some(report) = shares.and_then(|shares| shares.report(scenario, &budget)) {
        return (report, None);
    }
    let seeds = arguments.shard.map_or(budget.seeds, |shard| budget.seeds / u64::from(shard.of()));
    progress::campaign(&scenario.name(), seeds, stop, drafts, |progress| match arguments.shard {
        None => (scenario.explore(&budget, progress), None),
        Some(shard) => {
            let (share, report) = explorer::explore_shard(scenario, &budget, shard, progress);
            (report, Some(share))
        }
    })
}

/// Saves one case for each signature, and shrinks and prints the first few. Returns the first file.
fn show_failures(
    scenario: &dyn AnyScenario,
    report: &Report,
    arguments: &Arguments,
    engine: On<'_>,
    stop: &AtomicBool,
    drafts: &Drafts,
    written: &mut Written<'_>,
) -> Result<Option<PathBuf>, Failure> {
    let mut first = None;
    let named = !arguments.scenarios.is_empty();
    let (json, narrow) = (arguments.output.json, narrow(arguments, engine));
    for (nth, finding) in report.findings.iter().enumerate() {
        let brief = nth >= MOST_STORIES;
        let exhibit = match brief || arguments.output.no_shrink {
            true => scenario.exhibit_finding(finding, &narrow, None),
            false => {
                let effort = Effort::default();
                progress::shrinking(&report.scenario, stop, &effort, || {
                    scenario.exhibit_finding(finding, &narrow, Some(&effort))
                })
            }
        };
        let Some(exhibit) = exhibit else {
            if engine.is_some_and(|engine| !engine.is_deterministic()) {
                let (seed, anomaly) = (finding.seed, &finding.anomaly);
                if !json {
                    say(format!("  seed {seed} failed once, but not on a second run: {anomaly}"))?;
                }
                continue;
            }
            let event = format!("it failed ({}), but not on a second run", finding.anomaly);
            let seed = finding.seed;
            return Err(unfit(report, &Broken::Nondeterminism { seed, event }));
        };
        let saved = drafts.replace(&exhibit);
        written.results.line(&json::failure_json(&exhibit, saved.as_deref().ok()))?;
        // A page that cannot be written costs the page.
        if let Some(pages) = &mut written.pages
            && !brief
            && let Err(error) = pages.failure(scenario, &exhibit, saved.as_deref().ok())
        {
            written.results.failed(error);
        }
        if !json && (named || !is_expected(report)) {
            say("")?;
            let tell = if brief { text::further_failure } else { text::failure };
            say(tell(&exhibit, saved.as_deref().ok()))?;
        }
        // What a CI machine saves goes away with it, and what cannot be saved should not be lost.
        let lost = saved.is_err() || repro::in_ci() && !is_expected(report);
        if !json && lost {
            say(&exhibit.repro)?;
        }
        match saved {
            Ok(path) => first = first.or(Some(path)),
            Err(error) => written.results.failed(error.into()),
        }
    }
    drafts.clear();
    Ok(first)
}

/// Failures of one scenario that are shrunk and told: the rest may be their consequences.
const MOST_STORIES: usize = 5;
