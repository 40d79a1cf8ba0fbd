//! Tests that a failure's report shows its cause, and that every file and command in it works.

use super::Project;
use crate::common::{Ran, files, json, run};
use std::fs;
use std::process::Command;

const SET: &str = "check = '--checker set'\nfinal = 'bash client.sh final'";
/// The answer of a server that keeps a set only in memory, so a crash loses its elements. It prints
/// 40 lines for each request, which make the trace too long to show whole.
const FORGETFUL: &str = r#"[print("debug", "x" * n) for n in range(40)] and
    "ok " + (value if f == "add" else f"[{','.join(items)}]")"#;
/// A client that adds each number of its plan to the set. With an argument, it only reads the set.
const ADDS: &str = "[ $1 ] && { call read; exit; }
    while read number seed <&4; do call add $number; done 4<$TRIBUNAL_PLAN";

fn forgetful() -> Project {
    let project = Project::of_server(&FORGETFUL.replace('\n', ""), ADDS, SET);
    project.edit("tribunal.toml", "python3 -S", "python3 -uS");
    project.edit("tribunal.toml", "operations = 4", "operations = 30");
    project.edit("tribunal.toml", "faults = 'none'\nseeds = 3", "faults = 'crash'");
    project
}

/// Returns the value of each line of a report that starts with a label.
fn labeled<'a>(ran: &'a Ran, label: &str) -> Vec<&'a str> {
    let values = ran.out.lines().filter_map(|line| line.strip_prefix(&format!("  {label} ")));
    values.map(str::trim).collect()
}

fn saved_id(project: &Project) -> String {
    let [saved] = &files(&project.path("tests"))[..] else { panic!("expected one case") };
    saved.file_stem().expect("a name").display().to_string()
}

#[test]
fn a_trace_shows_the_death_of_a_thread_among_many_errors() {
    let script = r#"noise() { for word; do echo "error: no $word"; done; }
        entry invoke read; noise a b c d e f; echo 'Exception in thread Thread-3:'
        noise g h i j k l m n o p q r s; entry ok read; assert always true true false stuck"#;
    let project = Project::of_client(script, "check = '--model cas-register'");
    project.expect("test", 1, &["Exception in thread Thread-3:"]);
}

#[test]
#[ignore = "slow"]
fn a_long_trace_keeps_the_fault_and_the_cited_operations() {
    let project = forgetful();
    let ran = project.run("test").exits(1);
    let lost = ran.out.split("lost: ").nth(1).and_then(|rest| rest.split(' ').next());
    let add = format!("invoke add {} ", lost.expect("the lost element"));
    for word in ["FAULT crash", &add, "invoke read", "not shown: ", "in the last read, by final ("]
    {
        assert!(ran.out.contains(word), "{word}: {}", ran.out);
    }
    assert!(ran.out.lines().count() < 90, "{}", ran.out);
    assert!(ran.out.matches("│ db: debug").count() < 15, "{}", ran.out);
    assert_eq!((ran.out + &ran.err).matches("is not in the last read").count(), 1);
}

#[test]
#[ignore = "slow"]
fn the_folder_has_the_cited_history_and_the_logs() {
    let project = forgetful();
    let message = json(&project.run("test --json").exits(1))[0]["message"].clone();
    let message = message.as_str().expect("a message");
    let id = saved_id(&project);
    let folder = format!("target/tribunal/view/{id}");
    project.expect(&format!("check {folder}/history.jsonl --checker set"), 1, &[message]);
    let log = fs::read_to_string(project.path(&format!("{folder}/db.log"))).expect("a log");
    assert!(log.contains("[fault: crash") && log.contains(" debug xxx\n"), "{log}");
    assert_eq!(project.run(&format!("replay {id} --log db")).exits(1).out, log);
    assert!(project.path(&format!("{folder}/page.html")).is_file());
    project.expect(&format!("replay {id} --log nobody"), 64, &["db, client 0, final"]);
}

#[test]
#[ignore = "slow"]
fn a_disk_is_exported_at_the_end_or_after_a_crash() {
    let machines = "[machines.db]\nrun = 'echo start >>starts; cp starts /tmp; sleep 1d'\n\
                    ready = 'test -e /tmp/starts'";
    let keys = "final = 'sleep 1; [ $(wc -l </tmp/starts) = 1 ]'";
    let project = Project::of_machines(machines, "sleep 2", keys);
    project.edit("tribunal.toml", "seeds = 3\nshrink = false\n", "");
    project.expect("test --faults crash", 1, &["1 fault"]);
    let id = saved_id(&project);
    let starts = |folder: &str| fs::read_to_string(project.path(folder).join("starts")).ok();
    project.expect(&format!("export {id} end"), 0, &["of db at the end"]);
    project.expect(&format!("export {id} first --machine db --crash 1"), 0, &["after crash 1"]);
    assert_eq!([starts("first"), starts("end")], [1, 2].map(|n| Some("start\n".repeat(n))));
    project.expect(&format!("export {id} end"), 74, &["already exists"]);
    project.expect(&format!("export {id} other --crash 2"), 64, &["has only 1"]);
    project.expect(&format!("export {id} other --machine web"), 64, &["one of db"]);
}

/// The client fails only if its plan has operations 2 and 7, so shrinking must remove the others.
#[test]
fn any_line_of_the_plan_can_be_removed() {
    const PAIR: &str = "for f in acquire release; do entry invoke $f; entry ok $f; done";
    let script = format!(
        "while read number seed; do {PAIR}; seen=\"$seen $number\"; done <$TRIBUNAL_PLAN
        case \"$seen \" in *' 2 '*'7 '*) echo saw$seen; exit 1; esac"
    );
    let project = Project::of_client(&script, "check = '--model mutex'");
    project.edit("tribunal.toml", "shrink = false\n", "");
    project.expect("test", 1, &["2 ops, 0 faults", "saw 2 7\n"]);
}

/// This client counts its operations instead of reading its plan, so no single one can be removed.
/// `why` must say that it has not tried that.
#[test]
#[ignore = "slow"]
fn why_does_not_claim_what_it_cannot_try() {
    let script = "for n in $(seq $TRIBUNAL_OPERATIONS); do entry invoke write $n; entry ok write $n
        done; [ $n -lt 4 ]";
    let project = Project::of_client(script, "check = '--model cas-register'");
    project.edit("tribunal.toml", "shrink = false\n", "");
    let ran = project.run("test").exits(1);
    assert!(ran.out.contains("client 0: write 4") && !ran.out.contains("client 0: write 3"));
    assert!(ran.out.contains("$TRIBUNAL_PLAN"), "{}", ran.out);
    project.expect(&format!("why {}", saved_id(&project)), 1, &["write 3: not tried"]);
}

#[test]
#[ignore = "slow"]
fn values_are_printed_as_they_were_recorded() {
    let value = r#"[1, 7, "a, b", 123456789012345678901234567890]"#;
    let script =
        format!("entry invoke add 2; entry ok add 2; entry invoke read; entry ok read '{value}'");
    Project::of_client(&script, "check = '--checker set'").expect(
        "test",
        1,
        &[&format!("ok {value}")],
    );
}

#[test]
#[ignore = "slow"]
fn a_lost_write_is_shown_if_the_program_then_needs_it() {
    let machines = "[machines.db]\nready = 'test -e /tmp/up'\nrun = '''\n\
        if [ -e /tmp/up ]; then [ -s f7 ] || exit 3; else\n\
        for n in $(seq 40); do echo $n >f$n; done; touch /tmp/up; fi; sleep 1d\n'''";
    let project = Project::of_machines(machines, "sleep 3; checked", "");
    project.set("allow_unchecked = ['/tmp/up']");
    let ran = project.run("test --faults power_loss --seeds 40").exits(1);
    assert!(
        ran.out.lines().any(|line| line.contains("lost #") && line.contains(" f7 ")),
        "{}",
        ran.out
    );
    assert!(ran.out.contains("f7, which") && ran.out.contains("lost writes"), "{}", ran.out);
}

#[test]
#[ignore = "slow"]
fn every_printed_command_runs_as_printed() {
    let outer = Project::empty();
    crate::common::copy(&forgetful().path(""), &outer.path("my system"));
    let shell = |line: &str| {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", line]).env_clear().env("TRIBUNAL_VERBOSE", "1");
        run(command.current_dir(&outer.0))
    };
    let program = env!("CARGO_BIN_EXE_tribunal");
    let found = shell(&format!("{program} test 'my system' --faults crash,pause")).exits(1);
    assert!(found.out.starts_with("my system/tribunal.toml   VIOLATED"), "{}", found.out);
    let shrunk = shell(&labeled(&found, "replay")[0].replace(" replay ", " shrink ")).exits(1);
    for report in [&found, &shrunk] {
        let commands = ["rerun", "replay", "history"].map(|label| labeled(report, label));
        assert!(commands.iter().all(|lines| lines.len() == 1), "{}", report.out);
        commands.concat().into_iter().for_each(|command| drop(shell(command).exits(1)));
    }
    shell(labeled(&found, "why")[0]).exits(1);
    shell(labeled(&shrunk, "view")[0]).exits(0);
    let lines = json(&shell(&format!("{} --json", labeled(&found, "rerun")[0])).exits(1));
    shell(lines[1]["rerun"].as_str().expect("a command")).exits(1);
}

/// Converts a time or a length of a trace to milliseconds, such as `1.5 s` or `250µs`.
fn milliseconds(text: &str) -> f64 {
    let text = text.trim_start();
    let (number, rest) = text.split_at(text.find(char::is_alphabetic).expect("a unit"));
    let scale = match rest.split(' ').next() {
        Some("s") => 1e3,
        Some("ms") => 1.0,
        Some("µs") => 1e-3,
        Some("ns") => 1e-6,
        _ => panic!("no unit in {text}"),
    };
    scale * number.trim().parse::<f64>().expect("a number")
}

#[test]
fn a_passing_trace_says_how_long_a_machine_was_down() {
    let script = "while read number seed <&4; do call read; done 4<$TRIBUNAL_PLAN";
    let project = Project::of_server("'ok 0'", script, "check = '--model cas-register'");
    project.edit("tribunal.toml", "faults = 'none'", "faults = 'crash'");
    project.edit("tribunal.toml", "operations = 4", "operations = 12");

    let mut crashes = 0;
    for case in 0..4 {
        // Seeds that start with `0x5ced` give scheduled cases, in which the length of a crash is
        // chosen during the run. The trace must still show that length.
        let trace = project.run(&format!("test --seed 0x5cedcdb1c322df8{case}")).out;
        let mut lines = trace.lines();
        while let Some(crash) = lines.find(|line| line.contains("FAULT crash, down for ")) {
            let length = crash.rsplit(' ').next().expect("a length");
            let start = lines.find(|line| line.contains("start, incarnation")).expect("a start");

            let error = milliseconds(start) - milliseconds(crash) - milliseconds(length);
            assert!(error.abs() < 3.0, "{trace}");
            crashes += 1;
        }
    }
    assert!(crashes > 0);
}
