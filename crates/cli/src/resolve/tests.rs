//! Finds a package's `#[tribunal::test]`. Only its test program can run a service or a store.

use crate::exit::Failure;
use crate::terminal::progress;
use process_pool::build::{Error, cargo};
use process_pool::test_program::{Role, TestProgram};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Returns whether the saved cases of this engine belong to a test.
pub(crate) fn is_test_engine(engine: Option<&str>) -> bool {
    matches!(engine, Some("service" | "store"))
}

/// Returns whether a saved case with this engine is that of a service or a system.
pub(crate) fn is_service_engine(engine: Option<&str>) -> bool {
    engine == Some("service")
}

/// Returns the package that contains `path`.
pub(crate) fn package_of(path: &Path) -> Option<PathBuf> {
    let absolute = path.canonicalize().ok()?;
    absolute
        .ancestors()
        .find(|directory| directory.join("Cargo.toml").is_file())
        .map(Path::to_owned)
}

/// Builds a package's tests with these cargo flags, and returns the one with this path. If there is
/// none that starts, the error is `missing`, with any reason.
pub(crate) fn build(
    package: &Path,
    name: &str,
    flags: &[String],
    mut missing: Failure,
) -> Result<TestProgram, Failure> {
    let shown = package.display();
    if cfg!(not(target_os = "linux")) {
        return Err(Failure::usage(format!("{name}: services and stores run only on Linux")));
    }
    let mut command = Command::new("cargo");
    command.args(["test", "--no-run"]).args(flags).current_dir(package);
    let built = cargo::run(&mut command, &mut progress::build_logger("the package's tests"));
    let built = built.map_err(|error| match error {
        Error::Failed(_) => Failure::bad_input(format!("{shown}: {error}")),
        _ => Failure::file(error.to_string()),
    })?;
    // A library and a binary can have the same name.
    let target = name.split("::").next().unwrap_or(name);
    let named =
        built.into_iter().filter(|artifact| artifact.target.name.replace('-', "_") == target);
    let tests = named
        .filter(|artifact| artifact.profile.test)
        .filter_map(|artifact| artifact.executable)
        .map(|executable| TestProgram {
            pinned: None,
            program: executable.into(),
            package: Some(package.to_owned()),
            ..TestProgram::own(name)
        });
    for test in tests.filter(TestProgram::exists) {
        match test.start(Role::Subject, |command| _ = command.stderr(Stdio::null())) {
            Ok(_) => return Ok(test),
            Err(exit) => {
                missing.message += &format!(
                    "\n  {name} is no #[tribunal::test], or its package uses another version of \
                     Tribunal: the test {exit}"
                );
            }
        }
    }
    Err(missing)
}
