//! `tribunal shrink`: makes a saved case smaller.

use super::values;
use crate::exit::{self, Failure};
use crate::report::text;
use crate::resolve::scenarios::Registry;
use crate::resolve::{engines, repros};
use crate::terminal::print::say;
use crate::terminal::progress;
use clap::Args;
use explorer::{Effort, Replayed, repro};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Make a saved case smaller and save the result beside it
#[derive(Args)]
#[command(after_help = "Examples:\n  tribunal shrink 4f1c\n  tribunal shrink --refit 4f1c")]
pub(crate) struct Arguments {
    /// A saved case: its path, or the first letters of its file name
    pub(crate) repro: String,
    /// First move faults whose events no longer happen, such as after a change of the protocol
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
    let path = repros::resolve(&arguments.repro)?;
    let mut text = repro::read(&path)?;
    let header = repro::header(&path, &text)?;
    let scenario = repros::scenario(registry, &header.case.scenario, &path)?;
    let engine = engines::for_case(scenario, &header, &text)?;
    let beside = path.parent().unwrap_or(Path::new(""));
    if arguments.refit {
        let again = scenario.refit(engine.as_ref(), &path, &text)?;
        let replay = scenario.replay_on(engine.as_ref(), &path, &again)?;
        match &replay.replayed {
            Replayed::Reproduces => text = again,
            Replayed::Passes => return placed(&path, &again, arguments),
            Replayed::Drifted(why) => {
                say(format!("  refit    moving the faults did not restore the case: {why}"))?;
                return Ok(exit::UNKNOWN);
            }
        }
    }
    let effort = Effort { time: arguments.budget, ..Effort::default() };
    let stop = progress::stop_on_interrupt()?;
    let exhibit = progress::shrinking(&header.case.scenario, &stop, &effort, || {
        scenario.shrink_with(engine.as_ref(), &path, &text, &effort)
    })?;
    let Some(exhibit) = exhibit else {
        say("  shrink   nothing to do: the case does not fail")?;
        return Ok(exit::HOLDS);
    };
    let folder = match &arguments.repros {
        Some(root) => repro::folder(root, &exhibit.scenario, exhibit.mutant.as_deref()),
        None if repro::in_ci() => {
            repro::folder(&repros::root(None), &exhibit.scenario, exhibit.mutant.as_deref())
        }
        None => beside.to_owned(),
    };
    let saved = repro::save(&folder, &exhibit.repro);
    say(text::failure(&exhibit, saved.as_deref().ok()))?;
    if saved.is_err() {
        say(&exhibit.repro)?;
    }
    let saved = saved?;
    if arguments.emit_test {
        say(test_of(&saved))?;
    }
    Ok(exit::VIOLATED)
}

/// Keeps a case that passes, as a fixed one must, and whose faults all strike again. It takes the
/// place of the one that had drifted; a CI machine never writes there.
fn placed(path: &Path, text: &str, arguments: &Arguments) -> Result<u8, Failure> {
    let saved = match &arguments.repros {
        None if !repro::in_ci() => repro::write(path, text)?,
        root => repro::save(&repros::root(root.as_deref()), text)?,
    };
    say("  refit    every placed fault finds its event, and the case passes")?;
    say(format!("  saved    {}", saved.display()))?;
    say(format!("  replay   {}", repros::command(&["replay"], &saved)))?;
    Ok(exit::HOLDS)
}

/// A test that runs a repro: for a user's own suite.
fn test_of(saved: &Path) -> String {
    let id = saved.file_stem().unwrap_or_default().to_string_lossy().replace('-', "_");
    let path = saved.display();
    format!(
        "\n#[test]\nfn repro_{id}() {{\n    \
         tribunal::replay(&MyScenario, \"{path}\");\n}}\n"
    )
}
