//! `tribunal explore FILE::TEST`: searches a service or a store, in its package's test program.

use super::Arguments;
use crate::commands::values::fault_list;
use crate::exit::{self, Failure, worse};
use crate::resolve::scenarios::{Registry, find};
use crate::resolve::{repros, tests};
use crate::terminal::{paste, progress};
use explorer::subject::Error;
use explorer::unclaimed;
use process_pool::test_program::Search;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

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
pub(super) fn run(package: &Path, arguments: &Arguments) -> Result<u8, Failure> {
    let search = settings(arguments)?;
    let find = |name: &String| {
        let missing = format!("{}: no #[tribunal::test] is called {name:?}", package.display());
        tests::build(package, name, &[], Failure::usage(missing))
    };
    let tests: Vec<_> = arguments.scenarios.iter().map(find).collect::<Result<_, _>>()?;
    let stop = progress::stop_on_interrupt()?;

    arguments.output.during(|results| {
        let mut code = exit::HOLDS;
        for (index, mut test) in tests.into_iter().enumerate() {
            let rerun =
                |faults| paste::line(&["explore", &test.name, "--faults", &fault_list(faults)]);
            let search = Search { rerun: arguments.faults.map(rerun), ..search.clone() };
            test.outputs = results.outputs(search.repros.as_deref());

            let searched = results.record(&test.name, |_| match stop.load(Ordering::Relaxed) {
                true => Err(Error::Interrupted),
                false => test.search(search, &stop),
            });
            if let Err(Error::Interrupted) = searched {
                results.report_not_run(arguments.scenarios[index..].to_vec())?;
                return Ok(worse(code, exit::UNKNOWN));
            }
            let searched = searched?;
            results.report(&searched, None)?;
            code = worse(code, exit::of_test(&searched));
        }
        Ok(code)
    })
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
