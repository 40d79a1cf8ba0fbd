//! `tribunal explore FILE::TEST`: searches a service or a store, in its package's test program.

use super::Arguments;
use crate::commands::values::fault_list;
use crate::exit::{self, Failure, worse};
use crate::report::results::Results;
use crate::report::{junit, searched};
use crate::resolve::scenarios::{Registry, find};
use crate::resolve::{repros, tests};
use crate::terminal::{paste, progress};
use explorer::subject::Error;
use explorer::unclaimed;
use process_pool::test_program::{Search, TestProgram};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Instant;

/// Returns the current package if the user has named only its tests: each name has the form
/// `FILE::TEST`, the package has that test program, and no scenario has that name.
pub(super) fn package(registry: &Registry, arguments: &Arguments) -> Option<PathBuf> {
    let package = tests::package_of(Path::new("."))?;
    let is_test = |name: &String| {
        let program = name.split_once("::").filter(|_| find(registry, name).is_err());
        program.is_some_and(|(program, _)| unclaimed::has_test_program(&package, program))
    };
    (!arguments.scenarios.is_empty() && arguments.scenarios.iter().all(is_test)).then_some(package)
}

/// Extends the error for an unknown scenario with the reason why the name is not a test either.
pub(super) fn with_hint(unknown: Failure, name: &str) -> Failure {
    let package = tests::package_of(Path::new("."));
    let Some((file, _)) = name.split_once("::") else {
        let hint = package.map_or("", |_| ". Name a #[tribunal::test] as FILE::TEST");
        return Failure::usage(unknown.message + hint);
    };
    let hint = match package {
        None => "run this in its package".to_owned(),
        Some(package) if unclaimed::has_test_program(&package, file) => {
            "name only tests, each as FILE::TEST".to_owned()
        }
        Some(package) => format!("{} has no tests/{file}.rs", package.display()),
    };
    Failure::usage(format!("{}. If you mean a #[tribunal::test], {hint}", unknown.message))
}

/// Builds and searches each named test, and returns the worst exit code.
#[expect(clippy::disallowed_methods, reason = "JUnit's format requires the elapsed time")]
pub(super) fn run(package: &Path, arguments: &Arguments) -> Result<u8, Failure> {
    let search = settings(arguments)?;
    let find = |name: &String| {
        let missing = format!("{}: no #[tribunal::test] is called {name:?}", package.display());
        tests::build(package, name, &[], Failure::usage(missing))
    };
    let tests: Vec<_> = arguments.scenarios.iter().map(find).collect::<Result<_, _>>()?;
    let mut results = Results::open(arguments.output.json, arguments.output.out.as_deref())?;
    let stop = progress::stop_on_interrupt()?;
    let mut code = exit::HOLDS;
    let mut cases = Vec::new();
    for (index, test) in tests.iter().enumerate() {
        let started = Instant::now();
        let rerun = arguments
            .faults
            .map(|faults| paste::line(&["explore", &test.name, "--faults", &fault_list(faults)]));
        let test =
            TestProgram { outputs: results.outputs(search.repros.as_deref()), ..test.clone() };
        let searched = match stop.load(Ordering::Relaxed) {
            true => Err(Error::Interrupted),
            false => test.search(Search { rerun, ..search.clone() }, &stop),
        };
        let result = searched.as_ref().map_err(Error::to_string);
        cases.push(junit::Case::of_test(&test.name, result, started.elapsed()));
        let written = junit::write(arguments.output.junit.as_deref(), &cases);
        written.unwrap_or_else(|error| results.defer_error(error));
        if let Err(Error::Interrupted) = searched {
            results.report_not_run(arguments.scenarios[index..].to_vec())?;
            code = worse(code, exit::UNKNOWN);
            break;
        }
        code =
            worse(code, searched::report(&searched?, &mut results, arguments.output.json, None)?);
    }
    results.close().map(|()| code)
}

/// Converts the flags, and refuses those that a test sets in its source.
fn settings(arguments: &Arguments) -> Result<Search, Failure> {
    let Arguments { output, .. } = arguments;
    let unsupported = [
        ("--shrink", arguments.shrink),
        ("--max-calls", arguments.max_calls.is_some()),
        ("--max-faults", arguments.max_faults.is_some()),
        ("--engine", arguments.engine.is_some()),
        ("--mutant", arguments.mutant.is_some()),
        ("--strategy", arguments.strategy.is_some()),
        ("--shard", arguments.shard.is_some()),
        ("--report", output.report.is_some()),
    ];
    if let Some((flag, _)) = unsupported.iter().find(|(_, is_given)| *is_given) {
        return Err(Failure::usage(format!("{flag} is not available for a service or a store")));
    }
    Ok(Search {
        seeds: arguments.seeds,
        time: arguments.budget,
        seed: arguments.seed.map(|seed| seed.to_string()),
        campaign: arguments.campaign.map(|campaign| campaign.0),
        jobs: arguments.jobs,
        first: arguments.first,
        no_shrink: output.no_shrink,
        repros: output.repros.as_deref().map(repros::for_test).transpose()?,
        faults: arguments.faults,
        except: arguments.except.clone(),
        ..Search::default()
    })
}
