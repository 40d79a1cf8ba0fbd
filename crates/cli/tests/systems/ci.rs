//! What a team's CI needs: shards, JUnit XML, and the shell's variables.

use super::Project;
use crate::common::{copy, files, json, run, tribunal};
use std::fs;
use std::path::Path;

/// Passes unless a random byte is below this.
fn with_odds(byte: u8) -> Project {
    Project::of_client(&format!("checked; [ $(od -An -N1 -tu1 /dev/urandom) -ge {byte} ]"), "")
}

#[test]
#[ignore = "slow"]
fn merged_shards_find_what_one_run_finds() {
    for (byte, code) in [(0, 0), (40, 1)] {
        let (whole, divided) = (with_odds(byte), with_odds(byte));
        let expected = json(&whole.run("test --seeds 24 --json").exits(code));
        for shard in [2, 1] {
            let out = format!("--out target/{shard}.jsonl --repros target/{shard}");
            let line = format!("test --seeds 24 --shard {shard}/2 {out}");
            assert!(divided.run(&line).code <= code);
        }
        let merged = json(&divided.run("merge target/1.jsonl target/2.jsonl --json").exits(code));
        for field in ["verdict", "cases", "digest", "signature", "evidence"] {
            assert_eq!(merged[0][field], expected[0][field], "{field}");
        }
        divided.expect("merge target/1.jsonl", 65, &["--seeds=24", "--shard 2/2 --out FILE"]);
        divided.set("marks = ['more']");
        divided.expect("merge target/1.jsonl target/2.jsonl", 65, &["has changed"]);
    }
}

#[test]
fn only_the_merge_judges_the_evidence() {
    let project = Project::of_client("true", "");
    project.expect("test --shard 1/1 --out target/1.jsonl", 0, &["no failure in shard 1/1"]);
    project.expect("merge target/1.jsonl", 2, &["nothing was checked"]);
}

#[test]
fn merge_refuses_a_changed_program() {
    // The first run has no operations, so only the cases read `late.sh`.
    let project = Project::of_client("[ $TRIBUNAL_OPERATIONS = 0 ] || . ./late.sh", "")
        .with("late.sh", "checked");
    for shard in [1, 2] {
        project.expect(&format!("test --shard {shard}/2 --out {shard}.jsonl"), 0, &[]);
    }

    let checkout = Project::empty();
    copy(project.0.path(), checkout.0.path());
    drop(project);
    checkout.expect("merge 1.jsonl 2.jsonl", 0, &["HOLDS"]);
    checkout.edit("late.sh", "checked", "exit 1");
    checkout.expect("merge 1.jsonl 2.jsonl", 65, &["late.sh has changed since the shards ran"]);
}

#[test]
fn two_results_of_one_shard_must_agree() {
    let project = Project::of_client("checked", "");
    project.expect("test --shard 1/1 --out good.jsonl", 0, &[]);
    project.expect("merge good.jsonl good.jsonl", 0, &["HOLDS"]);
    project.edit("client.sh", "\nchecked", "\nexit 1");
    project.expect("test --shard 1/1 --out bad.jsonl", 1, &[]);
    project.expect("merge good.jsonl bad.jsonl", 65, &["a different result for shard 1/1"]);
}

#[test]
fn merge_refuses_the_shards_of_a_system_and_a_protocol_together() {
    let project = Project::of_client("checked", "");
    project.expect("test --shard 1/2 --out system.jsonl", 0, &[]);
    project.expect("explore register --seeds 200 --shard 2/2 --out protocol.jsonl", 0, &[]);
    let refusal = ["protocol.jsonl:1: expected only shards of `test`"];
    project.expect("merge protocol.jsonl system.jsonl", 65, &refusal);
}

#[test]
fn a_saved_case_that_passes_does_not_stand_for_a_new_failure() {
    let project = Project::empty();
    let explore = "explore naive::lock_redis --seeds 400 --no-shrink --repros cases";
    project.expect(explore, 1, &["  saved  "]);
    let first = files(&project.path("cases")).remove(0);
    let mut edited: toml::Table = fs::read_to_string(&first).unwrap().parse().unwrap();
    for part in ["calls", "faults"] {
        edited["case"].as_table_mut().expect("a case").remove(part);
    }
    fs::write(&first, edited.to_string()).expect("a file");

    project.expect(explore, 1, &["  saved  "]);
    assert_eq!(fs::read_to_string(&first).expect("a file"), edited.to_string());
    let second = files(&project.path("cases")).into_iter().find(|file| *file != first);
    run(tribunal(&["replay"]).arg(second.expect("another case")).current_dir(&project.0)).exits(1);
}

#[test]
fn the_shards_of_another_release_merge_unless_they_are_mixed() {
    let project = Project::of_client("checked", "");
    let own = concat!(r#""tribunal":""#, env!("CARGO_PKG_VERSION"), "\",");
    for shard in [1, 2] {
        project.expect(&format!("test --shard {shard}/2 --out {shard}.jsonl"), 0, &[]);
    }
    project.edit("2.jsonl", own, r#""tribunal":"0.0.1","#);
    project.expect("merge 1.jsonl 2.jsonl", 65, &["\"0.0.1\", but the other shards"]);
    project.edit("1.jsonl", own, r#""tribunal":"0.0.1","#);
    project.expect("merge 1.jsonl 2.jsonl", 0, &["HOLDS"]);
}

#[test]
fn the_shards_that_bc6f03a5_wrote_still_merge() {
    let project = Project::empty();
    let stored = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/stored/bc6f03a5/passing");
    copy(&stored, project.0.path());
    // The digests are those of that release's own `merge`.
    for (name, cases, digest) in
        [("system", 16, "ef2ac5659e13b8f1"), ("register", 200, "4bf637d9a22d5b4b")]
    {
        let merged = project.run(&format!("merge {name}-1.jsonl {name}-2.jsonl --json")).exits(0);
        let report = &json(&merged)[0];
        assert_eq!((&report["cases"], &report["digest"]), (&cases.into(), &digest.into()));
    }
    project.expect("explore register --seeds 200 --shard 2/2 --out new.jsonl", 0, &[]);
    project.expect("merge register-1.jsonl new.jsonl", 65, &["other shards by \"0.1.0\""]);
}

#[test]
fn explore_writes_a_junit_case_for_each_scenario() {
    let project = Project::empty();
    let line = "explore naive::lock_redis register --seeds 1500 --no-shrink --junit junit.xml";
    project.expect(line, 1, &[]);
    let xml = fs::read_to_string(project.path("junit.xml")).expect("a report");
    for words in [r#"tests="2" failures="1" errors="0""#, r#"name="register""#, "  saved  "] {
        assert!(xml.contains(words), "{xml}");
    }
}

#[test]
fn junit_xml_has_the_verdict_and_the_escaped_report() {
    for (script, code, words) in [
        ("checked", 0, r#"failures="0" errors="0""#),
        ("true", 2, r#"<error type="unknown" message="UNKNOWN"#),
        ("echo '<b> & \"c\"'; exit 1", 1, "&lt;b&gt; &amp; &quot;c&quot;"),
    ] {
        let project = Project::of_client(script, "");
        project.expect("test --junit out/junit.xml", code, &[]);
        let xml = fs::read_to_string(project.path("out/junit.xml")).expect("a report");
        assert!(xml.contains(words), "{xml}");
    }
}

#[test]
fn a_passed_variable_is_an_input_and_is_not_saved() {
    let project = Project::of_client("echo $URL; [ ${#TOKEN} != 7 ] || [ $URL != db/$TOKEN ]", "");
    project.set("env.URL = 'db/${TOKEN}'");
    project.expect("test --seeds 1", 2, &["add `pass_env = [\"TOKEN\"]`"]);
    project.set("pass_env = ['TOKEN']");
    project.expect("test", 65, &["TOKEN is not set"]);
    let test = |token| run(tribunal(&["test"]).env("TOKEN", token).current_dir(&project.0));
    test("hunter2").exits(1);
    let saved = fs::read_to_string(&files(&project.path("tests"))[0]).expect("a case");
    assert!(!saved.contains("hunter2"), "{saved}");
    assert!(test("hunter3").exits(1).out.contains("the variable TOKEN has changed"));
}

#[test]
fn a_compose_file_gets_advice() {
    let project = Project::empty().with("compose.yaml", "services:\n  db:\n    image: redis\n");
    project.expect("test compose.yaml", 65, &["tribunal init --compose"]);
}
