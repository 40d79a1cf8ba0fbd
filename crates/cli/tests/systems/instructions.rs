//! Preemptions between two instructions, in the programs of `tests/systems/races`.

use super::Project;
use super::commands::{package, shell};
use crate::common::Ran;
use std::fs;

fn source(name: &str) -> String {
    let path = format!("{}/../../tests/systems/races/{name}", env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(path).expect("a file")
}

/// Returns `FILE:LINE` for the first line of a program that has a text.
fn line_of(name: &str, shown_as: &str, text: &str) -> String {
    let index = source(name).lines().position(|line| line.contains(text)).expect("a line");
    format!("at {shown_as}:{}", index + 1)
}

fn count(ran: &Ran, text: &str) -> usize {
    ran.err.matches(text).count()
}

#[test]
#[ignore = "slow"]
fn each_race_shrinks_to_one_preemption_and_sound_code_holds() {
    let project = package(&source("races.rs"));
    let place = line_of("races.rs", "tests/suite.rs", "the window ends here");
    let failed = shell(&project, "TRIBUNAL_SEEDS=64 cargo test -- --test-threads=1").exits(101);
    assert_eq!(count(&failed, "0 faults, 1 preemption "), 3, "{}", failed.err);
    failed.mentions(&[
        "racy_lock_order ... FAILED (progress / deadlock)",
        "two guests have the seat",
        &format!("{place} in suite::racy_counter"),
        "3 passed; 3 failed; 0 unknown",
    ]);
}

#[test]
#[ignore = "slow"]
fn a_race_that_moves_is_found_again_and_a_fix_is_reported_as_drift() {
    let project = package(&source("races.rs"));
    shell(&project, "TRIBUNAL_SEEDS=64 cargo test racy_counter").exits(101);
    let replay = "tribunal replay tests/repros/cargo-test/suite/racy_counter/*";
    shell(&project, &format!("{replay} --once")).exits(1);

    let load = "let old = count.load(SeqCst);";
    project.edit("tests/suite.rs", load, &format!("count.fetch_add(0, SeqCst); {load}"));
    shell(&project, replay).exits(1);

    project.edit("tests/suite.rs", "store(old + 1", "fetch_add(1 + old * 0");
    shell(&project, replay).exits(2).mentions(&["instruction"]);
}

#[test]
#[ignore = "slow"]
fn a_race_on_plain_memory_is_found_in_c() {
    let project = Project::empty().with("counter.c", source("counter.c"));
    let line = "cc -g -pthread counter.c -o counter && tribunal test --seeds 200 -- ./counter";
    let place = line_of("counter.c", "counter.c", "count++");
    shell(&project, line).exits(1).mentions(&[&format!("{place} in add"), "an update was lost"]);
}

#[test]
#[ignore = "slow"]
fn a_long_preemption_takes_the_interpreters_lock_from_python() {
    let project = Project::empty().with("counter.py", source("counter.py"));
    let line =
        "tribunal test --seeds 600 --faults pause --no-shrink -- /usr/bin/python3 counter.py";
    shell(&project, line).exits(1).mentions(&["an update was lost"]);
}

#[test]
fn a_lone_thread_is_never_stepped() {
    let passed = shell(&Project::empty(), "tribunal test --seeds 12 -- /bin/true").exits(0);
    assert_eq!(count(&passed, " between instructions)"), 0, "{}", passed.err);
    passed.mentions(&["races between instructions are missed"]);
}

#[test]
#[ignore = "slow"]
fn the_thread_of_rusts_test_harness_is_no_rival() {
    let project = package(&source("races.rs"));
    let runner = "tribunal test --json --";
    let line = format!(
        "CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER='{runner}' cargo test --test suite sound_lone"
    );
    shell(&project, &line).exits(0).mentions(&["races between instructions are missed"]);
}
