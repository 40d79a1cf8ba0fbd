//! Tests the oracle against a model of a shop, whose serial runs cost nothing.
//!
//! The shop's state is a total that starts at 1. The request `add` adds 3 to it, and `double`
//! doubles it, so their order matters. Both reply with the new total. Each output also has an `id`,
//! which a built-in mask hides, and a random `code`, whose mask the oracle must learn.

use super::masks::Masks;
use super::orders::is_optional;
use super::{Finding, Observed, Oracle, Runs};
use checkers::Verdict;
use node::Rng;
use service::requests::{Entry, Outcome, Part, Reply, Request, Requests, Serial};
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

const ADD: usize = 0;
const DOUBLE: usize = 1;

fn requests() -> Requests {
    let request = |name: &str| Request { name: name.into(), reply: true, ..Request::default() };
    let wait = Duration::from_secs(2);
    Requests { list: ["add", "double"].map(request).into(), wait, ..Requests::default() }
}

fn ok(text: impl Into<String>) -> Reply {
    Reply {
        outcome: Outcome::Acknowledged,
        status: Some(200),
        text: text.into(),
        ..Reply::default()
    }
}

fn unanswered() -> Reply {
    Reply { outcome: Outcome::Unknown, ..Reply::default() }
}

fn total_after(order: &[usize]) -> u64 {
    let mut total = 1;
    for &request in order {
        total = if request == ADD { total + 3 } else { 2 * total };
    }
    total
}

/// Returns a reply or a state of the shop. `noise` stands for its generated values.
fn output(total: u64, noise: u64) -> Reply {
    ok(format!(r#"{{"total": {total}, "code": "c{noise}", "id": {noise}}}"#))
}

/// Computes the results of the shop's serial runs.
#[expect(clippy::unnecessary_wraps, reason = "it has the signature of `Runs`")]
fn shop(serial: &Serial, request_count: usize) -> Result<Observed, Verdict> {
    let state = output(total_after(&serial.order[..request_count]), serial.variant.into());
    Ok(Observed { reply: state.clone(), state })
}

fn entry(part: Part, millis: Range<u64>, reply: Reply) -> Entry {
    let start = Duration::from_millis(millis.start);
    let end = Duration::from_millis(millis.end);
    Entry { part, start, end, clock_error: Duration::ZERO, reply }
}

fn judge(runs: Runs<'_>, log: &[Entry]) -> Finding {
    Oracle::new(&requests(), runs).judge(log, true).expect("the serial runs are a model")
}

/// Returns the signature with which a log of the shop fails, or `None` if it matches.
fn signature(log: &[Entry]) -> Option<String> {
    match judge(&shop, log) {
        Finding::Matches => None,
        Finding::Differs { anomaly, .. } => Some(anomaly.signature()),
        Finding::Expired(keys) => panic!("nothing in the shop expires, but {keys} did"),
    }
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.below(choices.len() as u64) as usize]
}

/// The ways in which a correct shop can handle a request.
#[derive(Clone, Copy)]
enum Fate {
    Refused,
    /// The caller times out, and the request has no effect.
    Lost,
    /// The request takes effect after its caller has timed out.
    Late,
    Answered,
}

/// Half of all requests are answered.
const FATES: [Fate; 6] =
    [Fate::Refused, Fate::Lost, Fate::Late, Fate::Answered, Fate::Answered, Fate::Answered];

/// Returns the log of a correct shop: each request takes effect at one moment, or not at all.
fn correct_log(rng: &mut Rng) -> Vec<Entry> {
    let mut log = Vec::new();
    let mut applied = Vec::new();
    let request_count = 1 + rng.below(4);
    for index in 0..request_count {
        let request = pick(rng, &[ADD, DOUBLE]);
        let fate = pick(rng, &FATES);
        if matches!(fate, Fate::Late | Fate::Answered) {
            applied.push(request);
        }

        let moment = 100 + 10 * index;
        let start = moment - 1 - rng.below(30);
        let end = moment + 1 + rng.below(30);
        let millis = match fate {
            Fate::Lost | Fate::Late => start - 20..start - 10,
            Fate::Refused | Fate::Answered => start..end,
        };

        let reply = match fate {
            Fate::Refused => {
                Reply { outcome: Outcome::Refused, status: Some(409), ..Reply::default() }
            }
            Fate::Lost | Fate::Late => unanswered(),
            Fate::Answered => output(total_after(&applied), rng.below(1000)),
        };
        log.push(entry(Part::Request(request), millis, reply));
    }

    log.sort_by_key(|entry| entry.end);
    log.push(entry(Part::State, 500..501, output(total_after(&applied), rng.below(1000))));
    log
}

/// Returns the log of one request, after which the state has this total.
fn single_request(part: Part, reply: Reply, total: u64) -> [Entry; 2] {
    [entry(part, 0..1, reply), entry(Part::State, 2..3, output(total, 0))]
}

#[test]
fn every_atomic_execution_matches() {
    for seed in 0..300 {
        assert_eq!(signature(&correct_log(&mut Rng::new(seed))), None, "seed {seed}");
    }
}

#[test]
fn a_result_that_no_order_gives_never_matches() {
    for seed in 0..100 {
        let rng = &mut Rng::new(seed);
        let mut log = correct_log(rng);

        let required: Vec<_> = (0..log.len()).filter(|&index| !is_optional(&log[index])).collect();
        // No total is a multiple of three.
        log[pick(rng, &required)].reply = output(3 * seed, 0);

        let blames_total = signature(&log).is_some_and(|signature| signature.ends_with(" / total"));
        assert!(blames_total, "seed {seed}");
    }
}

#[test]
fn an_order_must_respect_real_time() {
    // These totals need `double` to come first, which it can only if `add` overlaps it.
    let log = |add_end: u64| {
        let add = entry(Part::Request(ADD), 0..add_end, output(5, 0));
        let double = entry(Part::Request(DOUBLE), 10..20, output(2, 0));
        [add, double, entry(Part::State, 30..31, output(5, 0))]
    };

    assert_eq!(signature(&log(11)), None);
    assert_eq!(signature(&log(10)).as_deref(), Some("serial / state / add, double / total"));
}

#[test]
fn a_failed_request_takes_effect_at_most_once_and_a_repeat_must_be_answered() {
    let accepts = |outcome: Outcome, applied: &[usize]| {
        let reply = Reply { outcome, ..Reply::default() };
        signature(&single_request(Part::Request(ADD), reply, total_after(applied))).is_none()
    };

    assert!(accepts(Outcome::Unknown, &[]));
    assert!(accepts(Outcome::Unknown, &[ADD]));
    assert!(!accepts(Outcome::Unknown, &[ADD, ADD]));

    assert!(accepts(Outcome::Refused, &[]));
    assert!(!accepts(Outcome::Refused, &[ADD]));
    assert!(!accepts(Outcome::Refused, &[ADD, ADD]));

    let repeat = single_request(Part::Repeat(ADD), unanswered(), 1);
    assert_eq!(signature(&repeat).as_deref(), Some("serial / repeat / add / (outcome)"));
}

#[test]
fn timing_excuses_a_reply_but_never_a_state() {
    // A run of this shop that does not wait sees only the initial total.
    let lagging_shop = |serial: &Serial, request_count: usize| {
        shop(serial, if serial.wait.is_none() { 0 } else { request_count })
    };

    let stale_reply = single_request(Part::Request(ADD), output(1, 0), 4);
    assert_eq!(judge(&lagging_shop, &stale_reply), Finding::Matches);

    let stale_state = single_request(Part::Request(ADD), output(4, 0), 1);
    assert_ne!(judge(&lagging_shop, &stale_state), Finding::Matches);
}

#[test]
fn a_state_that_expires_in_a_long_case_is_no_violation() {
    let expiring_shop = |serial: &Serial, request_count: usize| {
        let has_expired = serial.wait > Some(Duration::from_secs(60));
        shop(serial, if has_expired { 0 } else { request_count })
    };
    let judge_loss_at = |millis: u64| {
        let add = entry(Part::Request(ADD), 0..1, output(4, 0));
        let state = entry(Part::State, millis..millis + 1, output(1, 0));
        judge(&expiring_shop, &[add, state])
    };

    assert_eq!(judge_loss_at(90_000), Finding::Expired("total".into()));
    assert!(matches!(judge_loss_at(9000), Finding::Differs { .. }));
}

#[test]
fn a_random_word_or_key_does_not_hide_its_neighbors() {
    for form in ["CODE\nCOUNT", r#"{"CODE": {"count": COUNT}}"#] {
        let state = |code: u32, count: &str| {
            ok(form.replace("CODE", &format!("order{code}")).replace("COUNT", count))
        };
        let runs = |serial: &Serial, _: usize| {
            Ok(Observed { state: state(serial.variant, "1"), ..Observed::default() })
        };
        let log = |count: &str| [entry(Part::State, 0..1, state(77, count))];

        assert_eq!(judge(&runs, &log("1")), Finding::Matches, "{form}");
        assert_ne!(judge(&runs, &log("2")), Finding::Matches, "{form}");
    }
}

/// Returns whether two states are equal without any learned masks.
fn are_equal(requests: &Requests, [one, other]: [&str; 2]) -> bool {
    let masks = Masks { requests, learned: &BTreeSet::new(), is_learning: false };
    masks.view(Part::State, &ok(one)) == masks.view(Part::State, &ok(other))
}

#[test]
fn masks_hide_generated_values_and_the_order_of_rows() {
    for texts in [
        [r#"[{"id": 1, "a": 1}, {"id": 2, "a": 2}]"#, r#"[{"a":2,"id":34},{"a":1,"id":35}]"#],
        [r#"{"url": "/orders/1/", "userId": 1}"#, r#"{"url": "/orders/12/", "userId": 2}"#],
        ["x-6fa406ac-37fc-c5ba-0509-b0c66b984e09", "x-00000000-37fc-c5ba-0509-b0c66b984e0a"],
        ["2026-01-01T00:00:01.5Z|1767225600123", "2026-01-02T00:10:01Z|1767225699000"],
        [" id | a\n----+---\n  1 | x\n(1 row)\n", " id  | a\n-----+---\n 100 | x\n(1 row)\n"],
        ["id\ta\n1\tx\n2\t\n", "id\ta\n5\t\n7\tx\n"],
        ["┌────┐\n│ id │\n├────┤\n│ 1  │\n└────┘", "┌────┐\n│ id │\n├────┤\n│ 9  │\n└────┘"],
        ["b\norder id=1 paid", "order id=3 paid\nb"],
        [r#"[{"worker_id": 1}, {"worker_id": 1}]"#, r#"[{"worker_id": 1}, {"worker_id": 2}]"#],
    ] {
        assert!(are_equal(&requests(), texts), "{texts:?}");
    }
}

#[test]
fn masks_keep_what_a_bug_changes() {
    for texts in [
        [r#"[{"id": 1}, {"id": 1}]"#, r#"[{"id": 1}, {"id": 2}]"#],
        [r#"{"owner_id": null}"#, r#"{"owner_id": 1}"#],
        [r#"{"paid": 1}"#, r#"{"paid": 2}"#],
        ["[[1, 2]]", "[[2, 1]]"],
        ["a\na", "a"],
        [" id | a\n----+---\n  1 | x\n(1 row)\n", " id | a\n----+---\n  1 | y\n(1 row)\n"],
        ["total 5\n-------\n", "total 6\n-------\n"],
    ] {
        assert!(!are_equal(&requests(), texts), "{texts:?}");
    }
}

#[test]
fn mask_and_exact_override_the_rules() {
    let mask = vec!["tries".into(), "#1".into()];
    let exact = vec!["log".into(), "owner_id".into()];
    let requests = &Requests { mask, exact, ..requests() };

    assert!(are_equal(requests, [r#"{"tries": 2} 1|a"#, "{} 2|a"]));
    assert!(!are_equal(requests, [r#"{"log": [1, 2]}"#, r#"{"log": [2, 1]}"#]));
    assert!(!are_equal(requests, [r#"{"owner_id": 1}"#, r#"{"owner_id": 2}"#]));
}

#[test]
fn any_text_can_be_compared() {
    let parts =
        ["[", "]", "{\"id\":", "}", "1", "é", "|", "\n", "--", "id", ",", "=", "00:00:00.", " "];

    for seed in 0..2000 {
        let rng = &mut Rng::new(seed);
        let text: String = (0..rng.below(20)).map(|_| pick(rng, &parts)).collect();
        assert!(are_equal(&requests(), [&text, &format!("{text}\n")]), "{text:?}");
    }
}
