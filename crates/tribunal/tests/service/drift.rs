//! Repros that were saved under the earlier simulated kernel.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

/// A repro from the last release.
const SAVED: &str = include_str!(
    "../../../../examples/templates/own-service/tests/repros/trial/an_early_answer_is_found_out/b0a5196a.toml"
);

/// Runs a command on the template's broken server, and returns its exit code and output.
fn tribunal(folder: &Path, words: &str) -> (Option<i32>, String) {
    tribunal_for("trial::an_early_answer_is_found_out", folder, words)
}

/// Like [`tribunal`], for the service of another test.
pub(crate) fn tribunal_for(test: &str, folder: &Path, words: &str) -> (Option<i32>, String) {
    tribunal_with(test, folder, words, &[])
}

/// Like [`tribunal_for`], with these variables.
pub(crate) fn tribunal_with(
    test: &str,
    folder: &Path,
    words: &str,
    variables: &[(&str, &str)],
) -> (Option<i32>, String) {
    let words: Vec<_> = ["tribunal"].into_iter().chain(words.split(' ')).collect();
    let output = folder.join("output");
    let status = Command::new(std::env::current_exe().unwrap())
        .args([test, "--exact", "--include-ignored", "--nocapture"])
        .envs(variables.iter().copied())
        .env("TRIBUNAL_ROLE", "command")
        .env("TRIBUNAL_ARGUMENTS", format!(r#"{{"words": {words:?}, "here": {folder:?}}}"#))
        // In this role, the program prints to the file that it gets as its input.
        .stdin(File::create(&output).unwrap())
        .stdout(Stdio::null())
        .status();
    (status.unwrap().code(), fs::read_to_string(output).unwrap())
}

#[test]
#[ignore = "slow"]
fn an_old_repro_that_passes_now_has_drifted_and_can_be_refitted() {
    let folder = &Path::new(env!("CARGO_TARGET_TMPDIR")).join("drift");
    fs::create_dir_all(folder).unwrap();
    let saved = SAVED.replace("\"trial::", "\"service::trial::");
    fs::write(folder.join("saved.toml"), &saved).unwrap();
    let (code, text) = tribunal(folder, "replay saved.toml");
    assert_eq!(code, Some(1), "{text}");

    // The restart now comes before the write that it should lose.
    fs::write(folder.join("early.toml"), saved.replace("443ms", "385ms")).unwrap();
    let (code, text) = tribunal(folder, "replay early.toml");
    assert!(code == Some(2) && text.contains("an earlier simulated kernel"), "{text}");
    let (code, text) = tribunal(folder, "shrink --refit early.toml --budget 1s --repros refitted");
    assert!(code == Some(1) && text.contains("not linearizable"), "{text}");
}
