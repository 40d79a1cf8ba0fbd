//! The tests of `tribunal test -- COMMAND`, and their names.
//!
//! A *subject* is what one search runs: one test of a Rust test program, or else the whole command.
//! Saved cases are looked up by the subject's name, so the name
//! contains no path and no build hash:
//!
//! | subject | name |
//! |---|---|
//! | a test that cargo or nextest runs | `cargo-test::api::login`, `cargo-lib::shop::cart::adds` |
//! | all of its tests in one process | `cargo-test::api::(together)` |
//! | some of them | `cargo-test::api::(together)-4f1c2a90`, with a hash of their names |
//! | a target with its own harness | `cargo-test::api` |
//! | a test of any other libtest program | `run-api::login` |
//! | any other command | `run-pytest::args-4f1c2a90`, with a hash of the arguments |

pub(crate) mod cargo;
pub(crate) mod libtest;
pub(crate) mod notes;

use crate::exit::Failure;
use crate::terminal::paste;
use explorer::{invocation, repro};
use process_pool::command::TestCommand;
use process_pool::test_program::TestProgram;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The real time that one case may take without `--deadline`.
pub(crate) const DEADLINE: Duration = Duration::from_secs(30);
/// The default number of cases. This is lower than for a `tribunal.toml`, because a package can
/// have hundreds of tests.
const SEEDS: u64 = 32;
/// The default number of cases for the subject that runs all tests together in one process. It is a
/// quarter of [`SEEDS`], so it adds about a quarter to the total time.
const SEEDS_TOGETHER: u64 = 8;
/// The prefix of the arguments' hash in a subject's name.
const ARGUMENTS: &str = "args-";

/// A command's executable, and where it runs.
pub(crate) struct Program {
    /// The absolute path. Symbolic links are not resolved, because a virtual environment's `python`
    /// is such a link.
    pub(crate) path: PathBuf,
    pub(crate) directory: PathBuf,
    /// Its target, if cargo or nextest runs it as a test.
    pub(crate) target: Option<cargo::Target>,
}

/// What one search runs.
pub(crate) struct Subject<'a> {
    pub(crate) program: &'a Program,
    pub(crate) arguments: Vec<OsString>,
    /// The libtest name of the test that the arguments select, or a `(together)` name if they
    /// select several. `None` if the subject is the whole command.
    pub(crate) test: Option<String>,
}

impl Program {
    /// Finds a program as a shell would.
    pub(crate) fn find(name: &OsStr) -> Result<Self, Failure> {
        check_platform()?;
        let directory =
            std::env::current_dir().map_err(|error| Failure::io(".".as_ref(), &error))?;

        let is_path = name.as_encoded_bytes().contains(&b'/');
        // Splitting an empty list yields one empty directory, so a name with a slash is tried as
        // is.
        let list =
            if is_path { OsString::new() } else { std::env::var_os("PATH").unwrap_or_default() };
        let mut paths = std::env::split_paths(&list).map(|folder| folder.join(name));
        let Some(path) = paths.find(|path| is_executable(path)) else {
            let why = match (is_path, Path::new(name).exists()) {
                (true, true) => "not an executable file",
                (true, false) => "no such file",
                (false, true) => "not found in PATH: start the name with ./",
                (false, false) => "not found in PATH",
            };
            return Err(Failure::file(format!("cannot run `{}`: {why}", name.display())));
        };

        let path: PathBuf = directory.join(path).components().collect();
        let target = if cargo::is_caller() { cargo::Target::of(&path)? } else { None };
        Ok(Self { path, directory, target })
    }

    /// Returns its file's name, without the hash that cargo appends.
    pub(crate) fn name(&self) -> String {
        match invocation::split_hash(&self.path) {
            Some((name, _hash)) => name.to_owned(),
            None => self.path.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        }
    }

    /// Returns the directory for generated files.
    pub(crate) fn target_directory(&self) -> PathBuf {
        let of_cargo = self.target.as_ref().and_then(|_| cargo::target_directory(&self.path));
        of_cargo.map_or_else(|| self.directory.join("target"), Path::to_owned)
    }
}

impl Subject<'_> {
    /// Returns the scenario's name in its saved cases.
    pub(crate) fn name(&self) -> String {
        let start = match &self.program.target {
            Some(target) => target.scenario(),
            None => format!("run-{}", self.program.name()),
        };
        if let Some(test) = &self.test {
            return format!("{start}::{test}");
        }
        if self.program.target.is_some() && self.arguments.is_empty() {
            return start;
        }

        // Hash the arguments, because they may be secret. Replace the working directory first, so
        // that `$PWD/tests` has the same hash in another checkout.
        let directory = self.program.directory.to_string_lossy();
        let arguments = self.arguments.join(OsStr::new("\0"));
        let hash = repro::id(&arguments.to_string_lossy().replace(&*directory, "."));
        format!("{start}::{ARGUMENTS}{hash}")
    }

    /// Returns its name in a report.
    pub(crate) fn title(&self) -> String {
        if cargo::is_doctest(&self.program.path) {
            return "doctest".to_owned();
        }
        if self.is_together() {
            return libtest::TOGETHER.to_owned();
        }
        self.test.clone().unwrap_or_else(|| self.program.name())
    }

    /// Returns whether it runs several tests in one process.
    pub(crate) fn is_together(&self) -> bool {
        self.test.as_ref().is_some_and(|name| name.starts_with(libtest::TOGETHER))
    }

    /// Returns the test program that simulates it.
    pub(crate) fn open(&self, deadline: Duration) -> TestProgram {
        let words = [&[self.program.path.clone().into()], &self.arguments[..]].concat();
        let seeds = if self.is_together() { SEEDS_TOGETHER } else { SEEDS };
        let command = TestCommand { name: self.name(), words, deadline, seeds };
        TestProgram {
            package: Some(self.program.directory.clone()),
            outputs: vec![self.program.target_directory().join("tribunal")],
            variables: command.variables(),
            ..TestProgram::own(&command.name)
        }
    }
}

/// Formats words for a shell.
pub(crate) fn quote(words: &[impl AsRef<OsStr>]) -> String {
    let quoted = words.iter().map(|word| paste::quote(&word.as_ref().to_string_lossy()));
    Vec::from_iter(quoted).join(" ")
}

fn check_platform() -> Result<(), Failure> {
    if cfg!(not(systems)) {
        return Err(Failure::usage(
            "the test of a command needs the installed `tribunal`, on Linux with glibc",
        ));
    }
    Ok(())
}

fn is_executable(path: &Path) -> bool {
    let Ok(file) = path.metadata() else { return false };
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::mode(&file) & 0o111 == 0 {
        return false;
    }
    file.is_file()
}
