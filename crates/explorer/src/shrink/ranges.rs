//! What a scenario's strategy gives. Values are made smaller, and not into what no client asks: an
//! amount of 0 where amounts begin at 1 would be a bug of the case and not of the protocol.

use crate::case::erased::{Erased, test_runner};
use node::{Map, Set};
use toml::Value;

/// Operations that are drawn to learn what there are.
const DRAWN: usize = 512;

/// So many of them are made as small as the strategy allows, in so many steps.
const SIMPLIFIED: (usize, usize) = (32, 64);

/// How often as many numbers as there are must have been drawn for no others to be expected.
const OFTEN: usize = 8;

/// The numbers, and the lengths of lists, that operations have at each of their places.
#[derive(Default)]
pub(super) struct Within(Map<String, Seen>);

#[derive(Default)]
struct Seen {
    times: usize,
    numbers: Set<i64>,
}

impl Within {
    pub(super) fn of(scenario: &dyn Erased) -> Self {
        let mut within = Self::default();
        let mut runner = test_runner(0);
        let (few, steps) = SIMPLIFIED;
        for drawn in 0..DRAWN {
            let steps = if drawn < few { steps } else { 0 };
            scenario.simple_ops(&mut runner, steps, &mut |op| {
                if let Ok(value) = op.data() {
                    each(&value, String::new(), &mut |place, number| within.see(place, number));
                }
            });
        }
        within
    }

    fn see(&mut self, place: String, number: i64) {
        let seen = self.0.entry(place).or_default();
        seen.times += 1;
        seen.numbers.insert(number);
    }

    /// How many numbers of an operation are none that the strategy gives.
    pub(super) fn strangers(&self, op: &Value) -> usize {
        let mut strangers = 0;
        each(op, String::new(), &mut |place, number| {
            let gives = self.0.get(&place).is_none_or(|seen| seen.gives(number));
            strangers += usize::from(!gives);
        });
        strangers
    }
}

impl Seen {
    /// Of many numbers, not all are seen: then all in between count too.
    fn gives(&self, number: i64) -> bool {
        let all = self.numbers.len() * OFTEN <= self.times;
        let (first, last) = (self.numbers.iter().next(), self.numbers.iter().next_back());
        let between = first <= Some(&number) && Some(&number) <= last;
        if all { self.numbers.contains(&number) } else { between }
    }
}

/// Every number of an operation, and the length of every list, with its place.
fn each(value: &Value, place: String, tell: &mut impl FnMut(String, i64)) {
    match value {
        Value::Integer(number) => tell(place, *number),
        Value::Array(items) => {
            tell(format!("{place}#"), items.len() as i64);
            items.iter().for_each(|item| each(item, format!("{place}[]"), tell));
        }
        Value::Table(table) => {
            table.iter().for_each(|(key, value)| each(value, format!("{place}.{key}"), tell));
        }
        _ => {}
    }
}
