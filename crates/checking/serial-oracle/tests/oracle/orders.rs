//! Tests the oracle against a model of a shop, whose serial runs cost nothing.
//!
//! The shop's state is a total that starts at 1. The request `add` adds 3 to it, and `double`
//! doubles it, so their order matters. Both reply with the new total. Each output also has a
//! random `code` and `worker`, whose masks the oracle must learn.

use crate::common::{entry, ok, pick};
use checkers::Verdict;
use history::requests::{Entry, Outcome, Part, Reply, Request, Requests};
use node::Rng;
use serial_oracle::{Case, Finding, Oracle, Position, Runs, Survey};
use std::time::Duration;

const ADD: usize = 0;
const DOUBLE: usize = 1;

fn requests() -> Requests {
    let request = |name: &str| Request { name: name.into(), reply: true, ..Request::default() };
    let wait = Duration::from_secs(2);
    Requests { list: ["add", "double"].map(request).into(), wait, ..Requests::default() }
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
    ok(format!(r#"{{"total": {total}, "code": "c{noise}", "worker": "w{noise}"}}"#))
}

/// Computes the results of the shop's serial runs.
#[expect(clippy::unnecessary_wraps, reason = "it has the signature of `Runs`")]
fn shop(position: &Position) -> Result<Entry, Verdict> {
    let result = output(total_after(position.order()), position.serial.variant.into());
    Ok(entry(position.part, 0..1, result))
}

fn judge(runs: Runs<'_>, log: &[Entry]) -> Finding {
    let case = Case { log, shares_start: true, may_expire: true };
    Oracle::new(&requests(), runs, &Survey::default())
        .judge(case)
        .expect("the serial runs are a model")
}

/// Returns the class and the wrong paths of a log of the shop, or `None` if it matches.
fn damage_of(log: &[Entry]) -> Option<String> {
    match judge(&shop, log) {
        Finding::Matches => None,
        Finding::Differs { damage, .. } => {
            Some(format!("{}: {}", damage.class(), Vec::from_iter(damage.paths).join(", ")))
        }
        Finding::Expired(keys) | Finding::Aging(keys) => {
            panic!("nothing in the shop expires, but {keys} did")
        }
    }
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
        assert_eq!(damage_of(&correct_log(&mut Rng::new(seed))), None, "seed {seed}");
    }
}

#[test]
fn a_result_that_no_order_gives_never_matches() {
    for seed in 0..100 {
        let rng = &mut Rng::new(seed);
        let mut log = correct_log(rng);

        let required: Vec<_> = (0..log.len())
            .filter(|&index| log[index].reply.outcome == Outcome::Acknowledged)
            .collect();
        // No total is a multiple of three.
        log[pick(rng, &required)].reply = output(3 * seed, 0);

        let blames_total = damage_of(&log).is_some_and(|text| text.ends_with(".total"));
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

    assert_eq!(damage_of(&log(11)), None);
    assert_eq!(damage_of(&log(10)).as_deref(), Some("wrong state: state.total"));
}

#[test]
fn a_failed_request_takes_effect_at_most_once_and_a_repeat_must_be_answered() {
    let accepts = |outcome: Outcome, applied: &[usize]| {
        let reply = Reply { outcome, ..Reply::default() };
        damage_of(&single_request(Part::Request(ADD), reply, total_after(applied))).is_none()
    };

    assert!(accepts(Outcome::Unknown, &[]));
    assert!(accepts(Outcome::Unknown, &[ADD]));
    assert!(!accepts(Outcome::Unknown, &[ADD, ADD]));

    assert!(accepts(Outcome::Refused, &[]));
    assert!(!accepts(Outcome::Refused, &[ADD]));
    assert!(!accepts(Outcome::Refused, &[ADD, ADD]));

    let repeat = single_request(Part::Repeat(ADD), unanswered(), 1);
    assert_eq!(damage_of(&repeat).as_deref(), Some("repeat: add"));
}

#[test]
fn only_a_successful_reply_with_the_right_state_has_the_class_reply() {
    let failed = |outcome| Reply { outcome, ..Reply::default() };
    for (reply, applied, class) in [
        (output(3, 0), &[ADD][..], "reply"),
        (output(3, 0), &[], "wrong state"),
        (failed(Outcome::Refused), &[ADD], "wrong state"),
        (failed(Outcome::Unknown), &[ADD, ADD], "half done"),
    ] {
        let log = single_request(Part::Request(ADD), reply, total_after(applied));
        let found = damage_of(&log).expect("a difference");
        assert!(found.starts_with(class), "{found}");
    }
}

#[test]
fn timing_excuses_a_reply_but_never_a_state() {
    // A run of this shop that does not wait sees only the initial total.
    let lagging_shop = |position: &Position| {
        let request_count = if position.serial.wait.is_none() { 0 } else { position.request_count };
        shop(&Position { request_count, ..position.clone() })
    };

    let stale_reply = single_request(Part::Request(ADD), output(1, 0), 4);
    assert_eq!(judge(&lagging_shop, &stale_reply), Finding::Matches);

    let stale_state = single_request(Part::Request(ADD), output(4, 0), 1);
    assert_ne!(judge(&lagging_shop, &stale_state), Finding::Matches);
}

#[test]
fn a_state_that_expires_in_a_long_case_is_no_violation() {
    let expiring_shop = |position: &Position| {
        let has_expired = position.serial.wait > Some(Duration::from_secs(60));
        let request_count = if has_expired { 0 } else { position.request_count };
        shop(&Position { request_count, ..position.clone() })
    };
    let judge_loss_at = |millis: u64| {
        let add = entry(Part::Request(ADD), 0..1, output(4, 0));
        let state = entry(Part::State, millis..millis + 1, output(1, 0));
        judge(&expiring_shop, &[add, state])
    };

    assert_eq!(judge_loss_at(90_000), Finding::Expired("total".into()));
    assert!(matches!(judge_loss_at(9000), Finding::Differs { .. }));
}
