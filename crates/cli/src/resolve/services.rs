//! Saved cases of async services. Only the package's test program can run them, so this process
//! hands the command over to that program.

use crate::exit::Failure;
use crate::resolve::scenarios::{Registry, find};
use crate::resolve::{rebuild, repros};
use crate::terminal::progress;
use explorer::repro;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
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
    let (target, test) = scenario.split_once("::").unwrap_or((scenario, ""));
    let here =
        std::env::current_dir().map_err(|e| Failure::file(format!("current directory: {e}")))?;
    let words: Vec<_> =
        std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let arguments = serde_json::json!({ "words": words, "here": here.to_string_lossy() });
    let mut command = Command::new(build_test(package, target, &[])?);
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

/// Builds the package's tests with these cargo flags, and returns the test program of the crate
/// `name`.
pub(crate) fn build_test(package: &Path, name: &str, flags: &[String]) -> Result<PathBuf, Failure> {
    let shown = package.display();
    let mut command = Command::new("cargo");
    command.args(["test", "--no-run"]).args(flags).current_dir(package);
    let built = cargo::run(&mut command, &mut progress::build_logger("the service's tests"));
    let built = built.map_err(|error| match error {
        Error::Failed(_) => Failure::bad_input(format!("{shown}: {error}")),
        _ => Failure::file(error.to_string()),
    })?;
    let mut tests = built.into_iter().filter(|built| built.profile.test);
    let program = tests.find(|built| built.target.name.replace('-', "_") == name);
    let program = program.and_then(|built| built.executable).map(PathBuf::from);
    program.ok_or_else(|| Failure::bad_input(format!("{shown}: no test program {name:?}")))
}
