//! Runs a command on a machine in the middle of a saved case, as `tribunal exec` does.
//!
//! The case is replayed up to the chosen moment, or to its end. The command then runs inside the
//! simulation, with the machine's environment and the user's standard streams. As with `docker
//! exec`, its exit status becomes ours, so that scripts can use it. If it cannot run, one of the
//! exit codes below says why.

use crate::config::{Group, System, containers};
use crate::{machines, prepared, shell, test};
use explorer::Verdict;
use node::NodeId;
use process_pool::test_program::Exec;
use service::driver::Assertions;
use service::driver::Driver;
use service::{Limits, Trial};
use std::io::{self, ErrorKind, IsTerminal as _};
use std::os::unix::process::ExitStatusExt as _;
use std::pin::pin;
use std::process::{Command, ExitStatus};
use std::sync::OnceLock;

/// The exit code if the case does not run.
const CANNOT_RUN: i32 = 2;
/// The exit code for a machine or a moment that the case does not have.
const BAD_USAGE: i32 = 64;
/// The exit code if the file, the case or an image cannot be loaded.
pub(crate) const BAD_INPUT: i32 = 65;
/// The exit code if the command cannot start, as in a shell.
const NOT_FOUND: i32 = 127;
/// A command that a signal has killed exits with this plus the signal, as in a shell.
const SIGNAL_BASE: i32 = 128;

/// The reason why a command has not run, with its documented exit code.
pub(crate) struct Error {
    pub(crate) code: i32,
    pub(crate) why: String,
}

/// Replays the case, runs the command, and returns its exit status.
pub(crate) fn run(test: &service::Test, system: &System, exec: &Exec) -> Result<i32, Error> {
    let place = find(system, &exec.machine).map_err(|why| Error { code: BAD_USAGE, why })?;
    containers::load(system).map_err(|why| Error { code: BAD_INPUT, why })?;

    let deadline = system.file.deadline();
    let limits = Limits { deadline, loud: false, strace: None, unlisted_faults: None };
    let prepared =
        prepared::obtain(test, system, &limits).map_err(|why| Error { code: CANNOT_RUN, why })?;

    // A test's body can return only a verdict, so the command's result leaves it through a cell.
    let result = &OnceLock::new();
    let words = &command_words(exec);
    let target = Target { system, place, exec, words };
    let body = async |trial| {
        _ = result.set(target.inspect(trial).await);
        Verdict::Holds
    };
    let verdict = service::inspect(test, &|trial| Box::pin(body(trial)), &exec.case, prepared)
        .map_err(|why| Error { code: BAD_INPUT, why })?;

    exit_code(verdict, result.get())
}

/// Returns the user's command, or `sh` if there is none. On a terminal, the shell is interactive
/// and has no job control.
fn command_words(exec: &Exec) -> Vec<String> {
    match &exec.command[..] {
        [] if io::stdin().is_terminal() => ["sh", "-i", "+m"].map(String::from).into(),
        [] => vec!["sh".to_owned()],
        words => words.to_vec(),
    }
}

/// Combines the run's verdict with the command's result, if the run has got that far.
///
/// A violation is not an error here, because it is usually the reason for inspecting the case. An
/// unknown verdict is an error even if the command has ended, because the run cannot be trusted.
fn exit_code(verdict: Verdict, result: Option<&io::Result<ExitStatus>>) -> Result<i32, Error> {
    match (verdict, result) {
        (_, Some(Err(error))) if error.kind() == ErrorKind::NotFound => {
            Err(Error { code: NOT_FOUND, why: error.to_string() })
        }
        (_, Some(Err(error))) if error.kind() == ErrorKind::InvalidInput => {
            Err(Error { code: BAD_USAGE, why: error.to_string() })
        }
        (Verdict::Unknown(why), _) => Err(Error { code: CANNOT_RUN, why }),
        (_, Some(Ok(status))) => {
            Ok(status.code().unwrap_or(SIGNAL_BASE + status.signal().unwrap_or(0)))
        }
        (verdict, _) => {
            Err(Error { code: CANNOT_RUN, why: format!("the case does not run: {verdict}") })
        }
    }
}

/// A machine's place in the `tribunal.toml`.
#[derive(Clone, Copy)]
struct Place<'a> {
    group: Group<'a>,
    /// The position in the group, from 1.
    number: u16,
}

/// Finds a machine by its name: `db` if it is alone in its group, or else such as `db-2`.
fn find<'a>(system: &'a System, machine: &str) -> Result<Place<'a>, String> {
    let mut names = Vec::new();
    for group in system.groups() {
        for number in 1..=group.count() {
            let name = group.machine_name(number);
            if name == machine {
                return Ok(Place { group, number });
            }
            names.push(name);
        }
    }

    if names.is_empty() {
        return Err("`exec` is not available for Maelstrom's nodes".to_owned());
    }
    Err(format!("there is no machine {machine:?}: expected one of {}", names.join(", ")))
}

/// The command, with its machine and its moment.
#[derive(Clone, Copy)]
struct Target<'a> {
    system: &'a System,
    place: Place<'a>,
    exec: &'a Exec,
    words: &'a [String],
}

impl Target<'_> {
    /// Plays the test until the moment has come, and then runs the command.
    async fn inspect(self, trial: Trial) -> io::Result<ExitStatus> {
        let driver = &Driver::new(&trial, &test::REPORT_FILES);
        let assertions = &Assertions::default();
        driver.inspection().plan(self.exec.at);

        // Dropping the workload would kill its commands, and so end their transactions.
        let mut workload = pin!(test::play(self.system, &trial, driver, assertions));
        tokio::select! {
            biased;
            () = driver.inspection().due() => {}
            _ = &mut workload => {}
        }

        let Some(node) = driver.machines().find(&self.exec.machine) else {
            let why = format!("the case has no machine {}", self.exec.machine);
            return Err(io::Error::new(ErrorKind::InvalidInput, why));
        };

        let command = self.command(driver, node);

        // A server that reports an assertion blocks until the report has been read.
        tokio::select! {
            biased;
            status = driver.inspection().run(node, &command) => status,
            never = assertions.watch(driver) => never,
        }
    }

    /// Builds the command, with the environment of the machine's own program.
    fn command(self, driver: &Driver, node: NodeId) -> Command {
        let Self { system, place: Place { group, number }, exec, words } = self;
        let mut command = match group.container {
            Some(_) => machines::with_variables(system, group, driver, Command::new(&words[0])),
            None => shell::program(system, &group.table.env, words[0].as_ref()),
        };
        command.args(&words[1..]).env("PS1", format!("{}$ ", exec.machine));
        machines::identify(command, driver, node, number)
    }
}
