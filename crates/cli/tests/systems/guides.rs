//! Runs the guides' clients, and compares the output that the guides show with real output.

use super::{Project, assert_shows, guide_block};
use crate::common::files;
use std::path::Path;

/// Runs a client whose `transfer` appends its operation's number to `/tmp/done`, and checks that it
/// performs each operation once. A write and a read then give the verdict its evidence.
fn follows_the_plan(interpreter: &str, file: &str, client: &str) {
    let script = format!(
        "set -e; : >/tmp/done; {interpreter} {file}\n\
         [ $(wc -l </tmp/done) = $TRIBUNAL_OPERATIONS ]\n\
         [ $(sort -u /tmp/done | wc -l) = $TRIBUNAL_OPERATIONS ]\n\
         entry invoke write 1; entry ok write 1; entry invoke read; entry ok read 1"
    );
    let keys = "operations = 4\ncheck = '--model cas-register'";
    let project = Project::of_client(&script, keys).with(file, client);
    project.expect("test --seeds 1", 0, &["HOLDS"]);
}

#[test]
fn the_python_client_follows_the_plan() {
    let transfer = "import os, random\n\
        def transfer(id, amount): print(id, file=open('/tmp/done', 'a'), flush=True)\n";
    let client = transfer.to_owned() + &guide_block("clients.md", "for line in open(");
    follows_the_plan("python3 -S", "client.py", &client);
}

/// The client refuses every operation on one host, as a follower would.
#[test]
fn the_client_of_a_cluster_gets_roles_and_hosts() {
    let calls = r#"
import json, os
def record(f, host, value):
    assert host in ("db-1", "db-2")
    for kind in "invoke", "ok" if host == "db-1" else "fail":
        with open(os.environ["TRIBUNAL_HISTORY"], "a") as history:
            print(json.dumps({"type": kind, "f": f, "value": value}), file=history)
def write(host, value): record("add", host, value)
def read(host): record("read", host, [])
"#;
    let client = calls.to_owned() + &guide_block("clusters.md", "for line in open(");
    let machines = "[machines.db]\ncount = 2\nrun = 'sleep 1d'\nready = 'true'";
    let keys = "servers = 'db'\ncheck = '--checker set'";
    let project = Project::of_machines(machines, "python3 -S client.py", keys);

    // Without a `final`, the same client ends with an update and a read, which finds nothing.
    project.with("client.py", client).expect("test", 1, &["lost: ", "by final", "read [] at db-1"]);
}

#[test]
#[ignore = "needs Node"]
fn the_node_client_follows_the_plan() {
    assert!(Path::new("/usr/bin/node").exists(), "this test needs /usr/bin/node");

    let transfer = "import fs from 'node:fs';\n\
        const transfer = (id, seed) => fs.appendFileSync('/tmp/done', seed >= 0 ? `${id}\\n` : '');\n";
    let client = transfer.to_owned() + &guide_block("clients.md", "const plan");
    follows_the_plan("node", "client.mjs", &client);
}

/// The example's `cas` has an unknown outcome, so a later read may see either of its values.
#[test]
#[ignore = "slow"]
fn the_history_is_understood() {
    let lines = guide_block("clients.md", "{");
    for (value, code) in [(3, 0), (4, 0), (5, 1)] {
        let script = format!(
            "while read -r line; do echo \"$line\" >>$TRIBUNAL_HISTORY; done <lines\n\
             entry invoke read; entry ok read {value}"
        );
        let project = Project::of_client(&script, "check = '--model cas-register'");
        project.with("lines", &lines).expect("test", code, &[]);
    }
}

#[test]
fn a_missing_call_is_reported_as_shown() {
    let project = Project::of_client("ipcmk -Q; checked", "");
    let unknown = guide_block("../reference/simulation.md", "tribunal.toml");
    assert_shows(&unknown, &project.run("test").exits(2));

    project.set(&guide_block("../reference/simulation.md", "unsimulated"));
    let assumed = guide_block("../reference/simulation.md", "assumed");
    assert_shows(&assumed, &project.run("test").exits(0));
}

#[test]
fn a_changed_input_is_reported_as_shown() {
    let project = Project::of_client("false", "");
    project.expect("test", 1, &[]);
    project.edit("client.sh", "false", "false # changed");
    let saved = &files(&project.path("tests/repros"))[0];
    let saved = saved.strip_prefix(&project.0).expect("its own").display();
    assert_shows(&guide_block("failures.md", "input"), &project.run(&format!("replay {saved}")));
}
