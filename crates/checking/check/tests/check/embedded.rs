//! Tests the history check that `tribunal test` embeds.
//!
//! A history that holds is *unchecked* if none of its results could have been wrong, as in a
//! history without reads. `Judgement::checked` is then an `Err` with the reason. Otherwise it is
//! the line number of the latest invocation whose result could have been wrong.

use check::{Check, Judgement};
use checkers::Verdict;

const REGISTER: &str = "--model cas-register --initial 0";

/// Expands a shorthand history to JSON lines. Semicolons separate the operations, which have the
/// form `f argument type result`, as in `write 1 ok 1; read null ok 1 "key":2`. An optional fifth
/// word holds more JSON fields.
///
/// Each operation has its own process and takes two lines, so the second is invoked on line 3.
fn json(operations: &str) -> String {
    let operation = |(process, operation): (usize, &str)| {
        let mut words = operation.split_whitespace();
        let [f, argument, kind, result, more] = [(); 5].map(|()| words.next().unwrap_or_default());
        let more = if more.is_empty() { String::new() } else { format!(",{more}") };
        let line = |kind, value| {
            format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}{more}}}"#)
        };
        format!("{}\n{}\n", line("invoke", argument), line(kind, result))
    };
    operations.split_terminator(';').enumerate().map(operation).collect()
}

#[track_caller]
fn judge(flags: &str, operations: &str) -> Judgement {
    Check::new(flags).expect("valid flags").judge(&json(operations)).expect("a history")
}

#[track_caller]
fn signature(flags: &str, operations: &str) -> String {
    judge(flags, operations).verdict.anomaly().expect("a violation").signature()
}

#[test]
fn an_empty_history_is_unchecked_for_every_judge() {
    use check::recorded::{CHECKERS, MODELS, TXNS};
    for (flag, judges) in [("--model", MODELS), ("--checker", CHECKERS), ("--txn", TXNS)] {
        for name in judges.iter().map(|judge| judge.name) {
            let Judgement { verdict, checked, .. } = judge(&format!("{flag} {name}"), "");
            assert_eq!((verdict, checked), (Verdict::Holds, Err("the history is empty".into())));
        }
    }
}

#[test]
fn a_history_that_cannot_be_wrong_holds_unchecked() {
    let send = r#"send [["send",1,7]] ok [["send",1,[0,7]]]"#;
    for (flags, history) in [
        (REGISTER, "write 1 ok 1"),
        (REGISTER, "write 1 ok 1; read null fail null"),
        ("--model set", "add 1 ok 1; read null info null"),
        ("--checker set", "add 1 fail 1; read null ok []"),
        ("--checker set", "add 1 ok 1"),
        ("--checker counter", "add 1 ok 1"),
        ("--checker g-counter", "add 1 ok 1; read null ok 1"),
        ("--checker unique-ids", "generate null ok 1"),
        ("--checker bank", "read null ok {}; read null ok {}"),
        ("--checker bank", "read null ok [1,2,3]"),
        ("--checker total-queue", "enqueue 1 ok 1"),
        ("--checker total-queue", "dequeue null ok null"),
        ("--checker monotonic", "read null ok [[1,1]]"),
        ("--checker causal-reverse", "write 1 ok 1; read null ok []"),
        ("--checker long-fork", r#"txn [["r",1,null]] ok [["r",1,null]]"#),
        ("--checker echo", "echo 1 fail 1"),
        ("--checker kafka", send),
        ("--txn list-append", r#"txn [["r",1,null]] ok [["r",1,[]]]"#),
        ("--txn rw-register", r#"txn [["w",1,1]] info null"#),
        ("--txn rw-register --isolation causal", r#"txn [["w",1,1]] ok [["w",1,1]]"#),
    ] {
        let judgement = judge(flags, history);
        assert!(judgement.verdict.holds() && judgement.checked.is_err(), "{flags}: {judgement:?}");
    }
}

#[test]
fn a_possible_violation_stays_unknown() {
    let write = |value| format!(r#"txn [["w",1,{value}]] ok [["w",1,{value}]];"#);
    let read = r#"txn [["r",1,null]] ok [["r",1,1]]"#;
    let missing = r#"enqueue 1 ok 1 "key":1; dequeue null info null "key":1;
        dequeue null ok null "key":1; dequeue null ok null "key":2"#;
    let unseen = r#"send [["send",1,7]] ok [["send",1,[0,7]]]; poll [["poll"]] ok [["poll",{}]]"#;
    for (flags, history) in [
        ("--checker set", "add 1 ok 1; evict 1 ok 1; read null ok []"),
        ("--checker g-counter", "add null info null; final-read null ok 3"),
        ("--checker total-queue", missing),
        ("--checker long-fork", &(write(1) + &write(2))),
        ("--checker kafka", unseen),
        ("--txn rw-register", &(write(1) + &write(1) + read)),
        ("--model cas-register --steps 0", "write 1 ok 1; write 1 ok 1; cas [1,1] ok true"),
    ] {
        let judgement = judge(flags, history);
        assert!(matches!(judgement.verdict, Verdict::Unknown(_)), "{flags}: {judgement:?}");
        assert!(judgement.cited.is_empty());
    }
}

#[test]
fn checked_is_the_latest_invocation_with_a_checked_result() {
    let append = |value| format!(r#"txn [["append",1,{value}]] ok [["append",1,{value}]];"#);
    let lists = append(1) + r#"txn [["r",1,null]] ok [["r",1,[1]]];"# + &append(2);
    let kafka = r#"send [["send",1,7]] ok [["send",1,[0,7]]];
        poll [["poll"]] ok [["poll",{"1":[[0,7]]}]]; poll [["poll"]] ok [["poll",{}]]"#;
    let sets = r#"add 1 ok 1 "k":1; read null ok [1] "k":1; read null ok [] "k":2"#;
    for (flags, history) in [
        (REGISTER, "write 1 ok 1; read null ok 1; write 2 ok 2; read null fail null"),
        ("--model set", "add 1 ok 1; read null ok [1]; remove 1 info 1"),
        ("--checker set", sets),
        ("--checker total-queue", "enqueue 1 ok 1; drain null ok [1]"),
        ("--checker g-counter", "add 1 ok 1; final-read null ok 1; read null ok 1"),
        ("--checker kafka", kafka),
        ("--txn list-append", &lists),
    ] {
        let Judgement { verdict, checked, .. } = judge(flags, history);
        // In each history, the second operation is the last one that is checked.
        assert_eq!((verdict, checked), (Verdict::Holds, Ok(3)), "{flags}");
    }
}

#[test]
fn operations_count_successes_and_observations() {
    let counts = |flags, history| {
        let mut counts = std::collections::BTreeMap::<_, (u32, u32)>::new();
        for (line, used) in judge(flags, history).operations {
            let (attempts, successes) = counts.entry(used.kind).or_default();
            // Invocations are on the odd lines.
            *attempts += line as u32 % 2;
            *successes += u32::from(used.is_success);
        }
        format!("{counts:?}")
    };
    let register = r#"write 1 ok 1; write 2 ok false; write null fail null; write 3 info 3;
        cas [7,8] fail [7,8] "error":"precondition-failed"; cas [7,8] fail [7,8];
        cas [1,1] ok [1,1]; read null ok null; read null ok 1"#;
    let expected = r#"{"cas": (3, 1), "read": (2, 2), "write": (4, 1)}"#;
    assert_eq!(counts("--model cas-register", register), expected);
    let queue = r#"dequeue null fail null "error":"empty"; drain null fail null; drain null ok []"#;
    assert_eq!(counts("--checker total-queue", queue), r#"{"dequeue": (1, 1), "drain": (2, 1)}"#);
    let kafka = r#"send [["send",1,7]] info [["send",1,[0,7]]]"#;
    assert_eq!(counts("--checker kafka", kafka), r#"{"send": (1, 0)}"#);
    let nil = r#"read [["r",1,null]] ok [["r",1,null]]"#;
    assert_eq!(counts("--model multi-register", nil), r#"{"read": (1, 0)}"#);
}

#[test]
fn skipped_observations_are_unjudged() {
    let history = "add 1 ok 1; read null ok [1]; scan null ok []; ping 1 ok 1; sync null ok null";
    let Judgement { operations, unjudged, assumptions, .. } = judge("--checker set", history);
    assert!(
        operations.values().map(|operation| &operation.kind).eq(["add", "add", "read", "read"])
    );
    assert!(unjudged.iter().eq(["scan"]));
    assert!(assumptions.iter().any(|note| note.starts_with(":scan changes nothing")));
}

#[test]
fn a_violation_lists_the_lines_that_it_cites() {
    let lost = judge("--checker set", "add 1 ok 1; add 2 ok 2; read null ok [1]");
    assert_eq!(lost.cited, [3, 4, 5, 6]);
    assert_eq!(judge(REGISTER, "write 1 fail 1; read null ok 1").cited, [1, 2, 3, 4]);
    let stale = r#"txn [["w",1,1]] ok [["w",1,1]]; txn [["r",1,null]] ok [["r",1,null]]"#;
    assert_eq!(judge("--txn rw-register", stale).cited, [1, 2, 3, 4]);
}

/// Keys that never repeat may name separate objects, or may be request ids on a single object. A
/// history is a violation only if it is wrong under both interpretations. After a write of 1, a
/// read of 0 fits separate objects, a read of 1 fits a single object, and a read of 2 fits neither.
#[test]
fn keys_that_never_repeat_are_read_both_ways() {
    for key in ["key", "k", "object", "register", "variable"] {
        let reads = |value| {
            judge(REGISTER, &format!(r#"write 1 ok 1 "{key}":1; read null ok {value} "{key}":2"#))
        };
        for Judgement { verdict, checked, cited, .. } in [reads(0), reads(1)] {
            assert!(verdict.holds() && cited.is_empty());
            assert!(checked.unwrap_err().contains("keys that repeat"));
        }
        assert!(reads(2).verdict.is_violated());
    }
    let both = judge(REGISTER, r#"read null ok 0 "k":1; read null ok 0 "k":2"#);
    assert_eq!((both.verdict, both.checked), (Verdict::Holds, Ok(3)));
    let some = r#"write 1 ok 1 "k":1; write 2 ok 2 "k":2; read null ok 1"#;
    assert!(judge(REGISTER, some).verdict.is_violated());
}

/// Unlike the others, these two checkers always take keys that never repeat for request ids.
#[test]
fn banks_and_identifiers_take_new_keys_for_request_ids() {
    let ids = |key| format!(r#"generate null ok 7 "k":1; generate null ok 7 "k":{key}"#);
    assert_eq!(signature("--checker unique-ids", &ids(1)), "delivery / duplicate");
    let expected = "delivery / duplicate / keys as request ids";
    assert_eq!(signature("--checker unique-ids", &ids(2)), expected);
    let bank = r#"read null ok [1,2,3] "k":1; read null ok [1,2,4] "k":2"#;
    assert!(signature("--checker bank", bank).ends_with("keys as request ids"));
}

#[test]
fn integers_beyond_64_bits_are_exact_or_refused() {
    // These are just below 2^128, and would be equal as floats.
    let [a, b] = ["1", "2"].map(|last| format!("34028236692093846346337460743176821145{last}"));
    let ids = |second| format!("generate null ok {a}; generate null ok {second}");
    assert_eq!(judge("--checker unique-ids", &ids(&b)).checked, Ok(3));
    assert!(judge("--checker unique-ids", &ids(&b)).verdict.holds());
    assert!(judge("--checker unique-ids", &ids(&a)).verdict.is_violated());
    let stale = format!("write {a} ok {a}; write {b} ok {b}; read null ok {a}");
    assert!(judge(REGISTER, &stale).verdict.is_violated());
    for (flags, history) in [
        ("--checker counter", format!("add {a} ok {a}")),
        ("--checker bank", format!("read null ok [1,2,{a}]")),
        ("--checker monotonic", format!("read null ok [[{a},1]]")),
        ("--checker kafka", format!(r#"send [["send",1,7]] ok [["send",1,[{a},7]]]"#)),
    ] {
        let misread = Check::new(flags).unwrap().judge(&json(&history)).unwrap_err();
        assert!(misread.to_string().contains("64 bits"), "{misread}");
    }
}

/// The checker infers from a history how to interpret it, and shrinking can change that inference.
/// The long and the short history of each pair are interpreted differently. Their signatures must
/// differ, or the shrinker would take the two violations for the same one.
#[test]
fn a_reading_that_shrinking_can_flip_changes_the_signature() {
    for (flags, long, short) in [
        (
            "--checker total-queue",
            "enqueue 1 ok 1; enqueue 2 ok 2; dequeue null ok 1; dequeue null ok null",
            "enqueue 1 ok 1; enqueue 2 ok 2; dequeue null ok 1",
        ),
        (
            "--checker counter",
            "add -1 ok -1; read null ok 5; add null info null",
            "add null info null; read null ok -1",
        ),
        (
            REGISTER,
            "write 1 ok 2; read null ok 2; write 2 ok 3; read null ok 3; read null ok 2",
            "write 1 ok 2; read null ok 2; write 2 ok 3",
        ),
    ] {
        assert_ne!(signature(flags, long), signature(flags, short));
    }
}

#[test]
fn a_drain_without_a_result_loses_nothing_in_any_letter_case() {
    for drain in ["drain", "Drain"] {
        for (end, reason) in [
            ("fail", "the last drain failed"),
            ("info", "a drain has no result, so it may have taken anything"),
        ] {
            let history = format!(
                "enqueue 1 ok 1; enqueue 2 ok 2; dequeue null ok 1; {drain} null {end} null"
            );
            let Judgement { verdict, checked, .. } = judge("--checker total-queue", &history);
            assert_eq!((verdict, checked), (Verdict::Holds, Err(reason.to_owned())), "{history}");
        }
    }
}
