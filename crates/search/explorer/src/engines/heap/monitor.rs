//! Measures how long short-lived work, such as a transaction in doubt, stays pending.

use crate::run::measure::Sample;
use crate::run::pending::Pending;
use std::collections::BTreeMap;
use std::time::Duration;

/// The polling interval, in virtual time. An item that starts and ends between two polls is missed.
const INTERVAL: Duration = Duration::from_millis(10);

/// Polls a run, and measures how long each item stays pending.
#[derive(Debug, Default)]
pub(super) struct Monitor {
    /// The time of the next poll.
    next: u64,
    /// When each item was first seen.
    pending: BTreeMap<Pending, u64>,
    samples: Vec<Sample>,
}

impl Monitor {
    pub(super) fn is_due(&self, now: u64) -> bool {
        now >= self.next
    }

    pub(super) fn poll(&mut self, now: u64, pending: Vec<Pending>) {
        self.next = now + INTERVAL.as_nanos() as u64;
        let since = |item: &Pending| self.pending.get(item).copied().unwrap_or(now);
        let pending = pending.into_iter().map(|item| (item, since(&item))).collect();
        for (old, since) in std::mem::replace(&mut self.pending, pending) {
            if !self.pending.contains_key(&old) {
                self.samples.push(Sample::time(old.metric, Duration::from_nanos(now - since)));
            }
        }
    }

    /// Returns the samples. Items that are still pending end at `now`.
    pub(super) fn end(mut self, now: u64) -> Vec<Sample> {
        self.poll(now, Vec::new());
        self.samples
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_item_lasts_until_the_first_poll_without_it() {
        let doubt = |tx: u64| Pending::new("in_doubt", tx);
        let lock = Pending::new("orphan_lock", 1u64);
        let mut monitor = Monitor::default();
        assert!(monitor.is_due(0));
        monitor.poll(0, vec![doubt(1)]);
        assert!(!monitor.is_due(9_999_999));
        assert!(monitor.is_due(10_000_000));
        monitor.poll(10_000_000, vec![doubt(1), doubt(2), lock]);
        monitor.poll(25_000_000, vec![doubt(2), doubt(2)]);
        let time = |metric, millis| Sample::time(metric, Duration::from_millis(millis));
        let samples = [time("in_doubt", 25), time("orphan_lock", 15), time("in_doubt", 30)];
        assert_eq!(monitor.end(40_000_000), samples);
    }
}
