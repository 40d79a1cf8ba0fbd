//! Tests what a report shows by default, and what it leaves to `--verbose` and `--json`.

use super::{IDLE, Project};
use crate::common::{Ran, json, run};

/// The labels of the lines that tell the reader what to run or open next.
const COMMANDS: [&str; 5] = ["rerun", "replay", "why", "view", "files"];

/// Runs a command without `TRIBUNAL_VERBOSE`, which `Project::command` sets.
fn run_briefly(project: &Project, line: &str) -> Ran {
    run(project.command(line).env_remove("TRIBUNAL_VERBOSE"))
}

/// Returns the `labels` that start a line of the report.
fn present<'a>(labels: &[&'a str], ran: &Ran) -> Vec<&'a str> {
    let has = |label: &&str| ran.out.contains(&format!("\n  {label}  "));
    labels.iter().copied().filter(has).collect()
}

fn failing() -> Project {
    Project::of_client("exit 3", "")
}

#[test]
fn a_failure_has_its_signature_its_file_and_one_command() {
    let brief = run_briefly(&failing(), "test").exits(1);
    assert_eq!(present(&["signature", "saved", "tried"], &brief), ["signature", "saved"]);
    assert_eq!(present(&COMMANDS, &brief), ["replay"], "{}", brief.out);

    let verbose = run_briefly(&failing(), "test --verbose").exits(1);
    assert_eq!(present(&COMMANDS, &verbose), COMMANDS, "{}", verbose.out);
}

/// Files saved in CI are discarded, so the report's one command reruns the seed.
#[test]
fn in_ci_that_command_needs_no_file() {
    let project = failing();
    let brief = run(project.command("test").env_remove("TRIBUNAL_VERBOSE").env("CI", "true"));
    assert_eq!(present(&COMMANDS, &brief.exits(1)), ["rerun"]);
}

#[test]
fn a_pass_leaves_general_limits_to_its_json() {
    const LIMIT: &str = "data corruption";
    let project = Project::of_machines(IDLE, "checked", "");

    let brief = run_briefly(&project, "test").exits(0);
    assert_eq!(present(&["tried", "checked"], &brief), ["tried", "checked"]);
    assert!(!brief.out.contains(LIMIT), "{}", brief.out);

    let report = json(&run_briefly(&project, "test --json").exits(0)).remove(0);
    assert!(report["evidence"]["limits"].to_string().contains(LIMIT), "{report}");
}

#[test]
fn a_pass_lists_the_kinds_that_are_off_only_on_request() {
    const LIST: &str = "the kinds that are not in `faults`";
    let project = Project::of_machines(IDLE, "checked", "");

    let brief = run_briefly(&project, "test").exits(0);
    assert!(!brief.out.contains(LIST), "{}", brief.out);

    let verbose = run_briefly(&project, "test --verbose").exits(0);
    assert!(verbose.out.contains(LIST), "{}", verbose.out);

    let report = json(&run_briefly(&project, "test --json").exits(0)).remove(0);
    assert!(report["evidence"]["limits"].to_string().contains(LIST), "{report}");
}
