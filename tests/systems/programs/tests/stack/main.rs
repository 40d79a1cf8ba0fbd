//! Real servers as programs, with clients that need no library. `ci/check stack` installs the
//! servers and runs these trials. `SERVER_BIN` is a directory with another release of a server.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod others;
mod postgres;
mod wire;

use std::collections::BTreeSet;
use std::process::Command;
use tribunal::history::History;
use tribunal::prelude::{Outcome, Verdict};

/// Returns a command that runs a shell script with the servers on its `PATH`.
#[expect(clippy::disallowed_methods, reason = "the check selects the release")]
fn shell(script: &str) -> Command {
    let installed = || {
        let releases = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        releases
            .map(|release| release.path().join("bin").display().to_string())
            .max()
            .unwrap_or_default()
    };
    let first = std::env::var("SERVER_BIN").unwrap_or_else(|_| installed());
    let mut command = Command::new("sh");
    command.args(["-c", script]).env("PATH", format!("{first}:/usr/sbin:/usr/bin:/bin"));
    command
}

/// Checks that every acknowledged insert is among the numbers in `found`. `inserted` returns the
/// number that an operation inserts.
fn keeps_inserts<Op, Ret>(
    history: &History<Op, Ret>,
    inserted: impl Fn(&Op) -> Option<u32>,
    found: &[String],
) -> Verdict {
    let found: BTreeSet<u32> = found.iter().map(|row| row.parse().expect("a number")).collect();
    let operations = history.operations();
    let acknowledged =
        operations.iter().filter(|operation| matches!(operation.outcome, Outcome::Ok(_)));
    match acknowledged
        .filter_map(|operation| inserted(operation.op))
        .find(|number| !found.contains(number))
    {
        Some(number) => Verdict::violated("inserts", "lost", format!("{number} was acknowledged")),
        None => Verdict::Holds,
    }
}
