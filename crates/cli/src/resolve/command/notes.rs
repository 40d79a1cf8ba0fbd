//! Finds the command of a saved case.
//!
//! A case may come from anyone, so it must not choose a program to run. Instead `tribunal test`
//! leaves a *note* of the user's own command in the target directory, for each test that has a
//! saved case. A test of cargo needs no note, because its name selects one of the package's
//! targets. Its note only adds the features and the profile.

use super::cargo::{self, Target};
use super::libtest::{self, TOGETHER};
use super::{ARGUMENTS, DEADLINE, Program, Subject, check_platform};
use crate::exit::Failure;
use crate::resolve::tests::package_of;
use explorer::repro;
use process_pool::test_program::TestProgram;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Default, Serialize, Deserialize)]
struct Note {
    /// The executable, relative to the test's directory if it is inside that.
    program: OsString,
    arguments: Vec<OsString>,
    test: Option<String>,
    /// The flags with which cargo has built it.
    flags: Vec<String>,
    deadline: Option<Duration>,
}

/// The test of a saved case.
pub(crate) struct Found {
    pub(crate) test: TestProgram,
    /// The directory for generated files.
    pub(crate) target: PathBuf,
}

/// Returns the path of a note. The members of a workspace share their target directory, so for
/// their tests it also depends on the `package`.
fn path(target: &Path, package: Option<&Path>, scenario: &str) -> PathBuf {
    let package = package.map_or_default(Path::to_string_lossy);
    target.join("tribunal/commands").join(repro::id(&format!("{package} {scenario}")) + ".json")
}

fn read(path: &Path) -> Option<Note> {
    serde_json::from_slice(&std::fs::read(path).ok()?).ok()
}

/// Notes how a subject runs.
pub(crate) fn write(subject: &Subject<'_>, deadline: Option<Duration>) -> Result<(), Failure> {
    let Program { path: program, directory, target } = subject.program;
    let package = target.as_ref().map(|_| directory.as_path());
    let note = Note {
        program: program.trim_prefix(directory).into(),
        arguments: subject.arguments.clone(),
        test: subject.test.clone(),
        flags: package.map_or_default(|package| cargo::build_flags(program, package)),
        deadline,
    };

    let path = path(&subject.program.target_directory(), package, &subject.name());
    repro::write(&path, &serde_json::json!(note).to_string())?;
    Ok(())
}

/// Returns the test that has saved a case with this scenario.
pub(crate) fn find(case: &Path, scenario: &str) -> Result<Found, Failure> {
    check_platform()?;
    let found = match Target::of_scenario(scenario) {
        Some(target) => find_in_package(case, scenario, target),
        None => find_noted(case, scenario),
    };
    let mut found = found.map_err(|failure| Failure {
        message: format!("{}: {}", case.display(), failure.message),
        ..failure
    })?;

    found.test.outputs.extend(crate::resolve::cases::own_folder(case, scenario));
    Ok(found)
}

/// Uses the nearest note above the case, or above the current directory.
fn find_noted(case: &Path, scenario: &str) -> Result<Found, Failure> {
    let starts = Vec::from_iter([case, Path::new(".")].into_iter().flat_map(Path::canonicalize));
    for directory in starts.iter().flat_map(|start| start.ancestors()) {
        if let Some(note) = read(&path(&directory.join("target"), None, scenario)) {
            let path = directory.join(&note.program);
            let program = Program { path, directory: directory.to_owned(), target: None };
            return note.open(&program, Vec::new());
        }
    }
    Err(no_note())
}

/// Builds the test program again, so that the case runs the current code.
fn find_in_package(case: &Path, scenario: &str, target: Target) -> Result<Found, Failure> {
    let here = [case, Path::new(".")].into_iter().find_map(package_of);
    let here = here.ok_or_else(|| Failure::file("run this in the package of its test"))?;
    let workspace = cargo_metadata::MetadataCommand::new().no_deps().current_dir(&here).exec();
    let workspace = workspace.map_err(|error| Failure::bad_input(error.to_string()))?;

    // A case in the target directory, as from CI, may belong to any member.
    let mut packages = vec![here.clone()];
    if !case.canonicalize().is_ok_and(|case| case.starts_with(here.join("tests"))) {
        let members = workspace.packages.iter();
        packages.extend(members.filter_map(|member| Some(member.manifest_path.parent()?.into())));
    }
    // Notes are beside the test programs, which cargo's `build-dir` moves.
    let built = workspace.build_directory.as_ref().unwrap_or(&workspace.target_directory);
    let note_of = |package: &Path| read(&path(built.as_ref(), Some(package), scenario));
    let package = packages.into_iter().find(|package| note_of(package).is_some()).unwrap_or(here);

    let test = scenario.splitn(3, "::").nth(2);
    let note = match note_of(&package) {
        Some(note) => note,
        None if test.is_some_and(has_hash) => return Err(no_note()),
        None => Note { test: test.map(str::to_owned), ..Note::default() },
    };

    let built = target.build(&package, &note.flags)?;
    let program = Program { path: built.program.into(), directory: package, target: Some(target) };
    note.open(&program, built.variables)
}

/// Returns whether the last part of a scenario's name stands for arguments that only a note has.
fn has_hash(name: &str) -> bool {
    name.starts_with(ARGUMENTS) || name.starts_with(TOGETHER) && name != TOGETHER
}

fn no_note() -> Failure {
    Failure::bad_input(
        "a saved case does not contain its command. Run `tribunal test -- COMMAND` once in its \
         project: that replays the case, and notes the command",
    )
}

impl Note {
    fn open(
        self,
        program: &Program,
        variables: Vec<(OsString, OsString)>,
    ) -> Result<Found, Failure> {
        let subject = match self.test {
            None => Subject { program, arguments: self.arguments, test: None },
            Some(name) if name == TOGETHER => {
                let all = libtest::list(program, &[], &variables)?;
                let tests = Vec::from_iter(all.iter().filter(|test| !test.is_ignored));
                libtest::together(program, &tests, &all)
            }
            Some(name) if name.starts_with(TOGETHER) => {
                Subject { program, arguments: self.arguments, test: Some(name) }
            }
            Some(name) => {
                // libtest exits with 0 if no test has the name, which would look like a fix.
                let all = libtest::list(program, &[], &variables)?;
                let Some(test) = all.iter().find(|test| test.name == name) else {
                    return Err(Failure::bad_input(format!(
                        "{} has no test {name:?}. If that needs a feature, first run it once \
                         through `tribunal test --`",
                        program.name()
                    )));
                };
                test.subject(program)
            }
        };

        let mut test = subject.open(self.deadline.unwrap_or(DEADLINE));
        test.variables.splice(..0, variables);
        Ok(Found { test, target: program.target_directory() })
    }
}
