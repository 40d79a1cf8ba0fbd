//! Follows each tutorial as a reader would: writes its files, applies its diffs, runs its commands
//! and compares their output.

use crate::blocks::{blocks, matches};
use crate::{documents, root};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_tribunal");

pub(crate) fn is_tutorial(page: &Path) -> bool {
    page.starts_with(root().join("docs/tutorials")) || page.ends_with("examples/deposits/README.md")
}

/// Returns whether a tutorial creates a package, which takes minutes to build.
fn builds_a_package(text: &str) -> bool {
    text.contains("\n$ cargo new ")
}

/// Returns whether a tutorial needs PostgreSQL and Python's packages.
fn needs_a_stack(text: &str) -> bool {
    text.contains("/pip install ")
}

/// Returns whether a tutorial needs container images, and the tools that build them.
fn needs_images(text: &str) -> bool {
    text.contains("\n$ tribunal init --compose")
}

/// Runs the commands of a `console` block. `dir` follows the reader's working directory.
fn run(block: &str, dir: &mut PathBuf) {
    for step in block.strip_prefix("$ ").expect("a prompt").split("\n$ ") {
        let (line, shown) = step.split_once('\n').unwrap_or((step, ""));
        let script = line.replace("cargo run --release --", &format!("'{PROGRAM}'"));
        let script = format!("tribunal() {{ '{PROGRAM}' \"$@\"; }}; {script}");
        let output = Command::new("sh")
            .args(["-c", &script])
            .current_dir(&dir)
            .env_remove("CI")
            .output()
            .expect("a shell");
        let printed = String::from_utf8_lossy(&output.stdout);
        let printed = printed.replace(PROGRAM, "cargo run --release --");
        let report = format!("$ {line}\n{printed}{}", String::from_utf8_lossy(&output.stderr));
        let fails = ["VIOLATED", "UNKNOWN", "FAILED", "  needs  "];
        let fails = fails.iter().any(|marker| shown.contains(marker));
        assert_eq!(output.status.success(), !fails, "{}\n{report}", output.status);
        let agrees = shown.is_empty() || matches(shown.trim_end(), printed.trim_end());
        assert!(agrees, "the page shows\n{shown}\nbut the command prints\n{report}");
        if let Some(rest) = line.strip_prefix("cd ") {
            dir.push(rest.split(' ').next().expect("a directory"));
        }
    }
}

/// Replaces a diff's `-` lines with its `+` lines. A diff without `-` lines appends.
fn patch(file: &Path, diff: &str) {
    let side = |sign| -> String {
        diff.split_inclusive('\n').filter_map(|line| line.strip_prefix(sign)).collect()
    };
    let (text, old) = (fs::read_to_string(file).expect("the patched file"), side('-'));
    if old.is_empty() {
        return fs::write(file, text + &side('+')).expect("a writable file");
    }
    assert_eq!(text.matches(&old).count(), 1, "the diff does not apply:\n{diff}");
    fs::write(file, text.replace(&old, &side('+'))).expect("a writable file");
}

/// Follows a tutorial in an empty directory that has the clone, and the clone's saved cases.
fn follow(text: &str) {
    // `cargo new` would add its package to a surrounding workspace, so stay outside this one.
    let scratch = tempfile::tempdir().expect("a temporary directory");
    let mut dir = scratch.path().to_owned();
    let setup = r#"ln -s "$0" tribunal && mkdir tests && cp -R tribunal/tests/repros tests"#;
    let status = Command::new("sh").args(["-c", setup]).arg(root()).current_dir(&dir).status();
    assert!(status.expect("a shell").success());

    for (language, body) in blocks(text) {
        // Any other block names its file in its first line, after a comment sign or `---`.
        let (header, rest) = body.split_once('\n').expect("a line");
        let file = dir.join(header.split_once(' ').map_or("", |(_, name)| name));
        match language {
            "console" => run(body, &mut dir),
            "diff" => patch(&file, rest),
            _ if matches!(language, "python" | "yaml") || file.ends_with("tribunal.toml") => {
                let text = fs::read_to_string(file).expect("the quoted file");
                assert!(text.contains(rest), "the file does not have this text:\n{body}");
            }
            "rust" | "sh" | "toml" => fs::write(file, body).expect("a file name in the first line"),
            _ => panic!("this block is not checked:\n{body}"),
        }
    }
}

/// Tutorials that build a package need the feature `long-tests`, as in `ci/check documents`. Those
/// that need a stack run instead if `TUTORIALS_WITH_STACK` is set, as in `ci/check tutorial`, and
/// those that need images if `TUTORIALS_WITH_IMAGES` is, as in `ci/check compose`.
#[test]
#[ignore = "slow"]
fn tutorials_print_what_they_show() {
    let with_stack = std::env::var_os("TUTORIALS_WITH_STACK").is_some();
    let with_images = std::env::var_os("TUTORIALS_WITH_IMAGES").is_some();
    let mut pages = documents();
    pages.retain(|(path, text)| is_tutorial(path) && needs_a_stack(text) == with_stack);
    pages.retain(|(_, text)| needs_images(text) == with_images);
    pages.retain(|(_, text)| cfg!(feature = "long-tests") || !builds_a_package(text));
    assert!(!pages.is_empty());
    for (_, text) in pages {
        follow(&text);
    }
}

#[test]
fn excerpts_allow_other_numbers_but_not_other_words() {
    let printed = "a   VIOLATED   lost write\n  seed 0x1f · 12 ops\n  saved ab12.toml";
    assert!(matches(printed, printed));
    assert!(matches("a VIOLATED …\n…\nseed 0x… · 2 ops\nsaved ….toml", printed));
    assert!(!matches("a HOLDS …", printed));
    assert!(!matches("saved …\nseed …", printed));
    assert!(!matches("VIOLATED a …", printed));
    assert!(!matches(&printed.replace("12 ops", "2 ops"), printed));
}
