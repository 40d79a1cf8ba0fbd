//! Tests that the manual documents exactly the keys that `--json` prints.

use super::{IDLE, Project};
use crate::common::json;
use serde_json::Value;
use std::collections::BTreeSet;

const MANUAL: &str = include_str!("../../../../docs/reference/json.md");

/// The keys that need an interrupt, or a test that is too slow to run here.
const RARE: [&str; 4] =
    ["interrupted.not_run", "evidence.journey", "evidence.races", "evidence.sweep"];

/// Returns each key in the manual's tables, after the name in its heading.
fn documented() -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for section in MANUAL.split("\n## `").skip(1) {
        let (object, tables) = section.split_once('`').expect("a name");
        for row in tables.lines().filter(|line| line.starts_with("| `")) {
            let names = row.split('|').nth(1).expect("a cell").split('`').skip(1).step_by(2);
            keys.extend(names.map(|key| format!("{object}.{key}")));
        }
    }
    keys
}

fn keys_of(name: &str, object: &Value) -> Vec<String> {
    let keys = object.as_object().into_iter().flat_map(|object| object.keys());
    let own = keys.filter(|key| !["version", "kind"].contains(&key.as_str()));
    own.map(|key| format!("{name}.{key}")).collect()
}

#[test]
fn the_manual_has_the_keys_that_are_printed() {
    let history =
        "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :ok, :f :read, :value 1}";
    let failing = Project::of_client("exit 3", "").with("history.edn", history);
    let passing = Project::of_machines(IDLE, "checked", "");

    let mut printed = BTreeSet::from(RARE.map(String::from));
    for (project, command) in [
        (&passing, "test"),
        (&failing, "test"),
        // This replays the case that the first search has saved.
        (&failing, "test"),
        (&failing, "explore naive::single_server"),
        (&failing, "check history.edn --model cas-register"),
        (&failing, "power naive::single_server --campaigns 1 --strategies random"),
    ] {
        for line in json(&project.run(&format!("{command} --json"))) {
            let kind = line["kind"].as_str().expect("a kind");
            printed.extend(keys_of(kind, &line));
            if kind == "report" {
                printed.extend(keys_of("findings", &line["findings"][0]));
                printed.extend(keys_of("saved_cases", &line["saved_cases"][0]));
                printed.extend(keys_of("evidence", &line["evidence"]));
            }
        }
    }

    let documented = documented();
    let wrong = Vec::from_iter(printed.symmetric_difference(&documented));
    assert!(wrong.is_empty(), "printed or documented, but not both: {wrong:?}");
}
