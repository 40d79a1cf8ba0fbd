//! What is printed to be pasted works as it stands, and what stands in tables fits.

use crate::common::{command, folder, run};
use crate::{EXHIBIT, case, changed, found, ran, shown, tribunal};
use std::fs;
use std::path::Path;
use std::process::Command;

/// The line that begins with a word, without it.
fn told<'a>(text: &'a str, word: &str) -> &'a str {
    let line = text.lines().find_map(|line| line.trim_start().strip_prefix(word));
    line.unwrap_or_else(|| panic!("no {word:?} in:\n{text}")).trim_start()
}

/// As a shell runs it.
fn pasted(line: &str, folder: &Path) -> Command {
    let mut shell = command("sh", &["-c", line]);
    shell.current_dir(folder).env_remove("CARGO_MANIFEST_DIR");
    shell
}

#[test]
fn an_installed_program_names_itself() {
    let folder = folder("installed");
    let mut explore = tribunal(&["explore", EXHIBIT, "--seeds", "20000", "--no-shrink"]);
    explore.current_dir(&folder).env_remove("CARGO_MANIFEST_DIR");
    let found = run(&mut explore).ends(1).out;
    let replay = told(&found, "replay");
    assert!(replay.starts_with(env!("CARGO_BIN_EXE_tribunal")), "{replay}");
    let again = run(&mut pasted(replay, &folder)).ends(1);
    assert!(again.out.contains("reproduces"), "{}", again.out);
    run(&mut pasted(told(&found, "view"), &folder)).ends(0);
}

/// Where repros are is said with a path that a shell takes for one, whatever is in it.
#[test]
fn a_path_with_blanks_is_pasted_whole() {
    let folder = folder("it's here");
    let arguments = ["explore", EXHIBIT, "--seeds", "20000", "--no-shrink", "--repros", "my own"];
    let mut explore = tribunal(&arguments);
    let found = run(explore.current_dir(&folder).env_remove("CARGO_MANIFEST_DIR")).ends(1).out;
    run(&mut pasted(told(&found, "replay"), &folder)).ends(1);
}

/// Two scenarios can have saved the same id: then the path is printed.
#[test]
fn an_id_that_names_two_is_printed_longer() {
    let folder = folder("two");
    let name = found().saved.file_name().expect("a name");
    let text = fs::read_to_string(&found().saved).expect("the saved case");
    for (other, text) in [("one", text.clone()), ("other", format!("{text}\n# another\n"))] {
        let place = folder.join("tests/repros").join(other);
        fs::create_dir_all(&place).expect("a folder");
        fs::write(place.join(name), text).expect("a file");
    }
    let path = Path::new("tests/repros/one").join(name);
    let path = path.to_str().expect("a path in UTF-8");
    let other = ["shrink", path, "--budget", "0s"];
    let told_again = run(tribunal(&other).current_dir(&folder)).ends(1).out;
    let replay = told(&told_again, "replay");
    let words: Vec<&str> = replay.split_whitespace().collect();
    run(tribunal(&["replay", words[words.len() - 1]]).current_dir(&folder)).ends(1);
}

#[test]
fn tables_fit_the_terminal() {
    let folder = folder("narrow");
    for columns in [60, 80, 100] {
        for arguments in [&["list"][..], &["explore", "register", "--seeds", "40"]] {
            let mut command = tribunal(arguments);
            let table = run(command.current_dir(&folder).env("COLUMNS", columns.to_string()));
            let table = table.ends(0).out;
            let long = table.lines().find(|line| line.chars().count() > columns);
            assert_eq!(long, None, "more than {columns} columns");
            assert!(table.contains("register"), "{table}");
        }
    }
}

/// Tribunal knows no scenario of a user's own, and says who does.
#[test]
fn a_case_of_another_package_says_where_it_runs() {
    let foreign = changed("another-package", |table| {
        case(table).insert("scenario".into(), "counting".into());
    });
    let package = foreign.parent().expect("a folder");
    fs::create_dir_all(package.join("src")).expect("a folder");
    fs::write(package.join("src/main.rs"), "fn main() {}\n").expect("a file");
    fs::write(package.join("Cargo.toml"), "[package]\nname = \"counting\"\n").expect("a file");
    for verb in ["replay", "why", "view"] {
        let typed = format!("in {}, type `cargo run -- {verb} ", package.display());
        ran(&[verb, shown(&foreign)]).ends(65).complains(&["\"counting\"", &typed]);
    }
    let whole = foreign.canonicalize().expect("the file");
    let mut replay = tribunal(&["replay", "../case.toml"]);
    run(replay.current_dir(package.join("src"))).ends(65).complains(&[shown(&whole)]);
}

#[test]
fn an_id_works_in_any_folder_of_a_package() {
    let package = folder("subfolder");
    fs::create_dir_all(package.join("tests/repros")).expect("a folder");
    fs::write(package.join("Cargo.toml"), "").expect("a file");
    fs::copy(&found().saved, package.join("tests/repros/abcdef01.toml")).expect("a copy");
    run(tribunal(&["replay", "abcd"]).current_dir(package.join("tests"))).ends(1);
}

#[test]
fn the_command_on_a_page_has_the_flags_of_its_verdict() {
    let folder = folder("flags");
    let history = include_str!("../../../check/tests/histories/overwritten.edn");
    fs::write(folder.join("a b.edn"), history).expect("a file");
    let check = ["check", "a b.edn", "--model=cas-register", "--initial=0", "--html=page.html"];
    run(tribunal(&check).current_dir(&folder)).ends(1);
    let page = fs::read_to_string(folder.join("page.html")).expect("a page");
    assert!(page.contains("check 'a b.edn' --model cas-register --initial=0"));
}
