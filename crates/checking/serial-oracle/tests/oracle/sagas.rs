//! The three rules of `canceled`, against a model of a shop in which each order takes one item.

use crate::common::{System, entry, log, ok, pick};
use history::requests::{Entry, Outcome, Part, Pattern, Reply};
use node::Rng;
use serial_oracle::Finding;

const STOCK: usize = 9;

fn state(done: usize, canceled: usize, stock: usize) -> String {
    let mut rows = vec![r#"{"status": "done"}"#.to_owned(); done];
    rows.extend((0..canceled).map(|step| format!(r#"{{"status": "canceled", "step": {step}}}"#)));
    format!(r#"{{"orders": [{}], "stock": {stock}}}"#, rows.join(", "))
}

fn with_pattern(mut system: System, key: &str, value: &str) -> System {
    system.requests.canceled.push(Pattern::from([(key.into(), value.into())]));
    system.requests.list[0].pending = true;
    system
}

/// Returns the shop. With a key, all copies of its request make one order.
fn shop(has_key: bool) -> System {
    let most = if has_key { 1 } else { 4 };
    let states: Vec<String> = (0..=most).map(|done| state(done, 0, STOCK - done)).collect();
    let system = System::new(&Vec::from_iter(states.iter().map(String::as_str)));

    let mut system = with_pattern(system, "status", "canceled");
    system.requests.list[0].retry = has_key;
    system.requests.list[0].pending = false;
    system
}

fn reply(status: u16) -> Reply {
    let outcome = match status {
        500.. => Outcome::Unknown,
        400.. => Outcome::Refused,
        _ => Outcome::Acknowledged,
    };
    Reply { outcome, status: Some(status), ..Reply::default() }
}

/// Returns the log of concurrent requests, an optional repeat, and the state.
fn case(statuses: &[u16], repeat: Option<u16>, state: String) -> Vec<Entry> {
    let requests = statuses.iter().map(|status| entry(Part::Request(0), 0..9, reply(*status)));
    let repeat = repeat.map(|status| entry(Part::Repeat(0), 10..19, reply(status)));
    requests.chain(repeat).chain([entry(Part::State, 20..29, ok(state))]).collect()
}

/// Draws the replies of a correct shop, and returns them with the number of completed orders.
fn draw(rng: &mut Rng, if_done: &[u16], if_canceled: &[u16]) -> (Vec<u16>, usize) {
    let count = 1 + rng.below(3);
    let done = rng.below(count + 1);
    let status = |index| pick(rng, if index < done { if_done } else { if_canceled });
    ((0..count).map(status).collect(), done as usize)
}

#[test]
fn any_request_that_promises_nothing_may_be_canceled_but_must_be_undone_once() {
    for seed in 0..100 {
        let (statuses, done) = draw(&mut Rng::new(seed), &[200, 500], &[202, 409, 500]);
        let canceled = statuses.len() - done;
        let accepts = |state| shop(false).judge(&case(&statuses, None, state)) == Finding::Matches;

        assert!(accepts(state(done, canceled, STOCK - done)), "seed {seed}");
        assert!(!accepts(state(done, canceled, STOCK - done - 1)), "a leak, seed {seed}");
        assert!(!accepts(state(done, canceled, STOCK - done + 1)), "a second refund, seed {seed}");
        assert!(!accepts(state(done, canceled + 1, STOCK - done)), "an extra row, seed {seed}");
    }
}

#[test]
fn an_accepted_request_leaves_a_row_and_a_confirmed_one_is_never_canceled() {
    for seed in 0..100 {
        let (statuses, done) = draw(&mut Rng::new(seed), &[200], &[202]);
        let canceled = statuses.len() - done;
        let accepts = |state| shop(false).judge(&case(&statuses, None, state)) == Finding::Matches;

        if canceled > 0 {
            assert!(!accepts(state(done, canceled - 1, STOCK - done)), "seed {seed}");
            let stuck = state(done, canceled, STOCK - done).replacen("canceled", "undoing", 1);
            assert!(!accepts(stuck), "seed {seed}");
        }
        if done > 0 {
            assert!(!accepts(state(done - 1, canceled + 1, STOCK - done + 1)), "seed {seed}");
        }
    }
}

#[test]
fn copies_with_one_key_share_one_fate_and_one_row() {
    for seed in 0..50 {
        let (statuses, _) = draw(&mut Rng::new(seed), &[202], &[409, 500]);
        let accepts = |repeat, state| {
            shop(true).judge(&case(&statuses, Some(repeat), state)) == Finding::Matches
        };

        assert!(accepts(409, state(0, 1, STOCK)), "seed {seed}");
        assert!(!accepts(409, state(0, 2, STOCK)), "seed {seed}");
        assert!(!accepts(500, state(0, 1, STOCK)), "seed {seed}");
        assert!(!accepts(200, state(0, 1, STOCK)), "seed {seed}");
        assert!(!accepts(200, state(1, 1, STOCK - 1)), "seed {seed}");
    }

    // Without a key, the repeat is a new order, and nothing stands in its way.
    assert_ne!(shop(false).judge(&case(&[500], Some(409), state(0, 2, STOCK))), Finding::Matches);
}

#[test]
fn a_pending_request_may_be_canceled_in_any_format() {
    for [empty, row] in [
        ["[]", r#"[{"status": "STATUS"}]"#],
        ["", r#"{"status": "STATUS"}"#],
        ["null", r#"[{"node": {"status": "STATUS"}}]"#],
        [r#"{"orders": null}"#, r#"{"orders": {"$UUID1": {"status": "STATUS"}}}"#],
        [" a | status\n---+---\n(0 rows)", " a | status\n---+---\n 1 | STATUS\n(1 row)"],
        ["", "item,status\nlamp,STATUS"],
        ["", "order status=STATUS"],
    ] {
        let [done, canceled, failed, stuck] =
            ["done", "canceled", "failed", "new"].map(|status| row.replace("STATUS", status));
        let system = with_pattern(System::new(&[empty, &done]), "status", "canceled");
        let system = with_pattern(system, "status", "failed");

        system.check(&[&done, &canceled, &failed], &[empty, &stuck]);
        let has_canceled =
            |state| system.with_oracle(|oracle| oracle.has_canceled(&log(&[""], state)));
        assert_eq!([has_canceled(&done), has_canceled(&failed)], [Ok(false), Ok(true)]);
    }
}
