//! The roles that a test program plays: the test that cargo runs starts the same program again for
//! its trial, and that one again for each case.

use serde::{Deserialize, Serialize};
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{self, Stdio};
use std::time::Duration;
use worker::child::Host;
use worker::{Silence, Worker};

/// Names what a test program is there for; without it, the test as cargo runs it.
pub const ROLE: &str = "TRIBUNAL_ROLE";
/// It runs the trial.
pub const TRIAL: &str = "trial";
/// It runs one case.
pub const CASE: &str = "case";
/// It is the command line over the test's saved cases.
pub const COMMAND: &str = "command";
/// It runs the saved case at the path in [`ARGUMENTS`] itself, under a debugger.
pub const DEBUG: &str = "debug";
/// What was asked of that command line.
pub const ARGUMENTS: &str = "TRIBUNAL_ARGUMENTS";

/// Lines of libtest's that may come before a test program says who it is.
pub const BEFORE: usize = 8;

/// A trial may take as long as its seeds need.
const PATIENCE: Duration = Duration::from_secs(24 * 60 * 60);

/// What a trial came to, from the program that ran it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Told {
    /// Whether the test passes.
    pub passes: bool,
    /// What a person should read.
    pub text: String,
}

/// A command that another program was given, and hands on.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// Its words, the program's name first.
    pub words: Vec<String>,
    /// The folder in which it was given.
    pub here: std::path::PathBuf,
}

impl Command {
    /// Reads it, and goes where it was given.
    ///
    /// # Errors
    /// If there is none, or no such folder.
    pub fn take(text: &str) -> io::Result<Self> {
        let command: Self = serde_json::from_str(text)?;
        std::env::set_current_dir(&command.here)?;
        worker::child::print_to_stdin()?;
        Ok(command)
    }
}

/// A test program of a package.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Target {
    /// The library's own tests.
    Library,
    /// A program's own tests.
    Binary(&'static str),
    /// A file in `tests`, by its crate's name.
    Test(&'static str),
}

/// The name of a test in its own program, which leaves out the crate's.
pub fn within(name: &str) -> &str {
    name.split_once("::").map_or(name, |(_, rest)| rest)
}

/// The way of a test program to whoever has started it, which begins with the role that it plays.
///
/// # Errors
/// When the output fails.
pub fn open(role: &str) -> io::Result<Host> {
    // libtest may have left a line open, with the test's name.
    io::stdout().write_all(b"\n")?;
    if role == TRIAL {
        crate::engine::end_with_test();
    }
    Host::connect(role)
}

/// The program of this process, to run one test of it in that role.
pub fn role(program: &Path, name: &str, role: &str) -> process::Command {
    let mut command = process::Command::new(program);
    command.args([within(name), "--exact", "--nocapture"]).env(ROLE, role);
    command
}

/// Lets a test of this program run its trial, in a process of its own: other tests run beside it.
///
/// # Errors
/// Says why there is no trial.
pub fn trial(name: &str, manifest: &str) -> Result<Told, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let wrong = |why: String| format!("{} is no trial: {why}", program.display());
    let mut command = role(&program, name, TRIAL);
    command.current_dir(manifest).stderr(Stdio::inherit());
    let mut trial = Worker::start(&mut command).map_err(|error| wrong(error.to_string()))?;
    trial.greet(TRIAL, false, BEFORE).map_err(wrong)?;
    trial.receive(PATIENCE).map_err(|silence| match silence {
        Silence::Ended(how) => {
            wrong(format!("the process ended before it reported an outcome ({how})"))
        }
        Silence::Nonsense(what) => wrong(format!("it says {what}")),
        Silence::Deadline(time) => wrong(format!("it has said nothing for {time:?}")),
    })
}
