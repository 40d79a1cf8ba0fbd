//! A node's own clocks.

use std::future::Future;
use std::time::Duration;

/// A node's monotonic clock and wall clock, with a way to sleep.
pub trait Clock {
    /// Reads the monotonic clock. It runs at its own rate and continues through crashes and pauses
    /// of the node. Its starting point is arbitrary.
    fn now(&self) -> Duration;

    /// Reads the wall clock, as the time since the Unix epoch. It may be skewed, drift, and jump in
    /// either direction.
    fn wall(&self) -> Duration;

    /// Waits until the monotonic clock shows at least `at`. Cancel-safe.
    fn sleep_until(&self, at: Duration) -> impl Future<Output = ()>;
}
