//! Several findings: their overview, `--keep-going`, and accepting each with `ignore`.

use super::{Project, assert_shows, guide_block};
use crate::common::{files, json};
use serde_json::Value;
use std::fs;

/// Creates a project that breaks each of two assertions in some cases.
fn with_two_bugs() -> Project {
    // Cases share their start, and so their first random bytes.
    let script = "sleep 1; checked; byte=$(od -An -N1 -tu1 /dev/urandom)\n\
                  [ $byte -ge 50 ] || assert always true true false low\n\
                  [ $byte -le 205 ] || assert always true true false high\n";
    let project = Project::of_client(script, "");
    project.edit("tribunal.toml", "seeds = 3", "seeds = 32");
    project
}

fn text<'a>(finding: &'a Value, key: &str) -> &'a str {
    finding[key].as_str().expect("a text")
}

#[test]
#[ignore = "slow"]
fn each_finding_is_listed_saved_and_accepted_in_one_line() {
    let project = with_two_bugs();
    let ran = project.run("test --keep-going --json --junit target/junit.xml").exits(1);
    let report = &json(&ran)[0];
    let findings = report["findings"].as_array().expect("a list");
    assert_eq!(report["cases"], 32);
    assert_eq!(findings.len(), 2);

    let xml = fs::read_to_string(project.path("target/junit.xml")).expect("a report");
    let (_, overview) = xml.split_once("2 findings, worst first\n").expect("an overview");
    for (line, finding) in overview.lines().zip(findings) {
        assert!(line.contains(text(finding, "signature")), "{line}");
        assert!(line.contains(&format!(" {} case", finding["cases"])), "{line}");
        assert!(line.ends_with(text(finding, "saved")), "{line}");
    }
    project.expect("test", 1, &["2 findings", "replayed", "--keep-going searches"]);

    project.set("ignore = [{ signature = 'assertion / low' }, { signature = 'assertion / high' }]");
    let ran = project.run("test").exits(0);
    for finding in findings {
        assert_eq!(ran.out.matches(text(finding, "saved")).count(), 1, "{}", ran.out);
    }
    assert!(!ran.err.contains("still fails"), "{}", ran.err);
    assert_eq!(files(&project.path("tests")).len(), 2);
}

#[test]
#[ignore = "slow"]
fn merged_shards_have_the_findings_of_one_run() {
    let whole = with_two_bugs().run("test --keep-going --jobs 1 --json").exits(1);

    let divided = with_two_bugs();
    for shard in [1, 2] {
        let out = format!("--out target/{shard}.jsonl --repros target/{shard}");
        assert!(divided.run(&format!("test --keep-going --shard {shard}/2 {out}")).code <= 1);
    }
    let merged = divided.run("merge target/1.jsonl target/2.jsonl --json").exits(1);

    assert_eq!(json(&merged)[0]["findings"], json(&whole)[0]["findings"]);
}

#[test]
fn a_search_of_ignored_cases_names_the_entry() {
    let project = Project::of_client("assert always true true false low", "");
    project.set("ignore = [{ signature = 'service / ended' }, { signature = 'assertion / low' }]");

    project.expect("test", 2, &["failure; the entry `assertion / low` hides 3 cases"]);
}

#[test]
#[ignore = "slow"]
fn a_lost_update_is_listed_before_a_stale_reply() {
    let project = Project::empty()
        .with("posts/tribunal.toml", verdicts_file("stale-reply/racy.toml"))
        .with("posts/posts.py", verdicts_file("stale-reply/posts.py"))
        .with("posts/web.py", verdicts_file("web.py"));

    let ran = project.run("test posts --keep-going").exits(1);
    assert_shows(&guide_block("failures.md", "posts/tribunal.toml"), &ran);
}

pub(super) fn verdicts_file(name: &str) -> Vec<u8> {
    fs::read(format!("{}/../../tests/systems/verdicts/{name}", env!("CARGO_MANIFEST_DIR")))
        .expect("a file")
}
