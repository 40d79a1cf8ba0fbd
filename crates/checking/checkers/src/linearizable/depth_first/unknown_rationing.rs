//! Rations the operations of unknown outcome in a depth-first search.
//!
//! An ordinary search uses such an operation to escape from any wrong choice, so none is left when
//! a much later result needs one. A rationed search first backtracks over its recent choices. Only
//! if they all fail does it permit one more such operation, of any age, and try them again.

use crate::Model;

/// The number of recent choices that can be undone.
const DEPTH: usize = 24;

/// How many earlier operations are compared with each one to find an interchangeable one.
const NEAR: usize = 128;

/// The state of a rationed search. The search is incomplete: it can only find an order.
pub(crate) struct Rationing {
    /// For each operation of unknown outcome, an earlier one that is interchangeable with it.
    pub twins: Vec<Option<usize>>,
    /// The event from which the first, second, ... operation of unknown outcome may be placed.
    permits: Vec<usize>,
    /// The number of choices that are final.
    floor: usize,
    /// The completion at which the search last got stuck, and how often it was retried.
    stuck: (usize, u32),
}

impl Rationing {
    /// Creates the state for these operations of unknown outcome, in invocation order.
    pub fn new<M: Model>(model: &M, unknown: &[&M::Op]) -> Self {
        let twin = |nth: usize| {
            (nth.saturating_sub(NEAR)..nth).rfind(|&at| model.alike(unknown[at], unknown[nth]))
        };
        let twins = (0..unknown.len()).map(twin).collect();
        Self { twins, permits: Vec::new(), floor: 0, stuck: (0, 0) }
    }

    /// Returns whether another operation may be placed at the event `now`, after `used` others.
    pub fn permits(&self, used: usize, now: usize) -> bool {
        self.permits.get(used).is_some_and(|from| *from <= now)
    }

    /// Returns whether the last of `choices` choices is final. If the completion `furthest` is past
    /// the last obstacle, first makes all but the recent choices final.
    pub fn is_final(&mut self, choices: usize, furthest: usize) -> bool {
        if furthest > self.stuck.0 {
            self.floor = self.floor.max(choices.saturating_sub(DEPTH));
        }
        choices == self.floor
    }

    /// Permits more for a search that cannot get past the completion `at`: one operation there,
    /// then one anywhere, then two. Returns `false` if all that has failed.
    pub fn relax(&mut self, at: usize) -> bool {
        let retries = if self.stuck.0 == at { self.stuck.1 + 1 } else { 0 };
        self.stuck = (at, retries);
        match (retries, self.permits.last_mut()) {
            (0, _) => self.permits.push(at),
            (1, Some(last)) => *last = 0,
            (2, _) => self.permits.push(0),
            _ => return false,
        }
        true
    }
}
