//! Checks strict serializability during a run.

use super::Level;
use super::analysis::{Analysis, list_append, rw_register};
use super::txn::{ListOp, RwOp};
use crate::{Anomaly, Verdict};
use history::{Event, History, What};
use std::fmt::Debug;
use std::hash::Hash;

/// A micro-operation on lists or on registers.
pub trait Transactional: Sized {
    /// The type of keys.
    type Key: Eq + Hash + Debug;
    /// The type of values.
    type Value: Eq + Hash + Debug;

    /// Analyses a history with [`list_append`] or [`rw_register`].
    fn analyse(history: &History<Vec<Self>, Vec<Self>>) -> Analysis<'_, Self::Key, Self::Value>;
}

impl<K: Eq + Hash + Debug, V: Eq + Hash + Debug> Transactional for ListOp<K, V> {
    type Key = K;
    type Value = V;
    fn analyse(history: &History<Vec<Self>, Vec<Self>>) -> Analysis<'_, K, V> {
        list_append(history)
    }
}

impl<K: Eq + Hash + Debug, V: Eq + Hash + Debug> Transactional for RwOp<K, V> {
    type Key = K;
    type Value = V;
    fn analyse(history: &History<Vec<Self>, Vec<Self>>) -> Analysis<'_, K, V> {
        rw_register(history)
    }
}

/// An incremental strict serializability checker, which reports the first violating event.
///
/// A violation is permanent, because later events cannot precede it. So the checker rechecks the
/// whole history after a completion, and bisects to find the first event that shows a violation. It
/// checks after each of the first [`EVERY`] completions, and then whenever the history has grown by
/// one part in [`EVERY`]. In total that costs about [`EVERY`] times as much as one check at the
/// end.
#[derive(Debug)]
pub struct Online<M> {
    history: History<Vec<M>, Vec<M>>,
    /// The number of completions so far. `judged` is that number at the last check.
    completed: usize,
    judged: usize,
    /// The length of the longest prefix that is known to have no violation.
    good: usize,
    stop: Option<Stop>,
}

/// A violation that no later event can repair, so the run may stop.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stop {
    /// The index of the first event with which the history was not strict-serializable.
    pub event: usize,
    /// The violation.
    pub anomaly: Anomaly,
}

/// The parameter that sets how often [`Online`] rechecks the history.
pub const EVERY: usize = 16;

impl<M> Default for Online<M> {
    fn default() -> Self {
        Self { history: History::new(), completed: 0, judged: 0, good: 0, stop: None }
    }
}

impl<M: Transactional> Online<M> {
    /// Adds the next event, and returns the violation once one is known.
    pub fn feed(&mut self, event: Event<Vec<M>, Vec<M>>) -> Option<&Stop> {
        let completes = matches!(event.what, What::Ok(_) | What::Fail(_));
        self.history.events.push(event);
        self.completed += usize::from(completes);
        if self.stop.is_none() && completes && self.completed > self.judged + self.judged / EVERY {
            self.judge();
        }
        self.stop.as_ref()
    }

    /// Returns the verdict of checking the whole history, and the first violation, if any.
    pub fn finish(mut self) -> (Verdict, Option<Stop>) {
        let verdict = M::analyse(&self.history).check(Level::STRICT_SERIALIZABLE);
        if self.stop.is_none() && verdict.is_violated() {
            self.judge();
        }
        (verdict, self.stop)
    }

    fn judge(&mut self) {
        self.judged = self.completed;
        if self.violation().is_none() {
            self.good = self.history.events.len();
            return;
        }
        // The first `good` events have no violation, and the first `bad` events have one.
        let mut bad = self.history.events.len();
        while self.good + 1 < bad {
            let middle = self.good.midpoint(bad);
            let rest = self.history.events.split_off(middle);
            if self.violation().is_some() {
                bad = middle;
            } else {
                self.good = middle;
            }
            self.history.events.extend(rest);
        }
        let rest = self.history.events.split_off(bad);
        let anomaly = self.violation();
        self.history.events.extend(rest);
        self.stop = anomaly.map(|anomaly| Stop { event: bad - 1, anomaly });
    }

    fn violation(&self) -> Option<Anomaly> {
        match M::analyse(&self.history).check(Level::STRICT_SERIALIZABLE) {
            Verdict::Violated(anomaly) => Some(anomaly),
            Verdict::Holds | Verdict::Unknown(_) => None,
        }
    }
}
