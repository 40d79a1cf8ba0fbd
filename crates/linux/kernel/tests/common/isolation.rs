//! Runs a test in its own process, for `#[isolated::test]`.
//!
//! These tests simulate and fork. A concurrent test in the same process would share its locks and
//! file descriptors with them.

use std::path::Path;
use std::process::Command;

/// The environment variable that tells a process that it runs only one test.
const ISOLATED: &str = "ISOLATED_TEST";

/// Returns a command that runs the current test's body. `binary` is a path of this test binary.
pub fn command(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    command.arg(std::thread::current().name().expect("a test's thread"));
    command.args(["--exact", "--include-ignored", "--nocapture"]).env(ISOLATED, "1");
    command
}

/// Runs the current test in a child process, where this calls `body`.
pub fn run(body: fn()) {
    if std::env::var_os(ISOLATED).is_some() {
        return body();
    }
    let mut command = command(&std::env::current_exe().expect("this binary"));
    let output = command.arg("--test-threads=1").output().expect("this binary starts");
    let stdout = String::from_utf8_lossy(&output.stdout);
    eprint!("{}", String::from_utf8_lossy(&output.stderr));
    // A process that exits early, or matches no test, can have the status 0 too.
    let has_passed = output.status.success() && stdout.contains("test result: ok. 1 passed");
    assert!(has_passed, "the test's process failed ({}):{stdout}", output.status);
}
