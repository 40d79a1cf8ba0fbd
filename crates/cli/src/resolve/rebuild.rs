//! Builds slow-to-compile parts only when a command needs them.
//!
//! Planted bugs, real processes and the clients of real servers take minutes to compile. A command
//! that needs one builds a program that has it, for the named scenarios only, and runs that program
//! with the same arguments.

use crate::exit::Failure;
use crate::terminal::progress;
use explorer::AnyScenario;
use process_pool::build::{self, Program};
#[cfg(unix)]
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;

/// A part that an ordinary build leaves out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Part {
    /// Nodes as processes: `serve`, `ask` and the engine `real`.
    Real,
    /// The protocols' planted bugs.
    Copies,
    /// The client of a real server, by its feature in the package `observe`.
    #[cfg(feature = "built-in")]
    Client(&'static str),
}

/// Builds a program that has `part` and replaces this process with it. Returns only on an error.
pub(crate) fn reexec_with(part: Part, scenarios: &[&dyn AnyScenario]) -> Result<u8, Failure> {
    let (feature, about) = match part {
        Part::Real => ("real", "support for real processes"),
        Part::Copies => ("copies", "the mutants"),
        #[cfg(feature = "built-in")]
        Part::Client(server) => (server, "the client of a real server"),
    };
    if part != Part::Copies && cfg!(not(unix)) {
        return Err(Failure::usage(format!("{about}: unsupported on {}", std::env::consts::OS)));
    }
    if cfg!(not(feature = "built-in")) {
        return Err(Failure::usage(format!(
            "{about}: not in this build; enable the feature {feature:?} of the crate tribunal"
        )));
    }
    let only = names(scenarios);
    let (package, bin, features) = match part {
        Part::Real | Part::Copies => ("cli", "tribunal-on-demand", vec!["on-demand", feature]),
        #[cfg(feature = "built-in")]
        Part::Client(_) => ("observe", "tribunal-observe", vec![feature]),
    };
    let scenarios = only.as_deref().filter(|_| package == "cli");
    let program = Program { package, bin, features: &features, madsim: false, scenarios };
    let program = build(&program, about).map_err(|error| failure(about, &error))?;
    let mut command = Command::new(program);
    // The commands that it prints must name this program.
    #[cfg(unix)]
    command.arg0(std::env::args_os().next().unwrap_or_default());
    Err(exec(command.args(std::env::args_os().skip(1))))
}

/// Builds a program and shows cargo's progress.
pub(crate) fn build(program: &Program<'_>, about: &str) -> Result<PathBuf, build::Error> {
    let only = program.scenarios.map_or_default(|names| format!(" for {names}"));
    program.build(&mut progress::build_logger(&format!("{about}{only}")))
}

pub(crate) fn failure(about: &str, error: &build::Error) -> Failure {
    let message = format!("cannot build {about}: {error}");
    match error {
        build::Error::Failed(_) => Failure::internal(message),
        _ => Failure::file(message),
    }
}

/// Returns the comma-separated names of the scenarios to build, or `None` for all. A script can add
/// further scenarios through `TRIBUNAL_ONLY`, so that all its commands share one build.
#[expect(clippy::disallowed_methods, reason = "the command line may read the environment")]
pub(crate) fn names(scenarios: &[&dyn AnyScenario]) -> Option<String> {
    let shared = std::env::var(build::ONLY).unwrap_or_default();
    let shared = shared.split(',').filter(|name| !name.is_empty()).map(str::to_owned);
    let mut names: Vec<_> = scenarios.iter().map(|one| one.name()).chain(shared).collect();
    names.sort();
    names.dedup();
    (!scenarios.is_empty()).then(|| names.join(","))
}

/// Replaces this process with `command`. Returns only on an error.
pub(crate) fn exec(command: &mut Command) -> Failure {
    #[cfg(unix)]
    let error = command.exec();
    #[cfg(not(unix))]
    let error = {
        // The child gets Ctrl-C too, and needs time to report its results.
        let _ignored = ctrlc::set_handler(|| {});
        match command.status() {
            Ok(status) => std::process::exit(status.code().unwrap_or(1)),
            Err(error) => error,
        }
    };
    Failure::internal(format!("cannot start {}: {error}", command.get_program().display()))
}
