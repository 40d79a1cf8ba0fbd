//! The recovery phase. A script restarts `db` after the clients, so one case shows each verdict.

use super::Project;
use super::images::saved_case;
use std::fs;

const FINAL: &str = "final = 'bash client.sh final'";
const RESTART: &str = "script = 'sleep 9; fault restart db; fault wait-ready db'";
const READS: &str =
    "[ $1 ] && { call read; exit; }; while read _; do call read; done <$TRIBUNAL_PLAN";

/// Returns a register that answers with a Python expression after its restart.
fn register(later: &str, keys: &str) -> Project {
    let keys = format!("check = '--model cas-register --initial 0'\n{RESTART}\n{keys}");
    let project =
        Project::of_server(&format!("({later}) if is_restarted else 'ok 0'"), READS, &keys);
    project.edit("tribunal.toml", "seeds = 3", "seeds = 1");
    project
}

#[test]
fn the_words_of_an_error_do_not_matter() {
    let project = register("'fail'", FINAL);
    project.edit("client.sh", "$1 $value;", r#"$1 "$value" ',"error":"already aborted"';"#);
    project.expect("test", 1, &["progress / no recovery / read", "\"refused\": true"]);
    fs::remove_dir_all(project.path("tests")).expect("a saved case");
    project.edit("client.sh", "aborted\"", "aborted\",\"refused\":true");
    project.expect("test", 2, &["\"read\" is only refused after the faults"]);
}

#[test]
#[ignore = "slow"]
fn final_is_repeated_until_a_pool_is_empty() {
    let project = register("pool.pop() and 'info' if pool else 'ok 0'", FINAL);
    let pool = "peer = socket.create_server(('', 7001))\n\
        pool = [socket.create_connection(('db', 7001)) for _ in range(20)]\nlistener = ";
    project.edit("server.py", "listener = ", pool);
    project.expect("test", 0, &["recovery was slow", "only recovery in 1 case"]);
}

#[test]
fn a_wrong_result_of_a_repeat_is_neither_a_violation_nor_evidence() {
    register("'ok 7' if items else items.append(1) or 'info'", FINAL).expect(
        "test",
        2,
        &["a check then rejects them"],
    );
}

#[test]
#[ignore = "slow"]
fn a_drain_without_a_result_is_judged_by_its_repeats() {
    let answer = "'info' if is_restarted else 'ok ' + value.replace('null', '[1]')";
    let keys = format!("check = '--checker total-queue'\n{RESTART}\n{FINAL}");
    let project = Project::of_server(answer, "[ $1 ] && call drain || call enqueue 1", &keys);
    project.expect("test", 1, &["progress / no recovery / drain"]);
}

#[test]
#[ignore = "slow"]
fn without_final_a_client_gets_fresh_lines() {
    register("'info'", "").expect("test", 1, &["a client gets no answer to read"]);
    let project = register("'info'", "");
    project.edit("client.sh", READS, "call read");
    project.expect("test", 2, &["unchecked  recovery in 1 case"]);
}

#[test]
#[ignore = "slow"]
fn one_replica_does_not_answer_for_another() {
    let project = register("'info'", "final = 'for n in 1 2; do N=$n bash client.sh final; done'");
    project.edit("tribunal.toml", "ready = 7000", "ready = 7000\ncount = 2");
    project.edit("tribunal.toml", "restart db; fault wait-ready db", "restart db-2");
    project.edit("client.sh", "/db/", "/db-${N:-1}/");
    project.expect("test", 1, &["from one of the machines"]);
}

#[test]
#[ignore = "slow"]
fn a_refusal_that_the_model_allows_is_no_violation() {
    for (arguments, code, words) in
        [("[5,6]", 0, "HOLDS"), ("[0,0]", 2, "no run without faults has had")]
    {
        let project = register("'fail' if f == 'cas' else 'ok 0'", FINAL);
        project.edit("tribunal.toml", "else 'ok 0'\"", "else 'ok ' + value.replace('null', '0')\"");
        project.edit("client.sh", "{ call read;", &format!("{{ call read; call cas {arguments};"));
        project.expect("test", code, &[words]);
    }
}

#[test]
#[ignore = "slow"]
fn an_exempt_fault_exempts_no_other() {
    for (exempt, code) in [("pause", 1), ("crash", 0)] {
        let project = register("'info'", FINAL);
        project.edit("tribunal.toml", "'sleep 9", "'fault pause db; fault resume db; sleep 9");
        project.set(&format!("allow_unchecked = ['{exempt}']"));
        project.expect("test", code, &[]);
    }
}

/// Returns a supervised worker that runs a script, with the number of its start in `$n`.
fn worker(script: &str, restart: &str) -> Project {
    let machine = format!(
        "[machines.db]\nrestart = {restart}\n\
         run = 'read n <starts; n=$((n + 1)); echo $n >starts; {script}'"
    );
    let project = Project::of_machines(&machine, "sleep 12; checked", RESTART);
    project.edit("tribunal.toml", "seeds = 3", "seeds = 1");
    project
}

#[test]
fn a_worker_that_keeps_exiting_is_a_violation_whatever_its_status() {
    for status in [0, 1] {
        let script = format!("[ $n = 1 ] && sleep 1d; sleep 30; echo no lock; exit {status}");
        worker(&script, "true").expect("test", 1, &["db keeps exiting", "│ no lock"]);
    }
}

#[test]
#[ignore = "slow"]
fn exits_that_stop_or_are_listed_or_need_no_fault_are_healthy() {
    worker("[ $n = 1 -o $n = 8 ] && sleep 1d; sleep 30; exit 1", "true").expect("test", 0, &[]);
    worker("[ $n = 1 ] && sleep 1d; sleep 3; exit 3", "[3]").expect("test", 0, &[]);
    worker("sleep 5; exit 1", "true").expect("test", 0, &[]);
}

#[test]
#[ignore = "slow"]
fn a_case_whose_requests_all_fail_is_not_marked_fixed() {
    let project = register("'ok 7'", FINAL);
    project.expect("test", 1, &[]);
    let command = format!("mark-fixed {}", saved_case(&project));
    project.edit("tribunal.toml", "'ok ", "'info ");
    project.expect(&command, 2, &["refused", "checked nothing"]);
}

#[test]
#[ignore = "slow"]
fn a_saved_reset_follows_its_message() {
    let script = "while read _; do ask add 1 || ask add 1; done <$TRIBUNAL_PLAN; true";
    let last = "final = 'bash client.sh final'";
    let script =
        format!("[ $1 ] && {{ ask read; exit $((value > TRIBUNAL_OPERATIONS)); }}; {script}");
    let project = Project::of_server("f'{f} {len(items)}'", &script, last);
    project.edit("tribunal.toml", "shrink = false", "");
    project.expect("test --faults reset --seeds 40", 1, &[]);
    let case = saved_case(&project);
    project.edit("client.sh", "do ask add", "do ask ping; ask add");
    project.expect(&format!("replay {case}"), 1, &[]);
    let text = fs::read_to_string(project.path(&case)).expect("a case");
    assert!(text.contains("edge = \"during\"") && text.contains("send \"add\""), "{text}");
}
