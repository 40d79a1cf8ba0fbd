//! `--engine madsim` works whatever cargo settings the environment has.

use std::path::Path;
use std::process::Command;

/// Flags, target directories and targets that are set for other builds do not affect the worker's
/// build. After the first build, nothing is fetched.
#[test]
fn the_worker_ignores_foreign_build_settings() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let explore = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tribunal"));
        command.current_dir(dir);
        command.args(["explore", "two_phase_commit", "--engine", "madsim", "--seeds", "10"]);
        command
    };
    let first = explore().output().expect("the command line starts");
    assert_eq!(first.status.code(), Some(0), "{}", String::from_utf8_lossy(&first.stderr));
    for (name, value) in [
        ("RUSTFLAGS", "-D warnings"),
        ("RUSTFLAGS", ""),
        ("CARGO_ENCODED_RUSTFLAGS", ""),
        ("CARGO_TARGET_DIR", "elsewhere"),
        ("CARGO_BUILD_TARGET", "no-such-target"),
    ] {
        let mut again = explore();
        again.env(name, value).env("CARGO_NET_OFFLINE", "true");
        let output = again.output().expect("the command line starts");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(0), "{name}={value}: {stderr}");
    }
    assert!(!dir.join("elsewhere").exists(), "the worker was built in a directory of its own");
}
