//! The shrinker's time limit and progress.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The shrinker's time limit, and counters through which another thread can watch its progress.
#[derive(Debug)]
pub struct Effort {
    /// The wall-clock time after which the shrinker returns its best case so far.
    pub time: Duration,
    /// The number of candidates run so far.
    pub runs: AtomicU64,
    /// The number of calls in the smallest case so far.
    pub calls: AtomicU64,
    /// The number of faults in the smallest case so far.
    pub faults: AtomicU64,
    /// Set this to make the shrinker return its best case so far.
    pub stop: AtomicBool,
}

impl Default for Effort {
    /// Returns a limit of one minute. Most cases finish shrinking sooner.
    fn default() -> Self {
        Self {
            time: Duration::from_secs(60),
            runs: AtomicU64::new(0),
            calls: AtomicU64::new(0),
            faults: AtomicU64::new(0),
            stop: AtomicBool::new(false),
        }
    }
}

/// An [`Effort`] with its deadline.
#[derive(Clone, Copy)]
pub(crate) struct Deadline<'a> {
    effort: &'a Effort,
    end: Option<Instant>,
}

impl<'a> Deadline<'a> {
    #[expect(clippy::disallowed_methods, reason = "the time limit")]
    pub(crate) fn new(effort: &'a Effort) -> Self {
        Self { effort, end: Instant::now().checked_add(effort.time) }
    }

    /// Removes the time limit.
    pub(super) fn lifted(self) -> Self {
        Self { end: None, ..self }
    }

    /// Returns whether the time is up, or a stop was requested.
    #[expect(clippy::disallowed_methods, reason = "the time limit")]
    pub(crate) fn is_over(&self) -> bool {
        self.effort.stop.load(Ordering::Relaxed)
            || self.end.is_some_and(|end| Instant::now() >= end)
    }

    pub(super) fn count_run(&self) {
        self.effort.runs.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn report_best(&self, (calls, faults): (usize, usize)) {
        self.effort.calls.store(calls as u64, Ordering::Relaxed);
        self.effort.faults.store(faults as u64, Ordering::Relaxed);
    }
}
