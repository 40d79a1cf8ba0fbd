//! Estimates which values a scenario's strategy can generate, so that shrinking stays within them.
//! If amounts start at 1, a failure with an amount of 0 is not a bug in the protocol.

use crate::case::erased::{Erased, test_runner};
use node::{Map, Set};
use toml::Value;

/// The number of operations to sample.
const SAMPLES: usize = 512;

/// How many samples to simplify with proptest, and the maximum steps for each.
const SIMPLIFIED: (usize, usize) = (32, 64);

/// If there are this many samples per distinct value, all possible values are assumed to have been
/// seen.
const SAMPLES_PER_VALUE: usize = 8;

/// The integers and list lengths seen at each path within an operation.
#[derive(Default)]
pub(super) struct ValueRanges(Map<String, Seen>);

#[derive(Default)]
struct Seen {
    times: usize,
    numbers: Set<i64>,
}

impl ValueRanges {
    pub(super) fn of(scenario: &dyn Erased) -> Self {
        let mut ranges = Self::default();
        let mut runner = test_runner(0);
        let (few, steps) = SIMPLIFIED;
        for drawn in 0..SAMPLES {
            let steps = if drawn < few { steps } else { 0 };
            scenario.simple_ops(&mut runner, steps, &mut |op| {
                if let Ok(value) = op.to_value() {
                    each(&value, String::new(), &mut |place, number| ranges.see(place, number));
                }
            });
        }
        ranges
    }

    fn see(&mut self, place: String, number: i64) {
        let seen = self.0.entry(place).or_default();
        seen.times += 1;
        seen.numbers.insert(number);
    }

    /// Counts the integers and list lengths in an operation that the strategy does not seem to
    /// generate.
    pub(super) fn outliers(&self, op: &Value) -> usize {
        let mut outliers = 0;
        each(op, String::new(), &mut |place, number| {
            let contains = self.0.get(&place).is_none_or(|seen| seen.contains(number));
            outliers += usize::from(!contains);
        });
        outliers
    }
}

impl Seen {
    /// Returns whether a number is plausible. If there are too many values to have seen all, any
    /// number within their range is.
    fn contains(&self, number: i64) -> bool {
        let all = self.numbers.len() * SAMPLES_PER_VALUE <= self.times;
        let (first, last) = (self.numbers.iter().next(), self.numbers.iter().next_back());
        let between = first <= Some(&number) && Some(&number) <= last;
        if all { self.numbers.contains(&number) } else { between }
    }
}

/// Visits every integer and list length in a value, with its path.
fn each(value: &Value, place: String, visit: &mut impl FnMut(String, i64)) {
    match value {
        Value::Integer(number) => visit(place, *number),
        Value::Array(items) => {
            visit(format!("{place}#"), items.len() as i64);
            items.iter().for_each(|item| each(item, format!("{place}[]"), visit));
        }
        Value::Table(table) => {
            table.iter().for_each(|(key, value)| each(value, format!("{place}.{key}"), visit));
        }
        _ => {}
    }
}
