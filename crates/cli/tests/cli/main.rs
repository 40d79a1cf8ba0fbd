//! End-to-end tests of the command line: exit codes, errors, output and files.

mod catalog;
mod check;
#[path = "../common/mod.rs"]
#[expect(dead_code, reason = "other test programs use the rest")]
mod common;
mod focus;
#[cfg(unix)]
mod interrupts;
mod merge;
mod mistakes;
mod packages;
mod pasted;
mod power;
mod results;
mod strategies;
mod view;
#[cfg(all(systems, target_arch = "x86_64"))]
mod ways;

use common::{Ran, command, files, json, ran, run, scratch_dir, shown, tribunal};
use explorer::repro;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// A known-bad protocol, for tests that need a failure.
const KNOWN_BAD: &str = "naive::register_without_write_back";
/// A committed case that is marked as fixed, and passes with its saved digest.
const GOLDEN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden.toml");
const COMMANDS: [&str; 16] = [
    "test", "explore", "replay", "shrink", "view", "why", "check", "list", "init", "doctor",
    "serve", "ask", "keys", "export", "power", "debug",
];

/// Runs a command line, whose words contain no spaces, in a directory.
fn typed(line: &str, dir: &Path) -> Ran {
    run(tribunal(&[]).args(line.split(' ')).current_dir(dir))
}

/// A failure of `KNOWN_BAD` that is found, shrunk and saved once, and shared by all tests.
struct Found {
    printed: String,
    report: Value,
    failure: Value,
    dir: PathBuf,
    saved: PathBuf,
}

fn found() -> &'static Found {
    static FOUND: OnceLock<Found> = OnceLock::new();
    FOUND.get_or_init(|| {
        // Under nextest, each test is a process that runs this search, so it needs its own
        // directory.
        let test = std::thread::current().name().unwrap_or_default().replace(':', "-");
        let dir = scratch_dir(&format!("found-{test}"));
        let arguments = ["explore", KNOWN_BAD, "--seeds", "20000", "--out", "r.jsonl"];
        let ran = run(tribunal(&arguments).current_dir(&dir)).exits(1);
        let text = fs::read_to_string(dir.join("r.jsonl")).expect("the results");
        let lines: Vec<Value> =
            text.lines().map(|line| serde_json::from_str(line).expect("a line of JSON")).collect();
        let [report, failure] = lines.as_slice() else { panic!("not two lines:\n{text}") };
        let saved = dir.join(failure["saved"].as_str().expect("a path"));
        Found { printed: ran.out, report: report.clone(), failure: failure.clone(), dir, saved }
    })
}

/// Writes a modified copy of the saved failure, and returns its path.
fn changed(name: &str, change: impl FnOnce(&mut toml::Table)) -> PathBuf {
    let text = fs::read_to_string(&found().saved).expect("the saved case");
    let mut table: toml::Table = text.parse().expect("TOML");
    change(&mut table);
    let path = scratch_dir(name).join("case.toml");
    fs::write(&path, table.to_string()).expect("a file");
    path
}

fn case(table: &mut toml::Table) -> &mut toml::Table {
    table["case"].as_table_mut().expect("a table")
}

#[test]
fn every_command_has_two_examples_in_its_help() {
    for verb in COMMANDS {
        for arguments in [["help", verb], [verb, "--help"], [verb, "-h"]] {
            let ran = ran(&arguments).exits(0);
            let (_, examples) = ran.out.split_once("Examples:\n").expect("examples");
            assert_eq!(examples.trim_end().lines().count(), 2, "{arguments:?}: {examples}");
        }
    }
}

#[test]
fn help_lists_each_command_once_in_a_group() {
    let help = ran(&["--help"]).exits(0).out;
    let first = help.lines().next().expect("a line");
    assert!(first.contains("protocols") && first.contains("services"), "{first}");
    let headings: Vec<_> = help.lines().filter_map(|line| line.strip_suffix(':')).collect();
    assert_eq!(headings.first(), Some(&"Start here"));

    let main = help.split("\n\n").find(|group| group.starts_with("Start here")).expect("a group");
    let main: Vec<_> = main.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    let main =
        main.iter().filter_map(|line| line.split(' ').next().filter(|verb| !verb.is_empty()));
    assert_eq!(Vec::from_iter(main), ["init", "explore", "test", "replay"]);
    for verb in COMMANDS {
        assert_eq!(help.matches(&format!("\n  {verb} ")).count(), 1, "{verb} in:\n{help}");
    }
    assert!(help.contains("Without a command"), "{help}");
}

#[test]
fn every_flag_of_explore_has_a_heading() {
    let help = ran(&["explore", "--help"]).exits(0).out;
    let ungrouped =
        help.split("\n\n").find(|section| section.starts_with("Options:")).expect("--help");
    assert_eq!(ungrouped.lines().count(), 3, "only --verbose and --help:\n{help}");
}

#[test]
fn help_and_version_succeed() {
    for arguments in [["--help"], ["-h"], ["help"]] {
        let ran = ran(&arguments).exits(0);
        for code in ["0 holds", "1 violated", "2 unknown", "64", "65", "70", "74", "75"] {
            assert!(ran.out.contains(code), "{code} is not in:\n{}", ran.out);
        }
    }
    let version = ran(&["--version"]).exits(0);
    assert_eq!(version.out, concat!("tribunal ", env!("CARGO_PKG_VERSION"), "\n"));
}

#[test]
fn list_names_what_explore_takes() {
    let names = ran(&["list", "--names"]).exits(0).out;
    assert!(names.lines().any(|name| name == "register"));
    let all = ran(&["list"]).exits(0).out;
    for word in names.lines().chain(["send_before_force", "power_loss"]) {
        assert!(all.contains(word), "{word} is not listed");
    }
    // A12 is a mutant of `two_phase_commit`, which only the list of that scenario shows.
    assert!(!all.contains("A12") && all.contains("list NAME"), "{all}");

    let one = ran(&["list", "two_phase_commit"]).exits(0).out;
    assert!(one.contains("A12") && !one.contains("raft_register"), "{one}");
    ran(&["list", "regster"]).exits(64).complains(&["no scenario", "\"register\""]);
}

/// Usage errors exit with code 64.
#[test]
fn usage() {
    ran(&["explore", "regster"]).exits(64).complains(&["no scenario \"regster\"", "\"register\""]);
    for (arguments, words) in [
        (
            &["explore", "register", "--seed", "0x1ffffffffffffffff"][..],
            ["0x0", "0xffffffffffffffff"],
        ),
        (&["explore", "register", "--seed", "much"], ["much", "such as 0x29"]),
        (&["explore", "register", "--seeds", "-1"], ["'-1'", "expected a whole number"]),
        (&["explore", "register", "--seeds", "5", "--budget", "5s"], ["--seeds", "--budget"]),
        (&["explore", "register", "--budget", "5y"], ["5y", "30s"]),
        (&["explore", "register", "--budget", "1M"], ["1M", "1h30m"]),
        (&["explore", "register", "--seeds", "many"], ["'many'", "expected a whole number"]),
        (&["explore", "register", "--max-faults", "70000"], ["'70000'", "from 0 to 65535"]),
        (
            &["explore", "register", "--engine", "reel"],
            ["no engine \"reel\"", "nearest is \"real\""],
        ),
        (&["explore", "register", "--faults", "powerloss"], ["nearest is", "\"power_loss\""]),
        (&["explore", "zzz"], ["no scenario \"zzz\"; `", "shows all"]),
        (&["explore", "trail::holds"], ["#[tribunal::test]", "has no tests/trail.rs"]),
        (&["serve", "regster"], ["no scenario \"regster\"", "nearest is \"register\""]),
        (&["explore", "register", "--mutant", "drop_it"], ["drop_it", "drop_force"]),
        (&["explore", "two_phase_commit", "--mutant", "A1x"], ["A1x", "nearest is \"A1\""]),
        (
            &["explore", "three_phase_commit", "--engine", "real"],
            ["needs a bound", "the heap engine"],
        ),
        (&["explore", "register", "--faults", "flood"], ["flood", "power_loss"]),
        (&["explore", "register", "--jobs", "0"], ["--jobs", "expected at least 1"]),
        (&["explore", "--fast"], ["--fast", "Usage"]),
        (&["exlore"], ["no command 'exlore'", "nearest is 'explore'"]),
        (&["register"], ["no command 'register'", "explore register"]),
        (&["why", "4f1c", "--json"], ["unexpected argument '--json'", "Usage"]),
        (&["replay"], ["REPRO", "Usage"]),
        (&["shrink"], ["REPRO", "Usage"]),
    ] {
        ran(arguments).exits(64).mentions(&words);
    }
}

/// Invalid input files exit with code 65. The error names the file, the position and what was
/// expected.
#[test]
fn bad_input() {
    let text = fs::read_to_string(&found().saved).expect("the saved case");
    let path = scratch_dir("bad_input").join("case.toml");
    let refuse = |bytes: &[u8], words: &[&str]| {
        fs::write(&path, bytes).expect("a file");
        for verb in ["replay", "shrink"] {
            ran(&[verb, shown(&path)]).exits(65).complains(&[shown(&path)]).mentions(words);
        }
    };
    refuse(b"", &["version"]);
    refuse(&text.as_bytes()[..text.len() / 2], &[]);
    refuse(b"\xff\xfe\x00", &["expected TOML"]);
    // An endless file must not be read whole.
    ran(&["replay", "/dev/zero"]).exits(65).complains(&["/dev/zero", "expected at most"]);
    refuse(b"{ \"json\": 1 }", &["line 1"]);
    refuse(text.replacen("version = 1", "version = 2", 1).as_bytes(), &["version 2", "expected 1"]);
    refuse(text.replacen("status = \"open\"", "status = \"odd\"", 1).as_bytes(), &["odd", "open"]);
    refuse(text.replacen("seed = \"0x", "seed = \"0y", 1).as_bytes(), &["0y", "0x29"]);
    refuse(text.replacen("to = ", "too = ", 1).as_bytes(), &["too"]);

    let gone =
        changed("gone", |table| drop(case(table).insert("scenario".into(), "regster".into())));
    ran(&["replay", shown(&gone)]).exits(65).complains(&[
        shown(&gone),
        "\"regster\"",
        "\"register\"",
    ]);
    let later = changed("later", |table| drop(case(table).insert("version".into(), 3.into())));
    ran(&["replay", shown(&later)]).exits(65).complains(&[shown(&later), "version 3: expected"]);
    let nobody = changed("nobody", |table| {
        let calls = case(table)["calls"].as_array_mut().expect("calls");
        calls[0]["to"] = 60.into();
    });
    ran(&["replay", shown(&nobody)]).exits(65).complains(&[shown(&nobody), "no node n60"]);
}

/// File errors exit with code 74.
#[test]
fn file_errors() {
    let dir = scratch_dir("file_errors");
    ran(&["replay", "no/such.toml"]).exits(74).complains(&["no/such.toml"]);
    let mut unknown = tribunal(&["replay", "ffffffff"]);
    run(unknown.current_dir(&dir)).exits(74).complains(&["ffffffff", "a path or an id"]);
    fs::write(dir.join("file"), "").expect("a file");
    let file = dir.join("file");
    ran(&["replay", shown(&dir)]).exits(74).complains(&[shown(&dir)]);
    ran(&["init", &format!("{}/below", shown(&file))]).exits(74).complains(&["file/below"]);

    // These must fail before the search, which would take days.
    let below = format!("{}/below", shown(&file));
    let explore = ["explore", "register", "--seeds", "1000000000"];
    let with = |more: &[&str]| run(tribunal(&explore).args(more).current_dir(&dir));
    with(&["--repros", &below]).exits(74).complains(&[&below, "--repros"]);
    with(&["--repros", shown(&file)]).exits(74).complains(&[shown(&file)]);
    with(&["--out", &below]).exits(74).complains(&[&below]);
    with(&["--out", shown(&dir)]).exits(74).complains(&[shown(&dir)]);
    assert_eq!(files(&dir), [file], "nothing is left behind");
}

/// The exit code is 0 if the scenario holds, 1 if it is violated, and 2 if the result is unknown.
#[test]
fn explore_exits_with_its_verdict() {
    let dir = scratch_dir("verdicts");
    let run = |arguments: &[&str]| run(tribunal(arguments).current_dir(&dir));
    let holds = run(&["explore", "register", "--seeds", "60"]).exits(0);
    assert!(holds.out.contains("  digest ") && holds.err.is_empty(), "{}{}", holds.out, holds.err);
    let nothing = run(&["explore", "register", "--seeds", "0"]).exits(2);
    assert!(nothing.out.contains("UNKNOWN"), "{}", nothing.out);
    assert!(files(&dir).is_empty(), "nothing failed, and nothing is written");
    assert_eq!(found().report["verdict"], "violated"); // `found` asserts exit code 1
}

/// An `--except` signature that matches no failure is reported, and hides nothing. The test also
/// passes a huge `--budget`, which must not overflow the clock.
#[test]
fn an_unmatched_except_is_reported() {
    let longest = u64::MAX.to_string();
    let explore = ["explore", KNOWN_BAD, "--first", "--no-shrink", "--budget", longest.as_str()];
    let mistyped = [&explore[..], &["--except", "not linear"]].concat();
    let ran = run(tribunal(&mistyped).current_dir(scratch_dir("mistyped"))).exits(1);
    ran.mentions(&["no case failed with \"not linear\""]);
}

/// `replay` exits with 1 if the failure reproduces, 0 if the case passes, and 2 if the case has
/// drifted, such as when a fault no longer matches any event.
#[test]
fn replay_has_three_outcomes() {
    let saved = &found().saved;
    let again = ran(&["replay", shown(saved)]).exits(1);
    assert!(again.out.contains(", as saved\n  replay   reproduces\n"), "{}", again.out);

    // Run the same calls on the correct protocol. Remove the faults, whose trigger events may not
    // happen there.
    let right = changed("right", |table| {
        case(table).insert("scenario".into(), "register".into());
        case(table).remove("faults");
    });
    assert!(ran(&["replay", shown(&right)]).exits(0).out.contains("  replay   passes\n"));
    assert!(ran(&["shrink", shown(&right)]).exits(0).out.contains("does not fail"));

    let other = changed("other", |table| {
        table.insert("signature".into(), "another / thing".into());
    });
    let drifted = ran(&["replay", shown(&other)]).exits(2);
    assert!(drifted.out.contains("drifted: different signature"), "{}", drifted.out);
    let refit = format!("  refit    cargo run -- shrink --refit {}\n", shown(&other));
    assert!(drifted.out.contains(&refit), "{}", drifted.out);

    // A case without a verdict does not pass.
    let undecided = changed("undecided", |table| {
        table.insert("engine".into(), "real".into());
        case(table).insert("scenario".into(), "register".into());
        case(table).insert("mutant".into(), "N1".into());
    });
    let undecided = ran(&["replay", shown(&undecided)]).exits(2);
    let why = "drifted: undecided: real has no mutant \"N1\"";
    assert!(undecided.out.contains(why), "{}", undecided.out);
}

#[test]
#[ignore = "slow"]
fn control_characters_never_reach_the_terminal() {
    // Escape sequences that would set the terminal's title and clear its screen.
    const NASTY: &str = "\x1b]0;title\x07\u{9b}2J";
    let signed = changed("nasty-signature", |table| {
        table.insert("signature".into(), NASTY.into());
    });
    let named = changed("nasty-name", |table| {
        case(table).insert("scenario".into(), NASTY.into());
    });
    for arguments in [
        &["replay", shown(&signed)][..],
        &["shrink", shown(&named)],
        &["explore", NASTY],
        &["explore", "--seeds", NASTY],
        &["check", NASTY, "--model", "mutex"],
        &["merge", NASTY],
        &[NASTY],
    ] {
        let Ran { out, err, .. } = ran(arguments);
        let text = out + &err;
        assert!(!text.is_empty() && !text.contains(['\x1b', '\x07', '\u{9b}']), "{text:?}");
    }
}

#[test]
fn mark_fixed_takes_several_cases() {
    let text = fs::read_to_string(GOLDEN).expect("the golden case");
    let dir = scratch_dir("mark-several");
    let paths = ["a.toml", "b.toml"].map(|name| dir.join(name));
    for path in &paths {
        fs::write(path, text.replace("\"fixed\"", "\"open\"")).expect("a file");
    }
    ran(&["mark-fixed", shown(&paths[0]), shown(&dir.join("c.toml"))]).exits(74);
    assert!(fs::read_to_string(&paths[0]).expect("a file").contains("status = \"open\""));

    ran(&["mark-fixed", shown(&paths[0]), shown(&paths[1])]).exits(0);
    for path in &paths {
        assert!(fs::read_to_string(path).expect("a file").contains("status = \"fixed\""));
    }
}

/// If a fault in a passing saved case no longer matches any event, `replay` exits with 2. After
/// `shrink --refit` has moved the fault, the case passes again.
#[test]
fn refit_places_a_drifted_fault_again() {
    let text = fs::read_to_string(GOLDEN).expect("the golden case");
    let mut table: toml::Table = text.parse().expect("TOML");
    let faults = case(&mut table)["faults"].as_array_mut().expect("faults");
    let places = faults.iter_mut().map(|fault| &mut fault["place"]);
    let effect =
        places.filter_map(|place| place.get_mut("effect")).next().expect("one at an effect");
    // The run has far fewer effects, so the fault no longer matches an event.
    effect["nth"] = 9_999.into();
    let path = scratch_dir("refit").join("case.toml");
    fs::write(&path, table.to_string()).expect("a file");
    let drifted = ran(&["replay", shown(&path)]).exits(2);
    assert!(drifted.out.contains("finds no event at "), "{}", drifted.out);
    assert!(ran(&["shrink", shown(&path)]).exits(0).out.contains("does not fail"));
    let refit = ran(&["shrink", "--refit", shown(&path)]).exits(0);
    assert!(refit.out.contains("every placed fault finds its event"), "{}", refit.out);
    ran(&["replay", shown(&path)]).exits(0);
    assert_eq!(files(path.parent().expect("a directory")), [path], "in the drifted one's place");
}

#[test]
#[ignore = "slow"]
fn a_repro_is_found_by_the_start_of_its_id() {
    let Found { dir, saved, failure, .. } = found();
    let line = failure["replay"].as_str().expect("a line to paste");
    let (_, id) = line.rsplit_once(" replay ").expect("the id");
    assert!(saved.ends_with(format!("{id}.toml")));
    typed(&format!("replay {}", &id[..4]), dir).exits(1);
    let trace = typed(&format!("replay {id} --trace --until 3"), dir);
    assert!(trace.exits(1).out.contains("\n    3 "));
    let diff = typed(&format!("replay {id} --diff {id}"), dir);
    assert!(diff.exits(0).out.contains("no event differs"));
}

/// Counts a report's lines, without its legend.
fn count_without_legend(report: &str) -> usize {
    let from_legend = report.lines().skip_while(|line| !line.starts_with("  legend "));
    let continued = from_legend.skip(1).take_while(|line| line.starts_with("   "));
    report.lines().count() - 1 - continued.count()
}

#[test]
#[ignore = "slow"]
fn a_failure_fits_forty_lines_and_ends_with_commands() {
    let printed = found().printed.split("\n\n").nth(1).expect("the table, and the failure");
    let lines: Vec<&str> = printed.lines().collect();
    assert!(count_without_legend(printed) <= 40, "{printed}");
    let last: Vec<&str> = lines[lines.len() - 5..].iter().map(|line| &line[..11]).collect();
    let expected = ["  shrunk   ", "  saved    ", "  replay   ", "  view     ", "  why      "];
    assert_eq!(last, expected);
    assert!(lines[1..].iter().all(|line| line.chars().count() <= 120), "{printed}");

    let arguments = ["explore", KNOWN_BAD, "--seeds", "20000", "--no-shrink"];
    let large = run(tribunal(&arguments).current_dir(scratch_dir("unshrunk"))).exits(1).out;
    let printed = large.split("\n\n").nth(1).expect("the table, and the failure");
    assert!(count_without_legend(printed) <= 40, "{printed}");
}

#[test]
#[ignore = "slow"]
fn the_printed_seed_leads_to_the_same_failure() {
    let finding = &found().report["findings"][0];
    let seed = finding["seed"].as_str().expect("a seed");
    let digest = finding["digest"].as_str().expect("a digest");
    assert!(
        found().printed.contains(&format!("\n  seed {seed} · shrunk to ")),
        "{}",
        found().printed
    );
    assert!(found().printed.contains(&format!(" explore {KNOWN_BAD} --seed {seed}\n")));
    let dir = scratch_dir("seed");
    let arguments = ["explore", KNOWN_BAD, "--seed", seed, "--no-shrink", "--json"];
    let lines = json(&run(tribunal(&arguments).current_dir(dir)).exits(1));
    assert_eq!(lines[0]["cases"], 1);
    assert_eq!(lines[0]["digest"], digest);
    assert_eq!(lines[0]["findings"][0]["digest"], digest);
    assert_eq!(lines[0]["findings"][0]["signature"], finding["signature"]);
}

#[test]
#[ignore = "slow"]
fn a_repro_is_saved_atomically_and_once_per_signature() {
    let Found { dir, saved, .. } = found();
    let text = repro::read(saved).expect("it was saved");
    assert!(text.starts_with("# A case that Tribunal saved: commit it to git."));
    repro::header(saved, &text).expect("whole");
    let is_part = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "part");
    assert!(!files(dir).iter().any(is_part), "half-written files stay behind");

    let root = dir.join("tests/repros");
    let arguments = ["explore", KNOWN_BAD, "--seeds", "20000", "--campaign", "7", "--no-shrink"];
    let again = run(tribunal(&arguments).args(["--repros", shown(&root)])).exits(1);
    assert!(again.out.contains(shown(saved)), "{}", again.out);
    assert_eq!(repro::below(&root), std::slice::from_ref(saved), "one signature, one file");
}

/// An unshrunk case in `tests/repros` would keep a smaller one from being saved.
#[test]
#[ignore = "slow"]
fn a_single_seed_is_saved_in_the_source_tree_only_if_shrunk() {
    let seed = found().report["findings"][0]["seed"].as_str().expect("a seed");
    for (flags, root) in [(&[][..], "target/tribunal/repros"), (&["--shrink"], "tests/repros")] {
        let dir = scratch_dir(&format!("single-seed{}", flags.concat()));
        run(tribunal(&["explore", KNOWN_BAD, "--seed", seed]).args(flags).current_dir(&dir))
            .exits(1);
        let saved = repro::below(&dir);
        assert!(saved.len() == 1 && saved[0].starts_with(dir.join(root)), "{saved:?}");
    }
}

/// In CI the source tree is not modified: the case is printed, and saved under `target`.
#[test]
fn ci_machines_write_below_target() {
    let dir = scratch_dir("ci");
    let arguments =
        ["explore", "register", "--mutant", "lose_on_restart", "--seeds", "20000", "--no-shrink"];
    let ran = run(tribunal(&arguments).current_dir(&dir).env("CI", "true")).exits(1);
    let written = files(&dir);
    assert!(!written.is_empty());
    assert!(written.iter().all(|path| path.starts_with(dir.join("target"))), "{written:?}");
    assert!(
        ran.out.contains("  saved    target/tribunal/repros/mutants/register/lose_on_restart/")
    );
}

#[test]
#[ignore = "slow"]
fn json_lines_carry_their_version_and_do_not_depend_on_jobs() {
    let dir = scratch_dir("jobs");
    let lines = |jobs: &str| {
        let flags = format!("--seeds 600 --jobs {jobs} --json --no-shrink");
        let ran = typed(&format!("explore {KNOWN_BAD} register {flags}"), &dir);
        assert!(ran.code < 3, "{}", ran.err);
        let mut lines = json(&ran);
        for line in &mut lines {
            assert_eq!(line["version"], 1);
            assert!(["report", "repro"].contains(&line["kind"].as_str().expect("a kind")));
            line.as_object_mut().expect("an object").remove("cases_per_second");
        }
        lines.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
    };
    let one = lines("1");
    assert_eq!(one, lines("4"));
    assert!(one.contains("\"kind\":\"report\""));
}

#[test]
#[ignore = "slow"]
fn logs_are_colored_only_on_request() {
    let saved = shown(&found().saved);
    let replay = |names: &[&str]| {
        let mut replay = tribunal(&["replay", saved]);
        replay.env("RUST_LOG", "tribunal=info").envs(names.iter().map(|name| (name, "1")));
        run(&mut replay).exits(1)
    };
    let plain = replay(&[]);
    assert!(plain.err.contains("incarnation="), "{}", plain.err);
    assert!(!plain.err.contains('\x1b') && !plain.out.contains('\x1b'));
    assert!(replay(&["CLICOLOR_FORCE"]).err.contains('\x1b'));
    assert!(!replay(&["CLICOLOR_FORCE", "NO_COLOR"]).err.contains('\x1b'));
    assert_eq!(ran(&["replay", saved]).err, "", "silent unless asked");
}

#[test]
#[ignore = "slow"]
fn shrinking_again_saves_beside_and_prints_a_test() {
    let copy = changed("shrink", |_| {});
    let ran = ran(&["shrink", shown(&copy), "--emit-test"]).exits(1);
    let dir = copy.parent().expect("a directory");
    assert_eq!(repro::below(dir).len(), 2, "{}", ran.out);
    assert!(ran.out.contains("#[test]\nfn repro_") && ran.out.contains("tribunal::replay("));
}

/// The golden case must have its saved digest in every profile and on every machine. After a
/// deliberate change to the engine, the protocol or the digest, update the file with the digest
/// that `tribunal replay` prints. Any other difference is nondeterminism.
#[test]
fn a_digest_is_the_same_in_every_build() {
    let ran = ran(&["replay", GOLDEN]).exits(0);
    assert!(ran.out.contains(", as saved\n  replay   passes\n"), "{}", ran.out);
}

#[test]
fn init_refuses_an_occupied_path() {
    let dir = scratch_dir("init");
    let run = |arguments: &[&str]| run(tribunal(arguments).current_dir(&dir));
    let next = run(&["init", "My Protocol"]).exits(0);
    assert!(next.out.contains("  next     cd 'My Protocol' && cargo test"), "{}", next.out);
    let manifest = fs::read_to_string(dir.join("My Protocol/Cargo.toml")).expect("a manifest");
    let manifest: toml::Table = manifest.parse().expect("TOML");
    assert_eq!(manifest["package"]["name"].as_str(), Some("my-protocol"));
    let path = manifest["dependencies"]["tribunal"]["path"].as_str().expect("a path");
    assert!(Path::new(path).join("Cargo.toml").is_file(), "{path}");
    run(&["init", "My Protocol"]).exits(74).complains(&["My Protocol", "a new or empty directory"]);
    fs::write(dir.join("file"), "").expect("a file");
    run(&["init", "file"]).exits(74).complains(&["file"]);
}

/// The new package depends on this program's own source, unless `--tribunal` names another.
#[test]
fn init_writes_the_chosen_source() {
    let dir = scratch_dir("sources");
    let source = |ran: Ran, name: &str| {
        ran.exits(0);
        let manifest = fs::read_to_string(dir.join(name).join("Cargo.toml")).expect("a manifest");
        manifest.parse::<toml::Table>().expect("TOML")["dependencies"]["tribunal"].clone()
    };
    let init = |name: &str, from: &str| {
        run(tribunal(&["init", name, "--tribunal", from]).current_dir(&dir))
    };
    let git = source(init("git", "https://example.org/t#12ab"), "git");
    assert_eq!(
        (git["git"].as_str(), git["rev"].as_str()),
        (Some("https://example.org/t"), Some("12ab"))
    );
    assert_eq!(source(init("version", "0.1"), "version")["version"].as_str(), Some("0.1"));
    for (name, profile) in [("git", "\ncli = {"), ("version", "\ntribunal-cli = {")] {
        let manifest = fs::read_to_string(dir.join(name).join("Cargo.toml")).expect("written");
        assert!(manifest.contains(profile), "{manifest}");
    }
    let clone =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").canonicalize().expect("a clone");
    let path = source(init("clone", shown(&clone)), "clone");
    assert_eq!(path["path"].as_str(), clone.join("crates/tribunal").to_str());
    for other in ["nowhere", env!("CARGO_MANIFEST_DIR")] {
        init("none", other).exits(64).mentions(&["--tribunal", "a clone of Tribunal"]);
    }
    assert!(!dir.join("none").exists());

    // Imitate the files that `cargo install --git` leaves.
    let program = dir.join("bin/tribunal");
    fs::create_dir_all(dir.join("bin")).expect("a directory");
    fs::hard_link(env!("CARGO_BIN_EXE_tribunal"), &program).expect("a program");
    let list =
        "[v1]\n\"cli 0.1.0 (git+https://example.org/t?branch=main#34cd)\" = [\"tribunal\"]\n";
    fs::write(dir.join(".crates.toml"), list).expect("a list");
    let installed = run(command(shown(&program), &["init", "own"]).current_dir(&dir));
    assert_eq!(source(installed, "own")["rev"].as_str(), Some("34cd"));
}
