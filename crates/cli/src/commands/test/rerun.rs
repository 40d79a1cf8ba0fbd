//! The command lines and the paths in a report of `tribunal test -- COMMAND`.
//!
//! They must work in the user's shell. Under cargo, that has neither the variables nor the
//! directory of this process.

use super::Arguments;
use crate::commands::values::fault_list;
use crate::resolve::command::{Subject, cargo, quote};
use explorer::Counterexample;
use process_pool::test_program::Typed;
use std::path::{Path, PathBuf};

/// Describes how the user runs a subject.
pub(super) fn typed(flags: &Arguments, subject: &Subject<'_>) -> Typed {
    let program = quote(&[std::env::args_os().next().unwrap_or_default()]);
    let mut typed = Typed {
        title: Some(subject.title()),
        target: Some(subject.program.target_directory()),
        rerun: Some(format!("{program} {}", own_arguments(flags, subject))),
        program,
        ..Typed::default()
    };

    if subject.program.target.is_some() || cargo::is_doctest(&subject.program.path) {
        typed.directory = from_shell(&subject.program.directory);
        typed.rerun = Some(cargo_test(subject, &typed.directory));
    }
    typed
}

/// Formats the command that runs the seed of a failure.
pub(super) fn of_case(typed: &Typed, case: &Counterexample) -> Option<String> {
    Some(format!("TRIBUNAL_SEED={} {}", case.token()?, typed.rerun.as_ref()?))
}

fn own_arguments(flags: &Arguments, subject: &Subject<'_>) -> String {
    let mut words = vec!["test".into()];
    if let Some(kinds) = flags.faults {
        words.extend(["--faults".into(), fault_list(kinds).into()]);
    }
    if let Some(deadline) = flags.deadline {
        words
            .extend(["--deadline".into(), humantime::format_duration(deadline).to_string().into()]);
    }

    words.extend(["--".into(), flags.command[0].clone()]);
    words.extend(subject.arguments.iter().cloned());
    quote(&words)
}

fn cargo_test(subject: &Subject<'_>, package: &Path) -> String {
    let mut words = vec!["cargo".to_owned(), "test".to_owned()];
    if package != Path::new("") {
        words.push("--manifest-path".to_owned());
        words.push(package.join("Cargo.toml").display().to_string());
    }

    if let Some(target) = &subject.program.target {
        words.extend(cargo::build_flags(&subject.program.path, &subject.program.directory));
        words.extend(target.flags());
    } else {
        words.push("--doc".to_owned());
    }

    let mut line = quote(&words);
    if !subject.arguments.is_empty() {
        line = format!("{line} -- {}", quote(&subject.arguments));
    }

    // The user may have set the runner for one command only.
    match std::env::var_os(cargo::RUNNER) {
        Some(runner) => format!("{}={} {line}", cargo::RUNNER, quote(&[runner])),
        None => line,
    }
}

/// Returns a package's path from the shell's directory, which cargo leaves in `PWD`.
fn from_shell(package: &Path) -> PathBuf {
    let shell = PathBuf::from(std::env::var_os("PWD").unwrap_or_default());
    package.trim_prefix(shell).to_owned()
}
