//! The resource that a lock protects: a counter outside the server, which can check fencing tokens.

use crate::{Failure, Value, json};
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::sleep;

/// The longest time for which a lock is held without renewal. A stalled client stalls for longer.
pub const LEASE: Duration = Duration::from_secs(2);

/// The usual duration of a critical section.
const WORK: Duration = Duration::from_millis(5);
/// The duration of every eighth critical section.
const LONG_WORK: Duration = Duration::from_millis(250);

/// A counter that only the lock holder should change. An update reads it, waits, and writes it.
#[derive(Debug, Default)]
pub struct Guarded {
    total: AtomicI64,
    /// The number of reads so far.
    reads: AtomicU64,
    /// The highest fencing token seen, or `None` if tokens are not checked.
    fence: Option<AtomicU64>,
    /// The duration of a long critical section, if not [`LONG_WORK`].
    work: Option<Duration>,
}

impl Guarded {
    /// Creates a counter that rejects any fencing token lower than one it has already seen.
    pub fn fenced() -> Self {
        Self { fence: Some(AtomicU64::new(0)), ..Self::default() }
    }

    /// Creates a counter without fencing, on which every eighth update takes `work`.
    pub fn taking(work: Duration) -> Self {
        Self { work: Some(work), ..Self::default() }
    }

    /// Reads the counter, waits, writes it back with `amount` added, and returns the previous
    /// value. Both accesses present `fence`, the fencing token that came with the lock.
    ///
    /// # Errors
    /// Fails without writing if the fencing token is stale.
    pub async fn add(&self, amount: i64, fence: u64) -> Result<Value, Failure> {
        self.admit(fence)?;
        let total = self.total.load(Relaxed);
        let reads = self.reads.fetch_add(1, Relaxed) + 1;
        let long = self.work.unwrap_or(LONG_WORK);
        sleep(if reads.is_multiple_of(8) { long } else { WORK }).await;
        self.admit(fence)?;
        self.total.store(total + amount, Relaxed);
        Ok(json!(total))
    }

    fn admit(&self, fence: u64) -> Result<(), Failure> {
        let Some(greatest) = &self.fence else { return Ok(()) };
        let greatest = greatest.fetch_max(fence, Relaxed);
        if fence < greatest {
            return Err(Failure::Fail(format!("stale fencing token: {fence} < {greatest}")));
        }
        Ok(())
    }
}
