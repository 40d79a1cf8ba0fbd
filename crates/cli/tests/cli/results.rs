//! `--out` replaces an existing file only with a complete new one.

use crate::common::{Ran, command, run, scratch_dir};
use crate::{files, tribunal, typed};
use std::fs;
use std::process::Stdio;

/// A full disk gives exit code 74, whether it affects the results file or standard output.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn the_verdict_is_printed_despite_a_full_disk() {
    let dir = scratch_dir("full");
    let full = || fs::OpenOptions::new().write(true).open("/dev/full").expect("Linux has it");
    let explore = ["explore", "register", "--seeds", "60", "--out", "/dev/full"];
    let printed = run(tribunal(&explore).current_dir(&dir)).exits(74).complains(&["/dev/full"]);
    assert!(printed.out.contains(" holds "), "{}", printed.out);
    run(tribunal(&["list"]).stdout(full())).exits(74).complains(&["standard output"]);
    assert!(files(&dir).is_empty());
}

/// A file size limit imitates a disk that fills up during a search.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_good_file_outlives_a_run_that_cannot_write() {
    let dir = scratch_dir("good");
    let results = dir.join("r.jsonl");
    fs::write(&results, "good\n").expect("a file");
    let program = env!("CARGO_BIN_EXE_tribunal");
    let explore = format!("'{program}' explore register --seeds 60 --out r.jsonl");
    let script = format!("trap '' XFSZ; ulimit -f 0; exec {explore}");
    let mut shell = command("sh", &["-c", &script]);
    let printed = run(shell.current_dir(&dir)).exits(74).mentions(&["r.jsonl"]);
    assert!(printed.out.contains(" holds "), "{}", printed.out);
    assert_eq!(fs::read_to_string(&results).expect("the good file"), "good\n");
    assert_eq!(files(&dir), [results], "nothing half-written stays");
}

#[test]
#[ignore = "slow"]
fn two_runs_at_once_leave_the_results_of_one() {
    let dir = scratch_dir("twice");
    let start = |seeds: &str| {
        let arguments = ["explore", "register", "--seeds", seeds, "--json", "--out", "r.jsonl"];
        let mut explore = tribunal(&arguments);
        explore.current_dir(&dir).stdout(Stdio::piped()).stderr(Stdio::piped());
        explore.spawn().expect("it starts")
    };
    let both = ["300", "900"].map(start);
    let outputs = both.map(|run| Ran::from(run.wait_with_output().expect("it ends")).exits(0).out);
    let results = fs::read_to_string(dir.join("r.jsonl")).expect("the results");
    assert!(outputs.contains(&results), "of neither: {results}");
    assert_eq!(files(&dir).len(), 1);
}

#[cfg(unix)]
#[test]
fn a_symlink_is_followed_even_if_it_dangles() {
    for target in ["kept.jsonl", "absent.jsonl"] {
        let dir = scratch_dir("link");
        fs::write(dir.join("kept.jsonl"), "").expect("a file");
        std::os::unix::fs::symlink(target, dir.join("latest.jsonl")).expect("a link");
        typed("explore register --seeds 60 --out latest.jsonl", &dir).exits(0);
        assert!(dir.join("latest.jsonl").is_symlink());
        assert!(fs::metadata(dir.join(target)).expect("the file").len() > 0);
    }
}

#[test]
fn permissions_are_preserved() {
    use std::os::unix::fs::PermissionsExt as _;
    let dir = scratch_dir("mode");
    let results = dir.join("r.jsonl");
    let set = |mode| fs::set_permissions(&results, fs::Permissions::from_mode(mode));
    fs::write(&results, "good\n").expect("a file");
    let mut explore = tribunal(&["explore", "register", "--seeds", "60", "--out", "r.jsonl"]);
    explore.current_dir(&dir);
    set(0o400).expect("a mode");
    run(&mut explore).exits(74).complains(&["r.jsonl"]);
    assert_eq!(fs::read_to_string(&results).expect("the good file"), "good\n");
    set(0o600).expect("a mode");
    run(&mut explore).exits(0);
    let mode = fs::metadata(&results).expect("the file").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
}

/// A run that stops because it cannot print has incomplete results, so it must not replace the
/// existing results file.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn a_good_file_outlives_a_full_standard_output() {
    let dir = scratch_dir("unheard");
    let results = dir.join("r.jsonl");
    fs::write(&results, "good\n").expect("a file");
    let mut explore = tribunal(&["explore", "register", "--seeds", "60", "--out", "r.jsonl"]);
    let full = fs::OpenOptions::new().write(true).open("/dev/full").expect("Linux has it");
    run(explore.current_dir(&dir).stdout(full)).exits(74).complains(&["standard output"]);
    assert_eq!(fs::read_to_string(&results).expect("the good file"), "good\n");
    assert_eq!(files(&dir), [results]);
}

#[test]
fn missing_directories_are_created() {
    let dir = scratch_dir("deep");
    typed("explore register --seeds 60 --out a/b/r.jsonl", &dir).exits(0);
    assert!(fs::metadata(dir.join("a/b/r.jsonl")).expect("the results").len() > 0);
}
