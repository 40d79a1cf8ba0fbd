//! Tests that a verdict calls clients by the `label` of their lines.

use check::Check;

/// Returns the message of the violation in a history. Each operation is its client's label, its
/// function, its argument and its result, and has its own process, from 100.
#[track_caller]
fn message(flags: &str, operations: &[[&str; 4]]) -> String {
    let mut history = String::new();
    for (process, [label, f, argument, result]) in (100..).zip(operations) {
        let label = if label.is_empty() { String::new() } else { format!(r#","label":"{label}""#) };
        for (kind, value) in [("invoke", argument), ("ok", result)] {
            let fields = format!(r#""process":{process},"type":"{kind}","f":"{f}""#);
            history += &format!("{{{fields},\"value\":{value}{label}}}\n");
        }
    }

    let judgement = Check::new(flags).expect("valid flags").judge(&history).expect("a history");
    judgement.verdict.anomaly().expect("a violation").message.clone()
}

#[test]
fn a_workload_checker_uses_labels() {
    let lost = [["client 0", "add", "1", "1"], ["final", "read", "null", "[]"]];
    let message = message("--checker set", &lost);
    assert!(message.contains("by client 0 (lines 1..2)"), "{message}");
    assert!(message.contains("by final (lines 3..4)"), "{message}");
}

#[test]
fn a_model_uses_labels_in_its_message_and_its_evidence() {
    let stale = [["client 0", "write", "1", "1"], ["final", "read", "null", "0"]];
    let message = message("--model cas-register --initial 0", &stale);
    for part in ["Read by final (line 3)", "by client 0 (line 1)", "lines 3..4       final  Read"] {
        assert!(message.contains(part), "{message}");
    }
    assert!(!message.contains("client 10"), "{message}");
}

#[test]
fn without_labels_a_client_has_its_process_number() {
    let stale = [["", "write", "1", "1"], ["", "read", "null", "0"]];
    let message = message("--model cas-register --initial 0", &stale);
    assert!(message.contains("Read by client 101 (call 3)"), "{message}");
    assert!(message.contains("lines 3..4       client 101  Read"), "{message}");
}

#[test]
fn a_value_that_looks_like_a_citation_is_left_alone() {
    let value = r#""client 9 (line 1)""#;
    let lost = [["writer", "add", value, value], ["final", "read", "null", "[]"]];
    let message = message("--checker set", &lost);
    assert!(message.contains("client 9 (line 1)"), "{message}");
}
