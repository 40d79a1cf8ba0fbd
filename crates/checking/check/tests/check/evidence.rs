//! Tests that a verdict rests on evidence: HOLDS needs a result that could have been wrong, and a
//! violation in a long history is found within a linear number of steps.

use crate::anomalies::Valid;
use crate::common::{self, code, edn, report};
use crate::run::{self, Line};
use crate::{objects, workloads};
use check::recorded::{CHECKERS, MODELS, TXNS};
use check::{BAD_INPUT, FILE, HOLDS, UNKNOWN, VIOLATED};
use checkers::isolation::Criterion;

fn generate(name: &str, flag: &str, operations: usize) -> Vec<Line> {
    let workload = if flag == "--model" { objects::of(name) } else { workloads::of(name) };
    run::lines(workload.expect("a workload"), operations, true)
}

/// Returns the flags of every check, each with a short valid history.
fn checks() -> Vec<(String, Vec<Line>)> {
    let mut checks = Vec::new();
    for (flag, judges) in [("--model", MODELS), ("--checker", CHECKERS), ("--txn", TXNS)] {
        for name in judges.iter().map(|judge| judge.name) {
            let levels = Criterion::all().map(|level| format!(" --isolation {level}"));
            for level in levels.filter(|_| flag == "--txn").chain([String::new()]) {
                let flags = format!("--format edn {flag} {name}{level}");
                checks.push((flags, generate(name, flag, 20)));
            }
        }
    }
    checks
}

#[test]
#[ignore = "slow"]
fn nothing_holds_without_a_result() {
    for (flags, lines) in checks() {
        // Keeps the outcome of each operation that `keeps` selects, and gives the others `kind`.
        let rewritten = |kind: Option<&'static str>, keeps: &dyn Fn(&Line) -> bool| {
            let mut all = Vec::new();
            for begin in lines.iter().filter(|line| line.kind == "invoke") {
                let end = lines.iter().rfind(|line| line.op == begin.op).expect("a completion");
                let end = match keeps(begin) && end.value == begin.value {
                    true => Some(end.clone()),
                    false => kind.map(|kind| Line { kind, ..begin.clone() }),
                };
                let process = begin.op;
                all.extend(
                    [begin.clone()].into_iter().chain(end).map(|line| Line { process, ..line }),
                );
            }
            Valid::new(&all).text()
        };
        let is_update =
            |line: &Line| matches!(line.f, "write" | "put" | "add" | "enqueue" | "push");
        let mut histories = vec![String::new(), edn(":nemesis info start; :nemesis info stop")];
        for kind in [Some("fail"), Some("info"), None] {
            histories.push(rewritten(kind, &|_| false));
            histories.push(rewritten(kind.filter(|kind| *kind == "info"), &is_update));
        }
        for history in histories {
            let (code, text) = report(&history, &flags);
            assert!(matches!(code, UNKNOWN | BAD_INPUT), "{flags}\n{history}{text}");
        }
    }
}

#[test]
fn updates_alone_prove_nothing() {
    for (update, flags, wanted) in [
        ("txn [[:append 1 1]]", "--txn list-append", UNKNOWN),
        ("txn [[:w 1 1]]", "--txn rw-register --isolation causal", UNKNOWN),
        ("add 1", "--checker set", UNKNOWN),
        ("add 1", "--checker counter", UNKNOWN),
        ("enqueue 1", "--checker total-queue", UNKNOWN),
        ("generate 1", "--checker unique-ids", UNKNOWN),
        ("write 1", "--model cas-register", HOLDS),
    ] {
        let (code, text) = report(&edn(&format!("0 invoke {update}; 0 ok {update}")), flags);
        assert!(
            code == wanted && text.contains("no result was checked") == (code == HOLDS),
            "{text}"
        );
    }
    let directory = tempfile::tempdir().expect("a directory");
    assert_eq!(common::run(directory.path(), "--model cas-register").0, FILE);
}

/// Checks that the valid history holds, and that each anomaly in its middle is decided.
fn assert_decided(name: &str, flag: &str, flags: &str, operations: usize) {
    let lines = generate(name, flag, operations);
    let valid = Valid::new(&lines);
    assert_eq!(code(&valid.text(), flags), HOLDS, "{name} {flags}");
    let planted =
        valid.with_anomalies(flag == "--txn").filter(|(label, _)| label.ends_with("50 %"));
    for (anomaly, history) in planted {
        let (code, text) = report(&history, flags);
        let hidden = code == HOLDS && !anomaly.starts_with("phantom");
        assert!(code == VIOLATED || hidden, "{name} {flags}, {anomaly}: {text}");
    }
}

#[test]
#[ignore = "slow"]
fn anomalies_of_objects_are_decided_in_linear_steps() {
    let models = ["cas-register", objects::FEW_VALUES, "multi-register", "kv", "counter", "set"];
    for name in models.into_iter().chain(["fetch-and-add", "queue", "stack", "log"]) {
        let model = if name == objects::FEW_VALUES { "cas-register" } else { name };
        assert_decided(name, "--model", &format!("--model {model} --steps 600000"), 2_000);
    }
}

#[test]
#[ignore = "slow"]
fn anomalies_of_transactions_are_decided_in_linear_steps() {
    for name in TXNS.iter().map(|txn| txn.name) {
        for level in ["strict-serializable", "serializable", "snapshot-isolation"] {
            let flags = format!("--txn {name} --isolation {level} --steps 30000000");
            assert_decided(name, "--txn", &flags, 1_000);
        }
    }
}

#[test]
fn a_limit_is_named_with_the_flag_that_raises_it() {
    for (name, flag, more) in
        [("rw-register", "--txn", " --isolation serializable"), ("counter", "--model", "")]
    {
        let history = Valid::new(&generate(name, flag, 1_000)).text();
        let (code, text) = report(&history, &format!("{flag} {name}{more} --steps 7 --json"));
        assert_eq!(code, UNKNOWN, "{text}");
        assert!(text.contains("limit of 7 steps") && text.contains("--steps N raises"), "{text}");
    }
}
