//! Saved cases of async services. Only the package's test program can run them, so this process
//! hands the command over to that program.

use crate::exit::Failure;
use crate::resolve::scenarios::{Registry, find};
use crate::resolve::{rebuild, repros};
use crate::terminal::progress;
use explorer::{repro, unclaimed};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use worker::Worker;
use worker::build::{Error, cargo};

/// The engine's name in a service's repro.
pub(crate) const ENGINE: &str = "service";

/// Replaces this process with the package's test program, if `repro` names a saved case of a
/// service that is not in `registry`.
pub(crate) fn delegate(registry: &Registry, repro: &str) -> Result<(), Failure> {
    // The command itself reports a missing or malformed file.
    let Ok(path) = repros::resolve(repro) else { return Ok(()) };
    let Ok(header) = repro::read(&path).and_then(|text| repro::header(&path, &text)) else {
        return Ok(());
    };
    let scenario = &header.case.scenario;
    if header.engine.as_deref() != Some(ENGINE) || find(registry, scenario).is_ok() {
        return Ok(());
    }
    let package = &package_of(&path, scenario)?;
    let test = scenario.split_once("::").map_or("", |(_, test)| test);
    let here =
        std::env::current_dir().map_err(|e| Failure::file(format!("current directory: {e}")))?;
    let words: Vec<_> =
        std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let arguments = serde_json::json!({ "words": words, "here": here.to_string_lossy() });
    let mut command = Command::new(build_service_test(&path, scenario, &[])?);
    command
        .args([test, "--exact", "--include-ignored", "--nocapture"])
        .current_dir(package)
        .env("TRIBUNAL_ROLE", "command")
        .env("TRIBUNAL_ARGUMENTS", arguments.to_string())
        .env_remove("CARGO_MANIFEST_DIR")
        // Discard libtest's output. The real standard output is passed as standard input, and the
        // test writes to that descriptor instead.
        .stdin(std::io::stdout())
        .stdout(Stdio::null());
    Err(rebuild::exec(&mut command))
}

/// Returns the package whose test saved the case at `path`.
pub(crate) fn package_of(path: &Path, scenario: &str) -> Result<PathBuf, Failure> {
    let shown = path.display();
    if cfg!(not(target_os = "linux")) {
        return Err(Failure::usage(format!("{shown}: a service's case runs only on Linux")));
    }
    let absolute = path.canonicalize().map_err(|e| Failure::file(format!("{shown}: {e}")))?;
    let package = absolute.ancestors().find(|directory| directory.join("Cargo.toml").is_file());
    package.map(Path::to_owned).ok_or_else(|| {
        Failure::file(format!(
            "{shown}: {scenario} is a service's test: move the file into that service's package"
        ))
    })
}

/// Builds the test program that has the service test `scenario`, which saved the case at `path`.
/// libtest exits with 0 if no test matches, so the test must first answer a handshake.
pub(crate) fn build_service_test(
    path: &Path,
    scenario: &str,
    flags: &[String],
) -> Result<PathBuf, Failure> {
    let package = &package_of(path, scenario)?;
    let (target, test) = scenario.split_once("::").unwrap_or((scenario, ""));
    let answers = |program: &PathBuf| {
        let mut command = Command::new(program);
        command.args([test, "--exact", "--include-ignored", "--nocapture"]).current_dir(package);
        command.env("TRIBUNAL_ROLE", "case").stderr(Stdio::null());
        Worker::start(&mut command).is_ok_and(|mut it| it.greet("case", false, 8).is_ok())
    };
    let found = build_tests(package, target, flags)?.into_iter().find(answers);
    found.ok_or_else(|| Failure::bad_input(unclaimed::describe(path, scenario)))
}

/// Builds the package's tests with these cargo flags, and returns the test programs of the crates
/// called `name`. A library and a binary can share that name.
pub(crate) fn build_tests(
    package: &Path,
    name: &str,
    flags: &[String],
) -> Result<Vec<PathBuf>, Failure> {
    let shown = package.display();
    let mut command = Command::new("cargo");
    command.args(["test", "--no-run"]).args(flags).current_dir(package);
    let built = cargo::run(&mut command, &mut progress::build_logger("the service's tests"));
    let built = built.map_err(|error| match error {
        Error::Failed(_) => Failure::bad_input(format!("{shown}: {error}")),
        _ => Failure::file(error.to_string()),
    })?;
    let tests = built.into_iter().filter(|built| built.profile.test);
    let named = tests.filter(|built| built.target.name.replace('-', "_") == name);
    Ok(named.filter_map(|built| built.executable).map(PathBuf::from).collect())
}
