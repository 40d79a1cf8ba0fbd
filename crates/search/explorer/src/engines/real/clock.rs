//! The machine's clocks, measured from the start of a run. All processes of a run share them.

use node_runtime::{Clock, SystemClock};
use std::time::Duration;

/// A clock with the machine's wall time, and with monotonic time measured from the start of the
/// run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RunClock {
    start: Duration,
}

impl RunClock {
    /// Creates a clock that starts now.
    pub(crate) fn begin() -> Self {
        Self { start: SystemClock.now() }
    }

    /// Creates a clock that started at this monotonic time, in nanoseconds.
    pub(crate) fn since(start: u64) -> Self {
        Self { start: Duration::from_nanos(start) }
    }

    /// Returns its start on the machine's monotonic clock.
    pub(crate) fn start(&self) -> Duration {
        self.start
    }
}

impl Clock for RunClock {
    fn now(&self) -> Duration {
        SystemClock.now().saturating_sub(self.start)
    }

    fn wall(&self) -> Duration {
        SystemClock.wall()
    }

    async fn sleep_until(&self, at: Duration) {
        SystemClock.sleep_until(self.start.saturating_add(at)).await;
    }
}
