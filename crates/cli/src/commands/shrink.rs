//! `tribunal shrink`: makes a saved case smaller.

use super::replay::report_no_failure;
use super::values;
use crate::exit::{self, Failure};
use crate::report::failure;
use crate::resolve::cases::Opened;
use crate::resolve::scenarios::Registry;
use crate::resolve::{cases, repros, tests};
use crate::terminal::print::print_line;
use crate::terminal::progress;
use clap::Args;
use explorer::field;
use explorer::page::Inside;
use explorer::page::folder::Folder;
use explorer::{Counterexample, Effort, Replayed, Status, repro};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Make a saved case smaller and save the result beside it
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal shrink 4f1c\n  tribunal shrink --refit 4f1c")]
pub(crate) struct Arguments {
    /// A saved case: its path, or a prefix of its file name
    repro: String,
    /// First repair a case that has drifted, after a change to your code or an upgrade
    #[arg(long)]
    refit: bool,
    /// The time limit, such as 30s or 5m
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = values::duration)]
    budget: Duration,
    /// Print a test that runs the result
    #[arg(long)]
    emit_test: bool,
    /// Where the result is saved [default: beside the case, in CI target/tribunal/repros]
    #[arg(long, value_name = "DIR")]
    repros: Option<PathBuf>,
}

pub(crate) fn run(registry: &Registry, arguments: &Arguments) -> Result<u8, Failure> {
    let mut case = cases::open(registry, &arguments.repro)?;
    let runs_once = false;
    let replay = case.reproduce(runs_once)?;

    if arguments.refit {
        if let Some(code) = refit(&mut case, replay.status, arguments)? {
            return Ok(code);
        }
    } else if !replay.outcome.verdict.is_violated() {
        return report_no_failure(&replay, &case.saved.path, "shrink");
    }

    let effort = Effort { time: arguments.budget, ..Effort::default() };
    let stop = progress::stop_on_interrupt()?;
    let shrink = || case.cases.shrink(&case.saved, &effort);
    let shrunk = progress::track_shrinking(&case.header.case.scenario, &stop, &effort, shrink)?;
    let Some(counterexample) = shrunk else {
        print_line(field!("shrink", "the case failed once, but not when it ran again"))?;
        return Ok(exit::UNKNOWN);
    };

    save_and_report(&case, replay.status, &counterexample, arguments)?;
    Ok(exit::VIOLATED)
}

/// Replaces the text of a case by a refitted one. Returns the command's exit code, unless that case
/// fails and so can be shrunk.
fn refit(
    case: &mut Opened<'_>,
    status: Status,
    arguments: &Arguments,
) -> Result<Option<u8>, Failure> {
    case.saved.text = case.cases.refit(&case.saved)?;
    let runs_once = false;
    let refitted = case.replay(runs_once)?;

    let path = &case.saved.path;
    let is_open = status == Status::Open;
    match &refitted.replayed {
        Replayed::Reproduces => Ok(None),
        // Any change can make a service pass, and then only this file still has its bug.
        Replayed::Passes if is_open && tests::is_service_engine(case.header.engine.as_deref()) => {
            let shown = path.display();
            print_line(field!("refit", "no similar case fails, so {shown} is unchanged"))?;
            suggest_marking(path)?;
            Ok(Some(exit::HOLDS))
        }
        Replayed::Passes => {
            save_refitted(case, arguments)?;
            Ok(Some(exit::HOLDS))
        }
        Replayed::Drifted(why) => {
            print_line(field!("refit", "no similar case restores it: {why}"))?;
            if is_open && refitted.outcome.verdict.holds() {
                suggest_marking(path)?;
            }
            Ok(Some(exit::UNKNOWN))
        }
    }
}

/// Returns the directory for the results, unless they belong beside the case.
fn other_directory(
    case: &Opened<'_>,
    mutant: Option<&str>,
    arguments: &Arguments,
) -> Option<PathBuf> {
    let root = arguments.repros.as_deref();
    let saved = &case.header.case;
    (root.is_some() || repro::in_ci())
        .then(|| repro::folder(&repros::root(root), &saved.scenario, mutant))
}

/// Saves a shrunk case, and prints its failure and what to do next. `status` is the original's.
fn save_and_report(
    case: &Opened<'_>,
    status: Status,
    counterexample: &Counterexample,
    arguments: &Arguments,
) -> Result<(), Failure> {
    let original = &case.saved.path;
    let beside = || original.parent().unwrap_or(Path::new("")).to_owned();
    let directory =
        other_directory(case, counterexample.mutant.as_deref(), arguments).unwrap_or_else(beside);
    let saved = repro::save(&directory, &counterexample.repro);

    let file = saved.as_deref().ok();
    let described = failure::describe(counterexample, file, case.system.as_deref());
    print_line(described.with_commands(&failure::commands(file)))?;
    if saved.is_err() {
        print_line(&counterexample.repro)?;
    }

    let saved = saved?;
    if saved != *original && saved.parent() == original.parent() && status == Status::Open {
        print_line(field!("note", "{} is the same failure: delete it", original.display()))?;
    }
    let again = repros::command(&["replay"], &saved);
    case.print_folder(|root| Folder::of_failure(counterexample, &Inside::default(), &again, root))?;

    if arguments.emit_test && tests::is_test_engine(case.header.engine.as_deref()) {
        let name = &counterexample.scenario;
        print_line(field!("test", "none is needed: {name} replays its cases in tests/repros"))?;
    } else if arguments.emit_test {
        print_line(test_source(&saved))?;
    }
    Ok(())
}

/// Prints what to do with an open case that passes even after a refit.
fn suggest_marking(path: &Path) -> Result<(), Failure> {
    let mark = repros::command(&["mark-fixed"], path);
    print_line(field!("note", "if you have fixed its bug, run {mark}"))
}

/// Saves a refitted case that passes. It replaces the drifted file, except in CI or with
/// `--repros`.
fn save_refitted(case: &Opened<'_>, arguments: &Arguments) -> Result<(), Failure> {
    let mutant = None;
    let saved = match other_directory(case, mutant, arguments) {
        Some(directory) => repro::save(&directory, &case.saved.text)?,
        None => repro::write(&case.saved.path, &case.saved.text)?,
    };
    print_line(field!("refit", "every placed fault finds its event, and the case passes"))?;
    print_line(field!("saved", "{}", saved.display()))?;
    print_line(failure::command("replay", &saved))
}

/// Returns the source of a test that replays `saved`.
fn test_source(saved: &Path) -> String {
    let stem = saved.file_stem().unwrap_or_default().to_string_lossy();
    let id = stem.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let path = saved.to_string_lossy();
    format!("\n#[test]\nfn repro_{id}() {{\n    tribunal::replay(&MyScenario, {path:?});\n}}\n")
}

#[test]
fn an_emitted_test_quotes_any_path() {
    let source = test_source(Path::new(r#"my "cases"/lost-write.2.toml"#));
    assert!(source.contains("fn repro_lost_write_2()"), "{source}");
    assert!(source.contains(r#"(&MyScenario, "my \"cases\"/lost-write.2.toml");"#), "{source}");
}
