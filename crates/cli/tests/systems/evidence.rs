//! A search holds only on evidence.

use super::{IDLE, Project};
use crate::common::{files, json};

const REGISTER: &str = "check = '--model cas-register --initial 0'";
const SET: &str = "check = '--checker set'\nfinal = 'bash client.sh final'";
const ADDS: &str = "[ $1 ] && { call read; exit; }; for n in 1 2 3 4; do call add $n; done";
/// A set that loses its elements in a crash, and then refuses reads.
const FORGETFUL: &str =
    r#""ok " + value if f == "add" else "fail" if is_restarted else f"ok [{','.join(items)}]""#;

#[test]
#[ignore = "slow"]
fn a_fault_is_checked_only_by_a_later_result() {
    const COMMAND: &str = "test --faults crash,pause --seeds 20";
    let asserts =
        "[ $1 ] && { ask read && [ $type = ok ] && checked; exit 0; }; ask add 1; sleep 1";
    let with_assertion = format!("checked; {ADDS}");
    for (script, keys) in
        [(ADDS, SET), (&with_assertion, SET), (asserts, "final = 'bash client.sh 1'")]
    {
        let project = Project::of_server(FORGETFUL, script, keys);
        project.set("allow_unchecked = ['recovery']");
        let words =
            ["the fault crash, no later result", "seed 0x", "allow_unchecked = [\"crash\"]"];
        project.expect(COMMAND, 2, &words);
    }
    let project = Project::of_server(FORGETFUL, ADDS, SET);
    project.set("allow_unchecked = ['crash']");
    project.expect(COMMAND, 0, &["after a fault (cases): crash"]);
}

#[test]
#[ignore = "slow"]
fn a_system_that_never_answers_again_has_not_recovered() {
    let project = Project::of_server(FORGETFUL, ADDS, SET);
    project.edit("tribunal.toml", "shrink = false", "");
    let words = ["signature  progress / no recovery / read", "1 op, 1 fault"];
    project.expect("test --faults crash", 1, &words);
    let [saved] = &files(&project.path("tests"))[..] else { panic!("expected one case") };
    let saved = saved.strip_prefix(&project.0).expect("its own").display().to_string();
    project.expect(&format!("replay {saved}"), 1, &["as saved"]);
    // The recovery phase does not depend on this key, which the oldest files lack.
    project.edit(&saved, "watch_s = 60\n", "");
    project.expect(&format!("replay {saved}"), 1, &["no recovery"]);
}

#[test]
fn a_slow_recovery_is_reported_with_its_setting() {
    let answer = r#""fail" if is_restarted and time.monotonic() < started + 100 else "ok 0""#;
    let keys = format!("{REGISTER}\nfinal = 'bash client.sh'");
    let project = Project::of_server(answer, "call read", &keys);
    project.edit(
        "server.py",
        "listener = ",
        "import time; started = time.monotonic()\nlistener = ",
    );
    project.expect("test --faults crash", 0, &["recovery was slow", "`recovery_time`"]);
    project.edit("tribunal.toml", "[workload]", "[workload]\nrecovery_time = '2m'");
    assert!(!project.run("test --faults crash").exits(0).out.contains("was slow"));
}

#[test]
fn a_key_that_only_the_completion_has_is_used() {
    let script = r#"op() { entry invoke $1 $3; entry ok $1 $4 ",\"key\":\"$2\""; }
        op write a 1 1; op write b 2 2; op read a null $READ; op read b null 2"#;
    for (read, code) in [(1, 0), (2, 1)] {
        let project = Project::of_client(&format!("READ={read}; {script}"), REGISTER);
        project.expect("test --seeds 1", code, &[]);
    }
}

#[test]
fn different_assumptions_are_reported_separately() {
    let script = r#"python3 -S -c 'import fcntl
for code in 0x7701, 0x7802:
    try: fcntl.ioctl(open("client.sh"), code)
    except OSError: pass'; checked"#;
    let project = Project::of_client(script, "");
    project.set("unsimulated = { ioctl = 'ENOTTY' }");
    let out = project.run("test --seeds 1").exits(0).out;
    assert_eq!(out.matches("assumed  in 1 case").count(), 2, "{out}");
}

#[test]
#[ignore = "slow"]
fn an_operation_that_never_succeeds_makes_the_verdict_unknown() {
    let answer = r#""fail " + value if f == "write" else "ok 0""#;
    let script = "for n in 1 2 3 4; do call write $n; call read; done";
    let project = Project::of_server(answer, script, REGISTER);
    project.expect("test", 0, &["\"write\" succeeded in 0 of 12 attempts"]);
    let report = &json(&project.run("test --seeds 5 --json").exits(2))[0];
    assert_eq!(report["evidence"]["operations"]["write"]["attempts"], 20);
    assert!(report["undecided_reason"].to_string().contains("never succeeded"), "{report}");
    project.set("allow_unchecked = ['write']");
    project.expect("test --seeds 5", 0, &[]);
}

#[test]
fn a_doubt_makes_its_seed_unknown_too() {
    let project = Project::of_client("checked", "final = \"[ 1 = 2 ]\\ntrue\"");
    let words = ["`final` goes on if `[ 1 = 2 ]` fails", "allow_unchecked = [\"statuses\"]"];
    let search = project.run("test --seeds 2").exits(2);

    let seed = search.out.split_once(" --seed ").and_then(|(_, rest)| rest.lines().next());
    let rerun = format!("test --seed {}", seed.expect("a rerun line"));
    project.expect(&rerun, 2, &words);

    project.set("allow_unchecked = ['statuses']");
    project.expect(&rerun, 0, &["unchecked  in 1 of 1 case, `final` goes on"]);
}

#[test]
#[ignore = "slow"]
fn results_that_nobody_judges_make_the_verdict_unknown() {
    let adds = "entry invoke add 1; entry ok add 1; entry invoke read; entry ok read [1]";
    let list = format!("{adds}; entry invoke list; entry ok list [2]");
    let skipped = Project::of_client(&list, "check = '--checker set'");
    skipped.expect("test", 2, &["does not know \"list\"", "3 of 3 cases"]);
    skipped.set("allow_unchecked = ['list']");
    skipped.expect("test", 0, &["assumed", "list changes nothing"]);

    let unjudged = Project::of_client(&format!("{adds}; checked"), "final = 'true'");
    unjudged.expect("test", 2, &["has no `check`"]);
    unjudged.set("allow_unchecked = ['history']");
    unjudged.expect("test", 0, &[]);

    let last = "final = '. ./functions.sh; entry invoke read; entry ok read 0'";
    Project::of_client("true", &format!("{REGISTER}\n{last}")).expect(
        "test",
        2,
        &["no client wrote"],
    );
}

/// The first run has no case, so it makes up its plan.
#[test]
fn a_client_without_a_history_gets_its_whole_plan() {
    let script = r#"while read -r number _; do seen="$seen$number "; done <$TRIBUNAL_PLAN
        set -- $seen; [ $# = $TRIBUNAL_OPERATIONS ] && checked"#;
    Project::of_client(script, "operations = 4").expect("test", 0, &["HOLDS"]);
}

#[test]
#[ignore = "slow"]
fn only_a_majority_of_unchecked_cases_spoils_a_campaign() {
    let with_odds = |test: &str| {
        let script = format!(
            "read -r _ seed <$TRIBUNAL_PLAN; [ $((seed % 256)) {test} ] &&
            entry invoke add 1 && entry ok add 1 && x=1
            entry invoke read; entry ok read [$x]"
        );
        Project::of_client(&script, "check = '--checker set'")
    };
    with_odds("-lt 200").expect("test --seeds 30", 0, &["of 30 cases, such as seed 0x"]);
    with_odds("-lt 50").expect("test --seeds 30", 2, &["of 30 cases checked nothing"]);
}

#[test]
fn an_assertion_at_a_machines_start_is_no_evidence() {
    let machines = "[machines.db]\nready = 'true'\n\
        run = '. $TRIBUNAL_PROJECT/functions.sh; checked; sleep 1d'";
    let project = Project::of_machines(machines, "sleep 2", "");
    project.expect("test --faults crash --seeds 4", 2, &["nothing was checked"]);
}

#[test]
fn a_failure_of_the_first_run_is_reported() {
    let setup =
        |record| format!("{IDLE}setup = '. $TRIBUNAL_PROJECT/functions.sh; assert {record}'");
    let project = Project::of_machines(&setup("always true true false schema"), "checked", "");
    project.expect("test", 1, &["VIOLATED   schema", "in the first run"]);
    assert_eq!(json(&project.run("test --json").exits(1))[0]["verdict"], "violated");
    let project = Project::of_machines(&setup("sometimes true true true schema"), "checked", "");
    project.set("marks = ['schema']");
    project.expect("test", 0, &[]);
    let project = Project::of_machines(&setup("sometimes true true false schema"), "checked", "");
    project.expect("test", 2, &["\"schema\" was never reached"]);
}

#[test]
#[ignore = "slow"]
fn a_condition_is_true_as_in_python_and_an_id_stays_on_its_line() {
    for (condition, code) in [("[1]", 0), ("[]", 1), ("null", 1), ("0.0", 1), ("7", 0)] {
        Project::of_client(&format!("assert always true true {condition} a"), "").expect(
            "test",
            code,
            &[],
        );
    }
    let project = Project::of_client(r"assert always true true false 'a\nb   HOLDS'", "");
    project.expect("test", 1, &["VIOLATED   a b   HOLDS"]);
}

#[test]
fn env_cannot_redirect_assertions() {
    let script = r#"checked; echo '{"antithesis_assert":{"assert_type":"always","must_hit":true,
        "hit":true,"condition":false,"id":"a"}}' | tr -d '\n' >$ANTITHESIS_SDK_LOCAL_OUTPUT"#;
    let project = Project::of_client(script, "env.ANTITHESIS_SDK_LOCAL_OUTPUT = '/tmp/elsewhere'");
    project.expect("test", 1, &["`env` cannot set ANTITHESIS_SDK_LOCAL_OUTPUT"]);
}

#[test]
fn integers_beyond_64_bits_stay_exact() {
    let big = "10000000000000000000000000000";
    for (read, code) in [(1, 1), (2, 0)] {
        let script = format!(
            "for n in 1 2; do entry invoke write {big}$n; entry ok write {big}$n; done
            entry invoke read; entry ok read {big}{read}"
        );
        Project::of_client(&script, REGISTER).expect("test", code, &[]);
    }
}

#[test]
#[ignore = "slow"]
fn shrinking_does_not_invent_a_failure_between_objects() {
    let script = r#"left=$TRIBUNAL_OPERATIONS
        op() { [ $((left -= 1)) -ge 0 ] || exit 0
               entry invoke $1 $3 ",\"object\":\"$2\""; entry ok $1 $4 ",\"object\":\"$2\""; }
        op write a 1 1; op read b null 0; op read b null 0; op read a null 0"#;
    let project = Project::of_client(script, REGISTER);
    project.edit("tribunal.toml", "shrink = false", "");
    project.expect("test", 1, &["4 ops, 0 faults"]);
}

#[test]
fn a_client_that_cannot_load_has_found_no_bug() {
    for script in ["python3 -S -c 'def ('", "python3 -S -c 'import nowhere'", "sh -c 'if then'"] {
        let project = Project::of_client(script, "");
        project.set("expected = 'violated'");
        project.expect("test", 2, &["client 0 ends with"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_known_failure_is_ignored_by_signature_and_message() {
    let machines = "[machines.db]\nready = 'test -d lock'\n\
        run = '[ -d lock ] && echo panic: stale lock 7 && exit 2; mkdir lock; sleep 1d'";
    let project = Project::of_machines(machines, "sleep 1; checked", "");
    const COMMAND: &str = "test --faults crash,pause --seeds 6 --repros target/cases";
    let run = |code, words: &[&str]| {
        let _absent = std::fs::remove_dir_all(project.path("target"));
        project.expect(COMMAND, code, words);
    };
    run(1, &["signature  service / ended / db, status 2 panic: stale lock\n"]);
    project.set("ignore = [{ signature = 'service / ended', message = 'bus error' }]");
    run(1, &[]);
    project.edit("tribunal.toml", "bus error", "stale lock");
    run(0, &["ignored  ", "the case ended in an ignored failure"]);
    project.expect("test --faults crash,pause --seeds 20", 2, &["the fault crash"]);
}

#[test]
fn an_expected_failure_can_be_named() {
    let project = Project::of_client("assert always true true false a", "");
    project.set("expected = 'assertion / a'");
    project.expect("test", 0, &["VIOLATED"]);
    project.edit("tribunal.toml", "assertion / a", "assertion / b");
    project.expect("test", 1, &["expected another failure: assertion / b"]);
    project.edit("client.sh", "false", "true");
    std::fs::remove_dir_all(project.path("tests")).expect("the saved case");
    project.expect("test", 2, &["UNKNOWN   expected a violation"]);
}

#[test]
#[ignore = "slow"]
fn a_final_command_without_a_reply_checks_nothing() {
    let mute = r#"connection.close() if is_restarted else "ok 1""#;
    let script = "[ $1 ] && { ask read; checked; exit; }; ask add 1; sleep 1";
    for last in ["final = 'rm -f /tmp/notes'", "final = 'bash client.sh final'"] {
        let project = Project::of_server(mute, script, last);
        project.set("allow_unchecked = ['recovery']");
        project.expect("test --faults crash --seeds 20", 2, &["checked"]);
    }
}

#[test]
fn the_setup_does_not_stand_for_the_clients() {
    let write = ". ./functions.sh; entry invoke write 1; entry ok write 1";
    let keys = format!("{REGISTER}\nsetup = '{write}'");
    let read = format!("{keys}\nfinal = '. ./functions.sh; entry invoke read; entry ok read 1'");
    Project::of_client("true", &read).expect("test", 2, &["no client wrote"]);
    let script = "for n in 1 2 3 4 5 6 7; do entry invoke write 2; entry fail write 2; done
        entry invoke read; entry ok read 1";
    Project::of_client(script, &keys).expect("test", 2, &["\"write\" never succeeded"]);
}

#[test]
fn reads_do_not_stand_for_transactions_that_write() {
    let script = r#"for n in 1 2 3 4 5 6 7; do
        entry invoke txn "[[\"append\",1,$n]]"; entry fail txn "[[\"append\",1,$n]]"
        entry invoke txn '[["r",1,null]]'; entry ok txn '[["r",1,[]]]'; done"#;
    let keys = "check = '--txn list-append --isolation serializable'";
    Project::of_client(script, keys).expect("test", 2, &["UNKNOWN"]);
}

#[test]
fn a_false_assertion_stands_although_the_setup_then_exits() {
    let setup = "setup = '. ./functions.sh; assert always true true false migrated; exit 1'";
    Project::of_client("checked", setup).expect("test", 1, &["migrated"]);
}

#[test]
fn a_failed_drain_loses_nothing() {
    let script = "for n in 1 2; do entry invoke enqueue $n; entry ok enqueue $n; done
        entry invoke dequeue; entry ok dequeue 1; entry invoke drain; entry fail drain";
    let project = Project::of_client(script, "check = '--checker total-queue'");
    project.expect("test", 2, &["the last drain failed"]);
}

#[test]
fn a_supervised_command_that_does_not_exist_is_a_mistake() {
    let machines = "[machines.worker]\nrun = 'sleep 2; no-such-worker'\nrestart = true";
    Project::of_machines(machines, "sleep 5; checked", "").expect("test", 2, &["cannot start"]);
}

#[test]
fn a_refused_cas_does_not_stand_for_one_that_swaps() {
    let script = r#"entry invoke write 1; entry ok write 1; for n in 1 2 3 4 5 6 7; do
        entry invoke cas [2,3]; entry fail cas [2,3] ',"error":"precondition-failed"'; done"#;
    Project::of_client(script, REGISTER).expect("test", 2, &["\"cas\" never succeeded"]);
}
