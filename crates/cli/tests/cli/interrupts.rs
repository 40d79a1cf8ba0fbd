//! An interrupted search reports its results so far, and never reports success.

use crate::common::{Ran, run, scratch_dir, wait_until};
use crate::{files, json, tribunal};
use std::fs;
use std::process::{Command, Stdio};

/// Starts a search, signals it twice as `timeout` does, and returns its output.
fn interrupted(command: &mut Command, signal: &str) -> Ran {
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts");
    let pid = &child.id().to_string();
    wait_until("a second of CPU time", || {
        let time = run(Command::new("ps").args(["-o", "time=", "-p", pid])).out;
        time.chars()
            .take_while(|character| *character != '.')
            .any(|digit| matches!(digit, '1'..='9'))
    });
    run(Command::new("kill").args([signal, pid, pid])).exits(0);
    child.wait_with_output().expect("it ends").into()
}

#[test]
#[ignore = "slow"]
fn an_interrupted_campaign_leaves_its_results_and_proves_nothing() {
    for signal in ["-INT", "-TERM"] {
        let dir = scratch_dir("interrupted");
        let arguments =
            ["explore", "register", "--seeds", "1000000000", "--json", "--out", "r.jsonl"];
        let ran = interrupted(tribunal(&arguments).current_dir(&dir), signal).exits(2);
        let lines = json(&ran);
        assert_eq!(lines[0]["interrupted"], true);
        assert_eq!(lines[0]["verdict"], "unknown");
        assert!(lines[0]["cases"].as_u64().expect("a number") > 0);
        assert_eq!(fs::read_to_string(dir.join("r.jsonl")).expect("the results"), ran.out);
        assert_eq!(files(&dir).len(), 1);
    }
}

#[test]
#[ignore = "slow"]
fn skipped_scenarios_are_named() {
    let arguments = ["explore", "register", "bank", "--seeds", "1000000000"];
    let ran = interrupted(tribunal(&arguments).current_dir(scratch_dir("left")), "-INT").exits(2);
    assert!(ran.out.contains(" of 1000000000 cases\n"), "{}", ran.out);
    assert!(ran.err.ends_with("tribunal: interrupted: not run: bank\n"), "{}", ran.err);
}

/// The default command runs every scenario in turn, in one table.
#[test]
#[ignore = "slow"]
fn without_arguments_everything_is_explored() {
    let ran = interrupted(tribunal(&[]).current_dir(scratch_dir("plain")), "-INT").exits(2);
    let mut lines = ran.out.lines();
    assert!(lines.next().is_some_and(|head| head.starts_with("scenario ")), "{}", ran.out);
    let heading = lines.find(|line| !line.is_empty());
    assert!(heading.is_some_and(|line| line.starts_with("Correct protocols")), "{}", ran.out);
    let names = crate::ran(&["list", "--names"]).out;
    let first = names.lines().next().expect("a scenario");
    assert!(lines.next().is_some_and(|row| row.starts_with(first)), "{}", ran.out);
}

#[test]
#[ignore = "slow"]
fn power_stops_on_an_interrupt() {
    let arguments = ["power", "register", "--mutants", "drop_force", "--seeds", "1000000000"];
    let ran = interrupted(tribunal(&arguments).current_dir(scratch_dir("power")), "-INT").exits(2);
    assert!(ran.err.contains("interrupted; the results above are complete"), "{}", ran.err);
}
