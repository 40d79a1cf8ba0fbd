//! The commands of a system, with their environment.

use crate::assertions;
use crate::file::{File, Variables};
use service::driver::DEFAULT_PATH;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

/// The variable with the directory of the file.
pub(crate) const PROJECT: &str = "TRIBUNAL_PROJECT";

/// The variables that `env` cannot replace, because a false assertion would then be lost.
pub(crate) const RESERVED: [(&str, &str); 2] = [
    ("ANTITHESIS_SDK_LOCAL_OUTPUT", assertions::FILE),
    ("ANTITHESIS_OUTPUT_DIR", assertions::DIRECTORY),
];

/// Returns the directory of the file. Call this first outside a simulation.
pub(crate) fn project() -> &'static Path {
    static DIRECTORY: LazyLock<PathBuf> =
        LazyLock::new(|| std::env::current_dir().unwrap_or_default());
    &DIRECTORY
}

/// Replaces [`PROJECT`] in a value that no shell will see.
fn expand(value: &str) -> String {
    let project = project().to_string_lossy();
    value.replace(&format!("${{{PROJECT}}}"), &project).replace(&format!("${PROJECT}"), &project)
}

/// Resolves a path that is relative to the file, or starts with `~`.
pub(crate) fn in_project(path: &str) -> PathBuf {
    let path = PathBuf::from(expand(path));
    match (path.strip_prefix("~"), std::env::var_os("HOME")) {
        (Ok(rest), Some(home)) => Path::new(&home).join(rest),
        _ => project().join(path).components().collect(),
    }
}

/// Returns a command that runs a script. `own` overrides the file's variables.
pub(crate) fn script(file: &File, own: &Variables, script: &str) -> Command {
    let mut command = program(file, own, "sh".as_ref());
    command.args(["-c", script]);
    command
}

/// Returns a command that runs an executable.
pub(crate) fn program(file: &File, own: &Variables, executable: &Path) -> Command {
    let path: String =
        file.path.iter().map(|it| format!("{}:", in_project(it).display())).collect();
    let mut command = Command::new(executable);
    command.env("PATH", path + DEFAULT_PATH).env(PROJECT, project()).env("LANG", "C.UTF-8");
    // Without this, ICU reads every time zone to find the local one.
    command.env("TZ", "UTC");
    // A crash would lose buffered output, and no cache outlives its case.
    command.env("PYTHONUNBUFFERED", "1").env("PYTHONDONTWRITEBYTECODE", "1");
    command.envs(file.env.iter().chain(own).map(|(name, value)| (name.get_ref(), expand(value))));
    command.envs(RESERVED);
    command
}
