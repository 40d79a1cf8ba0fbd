//! Usage errors: every command reports the same mistake in the same way, and no flag is misleading.

use crate::common::{run, scratch_dir};
use crate::{KNOWN_BAD, files, found, ran, shown, tribunal, typed};
use std::fs;

#[test]
fn a_bad_file_has_one_exit_code_in_every_command() {
    let dir = scratch_dir("bad-files");
    fs::write(dir.join("binary.toml"), b"\xfa\xfb").expect("a file");
    fs::write(dir.join("text.toml"), "x=").expect("a file");
    fs::create_dir(dir.join("folder.toml")).expect("a directory");
    for verb in ["replay", "shrink", "view", "why", "merge", "check --model cas-register"] {
        for (name, code) in [("binary", 65), ("text", 65), ("folder", 74), ("missing", 74)] {
            typed(&format!("{verb} {name}.toml"), &dir).exits(code).mentions(&[name]);
        }
    }
    for wants_dir in ["init", "doctor", "explore bank --report", "explore bank --repros"] {
        typed(&format!("{wants_dir} text.toml"), &dir).exits(74);
    }
}

#[test]
fn bad_names_and_numbers_get_the_same_help_in_every_command() {
    let dir = scratch_dir("bad-values");
    for (line, help) in [
        ("power --campaigns 4000000000", "a smaller number"),
        ("explore --strategy portfolio --max-faults 1", "only random cases"),
        ("explore --strategy swep", "nearest is \"sweep\""),
        ("power --strategies random,swep", "nearest is \"sweep\""),
        ("observe --faults crsh", "nearest is \"crash\""),
        ("observe redis_alwys", "nearest is \"redis_always\""),
        ("power --seeds -1", "expected a whole number"),
        ("replay x --until -1", "expected a whole number"),
        ("check x --steps -1", "expected a whole number"),
        ("observe --clients -1", "from 1 to 100"),
    ] {
        typed(line, &dir).exits(64).mentions(&[help]);
    }
}

#[test]
fn durations_parse_with_and_without_units() {
    let dir = scratch_dir("times");
    for time in ["90", "1h30m"] {
        typed(&format!("explore naive::single_server --no-shrink --budget {time}"), &dir).exits(1);
        // Without a trial name, `observe` only lists the trials.
        typed(&format!("observe --time {time}"), &dir).exits(0);
    }
}

#[test]
#[ignore = "slow"]
fn until_works_without_trace() {
    let out = ran(&["replay", shown(&found().saved), "--until", "3"]).exits(1).out;
    assert!(out.contains("\n    3 ") && !out.contains("\n    4 "), "{out}");
}

#[test]
#[ignore = "slow"]
fn a_known_bug_can_be_ignored() {
    let text = |key: &str| found().failure[key].as_str().expect("a text");
    let explore = ["explore", KNOWN_BAD, "--seed", text("seed"), "--except", text("signature")];
    let out = run(tribunal(&explore).current_dir(scratch_dir("ignored"))).exits(0).out;
    assert!(out.contains("ignored by --except"), "{out}");
}

#[test]
fn planted_bugs_stay_out_of_the_source_tree() {
    let dir = scratch_dir("planted");
    typed("explore register --mutant drop_force --no-shrink", &dir).exits(1);
    let written = files(&dir);
    assert!(!written.is_empty() && !dir.join("tests").exists(), "{written:?}");
}

#[test]
fn a_planted_bug_that_is_not_found_is_explained() {
    let dir = scratch_dir("harmless");
    let out = typed("explore bank --seeds 20 --mutant handle_twice", &dir).exits(0).out;
    assert!(out.contains("as expected") && !out.contains("(!)"), "{out}");
    let out = typed("explore bank --seeds 20 --mutant drop_force(Typo)", &dir).exits(0).out;
    assert!(out.contains("is called \"Typo\""), "{out}");
}
