//! Printed commands work when pasted into a shell, and tables fit the terminal.

use crate::common::{command, run, scratch_dir};
use crate::{KNOWN_BAD, case, changed, found, ran, shown, tribunal};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Returns the rest of the first line that starts with `word`.
fn after_label<'a>(text: &'a str, word: &str) -> &'a str {
    let line = text.lines().find_map(|line| line.trim_start().strip_prefix(word));
    line.unwrap_or_else(|| panic!("no {word:?} in:\n{text}")).trim_start()
}

/// Creates a command that runs `line` in a shell.
fn pasted(line: &str, dir: &Path) -> Command {
    let mut shell = command("sh", &["-c", line]);
    shell.current_dir(dir).env_remove("CARGO_MANIFEST_DIR");
    shell
}

#[test]
#[ignore = "slow"]
fn an_installed_program_names_itself() {
    let dir = scratch_dir("installed");
    let mut explore = tribunal(&["explore", KNOWN_BAD, "--seeds", "20000", "--no-shrink"]);
    explore.current_dir(&dir).env_remove("CARGO_MANIFEST_DIR");
    let found = run(&mut explore).exits(1).out;
    let replay = after_label(&found, "replay");
    assert!(replay.starts_with(env!("CARGO_BIN_EXE_tribunal")), "{replay}");
    let again = run(&mut pasted(replay, &dir)).exits(1);
    assert!(again.out.contains("reproduces"), "{}", again.out);
    run(&mut pasted(after_label(&found, "view"), &dir)).exits(0);
}

/// The path of a repro is quoted, whatever characters it contains.
#[test]
fn a_path_with_blanks_is_pasted_whole() {
    let dir = scratch_dir("it's here");
    let arguments = ["explore", KNOWN_BAD, "--seeds", "20000", "--no-shrink", "--repros", "my own"];
    let mut explore = tribunal(&arguments);
    let found = run(explore.current_dir(&dir).env_remove("CARGO_MANIFEST_DIR")).exits(1).out;
    run(&mut pasted(after_label(&found, "replay"), &dir)).exits(1);
}

/// If two scenarios have a repro with the same id, the command uses the path instead.
#[test]
#[ignore = "slow"]
fn an_ambiguous_id_is_printed_as_a_path() {
    let dir = scratch_dir("two");
    let name = found().saved.file_name().expect("a name");
    let text = fs::read_to_string(&found().saved).expect("the saved case");
    for (other, text) in [("one", text.clone()), ("other", format!("{text}\n# another\n"))] {
        let place = dir.join("tests/repros").join(other);
        fs::create_dir_all(&place).expect("a directory");
        fs::write(place.join(name), text).expect("a file");
    }
    let path = Path::new("tests/repros/one").join(name);
    let path = path.to_str().expect("a path in UTF-8");
    let other = ["shrink", path, "--budget", "0s"];
    let shrunk = run(tribunal(&other).current_dir(&dir)).exits(1).out;
    let replay = after_label(&shrunk, "replay");
    let words: Vec<&str> = replay.split_whitespace().collect();
    run(tribunal(&["replay", words[words.len() - 1]]).current_dir(&dir)).exits(1);
}

#[test]
fn tables_fit_the_terminal() {
    let dir = scratch_dir("narrow");
    for columns in [60, 80, 100] {
        for arguments in [&["list"][..], &["explore", "register", "--seeds", "40"]] {
            let mut command = tribunal(arguments);
            let table = run(command.current_dir(&dir).env("COLUMNS", columns.to_string()));
            let table = table.exits(0).out;
            let long = table.lines().find(|line| line.chars().count() > columns);
            assert_eq!(long, None, "more than {columns} columns");
            assert!(table.contains("register"), "{table}");
        }
    }
}

/// For a user's scenario, the error names the package that can run it.
#[test]
#[ignore = "slow"]
fn a_case_of_another_package_says_where_it_runs() {
    let foreign = changed("another-package", |table| {
        case(table).insert("scenario".into(), "counting".into());
    });
    let package = foreign.parent().expect("a directory");
    fs::create_dir_all(package.join("src")).expect("a directory");
    fs::write(package.join("src/main.rs"), "fn main() {}\n").expect("a file");
    fs::write(package.join("Cargo.toml"), "[package]\nname = \"counting\"\n").expect("a file");
    for verb in ["replay", "why", "view"] {
        let typed = format!("in {}, type `cargo run -- {verb} ", package.display());
        ran(&[verb, shown(&foreign)]).exits(65).complains(&["\"counting\"", &typed]);
    }
    let whole = foreign.canonicalize().expect("the file");
    let mut replay = tribunal(&["replay", "../case.toml"]);
    run(replay.current_dir(package.join("src"))).exits(65).complains(&[shown(&whole)]);
}

#[test]
#[ignore = "slow"]
fn an_id_works_in_any_directory_of_a_package() {
    let package = scratch_dir("subfolder");
    fs::create_dir_all(package.join("tests/repros")).expect("a directory");
    fs::write(package.join("Cargo.toml"), "").expect("a file");
    fs::copy(&found().saved, package.join("tests/repros/abcdef01.toml")).expect("a copy");
    run(tribunal(&["replay", "abcd"]).current_dir(package.join("tests"))).exits(1);
}

#[test]
fn the_command_on_a_page_has_the_flags_of_its_verdict() {
    let dir = scratch_dir("flags");
    let history = include_str!("../../../checking/check/tests/histories/overwritten.edn");
    fs::write(dir.join("a b.edn"), history).expect("a file");
    let check = ["check", "a b.edn", "--model=cas-register", "--initial=0", "--html=page.html"];
    run(tribunal(&check).current_dir(&dir)).exits(1);
    let page = fs::read_to_string(dir.join("page.html")).expect("a page");
    assert!(page.contains("check 'a b.edn' --model cas-register --initial=0"));
}
