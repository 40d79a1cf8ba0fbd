//! A history on which the checker gives up neither holds up a search nor passes unnoticed.

use super::common::rerun;
use super::green::reports;
use super::{Ask, asks, count, counted};
use history::{Actor, Event, What};
use tribunal::Trial;
use tribunal::checkers::{Model, linearizable};
use tribunal::prelude::{History, Verdict};

/// A model in which each order of the updates gives another state. A read of a state that none
/// gives can be refuted only by trying them all.
struct Scramble;

impl Model for Scramble {
    /// The number of an update, or `None` for a read.
    type Op = Option<u64>;
    type Ret = u64;
    type State = u64;
    type Key = ();

    fn key(&self, _: &Option<u64>) {}

    fn initial(&self, (): &()) -> u64 {
        0
    }

    fn step(&self, state: &u64, op: &Option<u64>, ret: Option<&u64>) -> Option<u64> {
        match op {
            Some(update) => Some(state.wrapping_mul(31).wrapping_add(*update)),
            None => ret.is_none_or(|read| read == state).then_some(*state),
        }
    }
}

/// Checks this many unanswered updates, and a read of their result in reverse order or of a state
/// that none gives.
fn check(updates: u64, is_correct: bool) -> Verdict {
    let event = |op: u64, what| {
        let op = op as u32;
        Event { at: 0, op, actor: Actor::Client(op as u16), process: op, call: op, what }
    };
    let reversed = (1..=updates).rev().fold(0, |state: u64, update| {
        Scramble.step(&state, &Some(update), None).expect("an update always fits")
    });

    let mut events = Vec::from_iter((0..updates).map(|op| event(op, What::Invoke(Some(op + 1)))));
    events.push(event(updates, What::Invoke(None)));
    events.push(event(updates, What::Ok(if is_correct { reversed } else { u64::MAX })));
    linearizable(&Scramble, &History { events })
}

/// With so many updates, a check needs more than the budget of a first try.
const HARD: u64 = 8;
/// With so many, it needs more than the full budget.
const HOPELESS: u64 = 16;

/// Runs a client, and returns the number of its first operation.
async fn first_op(trial: &Trial) -> Option<Ask> {
    trial.node("server").serve(count);
    let history = trial.clients(1, asks, counted).await;
    history.operations().first().map(|operation| operation.op.clone())
}

reports!(a_hard_history_gets_the_full_budget, {seeds: 3, faults: "none"}, {},
    async |trial: Trial| match first_op(&trial).await {
        Some(_) => check(HARD, false),
        None => Verdict::Holds,
    },
    ["VIOLATED   not linearizable"]);

#[tribunal::test(seeds = 3, faults = "none")]
async fn the_small_budget_fails_no_assertion(trial: Trial) {
    first_op(&trial).await;
    assert!(check(HARD, true).holds());
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
#[cfg_attr(target_os = "linux", ignore = "slow")]
fn an_undecided_case_is_unchecked_in_a_search_and_unknown_alone() {
    const NAME: &str =
        "service::hard_histories::an_undecided_case_is_unchecked_in_a_search_and_unknown_alone";
    let test = super::Attribute { seeds: 12, faults: "none", ..super::named(NAME) };
    let report = super::green::report(&test, async |trial: Trial| match first_op(&trial).await {
        Some(Ask(0)) => check(HOPELESS, false),
        _ => Verdict::Holds,
    });
    if std::env::var_os("TRIBUNAL_SEED").is_some() {
        return println!("{report}");
    }

    assert!(report.contains("HOLDS"), "{report}");
    let line = report.lines().find(|line| line.contains("the checker gave up"));
    let seed = line.and_then(|line| line.split_once("such as seed ")?.1.split_once(':'));
    let (seed, _) = seed.unwrap_or_else(|| panic!("no unchecked case in:\n{report}"));

    let (_, alone) = rerun(&format!("{NAME} --nocapture"), &[("TRIBUNAL_SEED", seed)]);
    assert!(alone.contains("UNKNOWN   linearizable: 17 operations"), "{alone}");
}
