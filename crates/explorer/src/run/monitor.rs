//! Measures how long work stays pending that should end soon.

use super::measure::Sample;
use node::Map;
use rustc_hash::FxHasher;
use std::hash::{Hash, Hasher};
use std::time::Duration;

/// How often a monitor looks, in virtual time. What ends before its next look it never sees.
const INTERVAL: Duration = Duration::from_millis(10);

/// Something that should end soon: a transaction in doubt, a lock whose owner is gone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Pending {
    /// The metric that keeps how long it lasts, such as `in_doubt`.
    pub metric: &'static str,
    /// What tells it from others of this metric.
    id: u64,
}

impl Pending {
    /// A pending item of this metric, identified by `what`.
    pub fn new(metric: &'static str, what: impl Hash) -> Self {
        let mut id = FxHasher::default();
        what.hash(&mut id);
        Self { metric, id: id.finish() }
    }
}

/// Looks at a run again and again, and keeps how long each thing was pending.
#[derive(Debug, Default)]
pub(crate) struct Monitor {
    /// When it looks again.
    next: u64,
    /// Since when each is pending.
    pending: Map<Pending, u64>,
    samples: Vec<Sample>,
}

impl Monitor {
    pub(crate) fn is_due(&self, now: u64) -> bool {
        now >= self.next
    }

    pub(crate) fn look(&mut self, now: u64, pending: Vec<Pending>) {
        self.next = now + INTERVAL.as_nanos() as u64;
        let since = |it: &Pending| self.pending.get(it).copied().unwrap_or(now);
        let pending = pending.into_iter().map(|it| (it, since(&it))).collect();
        for (it, since) in std::mem::replace(&mut self.pending, pending) {
            if !self.pending.contains_key(&it) {
                self.samples.push(Sample::time(it.metric, Duration::from_nanos(now - since)));
            }
        }
    }

    /// What it has measured. The run ends for all that is still pending.
    pub(crate) fn end(mut self, now: u64) -> Vec<Sample> {
        self.look(now, Vec::new());
        self.samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_lasts_from_the_first_look_that_sees_it_to_the_first_that_does_not() {
        let doubt = |tx: u64| Pending::new("in_doubt", tx);
        let lock = Pending::new("orphan_lock", 1u64);
        let mut monitor = Monitor::default();
        assert!(monitor.is_due(0));
        monitor.look(0, vec![doubt(1)]);
        assert!(!monitor.is_due(9_999_999));
        assert!(monitor.is_due(10_000_000));
        monitor.look(10_000_000, vec![doubt(1), doubt(2), lock]);
        monitor.look(25_000_000, vec![doubt(2), doubt(2)]);
        let time = |metric, millis| Sample::time(metric, Duration::from_millis(millis));
        let samples = [time("in_doubt", 25), time("orphan_lock", 15), time("in_doubt", 30)];
        assert_eq!(monitor.end(40_000_000), samples);
    }
}
