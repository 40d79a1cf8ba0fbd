//! Exit statuses, histories and assertions, and searches that check none of them.

use super::Project;

const REGISTER: &str = "check = '--model cas-register --initial 0'";

#[test]
fn a_nonzero_exit_is_a_violation() {
    let client = Project::of_client("echo unbalanced >&2; exit 3", "");
    client.expect("test", 1, &["client 0 ends with exit status: 3", "│ unbalanced"]);
    let last = Project::of_client("true", "final = '[ $TRIBUNAL_OPERATIONS != 10 ]'");
    last.expect("test", 1, &["final ends"]);
    last.edit("tribunal.toml", "seeds", "expected = 'violated'\nseeds");
    last.expect("test", 0, &["VIOLATED"]);
}

#[test]
#[ignore = "slow"]
fn the_history_has_the_entries_of_the_final_command() {
    for (end, read, code) in
        [("ok", 1, 0), ("ok", 0, 1), ("info", 0, 0), ("info", 1, 0), ("fail", 1, 1)]
    {
        let last = format!("final = '. ./functions.sh; entry invoke read; entry ok read {read}'");
        let write = format!("entry invoke write 1; entry {end} write 1");
        Project::of_client(&write, &format!("{REGISTER}\n{last}")).expect("test", code, &[]);
    }
}

#[test]
fn a_client_can_have_concurrent_processes() {
    let script = r#"a=',"process":"a"' b=',"process":7'
        entry invoke write 1 $a; entry invoke read null $b; entry ok write 1 $a; entry ok read 0 $b"#;
    Project::of_client(script, REGISTER).expect(
        "test --faults pause --seeds 8",
        0,
        &["the history in 8"],
    );
}

#[test]
#[ignore = "slow"]
fn operations_wait_only_if_they_are_paced() {
    let script = "began=$(date +%s%N)
        for _ in $(seq $TRIBUNAL_OPERATIONS)
        do entry invoke read; sleep 0.01; entry ok read 0; done
        [ $(($(date +%s%N) - began)) -lt 900000000 ]";
    let paced = Project::of_client(script, REGISTER);
    paced.expect("test --seeds 8", 0, &[]);
    paced.expect("test --faults pause --seeds 20", 1, &["nonzero exit"]);
    let unpaced = Project::of_client(script, &format!("{REGISTER}\npace = false"));
    unpaced.expect("test --faults pause --seeds 8", 0, &[]);
}

#[test]
#[ignore = "slow"]
fn each_kind_of_assertion_has_its_verdict() {
    for (record, code) in [
        ("always true true true", 0),
        ("always true true false", 1),
        ("always true false false", 2),
        ("always false false false", 0),
        ("always false true false", 1),
        ("sometimes true true true", 0),
        ("sometimes true true false", 2),
        ("reachability true true true", 0),
        ("reachability true false false", 2),
        ("reachability false false false", 0),
        ("reachability false true false", 1),
    ] {
        let project = Project::of_client(&format!("assert {record} größe; checked"), "");
        project.expect("test", code, if code == 0 { &["HOLDS"] } else { &["größe"] });
    }
}

#[test]
fn a_campaign_that_checks_nothing_is_unknown() {
    let new_keys = r#"entry invoke write 1 ',"key":1'; entry ok write 1
        entry invoke read null ',"key":2'; entry ok read 0"#;
    for (script, keys, reason) in [
        ("true", "", "no machine answered"),
        ("true", REGISTER, "no client wrote"),
        ("entry invoke write 1; entry ok write 1", REGISTER, "depends on another"),
        (new_keys, REGISTER, "keys that repeat"),
    ] {
        Project::of_client(script, keys).expect("test", 2, &["nothing was checked", reason]);
    }
}

#[test]
fn a_malformed_report_is_named() {
    for (script, words) in [
        ("entry invoke read; echo oops >>$TRIBUNAL_HISTORY", ["client 0, line 2", "│ oops"]),
        ("printf '{' >>$TRIBUNAL_HISTORY", ["line 1", "JSON object"]),
        ("entry start read", ["line 1", "expected a \"type\""]),
        ("entry ok read 0", ["line 1", "\"invoke\" first"]),
        ("entry invoke read; entry invoke read", ["line 2", "has not completed"]),
        ("entry invoke fetch; entry ok fetch 0", ["line 1", "fetch"]),
        (
            "late=/tmp/late.jsonl; (TRIBUNAL_HISTORY=$late; entry invoke read; entry ok read 0); \
             cat $late >$TRIBUNAL_HISTORY",
            ["line 2", "flush"],
        ),
        ("assert often true true true x", ["client 0", "invalid assertion"]),
    ] {
        Project::of_client(script, REGISTER).expect("test --seeds 100", 2, &words);
    }
}

#[test]
#[ignore = "slow"]
fn shrinking_keeps_the_reason_of_an_exit() {
    let script =
        "n=$TRIBUNAL_OPERATIONS; [ $n -ge 4 ] && echo lost job $n || echo no such file; false";
    let project = Project::of_client(script, "");
    project.edit("tribunal.toml", "shrink = false", "");
    project.expect("test", 1, &["│ lost job 4", "4 ops"]);
}

#[test]
fn a_command_that_hangs_is_named() {
    let project = Project::of_client("true", "final = 'sleep 30d'");
    project.edit("tribunal.toml", "shrink", "finish_timeout = '1m'\nshrink");
    project.expect("test", 1, &["final is still running"]);
}
