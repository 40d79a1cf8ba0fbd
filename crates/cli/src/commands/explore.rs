//! `tribunal explore`: checks the arguments, and opens and closes the outputs of a search.
//!
//! `searches` prints the table, with a search of `test_runner` for each scenario. `test` handles
//! the names of a package's Rust tests.

mod arguments;
mod searches;
mod test;

use crate::exit::{self, Failure};
use crate::report::html::Pages;
use crate::report::shards::{ScenarioResult, Shards};
use crate::resolve::scenarios::{Registry, find};
use crate::resolve::{engines, repros, systems};
use crate::terminal::print::{note, print_line};
use crate::terminal::{paste, progress};
use arguments::RecordedArguments;
pub(crate) use arguments::{Arguments, Output};
use clap::Parser as _;
use explorer::any::On;
use explorer::{
    AnyScenario, Broken, Budget, CaseOptions, Expected, Report, SeedToken, Strategy, field,
};
use html_report::hints::suggestion;
use node::MutationKind;
use searches::Searches;
use std::path::Path;
use std::sync::Arc;
use world::{Faults, Mutant};

/// The default number of cases per scenario.
const DEFAULT_SEEDS: u64 = 20_000;
/// The default number of cases for all scenarios together: about a minute's work.
const ALL_SEEDS: u64 = 200_000;

/// Reports the shards' results, as if one machine had run the search.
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

/// Runs the command, and returns its exit code.
pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    if let Some(package) = test::package(registry, arguments) {
        return test::run(&package, arguments);
    }
    point_to_test(arguments)?;

    let mut chosen = select_scenarios(registry, arguments)?;
    check_arguments(&mut chosen, arguments)?;

    // With a time budget, the number of cases is unlimited.
    let seeds = match arguments.budget {
        Some(_) => None,
        None => Some(arguments.seeds.unwrap_or(default_seeds(&chosen))),
    };
    let arguments = &Arguments { seeds, ..arguments.clone() };

    let engine = arguments.engine.as_deref();
    engines::prepare(&chosen, arguments.mutant.as_ref(), engine)?;
    let only = if arguments.names_scenarios() { &chosen[..] } else { &[] };
    let engine = engines::open(engine, only)?;

    search(registry, &chosen, arguments, engine.as_ref())
}

/// Returns the scenarios that the user has named, or else all, with the known-bad ones last.
fn select_scenarios<'a>(
    registry: &'a Registry,
    arguments: &Arguments,
) -> Result<Vec<&'a dyn AnyScenario>, Failure> {
    if arguments.names_scenarios() {
        let find =
            |name: &String| find(registry, name).map_err(|error| test::with_hint(error, name));
        return arguments.scenarios.iter().map(find).collect();
    }

    let mut all: Vec<&dyn AnyScenario> = registry.iter().map(|scenario| &**scenario).collect();
    all.sort_by_key(|scenario| scenario.shape().expected == Expected::Violated);
    Ok(all)
}

/// Refuses flags that conflict with each other or with the scenarios, and drops the scenarios that
/// the engine cannot run.
fn check_arguments(
    chosen: &mut Vec<&dyn AnyScenario>,
    arguments: &Arguments,
) -> Result<(), Failure> {
    check_strategy(arguments)?;
    if let Some(faults) = arguments.faults
        && let Some(kind) = faults.only(Faults::SERVICE).iter().next()
    {
        return Err(Failure::usage(format!("only services and programs have the fault {kind}")));
    }

    let engine = arguments.engine.as_deref();
    if let Some(other) = engine.filter(|engine| engines::is_non_heap(engine)) {
        drop_synchronous(chosen, other, arguments.names_scenarios())?;
    }
    if chosen.is_empty() {
        return Err(Failure::usage("there is no scenario to explore"));
    }
    for scenario in chosen.iter() {
        check_mutant(*scenario, arguments.mutant.as_ref(), engine)?;
    }

    if let Some(shard_results) = &arguments.shard_results {
        shard_results.check(chosen)?;
    }
    if arguments.shard.is_some() && !arguments.output.json && arguments.output.out.is_none() {
        return Err(Failure::usage("a shard must save its result for `merge`: add --out FILE"));
    }
    Ok(())
}

/// Opens the outputs, runs the searches, and closes the outputs even after an error. Returns the
/// exit code.
fn search(
    registry: &Registry,
    chosen: &[&dyn AnyScenario],
    arguments: &Arguments,
    engine: On<'_>,
) -> Result<u8, Failure> {
    // Check the outputs now, so that a long search does not fail at its end.
    for scenario in chosen {
        repros::check_writable(&arguments.repro_root(*scenario))?;
    }
    let mut pages = arguments.output.report.as_deref().map(Pages::open).transpose()?;

    let stop = progress::stop_on_interrupt()?;
    if let Err(why) = explorer::logs::filter() {
        note!("{why}");
    }
    let code = arguments.output.during(|results| {
        let code = Searches::new(arguments, engine, &stop, results, pages.as_mut()).run(chosen);
        repros::warn_about_unclaimed(registry);
        code
    });
    let page = pages.map(Pages::close).transpose();

    // All outputs are closed by now, so an error can end the command.
    let code = code?;
    if let Some(page) = page?
        && !arguments.output.json
    {
        print_line(field!("report", "{}", page.display()))?;
    }
    Ok(code)
}

/// Suggests `tribunal test` if the user searches the whole catalog in a directory that has a
/// `tribunal.toml`.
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

/// Converts a search that could not run reliably into the command's error.
fn search_error(report: &Report, broken: &Broken) -> Failure {
    let code = match broken {
        Broken::Nondeterminism { .. } => exit::NONDETERMINISM,
        Broken::File { .. } => exit::USAGE,
    };
    Failure { code, message: format!("{}: {}", report.scenario, broken) }
}

/// Returns the limits and the options of a scenario's search.
fn budget(scenario: &dyn AnyScenario, arguments: &Arguments, engine: On<'_>) -> Budget {
    let expects_failure =
        arguments.mutant.is_some() || scenario.shape().expected == Expected::Violated;
    Budget {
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
    }
}
