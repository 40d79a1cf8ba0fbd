//! Draws the steps of a transaction, from its line of the plan alone. So a case keeps its other
//! transactions when one is removed.
//!
//! A few lists are in use at a time, and later lines move on to new ones. That keeps reads short,
//! and makes transactions race to create a list, which a database handles unlike an update.

use node::Rng;
use serde_json::{Value, json};
use std::time::Duration;

/// The number of lists from which a transaction picks.
const LISTS_IN_USE: u64 = 3;
/// The number of plan lines after which the oldest list in use is replaced by a new one.
const LINES_PER_LIST: u64 = 3;
/// The lengths from which a transaction draws its number of steps. Two steps suffice for most
/// anomalies, and longer transactions abort more often.
const LENGTHS: [u64; 5] = [2, 2, 2, 3, 4];
/// An update always has one append. Each of its other steps is an append with a chance of 1 in this
/// number, and otherwise a read.
const FURTHER_APPEND_ONE_IN: u64 = 6;
/// The range of values that each plan line owns, which makes appended values unique: line 7 appends
/// 71 in its first step, and 72 in its second.
const VALUES_PER_LINE: u64 = 10;
/// Many anomalies need a transaction that outlasts others, so some wait after their first step.
const PAUSE: Duration = Duration::from_millis(300);
/// A transaction gets the `PAUSE` with a chance of 1 in this number.
const PAUSE_ONE_IN: u64 = 4;

/// One step of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    Append { key: u64, value: u64 },
    Read { key: u64 },
}

/// What a transaction is to do.
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// How long it waits after its first step.
    pub(super) pause: Duration,
}

impl Plan {
    pub(super) fn of(steps: Vec<Step>) -> Self {
        Self { steps, pause: Duration::ZERO }
    }

    /// Draws the transaction of a line. An update has at least one append, and any other has none.
    pub(super) fn draw(number: u32, seed: u64, is_update: bool) -> Self {
        let number = u64::from(number);
        let rng = &mut Rng::new(seed);
        let count = LENGTHS[rng.below(LENGTHS.len() as u64) as usize];
        let certain_append = rng.below(count);

        let mut steps = Vec::new();
        for position in 0..count {
            let key = number / LINES_PER_LIST + rng.below(LISTS_IN_USE);
            let appends =
                is_update && (position == certain_append || rng.below(FURTHER_APPEND_ONE_IN) == 0);
            let value = VALUES_PER_LINE * number + position + 1;
            steps.push(if appends { Step::Append { key, value } } else { Step::Read { key } });
        }

        let pause = if rng.below(PAUSE_ONE_IN) == 0 { PAUSE } else { Duration::ZERO };
        Self { steps, pause }
    }

    pub(super) fn reads(&self) -> usize {
        self.steps.iter().filter(|step| matches!(step, Step::Read { .. })).count()
    }

    /// Returns its value in the history. `lists` are the results of its reads, if it has any yet.
    pub(super) fn to_json(&self, lists: &[Vec<i64>]) -> Value {
        let mut lists = lists.iter();
        let step = |step: &Step| match *step {
            Step::Append { key, value } => json!(["append", key, value]),
            Step::Read { key } => json!(["r", key, lists.next()]),
        };
        self.steps.iter().map(step).collect()
    }
}

#[test]
fn only_updates_append_and_no_value_repeats() {
    let mut values = std::collections::BTreeSet::new();
    for number in 0..200 {
        let read = Plan::draw(number, number.into(), false);
        assert_eq!(read.reads(), read.steps.len());

        let update = Plan::draw(number, number.into(), true);
        assert!(update.reads() < update.steps.len());
        for step in update.steps {
            if let Step::Append { value, .. } = step {
                assert!(values.insert(value));
            }
        }
    }
}
