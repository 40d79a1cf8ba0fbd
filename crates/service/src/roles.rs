//! The roles in which a test binary can run. The test that cargo runs starts the same binary again
//! to run its campaign. The campaign's process starts the binary once more to run the cases.

use serde::{Deserialize, Serialize};
use std::io::{self, Write as _};
use std::path::Path;
use std::process::{self, Stdio};
use std::time::Duration;
use worker::Worker;
use worker::child::{Host, exit_with_host};

/// The environment variable that holds the role. It is unset in the process that cargo starts.
pub const ROLE: &str = "TRIBUNAL_ROLE";
/// The role that runs the campaign.
pub const TRIAL: &str = "trial";
/// The role that runs one case.
pub const CASE: &str = "case";
/// The role that runs a command, such as `replay`, on the test's saved cases.
pub const COMMAND: &str = "command";
/// The role that runs the saved case at the path in [`ARGUMENTS`], under a debugger.
pub const DEBUG: &str = "debug";
/// The environment variable that holds a role's arguments.
pub const ARGUMENTS: &str = "TRIBUNAL_ARGUMENTS";

/// The maximum number of lines that libtest may print before a test program's handshake.
pub const BEFORE: usize = 8;

/// The time limit for a whole campaign, which is effectively none.
const CAMPAIGN_TIMEOUT: Duration = Duration::from_secs(24 * 60 * 60);

/// A campaign's result, as its process reports it to the test.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TestResult {
    /// Whether the test passes.
    pub passes: bool,
    /// The report to print.
    pub text: String,
}

/// A command that the command line forwards to a test program.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Command {
    /// The arguments, starting with the program's name.
    pub words: Vec<String>,
    /// The working directory.
    pub here: std::path::PathBuf,
}

impl Command {
    /// Parses a command, and changes to its working directory.
    ///
    /// # Errors
    /// If the text is not a command, or the directory does not exist.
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
    /// The library's unit tests.
    Library,
    /// A binary's unit tests.
    Binary(&'static str),
    /// An integration test, by its crate's name.
    Test(&'static str),
}

/// Returns libtest's name for a test, which is the test's path without the crate's name.
pub fn within(name: &str) -> &str {
    name.split_once("::").map_or(name, |(_, rest)| rest)
}

/// Connects to the parent process, and announces this role.
///
/// # Errors
/// If standard output cannot be written.
pub fn open(role: &str) -> io::Result<Host> {
    // libtest may have printed the test's name without a newline.
    io::stdout().write_all(b"\n")?;
    if role == TRIAL {
        exit_with_host(exit);
    }
    Host::connect(role)
}

/// Ends this process. Unlike `std::process::exit`, this still works after a simulated node has
/// called that function.
pub fn exit(status: i32) -> ! {
    let _closed = io::stdout().flush();
    crate::stage::exit(status)
}

/// Returns the command that runs one test of `program` in this role.
pub fn role(program: &Path, name: &str, role: &str) -> process::Command {
    let mut command = process::Command::new(program);
    command.args([within(name), "--exact", "--include-ignored", "--nocapture"]).env(ROLE, role);
    command
}

/// Runs a test's campaign in a separate process, which isolates it from concurrent tests.
///
/// # Errors
/// If that process cannot be started, or does not report a result.
pub fn trial(name: &str, manifest: &str) -> Result<TestResult, String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let wrong = |why: String| format!("{} is no trial: {why}", program.display());
    let mut command = role(&program, name, TRIAL);
    command.current_dir(manifest).stderr(Stdio::inherit());
    let mut trial = Worker::start(&mut command).map_err(|error| wrong(error.to_string()))?;
    trial.greet(TRIAL, false, BEFORE).map_err(wrong)?;
    trial.receive(CAMPAIGN_TIMEOUT).map_err(|exit| format!("the test process {exit}"))
}
