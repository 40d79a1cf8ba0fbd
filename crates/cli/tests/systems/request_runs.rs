//! What the runs of `[requests]` do besides the requests: late readings, warnings and patience.

use super::findings::verdicts_file;
use super::images::saved_case;
use super::{IDLE, Project};

/// Returns a project whose commands only share files in /tmp.
fn project(settings: &str, request: &str, workload: &str) -> Project {
    Project::new(&format!(
        "{settings}\nseeds = 6\nshrink = false\n{IDLE}[requests]\nadd = '{request}'\n\
         [workload]\nstate = 'cat /tmp/state'\n{workload}\n"
    ))
}

const SETUP: &str = "setup = ': >/tmp/state'";

#[test]
#[ignore = "slow"]
fn a_late_reading_is_no_operation_and_precedes_a_final_that_changes_the_state() {
    let last = "test $(wc -l </tmp/state) = $TRIBUNAL_OPERATIONS && echo drained >/tmp/state";
    let workload = format!("{SETUP}\nrecovery_time = '5s'\nfinal = '{last}'");

    let project = project("faults = 'crash'", "echo a >>/tmp/state", &workload);
    project.expect("test", 0, &["185s after the faults", "`recovery_time` makes that longer"]);
}

#[test]
#[ignore = "slow"]
fn the_advice_for_a_failure_without_faults_makes_it_a_violation() {
    let request = "mkdir /tmp/lock && sleep 1 && echo a >>/tmp/state && rmdir /tmp/lock";
    let advice = "available_during = \"none\"";

    let project = project("faults = 'none'", request, SETUP);
    project.expect("test", 0, &["`add` failed without any fault", "File exists", advice]);

    project.edit("tribunal.toml", "seeds =", &format!("{advice}\nseeds ="));
    project.expect("test", 1, &["got no answer", "File exists"]);
}

/// Counts in a file. With `late`, a restart adds a field to the state.
const COUNTER: &str = r#"
import os, sys, web
is_restarted = os.path.exists("log")
log = open("log", "ab", buffering=0)
def add(): return 200, log.write(b".")
def show(*_): return 200, f"{log.tell()}\n" + "restarted\n" * (is_restarted and "late" in sys.argv)
web.serve(add, show)
"#;

fn counter(argument: &str, state: &str) -> Project {
    let file = format!(
        "faults = 'crash'\nseeds = 12\n[machines.web]\nready = 8000\n\
         run = 'python3 -S $TRIBUNAL_PROJECT/counter.py {argument}'\n\
         [requests]\nadd = 'curl -sX POST web:8000/add'\n[workload]\nstate = '{state}'"
    );
    Project::new(&file).with("counter.py", COUNTER).with("web.py", verdicts_file("web.py"))
}

#[test]
#[ignore = "slow"]
fn only_what_the_command_prints_is_compared() {
    counter("late", "curl -s web:8000/show | grep -v restarted").expect("test", 0, &[]);

    let project = counter("late", "curl -s web:8000/show");
    project.expect("test", 1, &["+ restarted"]);
    project.expect(&format!("replay {}", saved_case(&project)), 1, &[", as saved"]);
}

#[test]
#[ignore = "slow"]
fn a_timeout_of_the_command_and_a_header_that_it_prints_count() {
    for (damage, flags) in [
        ("time.sleep(0.2)", "--max-time 0.1"),
        (r#"head = head[:-2] + b"Warning: stale\r\n\r\n""#, "--write-out %header{warning}"),
    ] {
        let sender = format!(
            "import time
def send(connection, reply, _):
    head, body = web.encode(reply)
    if is_restarted: {damage}
    connection.sendall(head + body)
web.send = send
web.serve"
        );
        let project = counter("", &format!("curl -s {flags} web:8000/show"));
        project.edit("counter.py", "web.serve", &sender);

        project.expect("test --seeds 2 --no-shrink", 1, &["VIOLATED"]);
    }
}

/// Replays its log four minutes after its first restart, and never after a later one.
const SLOW_COUNTER: &str = r#"
import time, web
log = open("log", "ab", buffering=0)
starts = open("starts", "ab", buffering=0)
starts.write(b".")
counts = []
def add(): return 200, counts.append(log.write(b"."))
def show(): return 200, {"count": sum(counts)}
def replay(count):
    time.sleep(240)
    counts.append(count if starts.tell() <= 2 else 0)
web.spawn(replay, log.tell())
web.serve(add, show)
"#;

#[test]
#[ignore = "slow"]
fn shrinking_does_not_end_at_a_case_that_is_only_slow() {
    let project = counter("", "curl -s web:8000/show").with("counter.py", SLOW_COUNTER);
    project.expect("test", 1, &["shrunk to 1 node, 1 op, 2 faults"]);
    project.expect(&format!("replay --once {}", saved_case(&project)), 1, &[", as saved"]);
}
