//! Tests that a token in any string of a `tribunal.toml` is in no output.
//!
//! The test walks the files, so a key that is added to one of them is covered. A token makes many
//! strings invalid, and then tests the error.

use super::Project;
use crate::common::files;
use node::Rng;
use std::fs;
use toml::Value;

/// The ways in which a string can have a token, which replaces `@`.
const CARRIERS: [&str; 6] = [
    "web/set?token=@",
    "--admin-token @",
    "Authorization: Bearer @",
    "postgres://app:@@db",
    "-u app:@",
    "PGPASSWORD=@",
];

/// A machine prints the whole file, so a token leaks even if its own command never runs.
const CLIENTS: &str = r#"
    faults = "none"
    path = ["."]
    env = { MODE = "a" }
    vary = { SIZE = ["a", "b"] }
    [machines.db]
    setup = "true"
    run = "cat $TRIBUNAL_PROJECT/tribunal.toml; exec sleep 1d"
    upgrade = "exec sleep 1d"
    ready = "true"
    aliases = ["store"]
    [workload]
    clients = 1
    setup = "true"
    run = "cat tribunal.toml >&2; [ $TRIBUNAL_OPERATIONS = 0 ]"
    script = "true"
    final = "test 1\ntrue"
    check = "--model cas-register"
"#;

/// No case fails here, so the report has its warnings and its reasons for an unknown verdict.
const SETTINGS: &str = r#"
    faults = "none"
    marks = ["ready"]
    expected = "holds"
    ignore = [{ signature = "a / b", message = "c" }]
    allow_unchecked = ["recovery"]
    machines.db = { run = "exec sleep 1d", ready = "true" }
    workload = { clients = 1, run = "true" }
"#;

const CLUSTER: &str = r#"
    faults = "none"
    [machines.db]
    count = 2
    run = "exec sleep 1d"
    ready = "true"
    [workload]
    servers = "db"
    add = "cat tribunal.toml >&2; false $TRIBUNAL_SERVER $TRIBUNAL_VALUE"
    read = "true $TRIBUNAL_SERVER"
    digest = "true $TRIBUNAL_SERVER"
    leave = "true $TRIBUNAL_SERVER"
    join = "true $TRIBUNAL_SERVER"
    admin = { compact = "true $TRIBUNAL_SERVER" }
"#;

const REQUESTS: &str = r#"
    faults = "none"
    [machines.db]
    run = "exec sleep 1d"
    ready = "true"
    [requests]
    add = { run = "echo 1 >>/tmp/state", retry = true }
    [workload]
    setup = ": >/tmp/state"
    state = "cat /tmp/state"
    mask = ["a"]
    exact = ["b"]
"#;

/// Returns the strings in a value.
fn strings_of(value: &mut Value) -> Vec<&mut String> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter_mut().flat_map(strings_of).collect(),
        Value::Table(table) => table.iter_mut().flat_map(|(_, value)| strings_of(value)).collect(),
        _ => Vec::new(),
    }
}

/// Tests a copy of a file for each of its strings, with a token in that string.
fn assert_no_string_leaks(file: &str, seed: u64) {
    let mut rng = Rng::new(seed);
    let mut original = Value::from(file.parse::<toml::Table>().expect("TOML"));

    let mut leaks = Vec::new();
    for index in 0..strings_of(&mut original).len() {
        let token = format!("made-{:08x}", rng.below(1 << 32));
        let carrier = CARRIERS[rng.below(CARRIERS.len() as u64) as usize].replacen('@', &token, 1);

        let mut changed = original.clone();
        let string = strings_of(&mut changed).swap_remove(index);
        *string = format!("echo '{carrier}' >&2; {string}");
        let string = string.clone();

        let project = Project::new(&toml::to_string(&changed).expect("TOML"));
        let flags = "--seeds 2 --jobs 1 --no-shrink --junit junit.xml --out out.jsonl";
        let ran = project.run(&format!("test {flags}"));
        assert!([0, 1, 2, 65].contains(&ran.code), "{string}\n{}{}", ran.out, ran.err);

        let written = files(&project.path("")).into_iter();
        let written = written.filter(|path| *path != project.path("tribunal.toml"));
        let outputs = written.flat_map(fs::read_to_string).chain([ran.out, ran.err]);
        for output in outputs {
            let lines = output.lines().filter(|line| line.contains(&token));
            leaks.extend(lines.map(|line| format!("{string}\n    in {line:.600}")));
        }
    }
    assert!(leaks.is_empty(), "{}", leaks.join("\n"));
}

#[test]
fn no_string_of_a_test_with_clients_leaks() {
    assert_no_string_leaks(CLIENTS, 1);
}

#[test]
fn no_string_of_a_cluster_leaks() {
    assert_no_string_leaks(CLUSTER, 2);
}

#[test]
fn no_string_of_a_test_with_requests_leaks() {
    assert_no_string_leaks(REQUESTS, 3);
}

#[test]
fn no_setting_leaks() {
    assert_no_string_leaks(SETTINGS, 4);
}

#[test]
fn a_syntax_error_does_not_quote_a_token() {
    let project = Project::new("env.API_TOKEN = \"made-up-42");
    project.expect("test", 65, &["env.API_TOKEN = $PASSWORD"]);
}
