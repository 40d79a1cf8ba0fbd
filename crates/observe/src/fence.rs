//! The resource that a lock guards: a total outside the server, which can check fences.

use crate::{Failure, Value, json};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;

/// How long a lock is held at most without a sign of life. A client that stalls does so for longer.
pub const LEASE: Duration = Duration::from_secs(2);

/// How long most work takes that is done under a lock.
const WORK: Duration = Duration::from_millis(5);
/// And how long one in eight takes.
const LONG_WORK: Duration = Duration::from_millis(250);

/// A total that only the holder of a lock should change: it is read, and written after a while.
#[derive(Debug, Default)]
pub struct Guarded {
    total: Cell<i64>,
    /// How often it was read.
    reads: Cell<u64>,
    /// The greatest fence that it has seen, if it looks at them.
    fence: Option<Cell<u64>>,
    /// How long some work takes, if not [`LONG_WORK`].
    work: Option<Duration>,
}

impl Guarded {
    /// A total that refuses whoever comes with a smaller fence than somebody before.
    pub fn fenced() -> Self {
        Self { fence: Some(Cell::new(0)), ..Self::default() }
    }

    /// A total that takes anybody, and some of them so long.
    pub fn taking(work: Duration) -> Self {
        Self { work: Some(work), ..Self::default() }
    }

    /// Reads the total, works, and writes it; answers with what it was. Each access shows the
    /// fence that came with the lock.
    ///
    /// # Errors
    /// When the fence is an old one: then nothing is written.
    pub async fn add(&self, amount: i64, fence: u64) -> Result<Value, Failure> {
        self.admit(fence)?;
        let total = self.total.get();
        self.reads.set(self.reads.get() + 1);
        let long = self.work.unwrap_or(LONG_WORK);
        sleep(if self.reads.get().is_multiple_of(8) { long } else { WORK }).await;
        self.admit(fence)?;
        self.total.set(total + amount);
        Ok(json!(total))
    }

    fn admit(&self, fence: u64) -> Result<(), Failure> {
        let Some(greatest) = &self.fence else { return Ok(()) };
        if fence < greatest.get() {
            let greatest = greatest.get();
            return Err(Failure::Fail(format!("fence {fence}, and {greatest} has been here")));
        }
        greatest.set(fence);
        Ok(())
    }
}
