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
///
/// Create it with [`key_value`](Self::key_value) or [`log`](Self::log). The other methods say what
/// the store promises, and how large its workloads are.
///
/// # Examples
///
/// `MyStore` implements [`KeyValue`], as the page of the module `tribunal::store` shows.
///
/// ```no_run
/// # use std::path::Path;
/// # use store::{Batch, KeyValue, Result};
/// # struct MyStore;
/// # impl KeyValue for MyStore {
/// #     fn open(_: &Path) -> Result<Self> { Ok(Self) }
/// #     fn apply(&mut self, _: &Batch) -> Result { Ok(()) }
/// #     fn sync(&mut self) -> Result { Ok(()) }
/// #     fn read(&mut self, _: &[u8]) -> Result<Option<Vec<u8>>> { Ok(None) }
/// # }
/// # mod tribunal { pub use store; }
/// use tribunal::store::Sweep;
///
/// # /*
/// #[tribunal::test]
/// # */
/// fn survives_crashes() -> Sweep {
///     Sweep::key_value::<MyStore>().workloads(10).batches(20)
/// }
/// ```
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
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use std::path::Path;
    /// # use store::{Batch, KeyValue, Result};
    /// # struct MyStore;
    /// # impl KeyValue for MyStore {
    /// #     fn open(_: &Path) -> Result<Self> { Ok(Self) }
    /// #     fn apply(&mut self, _: &Batch) -> Result { Ok(()) }
    /// #     fn sync(&mut self) -> Result { Ok(()) }
    /// #     fn read(&mut self, _: &[u8]) -> Result<Option<Vec<u8>>> { Ok(None) }
    /// # }
    /// # use store::Sweep;
    /// let sweep = Sweep::key_value::<MyStore>();
    /// ```
    pub fn key_value<S: KeyValue>() -> Self {
        Self::new(|directory| Ok(Box::new(Keyed(S::open(directory)?))), false)
    }

    /// Creates a sweep of a log.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # use std::path::Path;
    /// # use store::{Log, Result, Sweep};
    /// # struct MyLog;
    /// # impl Log for MyLog {
    /// #     fn open(_: &Path) -> Result<Self> { Ok(Self) }
    /// #     fn append(&mut self, _: &[Vec<u8>]) -> Result { Ok(()) }
    /// #     fn sync(&mut self) -> Result { Ok(()) }
    /// #     fn read(&mut self) -> Result<Vec<Vec<u8>>> { Ok(Vec::new()) }
    /// # }
    /// let sweep = Sweep::log::<MyLog>();
    /// ```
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
    ///
    /// # Examples
    ///
    /// A longer search, as for a nightly test:
    ///
    /// ```no_run
    /// # fn test(sweep: store::Sweep) -> store::Sweep {
    /// sweep.workloads(10).batches(20)
    /// # }
    /// ```
    #[track_caller]
    pub fn batches(self, batches: u32) -> Self {
        assert!((1..=500).contains(&batches), "batches: expected 1 to 500");
        Self { batches, ..self }
    }

    /// Sets the maximum number of keys or entries in a batch. The default is 3. Use 1 for a store
    /// without atomic batches.
    ///
    /// # Panics
    /// If it is not from 1 to 6.
    ///
    /// # Examples
    ///
    /// For a store in which only single writes are atomic:
    ///
    /// ```no_run
    /// # fn test(sweep: store::Sweep) -> store::Sweep {
    /// sweep.max_batch(1)
    /// # }
    /// ```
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

    /// Sets the maximum number of bytes that a long workload writes to make the store rotate,
    /// compact and reuse its files. The default is 4 MiB, and 0 omits that workload. The workload
    /// has at most 900 batches, so a high limit needs a large [`max_value`](Self::max_value) too.
    ///
    /// # Examples
    ///
    /// For a store that first compacts its files at 32 MiB:
    ///
    /// ```no_run
    /// # fn test(sweep: store::Sweep) -> store::Sweep {
    /// sweep.growth(64 << 20).max_value(1 << 20)
    /// # }
    /// ```
    pub fn growth(self, bytes: u64) -> Self {
        Self { growth: bytes, ..self }
    }

    /// Sets whether the store promises that synced batches survive. The default is `true`.
    ///
    /// With `false`, it may lose any number of its latest batches whenever it is reopened. It must
    /// still open, and hold a state that it once had.
    ///
    /// # Examples
    ///
    /// For a cache, which may lose writes but must still open:
    ///
    /// ```no_run
    /// # fn test(sweep: store::Sweep) -> store::Sweep {
    /// sweep.durable(false)
    /// # }
    /// ```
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
    ///
    /// # Examples
    ///
    /// A known failure should not hide the others:
    ///
    /// ```no_run
    /// # fn test(sweep: store::Sweep) -> store::Sweep {
    /// sweep.ignore("cannot create")
    /// # }
    /// ```
    #[doc(alias = "except")]
    pub fn ignore(mut self, text: &str) -> Self {
        self.ignored.push(text.to_owned());
        self
    }

    /// Makes the test pass only if it finds a failure whose signature contains `text`.
    ///
    /// # Examples
    ///
    /// To check that the test can fail, run it on the store with its syncs turned off:
    ///
    /// ```no_run
    /// # fn test(sweep: store::Sweep) -> store::Sweep {
    /// sweep.expect_failure("lost write")
    /// # }
    /// ```
    pub fn expect_failure(self, text: &str) -> Self {
        Self { expected: Some(text.to_owned()), ..self }
    }

    /// Limits the real time of one process of the store. The default is 20 seconds.
    pub fn deadline(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }
}
