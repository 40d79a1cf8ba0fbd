//! Tests work that is done once and cached: prepared disks, and passes of similar cases.
//!
//! With `prepare = true`, a system's jobs and setup run once, and every case starts from the disks
//! that they leave.

use super::Project;
use super::compose::{project, service};
use super::images::{image, saved_case};
use crate::common::{files, json};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt as _;

const CACHE: &str = "target/tribunal/cache/disks";

/// Returns a prepared system with a migration job and a setup. Both use `mkdir` on a fixed path,
/// which would fail if it ran twice.
fn migrated() -> Project {
    let volumes = json!([{"type": "volume", "source": "v", "target": "/shared"}]);
    let after = json!({"migrate": {"condition": "service_completed_successfully"}});
    let job = "mkdir /shared/schema; cat $TRIBUNAL_PROJECT/migrations/* >/shared/schema/all";
    let document = json!({"services": {
        "migrate": service(job, json!({"volumes": volumes, "environment": {"MODE": "first"}})),
        "db": service("cat /shared/schema/all; exec sleep 1d", json!({"volumes": volumes, "depends_on": after})),
    }});
    let keys = "prepare = true\nfaults = 'none'\n[workload]\nclients = 1\n\
        setup = 'mkdir /tmp/login && date +%s >/tmp/login/time'\nrun = 'sh client.sh'";
    let client = ". ./functions.sh; [ $(date +%s) -gt $(cat /tmp/login/time) ] && checked";
    project(document, keys).with("client.sh", client).with("migrations/1.sql", "one")
}

/// Runs one case. Returns whether the disks had to be prepared, and the digest.
fn run(project: &Project) -> (bool, Value) {
    let ran = project.run("test --seeds 1 --json").exits(0);
    (ran.err.contains("preparing the disks"), json(&ran)[0]["digest"].clone())
}

#[test]
fn a_digest_is_the_same_with_an_empty_a_warm_and_a_damaged_cache() {
    let project = migrated();
    // Two commands fill the empty cache at the same time.
    let (_, digest) = std::thread::scope(|scope| {
        let other = scope.spawn(|| run(&project));
        let own = run(&project);
        assert_eq!(other.join().expect("a run").1, own.1);
        own
    });
    assert!(digest.is_string());
    assert_eq!(run(&project), (false, digest.clone()));
    let [entry] = &files(&project.path(CACHE))[..] else { panic!("expected one entry") };
    // Only the owner may access the cached disks.
    assert_eq!(entry.metadata().expect("a file").mode() & 0o077, 0);
    let mut bytes = fs::read(entry).expect("a file");
    let at = bytes.len() - 10;
    bytes[at] ^= 1;
    fs::write(entry, bytes).expect("a file");
    assert_eq!(run(&project), (true, digest));
    project.expect("test", 0, &["because they are prepared", "determinism was not checked"]);
    project.expect("cache", 0, &["prepared disks", "tribunal.toml"]);
    project.expect("cache --clear", 0, &[]);
    assert!(files(&project.path(CACHE)).is_empty());
}

#[test]
#[ignore = "slow"]
fn each_input_of_a_step_prepares_the_disks_again() {
    let project = migrated();
    assert!(run(&project).0);
    for (file, old, new, is_input) in [
        ("client.sh", "checked", "checked # edited", false),
        ("tribunal.toml", "seeds = 2", "seeds = 30", false),
        ("migrations/1.sql", "one", "two", true),
        ("compose.json", "first", "second", true),
        ("compose.json", "mkdir /", "mkdir -v /", true),
        ("tribunal.toml", "mkdir /", "mkdir -v /", true),
    ] {
        project.edit(file, old, new);
        assert_eq!(run(&project).0, is_input, "{new}");
    }
    let project = project.with("migrations/2.sql", "");
    assert!(run(&project).0, "a new file");
    image(json!({"Entrypoint": ["/start"]}), "eval \"$1\" # edited")
        .write_archive(project.path("app.tar"));
    assert!(run(&project).0, "another image");
}

#[test]
#[ignore = "slow"]
fn a_saved_case_starts_after_a_preparation_that_has_become_slower() {
    let project = migrated();
    project.edit("client.sh", "checked", "false");
    project.expect("test", 1, &["`prepare = true` stops the machines"]);
    project.edit("client.sh", "false", "checked");
    project.edit("tribunal.toml", "mkdir /", "sleep 5; mkdir /");
    project.expect(&format!("mark-fixed {}", saved_case(&project)), 0, &[]);
}

#[test]
fn similar_cases_that_have_passed_do_not_run_again() {
    let project = Project::of_client("false", "");
    project.expect("test", 1, &[]);
    project.edit("client.sh", "false", "checked");
    project.expect("test", 2, &["similar to saved ones"]);
    let [note] = &files(&project.path("target/tribunal/nearby"))[..] else {
        panic!("expected a note")
    };
    // The note counts the similar cases that have passed, and each new pass rewrites it. A leading
    // zero keeps the count, and survives only if no case runs again.
    let marked = format!("0{}", fs::read_to_string(note).expect("a count"));
    fs::write(note, &marked).expect("a file");
    project.expect(&format!("mark-fixed {}", saved_case(&project)), 0, &["similar cases did not"]);
    assert_eq!(files(&project.path("target/tribunal/nearby")).len(), 1);
    assert_eq!(fs::read_to_string(note).expect("a count"), marked);
}
