//! Tests histories that must be normalized before they can be checked. For example, an argument
//! appears only in the completion, invocations are missing, or lines are not in time order. No line
//! may be skipped silently.

use crate::common::{edn, named};
use check::recorded::{CHECKERS, Finding, Judge, MODELS, Setup, TXNS};
use checkers::Verdict;
use history::recorded::Format;

/// Runs `judge` on lines in the shorthand of [`edn`].
fn finding(judge: &Judge, lines: &[&str]) -> Result<Finding, String> {
    let text = edn(&lines.join(";"));
    let finding = judge.judge_text(&Setup::default(), Format::Edn, &text);
    finding.map_err(|misread| misread.to_string())
}

#[track_caller]
fn holds(judge: &Judge, lines: &[&str]) {
    assert_eq!(finding(judge, lines).map(|finding| finding.verdict), Ok(Verdict::Holds));
}

#[track_caller]
fn violated(judge: &Judge, lines: &[&str]) {
    let verdict = finding(judge, lines).expect("a history").verdict;
    assert!(verdict.is_violated(), "{verdict}");
}

/// One test case: the table that lists a checker, the checker's name, a write and a read. The write
/// is `[function, argument]`, and the test puts that argument only in the completion. The read is
/// `[function, valid result, invalid result]`.
type Chosen = (&'static [Judge], &'static str, [&'static str; 2], [&'static str; 3]);

const CHOSEN: &[Chosen] = &[
    (MODELS, "cas-register", ["write", "4"], ["read", "4", "3"]),
    (MODELS, "set", ["add", "4"], ["read", "#{4}", "#{3}"]),
    (MODELS, "queue", ["enqueue", "4"], ["dequeue", "4", "3"]),
    (MODELS, "stack", ["push", "4"], ["pop", "4", "3"]),
    (MODELS, "counter", ["add", "4"], ["read", "4", "3"]),
    (CHECKERS, "set", ["add", "4"], ["read", "[4]", "[3]"]),
    (CHECKERS, "counter", ["add", "4"], ["read", "4", "3"]),
    (TXNS, "list-append", ["txn", "[[:append :x 4]]"], ["txn", "[[:r :x [4]]]", "[[:r :x [3]]]"]),
];

#[test]
fn a_client_may_choose_the_value_late() {
    for (judges, name, [f, value], [sees, right, wrong]) in CHOSEN {
        let judge = named(judges, name);
        for key in ["", ":k "] {
            let keyed = |value: &str| {
                if key.is_empty() { value.to_owned() } else { format!("[{key}{value}]") }
            };
            let begin = format!("0 invoke {f} {}", keyed("nil"));
            let end = format!("0 ok {f} {}", keyed(value));
            let look = format!("1 invoke {sees} {}", keyed("nil"));
            let saw = |value| format!("1 ok {sees} {}", keyed(value));
            holds(judge, &[&begin, &end, &look, &saw(right)]);
            violated(judge, &[&begin, &end, &look, &saw(wrong)]);
        }
    }
}

/// An operation whose argument and outcome are both unknown may have had any argument, and may have
/// taken effect at any time after its invocation.
#[test]
fn an_unknown_argument_of_unknown_outcome_constrains_nothing() {
    let register = named(MODELS, "cas-register");
    let written = ["1 invoke write 1", "1 ok write 1", "1 invoke write 2", "1 ok write 2"];
    for end in [&["0 info write nil"][..], &["0 info write :timed-out"], &[]] {
        let unknown = [&written[..], &["0 invoke write nil"], end].concat();
        for seen in ["1 ok read 1", "1 ok read 2", "1 ok read 3"] {
            holds(register, &[&unknown[..], &["1 invoke read", seen]].concat());
        }
        let late =
            [&written[..], &["1 invoke read", "1 ok read 1", "0 invoke write nil"], end].concat();
        violated(register, &late);
    }
    let failed =
        [&written[..], &["0 invoke write nil", "0 fail write nil", "1 invoke read", "1 ok read 3"]];
    violated(register, &failed.concat());
    let set = named(MODELS, "set");
    let added =
        ["0 invoke add 1", "0 ok add 1", "2 invoke add nil", "2 info add nil", "0 invoke read"];
    holds(set, &[&added[..], &["0 ok read #{1 7}"]].concat());
    violated(set, &[&added[..], &["0 ok read #{7}"]].concat());
}

/// Elle's examples often have no invocations.
#[test]
fn completions_alone_are_a_history_of_transactions() {
    for process in ["nil", "0", "\"a\""] {
        let line = |rest: &str| format!("{process} ok {rest}");
        let append = line("txn [[:append :x 1]]");
        let lists = named(TXNS, "list-append");
        holds(lists, &[&append, &line("txn [[:r :x [1]]]")]);
        violated(lists, &[&append, &line("txn [[:r :x [2]]]")]);
        let bank = named(CHECKERS, "bank");
        violated(bank, &[&line("read {0 5, 1 5}"), &line("read {0 5, 1 6}")]);
    }
    let refused = finding(named(MODELS, "cas-register"), &["0 ok write 1"]).unwrap_err();
    assert!(refused.contains("expected its invocation first"), "{refused}");
}

#[test]
fn times_decide_where_lines_disagree() {
    let register = named(MODELS, "cas-register");
    let told = finding(
        register,
        &[
            "0 invoke@1 write 1",
            "0 ok@2 write 1",
            "1 invoke@7 read",
            "1 ok@8 read 2",
            "0 invoke@3 write 2",
            "0 ok@4 write 2",
        ],
    );
    let Finding { verdict, method, .. } = told.expect("a history");
    assert_eq!(verdict, Verdict::Holds);
    assert!(method.contains("in the order of :time"), "{method}");
    // The newest line first, as some logs are kept.
    let newest = ["1 ok@4 read 1", "1 invoke@3 read", "0 ok@2 write 1", "0 invoke@1 write 1"];
    holds(register, &newest);
    violated(register, &[&["1 ok@8 read 2", "1 invoke@7 read"], &newest[..]].concat());
    // A time of nil is no time.
    holds(
        register,
        &["0 invoke@nil write 1; 0 ok@nil write 1; 1 invoke@nil read; 1 ok@nil read 1"],
    );
    // Events with equal times may have happened in either order.
    holds(register, &["0 invoke@5 write 1", "0 ok@6 write 1", "1 invoke@4 read", "1 ok@5 read 1"]);
    // These are durations, not timestamps: sorting by them gives an impossible history.
    let durations = ["0 invoke@9 write 1", "0 ok@3 write 1", "0 invoke@8 read", "0 ok@1 read 2"];
    let finding = finding(register, &durations).expect("a history");
    assert!(
        finding.verdict.is_violated() && finding.method.contains("order of the lines"),
        "{finding:?}"
    );
}

#[test]
fn a_key_stands_beside_the_value_for_every_judge() {
    for (judges, name, [f, value], [sees, right, _]) in CHOSEN {
        let judge = named(judges, name);
        let line = |process: u8, kind: &str, f: &str, key: &str, value: &str| {
            format!("{process} {kind} {f} [{key} {value}]")
        };
        let begin = line(0, "invoke", f, ":a", value);
        let end = line(0, "ok", f, ":a", value);
        let read = |key| [line(1, "invoke", sees, key, "nil"), line(1, "ok", sees, key, right)];
        let [look, saw] = read(":a");
        holds(judge, &[&begin, &end, &look, &saw]);
        let [look, saw] = read(":b");
        violated(judge, &[&begin, &end, &look, &saw]);
        let bare = format!("1 ok {sees} {right}");
        let refused = finding(judge, &[&begin, &end, &look, &bare]).unwrap_err();
        assert!(refused.contains("expected"), "{name}: {refused}");
    }
}

#[test]
fn a_drain_takes_all_there_is() {
    let queue = named(MODELS, "queue");
    let enqueued = [
        "0 invoke enqueue 1",
        "0 ok enqueue 1",
        "0 invoke enqueue 2",
        "0 ok enqueue 2",
        "1 invoke drain",
    ];
    let drained = |end: &'static str| [&enqueued[..], &[end]].concat();
    holds(queue, &drained("1 ok drain [1 2]"));
    violated(queue, &drained("1 ok drain [2 1]"));
    violated(queue, &drained("1 ok drain [1]"));
    violated(queue, &drained("1 ok drain []"));
    holds(queue, &drained("1 fail drain nil"));
    let two = ["2 invoke drain", "2 ok drain [2]", "1 ok drain [1]"];
    holds(queue, &[&enqueued[..], &two].concat());
    violated(
        queue,
        &[&enqueued[..], &["2 invoke drain", "2 ok drain []", "1 ok drain [1]"]].concat(),
    );
    let refused = finding(queue, &drained("1 info drain nil")).unwrap_err();
    assert!(refused.contains("which says what it took"), "{refused}");
}
