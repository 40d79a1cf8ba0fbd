//! A file chooses its faults: for each machine, on requests and clients, and in a script.

use super::{IDLE, Project};
use crate::common::files;
use std::fs;

/// Counts its starts in `/tmp`.
const COUNTING: &str = "run = 'echo >>/tmp/$TRIBUNAL_MACHINE; sleep 1d'\nready = 'true'";
const BEAT: &str = "for n in $(seq $TRIBUNAL_OPERATIONS); do
    entry invoke write 1; sleep 0.1; entry ok write 1; entry invoke read; entry ok read 1; done";

#[test]
#[ignore = "slow"]
fn a_machine_gets_only_its_own_kinds_of_faults() {
    let machines =
        format!("[machines.db]\n{COUNTING}\n[machines.worker]\n{COUNTING}\nfaults = 'crash'");
    let with_final = |machine: &str| {
        let last = format!("final = 'sleep 1; [ $(wc -l </tmp/{machine}) = 1 ]'");
        let keys = format!("check = '--model cas-register'\noperations = 4\n{last}");
        Project::of_machines(&machines, BEAT, &keys)
    };
    with_final("db").expect("test --seeds 20", 0, &["crash "]);
    with_final("worker").expect("test --seeds 20", 1, &["FAULT crash"]);
    let spared = with_final("db");
    spared.edit("tribunal.toml", "[machines.db]", "[machines.db]\nfaults = 'none'");
    spared.expect("test --seeds 20 --faults crash,restart,power_loss", 0, &[]);
    spared.edit("tribunal.toml", "faults = 'crash'", "faults = 'loss'");
    spared.expect("test", 65, &["loss hits no single machine"]);
}

#[test]
#[ignore = "slow"]
fn only_the_listed_statuses_restart_a_machine() {
    let with_status = |status: u8| {
        let worker = format!("[machines.worker]\nrun = 'sleep 2; exit {status}'\nrestart = [0, 3]");
        Project::of_machines(&worker, "sleep 5; checked", "")
    };
    with_status(3).expect("test", 0, &[]);
    with_status(4).expect("test", 1, &["worker exited unexpectedly: with status 4"]);
}

#[test]
#[ignore = "slow"]
fn an_alias_stands_for_an_outside_service() {
    let project = Project::of_server("'ok 1'", "ask read && checked", "");
    project.edit("client.sh", "/dev/tcp/db/", "/dev/tcp/api.example.com/");
    project.edit("tribunal.toml", "ready = 7000", "ready = 7000\naliases = ['api.example.com']");
    project.expect("test", 0, &["assertions in 3"]);
    project.edit("tribunal.toml", "'api.example.com'", "'https://example.com'");
    project.expect("test", 65, &["expected a host name"]);
}

#[test]
fn a_script_injects_faults() {
    let steps = ". ./client.sh
        ask add 1; fault pause db; ! ask read || exit 2; fault resume db
        fault crash db; fault heal; fault wait-ready db
        ask read; [ $value = 1 ] || { echo lost after the crash; exit 1; }";
    let project = Project::of_server("f'ok {len(items)}'", "", "").with("steps.sh", steps);
    project.edit("tribunal.toml", "run = 'bash client.sh'", "script = 'bash steps.sh'");
    project.expect("test", 1, &["lost after the crash", "FAULT pause", "FAULT crash", "script"]);
    project.expect("test", 1, &["still fails"]);

    fs::remove_dir_all(project.path("tests")).expect("the saved case");
    project.edit("steps.sh", "fault crash db; ", "");
    project.expect("test", 0, &["scripted faults in 3"]);
    project.edit("steps.sh", "pause db", "pause web");
    project.expect("test", 2, &["no machine \"web\": expected one of db"]);
    project.edit("steps.sh", "pause web", "explode");
    project.expect("test", 2, &["`fault explode`: expected heal"]);
}

/// Counts the keys that are posted to it. With `$ATOMIC`, it checks and inserts in one step.
const API: &str = r#"
import os, socket, time, _thread
keys = []
def serve(connection):
    with connection:
        head = connection.recv(999).decode()
        if head.startswith("POST") and head not in keys:
            time.sleep(0 if "ATOMIC" in os.environ else 0.05)
            if "ATOMIC" not in os.environ or head not in keys:
                keys.append(head)
        connection.sendall(f"HTTP/1.1 200 {len(keys) - len(set(keys))}\r\n\r\n".encode())
listener = socket.create_server(("", 7000))
while True:
    _thread.start_new_thread(serve, (listener.accept()[0],))
"#;

fn api(request: &str) -> Project {
    let client = format!(
        "send() {{ echo -en \"$1 HTTP/1.1\\r\\n\\r\\n\" | cat >&3; read _ _ twice <&3; }}
        http() {{ send \"$1\" 3<>/dev/tcp/db/7000; }}
        [ $1 ] && {{ http 'GET /'; [[ $twice = 0* ]]; exit; }}
        while read number seed <&4; do {request}; done 4<$TRIBUNAL_PLAN"
    );
    let project = Project::of_server("", &client, "final = 'bash client.sh final'");
    project.edit(
        "tribunal.toml",
        "ready = 7000",
        "ready = 7000\nduplicate = { paths = ['/charge'] }",
    );
    project.with("server.py", API)
}

#[test]
#[ignore = "slow"]
fn a_duplicate_request_finds_check_then_insert() {
    let charge = "http \"POST /charge/$number\"";
    let second = format!("http 'GET /charge'; {charge}");
    api(&second).expect("test --seeds 30", 1, &["duplicate of POST /charge/"]);
    api(charge).expect("test --seeds 10 --faults retry", 0, &["retry "]);
    let atomic = api(charge);
    atomic.set("env.ATOMIC = '1'");
    atomic.expect("test --seeds 20", 0, &["duplicate_request "]);
    api("http \"POST /other/$number\"").expect(
        "test --seeds 4",
        2,
        &["no request of a client matches /charge"],
    );
    api(r"echo -en '\x16\x03\x01' >/dev/tcp/db/7000").expect("test", 2, &["uses TLS with db"]);
}

#[test]
#[ignore = "slow"]
fn a_refused_request_with_a_copy_may_have_taken_effect() {
    let add = "entry invoke add $number; http \"POST /charge/$number\"; entry fail add $number";
    let project = api(add);
    project.edit(
        "tribunal.toml",
        "final = 'bash client.sh final'",
        "final = 'false'\ncheck = '--checker set'",
    );
    project.edit("tribunal.toml", "operations = 4", "operations = 30");
    let ran = project.run("test --faults retry").exits(1);
    let mut histories = files(&project.path("target")).into_iter();
    let history = histories.find(|path| path.ends_with("history.jsonl")).expect("a history");
    let history = fs::read_to_string(history).expect("a file");
    let copies = ran.out.matches("FAULT retry").count();
    assert!(
        copies > 0 && history.matches(r#""type":"info""#).count() == copies,
        "{}{history}",
        ran.out
    );
}

#[test]
#[ignore = "slow"]
fn a_crash_of_a_client_is_no_failed_exit() {
    let script = "while read n seed; do entry invoke write 1
        touch /tmp/$n; sleep 1; rm /tmp/$n; entry ok write 1; entry invoke read; entry ok read 1
        done <$TRIBUNAL_PLAN";
    let keys = "check = '--model cas-register'\noperations = 20";
    let project = Project::of_client(script, keys);
    project.expect("test --faults client_crash --seeds 10", 0, &["client_crash "]);
    let tidy = Project::of_client(script, &format!("{keys}\nfinal = '! ls /tmp | grep .'"));
    tidy.expect("test --faults client_crash --seeds 10", 1, &["FAULT client crash"]);
}

#[test]
#[ignore = "slow"]
fn a_client_can_crash_late_in_a_long_operation() {
    let script = "while read -r n _; do
          entry invoke write $n; sleep 1; : >/tmp/held; sleep 9; rm /tmp/held; entry ok write $n
        done <$TRIBUNAL_PLAN; exit 0";
    let keys = "check = '--model cas-register'\noperations = 1\nfinal = '[ ! -e /tmp/held ]'";
    let project = Project::of_client(script, keys);
    project.expect("test --faults client_crash,pause --seeds 500", 1, &["FAULT client crash"]);
}

#[test]
fn a_scripted_power_loss_keeps_what_a_setup_has_written() {
    let machine = "[machines.db]\nsetup = 'for n in $(seq 20); do echo data >$n; done'
        run = '[ $(cat * | wc -l) = 20 ] && echo intact && sleep 1d'\nready = { output = 'intact' }";
    let script = "script = 'fault power-loss db; fault restart db; fault wait-ready db'";
    Project::of_machines(machine, "sleep 1; checked", script).expect("test", 0, &[]);
}

#[test]
#[ignore = "slow"]
fn an_administrative_operation_is_not_checked() {
    let script = r#"entry invoke write 1; entry ok write 1
        entry invoke compact null ',"admin":true'; entry ok compact 7
        entry invoke read; entry ok read 1"#;
    Project::of_client(script, "check = '--model cas-register'").expect("test", 0, &["9 of 9"]);
}

#[test]
#[ignore = "slow"]
fn some_outages_outlast_long_timers() {
    let machines = format!(
        "{IDLE}[machines.db]\nready = 'true'\nrun = '''
        [ $(($(date +%s) - $(cat /tmp/seen || date +%s))) -lt 60 ] || exit 1
        while :; do date +%s >/tmp/new; mv /tmp/new /tmp/seen; sleep 10; done'''"
    );
    let project = Project::of_machines(&machines, "sleep 1; checked", "");
    project.expect("test --faults crash --seeds 60", 1, &["db exited unexpectedly"]);
    fs::remove_dir_all(project.path("tests")).expect("the saved case");
    project.set("fault_period = '2s'");
    project.expect("test --faults crash --seeds 20", 0, &["faults   began up to"]);
}

#[test]
#[ignore = "slow"]
fn a_script_beside_clients_is_no_evidence() {
    let project = Project::of_client("true", "script = 'fault restart idle; sleep 1'");
    project.expect("test", 2, &["nothing was checked"]);
    project.edit("tribunal.toml", "run = 'sh client.sh'", "");
    project.expect("test", 0, &[]);
    project.edit("tribunal.toml", "restart idle", "crash idle; fault wait-ready idle");
    project.expect("test", 2, &["idle stays down until"]);
}

#[test]
#[ignore = "slow"]
fn a_server_that_trusts_unsynced_data_after_a_restart_is_found() {
    let project = Project::empty();
    project.expect("init --programs .", 0, &[]);
    project.edit("server.py", "its sync.\n    sync_directory()\n", "its sync.\n");
    project.edit("server.py", "# sync_directory()", "sync_directory()");
    project.edit("tribunal.toml", "python3 ", "python3 -S ");
    let line = "test --campaign 2 --seeds 400 --no-shrink";
    project.expect(line, 1, &["not linearizable", "FAULT power loss"]);
}

#[test]
#[ignore = "slow"]
fn a_slow_machine_stalls_between_any_two_calls() {
    let machine = r#"[machines.holder]
ready = 'true'
run = """python3 -S -c 'import os, time
while True:
    checked = time.monotonic(); os.stat(".")
    assert time.monotonic() - checked < 0.01 or time.monotonic() - checked > 0.02
    time.sleep(0.05)'""""#;
    let project = Project::of_machines(machine, "sleep 1; checked", "");
    project.expect("test --faults crash --seeds 30", 0, &[]);
    project.expect("test --faults pause --seeds 60", 1, &["AssertionError"]);
    let saved = files(&project.path("tests/repros"));
    assert!(fs::read_to_string(&saved[0]).expect("a case").contains("slow = true"));
}
