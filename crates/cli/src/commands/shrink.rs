//! `tribunal shrink`: makes a saved case smaller.

use super::replay::report_no_failure;
use super::values;
use crate::exit::{self, Failure};
use crate::report::failure;
use crate::resolve::scenarios::Registry;
use crate::resolve::{cases, repros, tests};
use crate::terminal::print::print_line;
use crate::terminal::progress;
use clap::Args;
use explorer::field;
use explorer::page::Inside;
use explorer::page::folder::Folder;
use explorer::{Effort, Replayed, Status, repro};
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
    let path = case.saved.path.clone();
    let parent = path.parent().unwrap_or(Path::new(""));
    let replay = case.reproduce(false)?;
    if !arguments.refit && !replay.outcome.verdict.is_violated() {
        return report_no_failure(&replay, &path, "shrink");
    }
    if arguments.refit {
        let is_service = case.header.engine.as_deref() == Some("service");
        case.saved.text = case.cases.refit(&case.saved)?;
        let refitted = case.replay(false)?;
        match &refitted.replayed {
            Replayed::Reproduces => {}
            // Any change can make a service pass, and then only this file still has its bug.
            Replayed::Passes if replay.status == Status::Open && is_service => {
                let shown = path.display();
                print_line(field!("refit", "no similar case fails, so {shown} is unchanged"))?;
                suggest_marking(&path)?;
                return Ok(exit::HOLDS);
            }
            Replayed::Passes => return save_refitted(&path, &case.saved.text, arguments),
            Replayed::Drifted(why) => {
                print_line(field!("refit", "no similar case restores it: {why}"))?;
                if replay.status == Status::Open && refitted.outcome.verdict.holds() {
                    suggest_marking(&path)?;
                }
                return Ok(exit::UNKNOWN);
            }
        }
    }
    let effort = Effort { time: arguments.budget, ..Effort::default() };
    let stop = progress::stop_on_interrupt()?;
    let counterexample =
        progress::track_shrinking(&case.header.case.scenario, &stop, &effort, || {
            case.cases.shrink(&case.saved, &effort)
        })?;
    let Some(counterexample) = counterexample else {
        print_line(field!("shrink", "the case failed once, but not when it ran again"))?;
        return Ok(exit::UNKNOWN);
    };
    let directory = match arguments.repros.as_deref() {
        None if !repro::in_ci() => parent.to_owned(),
        root => repro::folder(
            &repros::root(root),
            &counterexample.scenario,
            counterexample.mutant.as_deref(),
        ),
    };
    let saved = repro::save(&directory, &counterexample.repro);
    let file = saved.as_deref().ok();
    let described = failure::describe(&counterexample, file, case.system.as_deref());
    print_line(described.with_commands(&failure::commands(file)))?;
    if saved.is_err() {
        print_line(&counterexample.repro)?;
    }
    let saved = saved?;
    if saved != path && saved.parent() == path.parent() && replay.status == Status::Open {
        print_line(field!("note", "{} is the same failure: delete it", path.display()))?;
    }
    let again = repros::command(&["replay"], &saved);
    case.print_folder(|root| {
        Folder::of_failure(&counterexample, &Inside::default(), &again, root)
    })?;
    if arguments.emit_test && tests::is_test_engine(case.header.engine.as_deref()) {
        let name = &counterexample.scenario;
        print_line(field!("test", "none is needed: {name} replays its cases in tests/repros"))?;
    } else if arguments.emit_test {
        print_line(test_source(&saved))?;
    }
    Ok(exit::VIOLATED)
}

/// Prints what to do with an open case that passes even after a refit.
fn suggest_marking(path: &Path) -> Result<(), Failure> {
    let mark = repros::command(&["mark-fixed"], path);
    print_line(field!("note", "if you have fixed its bug, run {mark}"))
}

/// Saves a refitted case that passes. It replaces the drifted file, except in CI or with
/// `--repros`.
fn save_refitted(path: &Path, text: &str, arguments: &Arguments) -> Result<u8, Failure> {
    let saved = match &arguments.repros {
        None if !repro::in_ci() => repro::write(path, text)?,
        root => repro::save(&repros::root(root.as_deref()), text)?,
    };
    print_line(field!("refit", "every placed fault finds its event, and the case passes"))?;
    print_line(field!("saved", "{}", saved.display()))?;
    print_line(failure::command("replay", &saved))?;
    Ok(exit::HOLDS)
}

/// Returns the source of a test that replays `saved`.
fn test_source(saved: &Path) -> String {
    let id = saved.file_stem().unwrap_or_default().to_string_lossy().replace('-', "_");
    let path = saved.display();
    format!(
        "\n#[test]\nfn repro_{id}() {{\n    \
         tribunal::replay(&MyScenario, \"{path}\");\n}}\n"
    )
}
