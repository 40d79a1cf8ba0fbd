//! Tests the runner of saved cases, with one case for each way to pass or fail.

use explorer::any::CaseSource;
use explorer::{Budget, CaseOptions, Progress};
use std::fs;
use std::path::{Path, PathBuf};

/// A case that holds, with a fault placed at an effect.
const HOLDS: &str = include_str!("../../crates/cli/tests/golden.toml");

/// Returns a repro with status `open`, from a naive protocol.
fn open() -> String {
    let registry = registry::all();
    let scenario = registry.iter().find(|s| s.name().starts_with("naive::register"));
    let scenario = scenario.expect("it is in the registry");
    let budget = Budget { first: true, ..Budget::seeds(20_000) };
    let report = scenario.explore(&budget, &Progress::default());
    let seed = report.findings.first().expect("a violation").seed;
    scenario
        .counterexample(CaseSource::Seed(seed), &CaseOptions::default(), None)
        .expect("it repeats")
        .expect("it fails again")
        .repro
}

/// Writes `text` to a file for one test, and returns its path.
fn file(name: &str, text: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("runner");
    fs::create_dir_all(&folder).expect("a folder of ours");
    let path = folder.join(format!("{name}.toml"));
    fs::write(&path, text).expect("a file of ours");
    path
}

/// Replaces the first occurrence of `from`, which must exist, with `to`.
#[track_caller]
fn with(text: &str, from: &str, to: &str) -> String {
    assert!(text.contains(from), "no {from:?} in:\n{text}");
    text.replacen(from, to, 1)
}

fn stands(name: &str, text: &str) -> Result<Option<String>, String> {
    tests::stands(&registry::all(), &file(name, text))
}

#[track_caller]
fn falls(name: &str, text: &str, words: &[&str]) {
    let why = stands(name, text).expect_err("it falls");
    for word in words {
        assert!(why.contains(word), "no {word:?} in:\n{why}");
    }
}

#[test]
fn an_open_case_must_fail() {
    let open = open();
    assert_eq!(stands("open", &open), Ok(None));
    falls(
        "open_passes",
        &with(HOLDS, "\"fixed\"", "\"open\""),
        &["open, but it passes", "mark-fixed"],
    );
    let line = open.lines().find(|line| line.starts_with("signature = ")).expect("a signature");
    let other = with(&open, line, "signature = \"another / thing\"");
    falls("open_other", &other, &["drifted: different signature", "another / thing"]);
}

#[test]
fn a_fixed_case_must_hold() {
    assert_eq!(stands("fixed", HOLDS), Ok(None));
    let back = with(&open(), "status = \"open\"", "status = \"fixed\"");
    falls("fixed_fails", &back, &["fixed, but it fails: VIOLATED", "invoke"]);
}

#[test]
fn a_fixed_case_whose_fault_finds_no_event_has_drifted() {
    let effect = HOLDS.split("[case.faults.place.effect]").nth(1).expect("a fault at an effect");
    let nth = effect.lines().find(|line| line.starts_with("nth = ")).expect("a count");
    let (name, drifted) = ("drifted", HOLDS.replace(effect, &with(effect, nth, "nth = 9999")));
    let command = format!("`tribunal shrink --refit {}`", file(name, &drifted).display());
    falls(name, &drifted, &["drifted: fault ", "finds no event at ", "number 9999 of n", &command]);
}

#[test]
fn another_digest_is_a_note() {
    let line = HOLDS.lines().find(|line| line.starts_with("digest = ")).expect("a digest");
    let changed = with(HOLDS, line, "digest = \"0000000000000000\"");
    let note = stands("digest", &changed).expect("it holds").expect("a note");
    assert!(note.contains("saved as 0000000000000000: this is a different run"), "{note}");
}

#[test]
fn what_is_no_case_of_ours_falls() {
    let gone = with(HOLDS, "scenario = \"register\"", "scenario = \"gone\"");
    falls("gone", &gone, &["gone.toml", "there is no scenario \"gone\""]);
    falls("half", &HOLDS[..HOLDS.len() / 2], &["half.toml"]);
    falls("version", &with(HOLDS, "version = 1", "version = 2"), &["version 2: expected 1"]);
}
