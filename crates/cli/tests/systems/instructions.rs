//! Races between threads, and their saved cases, in the programs of `tests/systems/races`.

use super::Project;
use super::commands::{package, shell};
use crate::common::Ran;
use std::fs;

fn source(name: &str) -> String {
    let path = format!("{}/../../tests/systems/races/{name}", env!("CARGO_MANIFEST_DIR"));
    fs::read_to_string(path).expect("a file")
}

/// Returns `at FILE:LINE` for the first line of the program `name` that contains `text`. `shown_as`
/// is the file's name in the report.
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

/// Checks that a saved case still fails after each of three harmless edits to `file`, and passes
/// after the fourth, which fixes the race. Each edit is a text and its replacement. `replay` is the
/// shell command that builds the program and replays the case.
fn outlives_edits(project: &Project, file: &str, replay: &str, edits: [[&str; 2]; 4]) {
    let [harmless @ .., [bug, fix]] = edits;
    for [old, new] in harmless {
        project.edit(file, old, new);
        shell(project, replay).exits(1);
    }

    project.edit(file, bug, fix);
    shell(project, replay).exits(0).mentions(&["similar cases did not have this failure"]);
}

#[test]
#[ignore = "slow"]
fn a_saved_race_in_rust_outlives_edits() {
    let project = package(&source("races.rs"));
    shell(&project, "cargo test racy_counter").exits(101);

    let replay = "tribunal replay tests/repros/cargo-test/suite/racy_counter/*";
    let load = "let old = count.load(SeqCst);";
    let edits = [
        [load, &format!("println!(); std::thread::yield_now(); {load}")],
        [load, &format!("count.load(SeqCst); count.fetch_add(0, SeqCst); {load}")],
        ["let work = &work;", "let work = &work; std::thread::spawn(|| ()).join().unwrap();"],
        ["store(old + 1", "fetch_add(1 + old * 0"],
    ];
    outlives_edits(&project, "tests/suite.rs", replay, edits);
}

#[test]
#[ignore = "slow"]
fn a_saved_race_in_c_names_its_line_and_outlives_edits() {
    let project = Project::empty().with("locks.c", source("locks.c"));
    let build = "cc -g -pthread locks.c -o locks";
    let place = line_of("locks.c", "locks.c", "the window");
    let failed = shell(&project, &format!("{build} && tribunal test -- ./locks")).exits(1);
    failed.mentions(&["1 preemption ", &format!("{place} in add")]);

    let case = "tests/repros/*/*/*.toml";
    let debug = format!("tribunal debug {case} --debugger true");
    shell(&project, &debug).exits(0).mentions(&["cannot stop at this case's preemptions"]);

    let clear = "memset(buffer";
    let edits = [
        [clear, &format!("puts(\"start\"); fflush(stdout); {clear}")],
        [clear, &format!("pthread_mutex_lock(&lock); pthread_mutex_unlock(&lock); {clear}")],
        ["#include <pthread.h>", "#include <pthread.h>\n#define add increase"],
        ["pthread_mutex_unlock(&lock), pthread_mutex_lock(&lock);", ""],
    ];
    outlives_edits(&project, "locks.c", &format!("{build} && tribunal replay {case}"), edits);
}

#[test]
#[ignore = "slow"]
fn a_saved_race_in_python_names_its_file_and_outlives_edits() {
    let project = Project::empty().with("files.py", source("files.py"));
    let failed = shell(&project, "tribunal test --seeds 100 -- /usr/bin/python3 files.py").exits(1);
    failed.mentions(&["FAULT preempt thread", " of /tmp/count"]);

    let write = "    COUNT.write_text(COUNT";
    let edits = [
        ["import sys", "import json, sys"],
        [write, &format!("    [COUNT.exists() for _ in range(20)]\n{write}")],
        ["threads = [", "threading.Thread(target=print).start()\nthreads = ["],
        [write, "    with LOCK: COUNT.write_text(COUNT"],
    ];
    project.edit("files.py", "def add", "LOCK = threading.Lock()\ndef add");
    outlives_edits(&project, "files.py", "tribunal replay tests/repros/*/*/*.toml", edits);
}

#[test]
fn a_pass_says_which_schedules_it_has_tried() {
    let project = Project::empty().with("locks.c", source("locks.c"));
    project.edit("locks.c", "pthread_mutex_unlock(&lock), pthread_mutex_lock(&lock);", "");

    let test = "cc -pthread locks.c -o locks && tribunal test --seeds 20";
    let passed = shell(&project, &format!("{test} -- ./locks")).exits(0);
    let passed = passed.mentions(&[
        "had breakpoints",
        "schedules with up to 1 ",
        "left out: preemptions at loads",
    ]);
    assert!(!passed.out.contains("tried all"), "{}", passed.out);

    let passed = shell(&project, &format!("{test} --json -- ./locks")).exits(0);
    passed.mentions(&[r#""exhausted_depth":1"#]);
}

#[test]
fn a_race_between_a_plain_load_and_an_update_is_found() {
    let project = Project::empty().with("seat.c", source("seat.c"));
    let line = "cc -pthread seat.c -o seat && tribunal test --seeds 20 --no-shrink -- ./seat";
    shell(&project, line).exits(1).mentions(&["before an update in book"]);
}

#[test]
fn a_loop_that_counts_its_pauses_lets_a_preempted_thread_run() {
    let project = Project::empty().with("backoff.c", source("backoff.c"));
    let line = "cc -pthread backoff.c -o backoff && tribunal test --seeds 12 -- ./backoff";
    shell(&project, line).exits(0);
}

#[test]
fn breakpoints_do_not_disturb_forks_faults_or_traps() {
    let project = Project::empty().with("unusual.c", source("unusual.c"));
    let line = "cc -pthread unusual.c -o unusual && ./unusual && tribunal test -- ./unusual";
    shell(&project, line).exits(0).mentions(&["threads meet"]);
}

#[test]
#[ignore = "slow"]
fn two_requests_race_in_a_server() {
    let file = r#"
        faults = "pause"
        machines.db = { run = "exec $TRIBUNAL_PROJECT/server", ready = 7000 }
        workload = { run = "exec bash -c 'read -r ok </dev/tcp/db/7000'", clients = 3 }
    "#;
    let project = Project::empty().with("tribunal.toml", file).with("server.c", source("server.c"));
    let line = "cc -g -pthread server.c -o server && tribunal test --first --seeds 200";
    let place = line_of("server.c", "server.c", "the window");
    shell(&project, line).exits(1).mentions(&["two connections have one number", &place]);

    project.edit("server.c", "pthread_mutex_unlock(&lock), pthread_mutex_lock(&lock);", "");
    fs::remove_dir_all(project.path("tests")).expect("the saved case");
    shell(&project, &line.replace("200", "40")).exits(0).mentions(&["had breakpoints"]);
}

#[test]
#[ignore = "slow"]
fn a_race_on_plain_memory_is_found_in_c_behind_a_repeated_instruction() {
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

/// A program with one thread cannot race, so it is not single-stepped.
#[test]
fn a_lone_thread_is_never_stepped() {
    let passed = shell(&Project::empty(), "tribunal test --seeds 12 -- /bin/true").exits(0);
    assert_eq!(count(&passed, " between instructions)"), 0, "{}", passed.err);
    passed.mentions(&["races between instructions are missed"]);
}

/// libtest's main thread only waits for the test, so a test without threads of its own counts as
/// single-threaded.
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
