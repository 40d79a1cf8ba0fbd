//! Every command treats the same mistake in the same way, and no flag misleads.

use crate::common::{Ran, folder, run};
use crate::{EXHIBIT, files, found, ran, shown, tribunal};
use std::fs;
use std::path::Path;

fn typed(line: &str, folder: &Path) -> Ran {
    run(tribunal(&line.split(' ').collect::<Vec<_>>()).current_dir(folder))
}

#[test]
fn a_bad_file_has_one_exit_code_in_every_command() {
    let folder = folder("bad-files");
    fs::write(folder.join("binary.toml"), b"\xfa\xfb").expect("a file");
    fs::write(folder.join("text.toml"), "x=").expect("a file");
    fs::create_dir(folder.join("folder.toml")).expect("a folder");
    for verb in ["replay", "shrink", "view", "why", "merge", "check --model cas-register"] {
        for (name, code) in [("binary", 65), ("text", 65), ("folder", 74), ("missing", 74)] {
            typed(&format!("{verb} {name}.toml"), &folder).ends(code).mentions(&[name]);
        }
    }
    for wants_folder in ["init", "doctor", "explore bank --report", "explore bank --repros"] {
        typed(&format!("{wants_folder} text.toml"), &folder).ends(74);
    }
}

#[test]
fn bad_names_and_numbers_get_the_same_help_in_every_command() {
    let folder = folder("bad-values");
    for (line, help) in [
        ("power --campaigns 4000000000", "a smaller number"),
        ("explore --strategy aimed --max-faults 1", "only random cases"),
        ("explore --strategy gided", "nearest is \"guided\""),
        ("power --strategies random,gided", "nearest is \"guided\""),
        ("observe --faults crsh", "nearest is \"crash\""),
        ("observe redis_alwys", "nearest is \"redis_always\""),
        ("power --seeds -1", "expected a whole number"),
        ("replay x --until -1", "expected a whole number"),
        ("check x --steps -1", "expected a whole number"),
        ("observe --clients -1", "from 1 to 100"),
    ] {
        typed(line, &folder).ends(64).mentions(&[help]);
    }
}

#[test]
fn times_are_read_as_people_type_them() {
    let folder = folder("times");
    for time in ["90", "1h30m"] {
        typed(&format!("explore naive::single_server --no-shrink --budget {time}"), &folder)
            .ends(1);
        // Without a trial's name it only lists them.
        typed(&format!("observe --time {time}"), &folder).ends(0);
    }
}

#[test]
fn until_works_without_trace() {
    let out = ran(&["replay", shown(&found().saved), "--until", "3"]).ends(1).out;
    assert!(out.contains("\n    3 ") && !out.contains("\n    4 "), "{out}");
}

#[test]
fn a_known_bug_can_be_ignored() {
    let text = |key: &str| found().failure[key].as_str().expect("a text");
    let explore = ["explore", EXHIBIT, "--seed", text("seed"), "--except", text("signature")];
    let out = run(tribunal(&explore).current_dir(folder("ignored"))).ends(0).out;
    assert!(out.contains("ignored by --except"), "{out}");
}

#[test]
fn planted_bugs_stay_out_of_the_source_tree() {
    let folder = folder("planted");
    typed("explore register --mutant drop_force --no-shrink", &folder).ends(1);
    let written = files(&folder);
    assert!(!written.is_empty() && !folder.join("tests").exists(), "{written:?}");
}

#[test]
fn a_planted_bug_that_is_not_found_is_explained() {
    let folder = folder("harmless");
    let out = typed("explore bank --seeds 20 --mutant handle_twice", &folder).ends(0).out;
    assert!(out.contains("as expected") && !out.contains("(!)"), "{out}");
    let out = typed("explore bank --seeds 20 --mutant drop_force(Typo)", &folder).ends(0).out;
    assert!(out.contains("is called \"Typo\""), "{out}");
}
