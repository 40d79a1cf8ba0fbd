//! Runs the commands that an earlier release's command line sends to a store's test.
//!
//! Each command acts on a saved case. The command line expects the output on standard error, and
//! the exit codes of `docs/reference/commands.md`.

use explorer::page::{Inside, Run};
use explorer::serde::Deserialize;
use explorer::subject::{Cases, Error, Export, SavedCase};
use explorer::{Replay, Replayed, repro};
use std::path::{Path, PathBuf};

/// The command has succeeded, or the saved case passes.
const SUCCESS: u8 = 0;
/// The saved case still fails.
const VIOLATED: u8 = 1;
/// The saved case has drifted, so the result is inconclusive.
const UNKNOWN: u8 = 2;
/// An input file has invalid content.
const BAD_INPUT: u8 = 65;
/// A file cannot be read or written.
const FILE_ERROR: u8 = 74;

/// A command for the saved case at `path`.
#[derive(Deserialize)]
#[serde(crate = "explorer::serde", rename_all = "snake_case")]
pub(super) enum LegacyCommand {
    Replay { path: PathBuf },
    View { path: PathBuf, out: PathBuf },
    Export { path: PathBuf, out: PathBuf },
}

/// The text that a command prints, and its exit code.
#[derive(Default)]
pub(super) struct Output {
    pub(super) text: String,
    pub(super) exit_code: u8,
}

impl LegacyCommand {
    /// Runs the command for the test `name`. An error becomes the output.
    pub(super) fn run(&self, name: &str, cases: &dyn Cases) -> Output {
        let result = match self {
            Self::Replay { path } => replay(cases, path),
            Self::View { path, out } => view(cases, name, path, out),
            Self::Export { path, out } => export(cases, path, out),
        };
        match result {
            Ok(output) => output,
            Err(Error::File(text)) => Output { text, exit_code: FILE_ERROR },
            Err(error) => Output { text: error.to_string(), exit_code: BAD_INPUT },
        }
    }
}

/// Replays a case. The output has its trace, and says whether it still fails.
fn replay(cases: &dyn Cases, path: &Path) -> Result<Output, Error> {
    let replay = replay_once(cases, path)?;
    let (exit_code, result) = match &replay.replayed {
        Replayed::Passes => (SUCCESS, "passes".to_owned()),
        Replayed::Reproduces => (VIOLATED, "reproduces".to_owned()),
        Replayed::Drifted(why) => (UNKNOWN, format!("drifted: {why}")),
    };

    let story = replay.story.join("\n");
    let verdict = &replay.outcome.verdict;
    Ok(Output { text: format!("{story}\n  verdict  {verdict}\n  replay   {result}"), exit_code })
}

/// Writes a case's HTML report to `out`. The output is the report's path.
fn view(cases: &dyn Cases, name: &str, path: &Path, out: &Path) -> Result<Output, Error> {
    let replay = replay_once(cases, path)?;
    let inside = Inside::default().with_story(&replay.story);
    let page = Run {
        title: name.to_owned(),
        verdict: &replay.outcome.verdict,
        command: format!("tribunal replay {}", path.display()),
        facts: Vec::new(),
        names: &replay.names,
        events: &replay.events,
        inside: &inside,
    };

    let written = repro::write(out, &page.html())?;
    Ok(Output { text: written.display().to_string(), exit_code: SUCCESS })
}

/// Writes the files of a case's disk to `out`.
fn export(cases: &dyn Cases, path: &Path, out: &Path) -> Result<Output, Error> {
    let case = SavedCase::read(path)?;
    let export = Export { machine: None, crash: None, to: out.to_owned() };
    let text = cases.export(&case, &export)?;
    Ok(Output { text, exit_code: SUCCESS })
}

/// Runs a case, without the second run that would detect nondeterminism.
fn replay_once(cases: &dyn Cases, path: &Path) -> Result<Replay, Error> {
    let case = SavedCase::read(path)?;
    let once = true;
    cases.replay(&case, once)
}
