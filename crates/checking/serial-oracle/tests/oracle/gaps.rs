//! Tests when the oracle accepts a gap in a sequence of ids.
//!
//! A failed attempt may use up an id. For example, a checkout draws order id 1 and fails, and its
//! retry creates order 2. No serial run has order 2, because the request succeeds only once there,
//! but the case is correct. The oracle must accept such a *gap*, and still report a wrong id.

use crate::common::{System, entry, log, ok};
use checkers::Verdict;
use history::requests::Disturbance::{self, Restart, Rollback};
use history::requests::{Entry, Outcome, Part, Reply, Request};
use serial_oracle::{Case, Finding, Oracle, Position, Survey};

const EMPTY: &str = "<p>In stock: 3</p>";
const SOLD_OUT: &str = "<p>Only 1 left</p>";

fn receipt(order: u64) -> String {
    format!("<h1>Order #{order}</h1>\n<a href=\"/orders/{order}\">Details</a>")
}

fn row(order: u64, user: u64) -> String {
    format!(
        "<li><a href=\"/orders/{order}\">Order #{order}</a> of <a href=\"/users/{user}\">Ann</a>: \
         1 items</li>\n"
    )
}

fn page(order: u64) -> String {
    format!("<p>In stock: 1</p>\n{}", row(order, 1))
}

/// Returns a shop in which the first checkout creates order 1, and later ones are refused.
fn shop() -> System {
    System::new(&[EMPTY, &page(1)]).replying(&[&receipt(1), SOLD_OUT])
}

/// Returns a log in which the request with index `request` fails, request 0 then succeeds with
/// `reply`, and the final state is `state`.
fn after_failure_of(request: usize, reply: &str, state: &str) -> Vec<Entry> {
    let failure = Reply { outcome: Outcome::Unknown, status: Some(500), ..Reply::default() };
    vec![
        entry(Part::Request(request), 0..10, failure),
        entry(Part::Request(0), 20..30, ok(reply)),
        entry(Part::State, 20_000..20_001, ok(state)),
    ]
}

/// Returns whether the oracle accepts `reply` and `state` for a retry after one failed attempt.
fn accepts(system: &System, reply: &str, state: &str) -> bool {
    system.judge(&after_failure_of(0, reply, state)) == Finding::Matches
}

#[test]
fn a_failed_attempt_may_leave_a_gap() {
    for order in [1, 2, 34] {
        assert!(accepts(&shop(), &receipt(order), &page(order)), "{order}");
    }

    for forms in [
        [r#"{"order_id": ID}"#, r#"[{"order_id": ID, "item": "lamp"}]"#],
        ["-> /orders/ID", r#"<a href="/orders/ID">Order #ID</a>"#],
        ["-> /orders/ID", "<li>Order #ID</li>"],
    ] {
        let [first, second] = ["1", "2"].map(|id| forms.map(|form| form.replace("ID", id)));
        let system = System::new(&["", &first[1]]).replying(&[&first[0], SOLD_OUT]);

        assert!(accepts(&system, &second[0], &second[1]), "{forms:?}");
        assert!(!accepts(&system, &first[0], &second[1]), "{forms:?}");
        assert!(!accepts(&system, &second[0], &first[1]), "{forms:?}");
    }
}

#[test]
fn the_loser_of_a_race_may_leave_a_gap() {
    assert!(shop().accepts(&[SOLD_OUT, &receipt(2)], &page(2)));
}

#[test]
fn an_experiment_shows_a_sequence_that_no_reply_names() {
    let accepts_gap = |key: &str, before: &str, skips_after: &[Disturbance], actual: &str| {
        let seat = |value: &str| format!(r#"[{{"seat": "B", "{key}": {value}}}]"#);
        let mut system = System::new(&[&seat(before), &seat("2")]).replying(&["booked", SOLD_OUT]);
        system.disturbed_states = skips_after.iter().map(|each| (*each, seat("3"))).collect();
        accepts(&system, "booked", &seat(actual))
    };

    assert!(accepts_gap("order_id", "null", &[Rollback], "34"));
    assert!(accepts_gap("order_id", "null", &[Restart], "34"));
    assert!(!accepts_gap("order_id", "null", &[], "34"));
    assert!(!accepts_gap("order_id", "null", &[Rollback, Restart], "1"));

    // A bug can raise a quantity after a retry, or after a restart.
    assert!(accepts_gap("booking", "null", &[Rollback, Restart], "34"));
    assert!(!accepts_gap("quantity", "null", &[Rollback], "3"));
    assert!(!accepts_gap("price", "null", &[Restart], "3"));
    assert!(!accepts_gap("count", "1", &[Rollback, Restart], "3"));
}

#[test]
fn an_experiment_that_fails_rules_out_no_gap() {
    let judge = |key: &str, fatal, skips_after: &[Disturbance]| {
        let seat = |value: &str| format!(r#"[{{"seat": "B", "{key}": {value}}}]"#);
        let mut system = System::new(&[&seat("null"), &seat("2")]).replying(&["booked", SOLD_OUT]);
        system.disturbed_states = skips_after.iter().map(|each| (*each, seat("3"))).collect();
        system.fatal_disturbance = Some(fatal);

        let log = after_failure_of(0, "booked", &seat("34"));
        let case = Case { log: &log, shares_start: true, may_expire: true };
        system.with_oracle(|oracle| oracle.judge(case))
    };

    assert!(matches!(judge("order_id", Restart, &[]), Err(Verdict::Unknown(_))));
    assert!(matches!(judge("booking", Rollback, &[Restart]), Err(Verdict::Unknown(_))));

    // The other experiment decides these.
    assert!(matches!(judge("order_id", Rollback, &[Restart]), Ok(Finding::Matches)));
    assert!(matches!(judge("quantity", Rollback, &[]), Ok(Finding::Differs { .. })));
}

#[test]
fn exact_forbids_a_gap() {
    let order = |id| format!(r#"{{"order_id": {id}}}"#);
    let mut system = System::new(&["", &order(1)]).replying(&[&order(1), SOLD_OUT]);
    assert!(accepts(&system, &order(2), &order(2)));

    for key in ["order_id", "state.order_id", "add.order_id"] {
        system.requests.exact = vec![key.into()];
        assert!(!accepts(&system, &order(2), &order(2)), "{key}");
    }
}

#[test]
fn a_wrong_reference_is_no_gap() {
    for (reply, state) in [
        (receipt(1), page(2)),
        (receipt(2), page(1)),
        (receipt(3), page(2)),
        (receipt(2), page(2).replace("#2", "#1")),
        (receipt(1), page(1).replace("users/1", "users/2")),
        (receipt(2), page(2).replace("users/1", "users/2")),
    ] {
        assert!(!accepts(&shop(), &reply, &state), "{reply}\n{state}");
    }
}

#[test]
fn a_reference_that_the_reply_repeats_is_no_gap() {
    // The task has an `id` of its own, so `owner_id` refers to another row.
    let task = |owner| format!(r#"{{"id": 1, "owner_id": {owner}}}"#);
    let system = System::new(&["", &task(1)]).replying(&[&task(1), SOLD_OUT]);
    assert!(!accepts(&system, &task(2), &task(2)));

    // A repeated request gets the same `owner_id`, so that number is not from a sequence.
    let task = |owner| format!(r#"{{"owner_id": {owner}}}"#);
    let system = System::new(&["", &task(1)]).doubling_to(&task(1).repeat(2)).replying(&[&task(1)]);
    assert!(!accepts(&system, &task(2), &task(2)));

    // The state already has rows with ids 1 and 2, to which `owner_id` may refer.
    let state = |tasks: &str| format!(r#"{{"a": [{{"id": 1}}, {{"id": 2}}], "b": [{tasks}]}}"#);
    let system = System::new(&[&state(""), &state(&task(1))]).replying(&[&task(1), SOLD_OUT]);
    assert!(!accepts(&system, &task(2), &state(&task(2))));
}

#[test]
fn a_gap_needs_an_attempt_that_could_have_left_it() {
    assert_ne!(shop().judge(&log(&[&receipt(2)], &page(2))), Finding::Matches);

    // A gap can only make an id larger than that of the serial run.
    let system = System::new(&[EMPTY, &page(5)]).replying(&[&receipt(5), SOLD_OUT]);
    assert!(accepts(&system, &receipt(6), &page(6)));
    assert!(!accepts(&system, &receipt(4), &page(4)));

    // The reply has no id, so nothing shows that this request draws one.
    let system = System::new(&[EMPTY, &page(1)]).replying(&["thanks", SOLD_OUT]);
    assert!(!accepts(&system, "thanks", &page(2)));
}

#[test]
fn the_failure_of_a_request_that_draws_nothing_leaves_no_gap() {
    let mut requests = shop().requests;
    requests.list.push(Request { name: "like".into(), reply: true, ..Request::default() });
    let runs = |position: &Position| {
        let count = |request| position.order().iter().filter(|made| **made == request).count();
        let text = match position.part.request() {
            Some(0) if count(0) == 1 => receipt(1),
            Some(0) => SOLD_OUT.to_owned(),
            Some(_) => "liked".to_owned(),
            None if count(0) == 0 => format!("{EMPTY}\n{} likes", count(1)),
            None => format!("{}{} likes", page(1), count(1)),
        };
        Ok(entry(position.part, 0..9000, ok(text)))
    };
    let survey = Survey::of(&requests, &runs, &[]).expect("the serial runs are a model");

    let matches = [0, 1].map(|failed| {
        let log = &after_failure_of(failed, &receipt(2), &(page(2) + "0 likes"));
        let case = Case { log, shares_start: true, may_expire: true };
        Oracle::new(&requests, &runs, &survey).judge(case) == Ok(Finding::Matches)
    });
    assert_eq!(matches, [true, false]);
}

#[test]
fn a_duplicated_effect_is_no_gap() {
    for state in [
        page(2) + &row(1, 1),
        page(2).replace("stock: 1", "stock: 0"),
        page(2).replace("1 items", "2 items"),
    ] {
        assert!(!accepts(&shop(), &receipt(2), &state), "{state}");
    }
}
