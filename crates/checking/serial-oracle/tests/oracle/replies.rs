//! Serial runs say what success looks like.

use crate::common::{System, log};
use serial_oracle::Finding;

fn counter(replies: &[&str]) -> System {
    System::new(&["0", "1", "2"]).replying(replies)
}

fn is_unfamiliar(serial: &[&str], reply: &str, follows_fault: bool) -> bool {
    let mut log = log(&[reply], "0");
    log[0].reply.follows_fault = follows_fault;
    counter(serial).with_oracle(|oracle| oracle.is_unfamiliar(&log, &log[0])).expect("serial runs")
}

#[test]
fn other_keys_or_another_location_are_unfamiliar_only_after_a_fault() {
    for [success, error] in [
        [r#"{"data": {"add": 1}}"#, r#"{"data": null, "errors": [{"message": "x"}]}"#],
        [r#"{"data": {"add": {"count": 1}}}"#, r#"{"data": {"add": {"problem": "x"}}}"#],
        ["[1]", r#"{"fault": "x"}"#],
        ["-> /?notice=saved", "-> /?notice=error"],
        ["-> /orders/1", "-> /orders/new"],
        ["-> /done/$CODE1", "-> /retry"],
        ["-> /orders/$UUID1", "-> /orders/new"],
        ["-> /orders/$CODE1", "-> /orders/$CODE1?error=1"],
        [r#"{"problems": []}"#, r#"{"problems": [{"message": "x"}]}"#],
        ["-> /done", "<form>"],
    ] {
        assert!(is_unfamiliar(&[success], error, true), "{error}");
        assert!(!is_unfamiliar(&[success], error, false), "{error}");
        assert!(!counter(&[success]).accepts(&[error], "1"), "{error}");
    }
}

#[test]
fn other_values_are_compared_even_after_a_fault() {
    for [success, reply] in [
        [r#"{"won": true}"#, r#"{"won": false}"#],
        [r#"{"items": [{"name": "a"}]}"#, r#"{"items": []}"#],
        [r#"{"$UUID1": 1}"#, r#"{"$UUID1": 2}"#],
        ["Thank you", "An error has occurred"],
        ["-> /orders/1", "-> /orders/34"],
        ["-> /done/$CODE1", "-> /done/$CODE1"],
    ] {
        assert!(!is_unfamiliar(&[success], reply, true), "{reply}");
    }

    // The reply to a second copy is an ordinary one.
    assert!(!is_unfamiliar(&["-> /confirmed", "-> /sold-out"], "-> /sold-out", true));
}

#[test]
fn a_body_without_a_length_may_only_be_cut_short() {
    let system = counter(&[r#"{"code": "$UUID1", "id": 1, "won": true}"#]);
    let accepts = |text: &str, len: usize| {
        let mut log = log(&[text], "1");
        log[0].reply.text.truncate(len);
        log[0].reply.may_be_cut = true;
        system.judge(&log) == Finding::Matches
    };

    for len in 0..80 {
        assert!(accepts(r#"{"code": "$UUID1", "id": 34, "won": true}"#, len), "{len} bytes");
    }
    for len in [68, 80] {
        assert!(!accepts(r#"{"code": "$UUID1", "id": 1, "won": false}"#, len), "{len} bytes");
    }
}

#[test]
fn a_refusal_in_a_200_does_not_make_every_error_familiar() {
    let refusal = r#"{"data": null, "errors": ["too low"]}"#;
    let auction = System::new(&["0", "1"]).replying(&[r#"{"data": 1}"#, refusal]);
    let is_unfamiliar = |reply: &str| {
        let mut log = log(&[reply], "1");
        log[0].reply.follows_fault = true;
        auction.with_oracle(|oracle| oracle.is_unfamiliar(&log, &log[0]))
    };

    assert_eq!(is_unfamiliar(&refusal.replace("too low", "no database")), Ok(true));
    assert_eq!(is_unfamiliar(refusal), Ok(false));
}
