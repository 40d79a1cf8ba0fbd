//! Runs every named trial as a user would. Its verdict must agree with the server's manual, and
//! `tribunal check` must repeat that verdict. Trials of servers that are not installed are ignored.

use libtest_mimic::{Arguments, Failed, Trial};
use observe::trials::{self, TRIALS};
use std::path::Path;
use std::process::{Command, ExitCode};

/// Trials that usually hold, but whose server's manual allows a violation. Either verdict passes.
const NOT_GUARANTEED: &[&str] = &["zookeeper_sync"];

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Two clusters at a time would starve each other.
    arguments.test_threads.get_or_insert(1);
    let tests = TRIALS.iter().map(|trial| {
        let missing = !trial.server.is_installed();
        Trial::test(trial.name, move || ends_as_its_manual_says(trial))
            .with_kind(if missing {
                "unavailable without its server"
            } else {
                trial.server.feature()
            })
            .with_ignored_flag(missing)
    });
    libtest_mimic::run(&arguments, tests.collect()).exit_code()
}

fn ends_as_its_manual_says(trial: &trials::Trial) -> Result<(), Failed> {
    let expected = if trial.holds { 0 } else { 1 };
    let mut said = String::new();
    // An expected violation does not occur in every run, and on a slow machine a short run may miss
    // a fault kind, so retry with longer runs. A guarantee must hold in every run.
    let every_kind = 5.max(3 * trial.faults.len());
    for seconds in [every_kind, 20, 40] {
        let time = format!("{seconds}s");
        let out = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{}.jsonl", trial.name));
        let output = Command::new(env!("CARGO_BIN_EXE_tribunal-observe"))
            .args(["observe", trial.name, "--time", &time, "--out"])
            .arg(&out)
            .output()?;
        said = String::from_utf8(output.stdout)? + &String::from_utf8(output.stderr)?;
        match output.status.code() {
            Some(code) if code == expected => {}
            Some(1) if NOT_GUARANTEED.contains(&trial.name) => {
                eprintln!("violated, which the manual allows:\n{said}");
            }
            Some(0 | 2) => continue,
            _ => break,
        }
        let command = said.lines().find_map(|line| line.strip_prefix("  check    tribunal check "));
        let command = command.ok_or("no command that checks it again")?;
        let words = ["tribunal-check"].into_iter().chain(command.split_whitespace());
        let again = check::run_from(words).map_err(|refused| refused.message)?;
        return match said.starts_with(&again.text) {
            true => Ok(()),
            false => Err(format!("{said}\nand then\n{}", again.text).into()),
        };
    }
    Err(format!("expected exit code {expected}\n{said}").into())
}
