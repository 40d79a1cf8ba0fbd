//! Journeys: their saved cases, shards, credentials and limits. `tests/systems/verdicts/journey*`
//! has their verdicts.

use super::builder::Layer;
use super::findings::verdicts_file;
use super::images::{image, saved_case};
use super::{Project, compose, guide_block, matches};
use crate::common::{files, json};
use serde_json::json;
use std::fs;

const RACE: &str = "serial / wrong state / POST /checkout/* + POST /checkout/* / race";

/// A server that keeps a list in memory. `once` succeeds only after a connection to port 7000.
const LIST: &str = r#"
import socket, web
items, knocks = [], []
def add(item): return 200, items.append(item)
def show(): return 200, items
def large(): return 200, "x" * 2**20
def once(): return (200 if knocks else 403), {}
web.spawn(lambda door=socket.create_server(("", 7000)): knocks.append(door.accept()))
web.serve(add, show, large, once)
"#;
const ADD_AND_SHOW: &str = "curl -sX POST web:8000/add/one; curl -s web:8000/show";

fn from_verdicts(directory: &str, test: &str, program: &str) -> Project {
    let file = |name| verdicts_file(&format!("{directory}/{name}"));
    Project::empty()
        .with("tribunal.toml", file(test))
        .with("journey.sh", file("journey.sh"))
        .with(program, file(program))
        .with("web.py", verdicts_file("web.py"))
}

fn racy_checkout() -> Project {
    let project = from_verdicts("journey", "refund.toml", "kiosk.py");
    project.edit("tribunal.toml", r#"BUG = "refund""#, r#"BUG = "checkout""#);
    project.with("journey.sh", guide_block("applications.md", "set -e"))
}

fn list(script: &str, keys: &str) -> Project {
    let file = format!(
        "faults = 'none'\n[machines.web]\nrun = 'python3 -S $TRIBUNAL_PROJECT/list.py'\n\
         ready = 8000\n[workload]\njourney = '{script}'\n{keys}"
    );
    Project::new(&file).with("list.py", LIST).with("web.py", verdicts_file("web.py"))
}

#[test]
#[ignore = "slow"]
fn a_saved_case_works_with_each_command_and_survives_a_new_request() {
    let project = racy_checkout();
    let ran = project.run("test").exits(1);
    let table = guide_block("applications.md", "#  write");
    assert!(matches(&format!("…\n{table}…"), &ran.out), "{}", ran.out);

    let saved = saved_case(&project);
    project.expect(&format!("replay {saved}"), 1, &[RACE, ", as saved"]);
    project.expect(&format!("why {saved}"), 1, &["needs", "POST /checkout/*"]);
    project.expect(&format!("view {saved}"), 0, &[".html"]);
    let orders = project.run(&format!("exec {saved} db -- redis-cli llen orders")).exits(0);
    assert_eq!(orders.out.trim(), "2");

    project.edit("journey.sh", "set -e\n", "set -e\ncurl -fsS -X POST web:8000/carts\n");
    project.expect(&format!("replay {saved}"), 1, &[RACE]);

    let ignore = format!("ignore = [{{ signature = '{RACE}' }}]");
    project.set(&ignore);
    project.expect("test", 0, &["ignored failures in"]);

    project.edit("tribunal.toml", &ignore, "");
    project.edit("tribunal.toml", r#"BUG = "checkout""#, r#"BUG = "none""#);
    project.expect(&format!("mark-fixed {saved}"), 0, &["must do so from now on"]);

    let project = project.with("journey.sh", "curl -fsS -X POST web:8000/carts");
    project.expect(&format!("replay {saved}"), 2, &["POST /checkout/*"]);
}

#[test]
#[ignore = "slow"]
fn shards_divide_the_first_pass() {
    let whole = json(&racy_checkout().run("test --json").exits(1)).remove(0);

    let divided = racy_checkout();
    for shard in [1, 2] {
        let out = format!("--out target/{shard}.jsonl --repros target/{shard}");
        let part = json(&divided.run(&format!("test --json --shard {shard}/2 {out}"))).remove(0);
        assert!(part["cases"].as_u64() < whole["cases"].as_u64(), "{part}");
    }

    let merged =
        json(&divided.run("merge target/1.jsonl target/2.jsonl --json").exits(1)).remove(0);
    for path in ["/cases", "/findings", "/evidence/journey"] {
        assert!(whole.pointer(path).is_some(), "{whole}");
        assert_eq!(merged.pointer(path), whole.pointer(path));
    }
}

#[test]
#[ignore = "slow"]
fn no_credential_is_in_any_output() {
    let project = from_verdicts("journey-session", "tribunal.toml", "members.py");
    project.edit("tribunal.toml", r#"pass_env = ["BUG"]"#, "env.BUG = 'yes'");

    let tested = project.run("test --junit target/junit.xml --out target/out.jsonl").exits(1);
    let replayed = project.run(&format!("replay {} --trace", saved_case(&project))).exits(1);
    assert!(replayed.out.contains("password=$CREDENTIAL"), "{}", replayed.out);

    project.edit("journey.sh", "for note", "cat /tmp/jar; exit 1\nfor note");
    let failed = project.run("test").exits(2);

    let saved = ["tests", "target"].into_iter().flat_map(|name| files(&project.path(name)));
    let printed = [tested, replayed, failed].map(|ran| ran.out + &ran.err);
    for text in saved.flat_map(fs::read_to_string).chain(printed) {
        assert!(!text.contains("private-"), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn the_script_can_run_in_an_image() {
    let project = list("/start", "image = 'docker-archive:client.tar'");
    let curl = Layer::new().program("bin/curl", "/usr/bin/curl");
    image(json!({}), ADD_AND_SHOW).layer(curl).write_archive(project.path("client.tar"));

    project.expect("test", 0, &["POST /add/one", "holds"]);
}

#[test]
#[ignore = "slow"]
fn a_service_from_compose_loses_its_count_in_a_crash() {
    // Without modules, Perl is one file. The numbers select IPv4, TCP and `SO_REUSEADDR`.
    const COUNTER: &str = r#"exec perl -e '
        socket(LISTENER, 2, 1, 0); setsockopt(LISTENER, 1, 2, 1);
        bind(LISTENER, pack("Snx12", 2, 8000)); listen(LISTENER, 8);
        for ($/ = "\r\n\r\n"; accept(CLIENT, LISTENER); close(CLIENT)) {
            $count += <CLIENT> =~ /^POST/;
            print CLIENT "HTTP/1.0 200 OK\r\n\r\n$count";
        }'"#;
    let document = json!({"services": {"web": compose::service(COUNTER, json!({}))}});
    let keys = format!(
        "faults = 'crash'\n[machines.web]\nready = 8000\n[workload]\njourney = '{ADD_AND_SHOW}'"
    );
    let project = compose::project(document, &keys);
    project.edit("tribunal.toml", "seeds = 2\n", "");

    let base = image(json!({"Entrypoint": ["/start"]}), r#"eval "$1""#);
    base.layer(Layer::new().program("bin/perl", "/usr/bin/perl"))
        .write_archive(project.path("app.tar"));

    project.expect("test", 1, &["serial / wrong state / POST /add/one / fault"]);
}

#[test]
#[ignore = "slow"]
fn a_script_that_makes_no_test_is_unknown() {
    for (script, words) in [
        ("curl -sS localhost:8000/show", ["the journey fails", "not to localhost"]),
        ("sleep 1d", ["still running", "finish_timeout"]),
        ("true", ["sends no HTTP request", "a short script"]),
        ("curl https://web:8000", ["uses TLS", "http://"]),
        ("curl --http2-prior-knowledge web:8000", ["uses HTTP/2", "HTTP/1.1"]),
        ("curl web:8000/show", ["no write that succeeds", "POST"]),
        ("curl -X POST web:8000/add/one", ["no read shows any write", "Add a GET"]),
        ("curl -sX POST web:8000/add/[1-101]", ["101 writes", "at most 100"]),
        ("for i in $(seq 17); do curl -so /dev/null web:8000/large; done", ["16 MiB", "smaller"]),
    ] {
        list(script, "").expect("test", 2, &words);
    }
}

#[test]
#[ignore = "slow"]
fn a_write_that_cannot_be_replayed_is_named() {
    let knock = r#"bash -c "echo knock >/dev/tcp/web/7000"; sleep 1"#;
    let project = list(&format!("{ADD_AND_SHOW}; {knock}; curl -fX POST web:8000/once"), "");
    project.expect(
        "test",
        2,
        &["`POST /once` could not be replayed", "web:7000, which is not HTTP"],
    );

    project.set("allow_unchecked = ['POST /once']");
    project.expect("test", 0, &["could not be replayed"]);
}

#[test]
#[ignore = "slow"]
fn a_state_command_adds_to_the_reads() {
    let project = list("curl -X POST web:8000/add/one", "state = 'curl web:8000/show'");
    project.expect("test", 0, &["POST /add/one", "holds"]);
}

#[test]
fn keys_that_conflict_with_a_journey_are_refused() {
    for (keys, name) in [("run = 'true'", "run"), ("[requests]\nadd = 'true'", "[requests]")] {
        list(ADD_AND_SHOW, keys).expect("test", 65, &["journey", name]);
    }
    Project::of_client("true", "replies = true").expect("test", 65, &["replies", "journey"]);
}

/// Adds an item in two steps, unless it has it. Its tokens last for a minute.
const RPC: &str = r#"
import json, os, time, web
items, sessions = [], {}
def answer(connection):
    time.sleep(0.01)
    text = connection.recv(9999).decode()
    if "/login" in text:
        token = os.urandom(12).hex()
        sessions[token] = time.time() + 60
        return web.send(connection, (200, {"token": token}))
    if not any(token in text and time.time() < end for token, end in sessions.items()):
        return web.send(connection, (401, "no such session"))
    if "/rpc" in text and "news" not in items:
        with open("log", "a") as log:
            print("add", file=log, flush=True)
            os.fsync(log.fileno())
        items.append("news")
    web.send(connection, (200, items if "/items" in text else "done"))
web.listen(answer)
"#;

fn rpc(keys: &str) -> Project {
    const SCRIPT: &str = r#"set -e
auth="Authorization: Bearer $(curl -fsS -X POST web:8000/login | cut -d'"' -f4)"
curl -fsS -H "$auth" web:8000/rpc -d '{"method": "addTag", "params": []}'
curl -fsS -H "$auth" web:8000/items
"#;
    let file = format!(
        "{keys}\nshrink = false\n[machines.web]\nrun = 'python3 -S $TRIBUNAL_PROJECT/rpc.py'\n\
         ready = 8000\n[workload]\njourney = 'sh journey.sh'\n"
    );
    let project = Project::empty().with("tribunal.toml", file).with("journey.sh", SCRIPT);
    project.with("rpc.py", RPC).with("web.py", verdicts_file("web.py"))
}

#[test]
#[ignore = "slow"]
fn a_call_is_named_by_its_method_and_keeps_its_former_name() {
    let project = rpc("faults = 'none'");
    project.expect("test", 1, &["POST /rpc addTag + POST /rpc addTag / race"]);

    let saved = files(&project.path("tests")).remove(0);
    let text = fs::read_to_string(&saved).expect("a case");
    fs::write(&saved, text.replace("/rpc addTag", "/rpc")).expect("a case");
    let replay = format!("replay {}", saved_case(&project));
    project.expect(&replay, 1, &["addTag / race"]);

    project.set("ignore = [{ signature = 'serial / wrong state / POST /rpc + POST /rpc / race' }]");
    project.expect("test", 0, &["ignored failures in"]);
}

#[test]
#[ignore = "slow"]
fn a_late_reading_gets_a_new_session() {
    let project = rpc("faults = 'reset'");
    project.edit("rpc.py", r#""news" not in items"#, "True");
    project.expect("test", 0, &[]);

    project.edit("rpc.py", "time.time() + 60", "min([time.time() + 60, *sessions.values()])");
    project.expect("test", 2, &["even after a new login"]);
}

#[test]
#[ignore = "slow"]
fn a_retry_must_be_idempotent() {
    let with_key = ADD_AND_SHOW.replace("add/one", "add/one -H X-Idempotency-Key:a");
    for project in [list(&with_key, ""), list(ADD_AND_SHOW, "retry = ['POST /add/one']")] {
        project.expect("test", 1, &["serial / retry / POST /add/one"]);
    }
    list(ADD_AND_SHOW, "retry = ['POST /ad']").expect("test", 2, &["`retry` has", "POST /add/one"]);
}

#[test]
#[ignore = "slow"]
fn a_failed_script_gets_its_cause() {
    let refused = list(&format!("{ADD_AND_SHOW}; curl -fX POST web:8000/once"), "");
    refused.expect("test", 2, &["refused  POST /once to web: 403 {}"]);

    let flawed = list("./journey.sh", "").with("journey.sh", "\u{feff}set -e\r\n");
    flawed.expect("test", 2, &["chmod +x ./journey.sh", "byte-order mark", "CRLF"]);

    let tolerated = list(&format!("{ADD_AND_SHOW}; curl -X POST web:8000/once"), "");
    tolerated.expect("test", 0, &["`POST /once (refused)` got a 403"]);
}
