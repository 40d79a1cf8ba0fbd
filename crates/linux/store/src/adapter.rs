//! The traits through which a sweep uses a store.

use std::path::Path;

/// The result of a store's operation. `?` converts any error.
pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Distinct keys with their new values. `None` deletes a key.
pub type Batch = [(Vec<u8>, Option<Vec<u8>>)];

/// A key-value store under test.
///
/// Whenever it is opened, it must hold the result of some prefix of the batches, including all that
/// were applied before a successful [`sync`](Self::sync). A batch whose `apply` failed may or may
/// not be among them.
pub trait KeyValue: Sized + 'static {
    /// Opens the store in `directory`, or creates it if the directory is empty. All of its files
    /// must be below that directory.
    ///
    /// # Errors
    /// An error is a finding, unless the sweep has injected an I/O error into this process. The
    /// same goes for the other methods.
    fn open(directory: &Path) -> Result<Self>;

    /// Applies a batch atomically. It need not be durable yet.
    ///
    /// # Errors
    /// If the batch may not have been applied.
    fn apply(&mut self, batch: &Batch) -> Result;

    /// Makes all earlier batches durable. If `apply` already does, return `Ok(())`.
    ///
    /// # Errors
    /// If they may not be durable.
    fn sync(&mut self) -> Result;

    /// Returns the value of a key.
    ///
    /// # Errors
    /// If the store cannot be read.
    fn read(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>>;

    /// Shuts the store down cleanly. By default, it is dropped.
    ///
    /// # Errors
    /// If the shutdown fails.
    fn close(self) -> Result {
        Ok(())
    }
}

/// An append-only log under test.
///
/// Whenever it is opened, it must hold the entries of some prefix of the batches, including all
/// that were appended before a successful [`sync`](Self::sync). A batch whose `append` failed may
/// or may not be among them.
pub trait Log: Sized + 'static {
    /// Opens the log in `directory`, or creates it if the directory is empty. All of its files must
    /// be below that directory.
    ///
    /// # Errors
    /// An error is a finding, unless the sweep has injected an I/O error into this process. The
    /// same goes for the other methods.
    fn open(directory: &Path) -> Result<Self>;

    /// Appends entries atomically. If only single entries are atomic, set
    /// [`max_batch`](crate::Sweep::max_batch) to 1.
    ///
    /// # Errors
    /// If the entries may not have been appended.
    fn append(&mut self, entries: &[Vec<u8>]) -> Result;

    /// Makes all earlier entries durable. If `append` already does, return `Ok(())`.
    ///
    /// # Errors
    /// If they may not be durable.
    fn sync(&mut self) -> Result;

    /// Returns all entries, oldest first.
    ///
    /// # Errors
    /// If the log cannot be read.
    fn read(&mut self) -> Result<Vec<Vec<u8>>>;

    /// Shuts the log down cleanly. By default, it is dropped.
    ///
    /// # Errors
    /// If the shutdown fails.
    fn close(self) -> Result {
        Ok(())
    }
}

/// The number of keys that workloads use. Each is one byte, from `a`.
pub(crate) const KEYS: u8 = 6;

/// A value, with the number of its key. A log ignores that number, and reads it as `None`.
pub(crate) type Stored = (Option<u8>, Vec<u8>);

/// An open store of either kind.
pub(crate) trait Subject {
    /// Writes values for the keys with these numbers.
    fn write(&mut self, values: Vec<(u8, Option<Vec<u8>>)>) -> Result;
    fn sync(&mut self) -> Result;
    fn read_all(&mut self) -> Result<Vec<Stored>>;
    fn close(self: Box<Self>) -> Result;
}

/// Opens a store of either kind.
pub(crate) type Open = fn(&Path) -> Result<Box<dyn Subject>>;

pub(crate) struct Keyed<S>(pub(crate) S);

impl<S: KeyValue> Subject for Keyed<S> {
    fn write(&mut self, values: Vec<(u8, Option<Vec<u8>>)>) -> Result {
        let batch = values.into_iter().map(|(key, value)| (vec![b'a' + key], value));
        self.0.apply(&batch.collect::<Vec<_>>())
    }

    fn sync(&mut self) -> Result {
        self.0.sync()
    }

    fn read_all(&mut self) -> Result<Vec<Stored>> {
        let mut all = Vec::new();
        for key in 0..KEYS {
            all.extend(self.0.read(&[b'a' + key])?.map(|value| (Some(key), value)));
        }
        Ok(all)
    }

    fn close(self: Box<Self>) -> Result {
        self.0.close()
    }
}

pub(crate) struct Logged<L>(pub(crate) L);

impl<L: Log> Subject for Logged<L> {
    fn write(&mut self, values: Vec<(u8, Option<Vec<u8>>)>) -> Result {
        self.0.append(&values.into_iter().filter_map(|(_, value)| value).collect::<Vec<_>>())
    }

    fn sync(&mut self) -> Result {
        self.0.sync()
    }

    fn read_all(&mut self) -> Result<Vec<Stored>> {
        Ok(self.0.read()?.into_iter().map(|entry| (None, entry)).collect())
    }

    fn close(self: Box<Self>) -> Result {
        self.0.close()
    }
}
