//! Tests `--checker kafka` on histories in the forms that Jepsen and Maelstrom write.

use crate::common::{code, edn, report, run};
use check::{BAD_INPUT, UNKNOWN};
use std::fs;

const KAFKA: &str = "--checker kafka";

/// Sends 1 and 2 to the offsets 0 and 3 of key "a".
const SENDS: &str = r#"0 invoke send [[:send "a" 1]]; 0 ok send [[:send "a" [0 1]]];
    0 invoke send [[:send "a" 2]]; 0 ok send [[:send "a" [3 2]]]"#;

fn poll(messages: &str) -> String {
    format!(r#"1 invoke poll [[:poll]]; 1 ok poll [[:poll {{"a" [{messages}]}}]]"#)
}

#[track_caller]
fn assert_report(lines: &[&str], expected: u8, text: &str) {
    let (code, said) = report(&edn(&lines.join(";")), KAFKA);
    let words = said.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(code == expected && words.contains(text), "exit code {code}:\n{said}");
}

#[test]
fn an_anomaly_is_reported_by_its_lines() {
    assert_report(&[SENDS, &poll("[0 1] [3 2]")], 0, "HOLDS");
    let lost = r#"1 was sent to offset 0 of key "a" by client 0 (lines 1..2) and never polled"#;
    assert_report(&[SENDS, &poll("[3 2]")], 1, lost);
    assert_report(&[SENDS, &poll("[0 1]")], UNKNOWN, "1 acknowledged message was never polled");
}

#[test]
fn assign_subscribe_and_crash_move_the_consumer() {
    let (all, again) = (poll("[0 1] [3 2]"), poll("[3 2]"));
    let between = |lines, code, text| assert_report(&[SENDS, &all, lines, &again], code, text);
    between(r#"1 invoke assign ["a"]; 1 ok assign ["a"]"#, 1, "nonmonotonic poll");
    between(r#"1 invoke assign ["b"]; 1 fail assign ["b"]"#, 1, "nonmonotonic poll");
    between(r#"1 invoke assign ["b"]; 1 ok assign ["b"]"#, 0, "HOLDS");
    between(r#"1 invoke subscribe ["a"]; 1 ok subscribe ["a"]"#, 0, "HOLDS");
    between("1 invoke crash; 1 ok crash", 0, "HOLDS");
    let debug = "1 invoke debug-topic-partitions [1]; 1 ok debug-topic-partitions {1 :up}";
    between(debug, 1, "nonmonotonic poll");
}

#[test]
fn unsuccessful_completions_keep_their_offsets() {
    let send = r#"2 invoke send [[:send "a" 3] [:send "a" 4]]"#;
    let all = poll("[0 1] [3 2] [5 4]");
    let end = |kind, offset| format!(r#"2 {kind} send [[:send "a" [{offset} 3]] [:send "a" 4]]"#);
    assert_report(&[SENDS, send, &end("info", "4"), &all], 1, "lost write");
    assert_report(&[SENDS, send, &end("info", "nil"), &all], 0, "HOLDS");
    assert_report(&[SENDS, send, "2 info send :timeout", &all], 0, "HOLDS");
    assert_report(&[SENDS, send, &end("fail", "4"), &all], 1, "aborted read");
    assert_report(&[SENDS, send, "2 fail send :refused", &all], 1, "aborted read");
    for kind in ["fail", "info"] {
        let aborted =
            format!(r#"2 invoke poll [[:poll]]; 2 {kind} poll [[:poll {{"a" [[7 2]]}}]]"#);
        assert_report(&[SENDS, &aborted], 1, "duplicate");
    }
}

#[test]
fn json_spells_integer_keys_as_strings() {
    let history = |offset| {
        format!(
            r#"[{{"process": 0, "type": "invoke", "f": "send", "value": [["send", 7, "x"]]}},
            {{"process": 0, "type": "ok", "f": "send", "value": [["send", 7, [0, "x"]]]}},
            {{"process": 0, "type": "invoke", "f": "poll", "value": [["poll"]]}},
            {{"process": 0, "type": "ok", "f": "poll", "value": [["poll", {{"7": [[{offset}, "x"]]}}]]}}]"#
        )
    };
    assert_eq!((code(&history(0), KAFKA), code(&history(1), KAFKA)), (0, 1));
}

#[test]
fn malformed_steps_are_refused() {
    for (lines, complaint) in [
        ("0 invoke send 4", "line 1: send of 4: expected a list of [:send key value]"),
        ("0 invoke assign 4", "line 1: assign of 4: expected a list of keys"),
        ("0 invoke txn [[:append 1 2]]", "expected a list of [:send key value]"),
        ("0 invoke poll; 0 ok poll [[:poll {1 [[nil 2]]}]]", "line 2: poll of"),
        ("0 invoke poll; 0 ok poll []", "the sends and polls of its invocation"),
        ("0 invoke send [[:send 1 2]]; 0 ok send [[:send 1 [0 3]]]", "of its invocation"),
    ] {
        assert_report(&[lines], BAD_INPUT, complaint);
    }
}

/// Maelstrom writes the results of the final polls to `history.txt`, but not to `history.edn`.
#[test]
fn final_polls_are_read_from_history_txt() {
    let store = tempfile::tempdir().expect("a directory");
    let dir = store.path().join("kafka/20240101T000000.000Z");
    fs::create_dir_all(&dir).expect("a directory");
    let lossy = edn(&format!("{SENDS}; 1 invoke poll [[:poll]]; 1 ok poll [[:poll]]"));
    let file = dir.join("history.edn");
    fs::write(&file, lossy).expect("a file");
    let (code, said) = run(&dir, "");
    assert!(code == UNKNOWN && said.contains("is missing"), "{said}");
    for (messages, expected) in [("[0 1] [3 2]", 0), ("[3 2]", 1)] {
        let lines = format!("{SENDS};{}", poll(messages));
        let text = lines.split(';').map(|line| {
            let columns: Vec<_> = line.trim().splitn(4, ' ').collect();
            format!("{}\t:{}\t:{}\t{}\n", columns[0], columns[1], columns[2], columns[3])
        });
        fs::write(dir.join("history.txt"), text.collect::<String>()).expect("a file");
        for (path, flags) in [(&dir, ""), (&file, KAFKA)] {
            let (code, said) = run(path, flags);
            assert!(code == expected && said.contains("lacks the results"), "{said}");
        }
        assert_eq!(run(&file, "--checker kafka --format edn").0, UNKNOWN);
    }
}
