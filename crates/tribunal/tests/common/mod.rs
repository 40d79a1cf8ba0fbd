//! Runs a test of this program again, as a user would.

use std::process::Command;

/// Runs one test in a new process. `words` has its name, and any flags for libtest. Returns the
/// exit code, and standard output followed by standard error.
pub fn rerun(words: &str, variables: &[(&str, &str)]) -> (Option<i32>, String) {
    let words = words.trim_start_matches(concat!(env!("CARGO_CRATE_NAME"), "::"));
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.args(words.split(' ')).arg("--exact").env_remove("CI");
    if !words.contains("-ignored") {
        command.arg("--include-ignored");
    }
    let output = command.envs(variables.iter().copied()).output().expect("it runs");
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into())
}
