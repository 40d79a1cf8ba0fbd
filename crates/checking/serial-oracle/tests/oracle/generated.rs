//! Tests how the oracle compares generated values, such as times and random ids.
//!
//! The oracle repeats a serial run with several seeds, called *variants*. It compares every value
//! on which the variants agree, and *masks* (leaves out) only those that differ between them.
//!
//! `System::new` takes the states after 0, 1, 2, … requests, and `check` takes the states that must
//! match and those that must not. `common.rs` defines placeholders such as `$NOW` and `$CODE1`.

use crate::common::{MONTH, START, System, entry, judge_state, log, ok, pick};
use checkers::Verdict;
use history::requests::Part;
use node::Rng;
use serial_oracle::{Case, Finding, Oracle, Position, Survey};
use std::time::Duration;

#[test]
fn a_constant_is_compared_whatever_it_looks_like() {
    for [right, wrong] in [
        ["1500000010", "1500000000"],
        [r#""2030-07-01T00:00:00""#, r#""2030-07-01T00:00:01""#],
        [r#""6fa406ac-37fc-c5ba-0509-b0c66b984e09""#, r#""$UUID1""#],
        [r#""d41d8cd98f00b204e9800998ecf8427e""#, r#""0cc175b9c0f1b6a831c399e269772661""#],
        ["100000000000000000000001", "100000000000000000000002"],
        ["0.10000000000000000000001", "0.10000000000000000000002"],
        ["5", r#""5""#],
        ["5", "-5"],
        ["[[1, 2]]", "[[2, 1]]"],
    ] {
        // The second row's `value` has the same JSON path and does vary. That must not mask the
        // first row's.
        let state =
            |value| format!(r#"[{{"of": "a", "value": {value}}}, {{"of": "b", "value": $NOW}}]"#);
        System::new(&["[]", &state(right)]).check(&[&state(right)], &[&state(wrong)]);
    }
}

#[test]
fn a_random_word_or_key_does_not_hide_its_neighbors() {
    for form in [
        "$CODE1\nCOUNT",
        r#"{"$CODE1": {"count": COUNT}}"#,
        r#"{"$UUID1": COUNT, "$UUID2": 7}"#,
        r#"{"note": "job $CODE1 took COUNT attempts"}"#,
        "job-$CODE1-COUNT",
        "$UUID1|COUNT|$NOW",
        "<input name=\"csrf\" value=\"$CODE1\">\n<input name=\"quantity\" value=\"COUNT\">",
        "<p>$CODE1</p><p>COUNT</p>",
    ] {
        let [right, wrong] = ["1", "2"].map(|count| form.replace("COUNT", count));
        System::new(&["", &right]).check(&[&right], &[&wrong]);
    }
}

#[test]
fn a_generated_value_must_be_there_and_be_new() {
    for old in ["first", "$CODE0", "$UUID0"] {
        let key = |key: &str| format!(r#"[{{"key": "{key}"}}]"#);
        let new = key(if old == "$UUID0" { "$UUID1" } else { "$CODE1" });
        System::new(&[&key(old), &new])
            .check(&[&new], &[&key(old), &key(""), &key("None"), &key("-")]);
    }

    let codes = System::new(&["", "$CODE1", "$CODE1 $CODE2"]);
    codes.check(&["$CODE2 $CODE1"], &["$CODE1", "$CODE1 $CODE2 $CODE3"]);
}

#[test]
fn a_key_from_the_setup_stays_unless_a_request_replaces_it() {
    let system = System::new(&["key=$CODE0 uses=0", "key=$CODE1 uses=1"]);
    assert!(system.accepts(&[], "key=$CODE0 uses=0"));
    assert!(!system.accepts(&[], "key=$CODE1 uses=0"));

    // A server's process id also dates from the setup, but a restart may change it.
    System::new(&["server=$UUID0 uses=0", "server=$UUID0 uses=1"])
        .check(&["server=$UUID1 uses=1"], &[]);
}

#[test]
fn tokens_with_punctuation_match_and_hide_nothing() {
    let alphabet: Vec<char> = ('a'..='z').chain('0'..='9').chain("-_+/".chars()).collect();
    let state = |seed: u64, count: u32| {
        let rng = &mut Rng::new(seed);
        let token: String = (0..32).map(|_| pick(rng, &alphabet)).collect();
        format!(r#"{{"token": "{token}", "text": "use {token} {count} times"}}"#)
    };

    for seed in (0..3000).step_by(10) {
        let serial = |variant| state(seed + u64::from(variant), 1);
        assert_eq!(judge_state(serial, &state(seed + 9, 1)), Ok(Finding::Matches), "seed {seed}");
        assert_ne!(judge_state(serial, &state(seed + 9, 2)), Ok(Finding::Matches), "seed {seed}");
    }
}

#[test]
fn a_time_may_differ_only_by_the_duration_of_the_case() {
    let twice = format!("until={}", START + 2 * MONTH);
    let system = System::new(&["", "until=$MONTH"]);
    system.check(&["until=$MONTH"], &["until=$NOW", &twice, "until=0"]);

    let mut skewed = log(&[""], &format!("until={}", START + MONTH - 3600));
    assert_ne!(system.judge(&skewed), Finding::Matches);
    skewed[1].clock_error = Duration::from_secs(3600);
    assert_eq!(system.judge(&skewed), Finding::Matches);

    let rows = System::new(&["", "id=1 until=$NOW", "id=1 until=$NOW\nid=2 until=$MONTH"]);
    rows.check(&["id=1 until=$MONTH\nid=2 until=$NOW"], &["id=1 until=$NOW\nid=2 until=$NOW"]);
}

#[test]
fn a_time_in_minutes_varies_but_its_date_is_compared() {
    for [early, later] in [
        ["2026-01-31 00:00", "2026-01-31 00:01"],
        ["Sat, 31 Jan 2026 00:00:00 GMT", "Sat, 31 Jan 2026 00:01:11 GMT"],
        ["Jan 31, 2026 at 00:00", "Jan 31, 2026 at 00:01"],
        ["Jan. 31, 2026, midnight", "Jan. 31, 2026, 12:01 a.m."],
    ] {
        let line = |time: &str| format!("<li>Paid until {time} by card</li>");
        let serial = |variant| line(if variant < 2 { early } else { later });
        let in_case = later.replace("01:11", "00:19");

        assert_eq!(judge_state(serial, &line(&in_case)), Ok(Finding::Matches), "{later}");
        assert_ne!(judge_state(serial, &line(&in_case.replace("31", "01"))), Ok(Finding::Matches));
    }
}

#[test]
fn rows_may_be_in_any_order_unless_a_request_only_reorders_them() {
    System::new(&["a", "a\nb"]).check(&["b\na"], &["a", "a\nb\nb"]);

    for [before, after] in [
        ["todo\ncard\ndone", "todo\ndone\ncard"],
        ["todo $CODE1\ncard\ndone", "todo $CODE1\ndone\ncard"],
        [r#"[{"id": 1}] []"#, r#"[] [{"id": 1}]"#],
        [r#"{"ids": [1, 2]}"#, r#"{"ids": [2, 1]}"#],
        ["100\n0", "0\n100"],
    ] {
        System::new(&[before, after]).check(&[after], &[before]);
    }

    let counted = System::new(&[
        r#"{"moves": 0, "list": ["a", "b"]}"#,
        r#"{"moves": 1, "list": ["b", "a"]}"#,
    ]);
    counted.check(&[], &[r#"{"moves": 1, "list": ["a", "b"]}"#]);
}

#[test]
fn a_mask_that_erases_an_effect_gives_unknown() {
    // Only the last variant loses the payment, so the survey does not notice.
    let requests = System::new(&[]).requests;
    let runs = |position: &Position| {
        let count = if position.serial.variant == 3 { 0 } else { position.request_count };
        let text = if position.part.is_state() { count.to_string() } else { String::new() };
        Ok(entry(position.part, 0..1, ok(text)))
    };
    let survey = Survey::of(&requests, &runs, &[]).expect("a model");

    let case = Case { log: &log(&[""], "0"), shares_start: true, may_expire: true };
    let verdict = Oracle::new(&requests, &runs, &survey).judge(case);
    assert!(
        matches!(verdict, Err(Verdict::Unknown(why)) if why.contains("all that `add` changes"))
    );
}

#[test]
fn a_request_that_changes_a_random_row_is_no_violation() {
    let seats = |taken: u32| -> String {
        (0..9).map(|seat| format!("seat={seat} taken={}\n", u8::from(seat == taken))).collect()
    };
    assert!(!matches!(judge_state(seats, &seats(7)), Ok(Finding::Differs { .. })));
}

/// A late reading is a second reading of the state, here after three minutes. By then a value may
/// have expired, so the serial run must wait as long.
#[test]
fn a_late_reading_is_compared_with_a_run_that_has_waited() {
    let accepts = |system: &System, late: &str| {
        let mut log = log(&[""], "held=1");
        log.push(entry(Part::LateState, 180_000..180_001, ok(late)));
        system.judge(&log) == Finding::Matches
    };

    let mut system = System::new(&["held=0", "held=1"]);
    assert!(accepts(&system, "held=1") && !accepts(&system, "held=2"));

    system.aged_state = Some("held=0".into());
    assert!(accepts(&system, "held=0") && !accepts(&system, "held=1"));
}

#[test]
fn mask_and_exact_override_the_rules() {
    let mut system = System::new(&["", r#"{"tries": 1, "log": [1, 2], "owner_id": 1} 1|a"#]);
    system.requests.mask = vec!["tries".into(), "state.#1/2".into()];
    system.requests.exact = vec!["log".into(), "owner_id".into()];

    system.check(
        &[r#"{"log": [1, 2], "owner_id": 1} 2|a"#],
        &[r#"{"log": [2, 1], "owner_id": 1} 1|a"#, r#"{"log": [1, 2], "owner_id": 2} 1|a"#],
    );
}

#[test]
fn a_pass_lists_only_what_is_left_out() {
    let system = System::new(&[
        r#"{"id": 1, "balance": 1500000000, "at": 0, "note": ""}"#,
        r#"{"id": 1, "balance": 1500000010, "at": $NOW, "note": "job $CODE1"}"#,
    ]);
    let masks = system.survey().expect("a model").masks;

    assert_eq!(masks, ["<time>: state.at", "<varies>: state.note (in part)"]);
}

#[test]
fn any_text_can_be_compared() {
    let parts = [
        "[",
        "]",
        "{\"id\":",
        "}",
        "1",
        "é",
        "|",
        "\n",
        "--",
        "id",
        ",",
        "=",
        "00:00:00.",
        " ",
        "/",
        "#",
        "\"",
        "\t",
        "2026-01-01 ",
        "{\"a\": \"\"}",
        "[[]]",
        "x",
    ];
    let text = |seed| -> String {
        let rng = &mut Rng::new(seed);
        (0..rng.below(12)).map(|_| pick(rng, &parts)).collect()
    };

    for seed in 0..2000 {
        let same = format!("{}\n", text(seed));
        assert_eq!(judge_state(|_| text(seed), &same), Ok(Finding::Matches), "{same:?}");

        // However the variants differ, a hundred more rows are no match.
        let longer = format!("{}\n\n{}", text(seed + 9), "row\n".repeat(100));
        let serial = |variant| text(seed + u64::from(variant % 2));
        assert_ne!(judge_state(serial, &longer), Ok(Finding::Matches), "seed {seed}");
    }
}

/// Guards against a comparison in quadratic time, which would take many minutes for each state.
#[test]
#[ignore = "slow"]
fn a_state_of_a_megabyte_can_be_compared() {
    let words = |seed: u32, separator: &str| -> String {
        let rng = &mut Rng::new(seed.into());
        let dash = |rng: &mut Rng| format!("{}{:x}", pick(rng, &["", "", "-"]), rng.below(1 << 24));
        (0..30_000)
            .map(|row| format!("row {row} w{:x}{}{separator}", rng.below(1 << 60), dash(rng)))
            .collect()
    };
    let states: [&dyn Fn(u32) -> String; 3] =
        [&|seed| words(seed, "\n"), &|seed| words(seed, ";"), &|_| "-".repeat(1_000_000) + "x"];

    for state in states {
        let with_count = |seed, count: u32| format!("count={count}\n{}", state(seed));
        let serial = [0, 1, 2, 3].map(|seed| with_count(seed, 1));
        let judge =
            |count| judge_state(|variant| serial[variant as usize].clone(), &with_count(9, count));

        assert_eq!(judge(1), Ok(Finding::Matches));
        assert!(matches!(judge(2), Ok(Finding::Differs { .. })));
    }
}

#[test]
fn the_lines_of_an_element_stay_together() {
    let row = |name, balance| format!("<tr>\n<td>{name}</td>\n<td>{balance}</td>\n</tr>\n");
    let page = System::new(&["", &(row("a", 70) + &row("b", 30))]);
    page.check(&[&(row("b", 30) + &row("a", 70))], &[&(row("a", 30) + &row("b", 70))]);

    let board = System::new(&["todo\ncard\ndone\nmoves 0", "todo\ndone\ncard\nmoves 1"]);
    board.check(&[], &["todo\ncard\ndone\nmoves 1"]);
}

#[test]
fn no_hint_masks_a_value_that_the_requests_change() {
    let system = System::new(&["balance=0 held=0", "balance=5 held=0"])
        .replying(&["via=a seat=1", "via=a seat=2"]);
    let suggests_mask = |reply, state| match system.judge(&log(&[reply], state)) {
        Finding::Differs { anomaly, .. } => anomaly.message.contains("mask = "),
        other => panic!("{other:?}"),
    };

    assert!(suggests_mask("via=b seat=1", "balance=5 held=0"));
    assert!(!suggests_mask("via=a seat=1", "balance=5 held=1"));
    assert!(!suggests_mask("via=a seat=1", "balance=10 held=0"));
    assert!(!suggests_mask("via=a seat=2", "balance=5 held=0"));
}

#[test]
fn a_diff_of_wide_rows_shows_what_tells_them_apart() {
    let options: String = (0..40).map(|index| format!(r#""option_{index}": "off", "#)).collect();
    let page = |title, views| format!(r#"{{{options} "title": "{title}", "views": {views}}}"#);
    let diff =
        |serial: &str, state: &str| match System::new(&["", serial]).judge(&log(&[""], state)) {
            Finding::Differs { anomaly, .. } => anomaly.message,
            other => panic!("{other:?}"),
        };

    let both = page("Welcome", 0) + &page("Pricing", 0);
    assert!(diff(&both, &page("Welcome", 0)).contains(r#"- {"title": "Pricing", "#));
    let viewed = page("Welcome", 0) + &page("Pricing", 1);
    assert!(diff(&both, &viewed).contains(r#"+ {"views": 1, "title": "Pricing", "#));

    let line = |count| format!("{}<b>{count} left</b>", "<p>text</p>".repeat(99));
    assert!(diff(&line(1), &line(2)).contains("<b>2 left"));
}
