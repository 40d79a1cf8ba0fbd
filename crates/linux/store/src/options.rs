//! The settings of a sweep.

use crate::adapter::{KEYS, KeyValue, Keyed, Log, Logged, Open};
use std::time::Duration;
use world::parts::DiskModel;

/// The size of the smallest value, which has room to name its batch.
pub(crate) const MIN_VALUE: u32 = 16;
/// The size of the largest value.
pub(crate) const MAX_VALUE: u32 = 16 << 20;

/// What a store promises.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contract {
    pub(crate) is_log: bool,
    /// Whether batches survive once they are synced.
    pub(crate) is_durable: bool,
}

/// A crash test of one store. Return it from a function with `#[tribunal::test]`.
#[derive(Clone, Debug)]
#[must_use = "a sweep runs only if its test returns it"]
pub struct Sweep {
    pub(crate) open: Open,
    pub(crate) contract: Contract,
    pub(crate) workloads: u32,
    pub(crate) batches: u32,
    pub(crate) max_batch: u8,
    pub(crate) max_value: u32,
    pub(crate) growth: u64,
    pub(crate) disk: DiskModel,
    pub(crate) io_errors: bool,
    pub(crate) ignored: Vec<String>,
    pub(crate) expected: Option<String>,
    pub(crate) deadline: Duration,
}

impl Sweep {
    /// Creates a sweep of a key-value store.
    pub fn key_value<S: KeyValue>() -> Self {
        Self::new(|directory| Ok(Box::new(Keyed(S::open(directory)?))), false)
    }

    /// Creates a sweep of a log.
    pub fn log<L: Log>() -> Self {
        Self::new(|directory| Ok(Box::new(Logged(L::open(directory)?))), true)
    }

    fn new(open: Open, is_log: bool) -> Self {
        Self {
            open,
            contract: Contract { is_log, is_durable: true },
            workloads: 2,
            batches: 6,
            max_batch: 3,
            max_value: 12_000,
            growth: 4 << 20,
            disk: DiskModel::Default,
            io_errors: true,
            ignored: Vec::new(),
            expected: None,
            deadline: Duration::from_secs(20),
        }
    }

    /// Sets the number of workloads. The default is 2.
    ///
    /// # Panics
    /// If it is 0.
    #[track_caller]
    pub fn workloads(self, workloads: u32) -> Self {
        assert!(workloads > 0, "workloads: expected at least 1");
        Self { workloads, ..self }
    }

    /// Sets the number of batches in a workload. The default is 6.
    ///
    /// # Panics
    /// If it is not from 1 to 500.
    #[track_caller]
    pub fn batches(self, batches: u32) -> Self {
        assert!((1..=500).contains(&batches), "batches: expected 1 to 500");
        Self { batches, ..self }
    }

    /// Sets the most keys or entries in a batch. The default is 3. Use 1 for a store without atomic
    /// batches.
    ///
    /// # Panics
    /// If it is not from 1 to 6.
    #[track_caller]
    pub fn max_batch(self, max_batch: u8) -> Self {
        assert!((1..=KEYS).contains(&max_batch), "max_batch: expected 1 to {KEYS}");
        Self { max_batch, ..self }
    }

    /// Sets the size of the largest value or entry, in bytes. The default is 12,000.
    ///
    /// # Panics
    /// If it is not from 16 bytes to 16 MiB.
    #[track_caller]
    pub fn max_value(self, max_value: u32) -> Self {
        let valid = MIN_VALUE..=MAX_VALUE;
        assert!(valid.contains(&max_value), "max_value: expected {MIN_VALUE} to {MAX_VALUE}");
        Self { max_value, ..self }
    }

    /// Sets the most bytes that a long workload writes to make the store rotate, compact and reuse
    /// its files. The default is 4 MiB, and 0 leaves that workload out. It has at most 900 batches,
    /// so a large value needs a large [`max_value`](Self::max_value) too.
    pub fn growth(self, bytes: u64) -> Self {
        Self { growth: bytes, ..self }
    }

    /// Sets whether the store promises that synced batches survive. The default is `true`.
    ///
    /// With `false`, it may lose any number of its latest batches whenever it is reopened. It must
    /// still open, and hold a state that it once had.
    pub fn durable(self, is_durable: bool) -> Self {
        Self { contract: Contract { is_durable, ..self.contract }, ..self }
    }

    /// Assumes only what POSIX guarantees. A power loss may then also reorder directory operations.
    ///
    /// The default disk loses what ext4, XFS or Btrfs was observed to lose. Of this method and the
    /// next three, the last call counts.
    pub fn posix(self) -> Self {
        Self { disk: DiskModel::Posix, ..self }
    }

    /// Assumes ext4: leaves out the disk states that only XFS or Btrfs showed.
    pub fn ext4(self) -> Self {
        Self { disk: DiskModel::Ext4, ..self }
    }

    /// Assumes XFS: leaves out the disk states that only ext4 or Btrfs showed.
    pub fn xfs(self) -> Self {
        Self { disk: DiskModel::Xfs, ..self }
    }

    /// Assumes Btrfs: leaves out the disk states that only ext4 or XFS showed.
    pub fn btrfs(self) -> Self {
        Self { disk: DiskModel::Btrfs, ..self }
    }

    /// Sets whether to inject `EIO`, `ENOSPC` and short reads and writes. The default is `true`.
    pub fn io_errors(self, io_errors: bool) -> Self {
        Self { io_errors, ..self }
    }

    /// Ignores the failures whose signature contains `text`, such as `"cannot create"`. The
    /// report still counts them. Call this once for each known failure.
    #[doc(alias = "except")]
    pub fn ignore(mut self, text: &str) -> Self {
        self.ignored.push(text.to_owned());
        self
    }

    /// The earlier name of [`Sweep::ignore`].
    #[doc(hidden)]
    pub fn set_aside(self, text: &str) -> Self {
        self.ignore(text)
    }

    /// Makes the test pass only if it finds a failure whose signature contains `text`.
    pub fn expect_failure(self, text: &str) -> Self {
        Self { expected: Some(text.to_owned()), ..self }
    }

    /// Returns the number of workloads, and whether the test expects no failure.
    #[doc(hidden)]
    pub fn plan(&self) -> (u32, bool) {
        (self.workloads, self.expected.is_none())
    }

    /// Limits the real time of one process of the store. The default is 20 seconds.
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }
}
