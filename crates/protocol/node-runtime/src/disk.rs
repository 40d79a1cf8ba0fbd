//! The storage interface below the write-ahead log: a few named files.

use std::future::Future;
use std::io;

/// A node's data directory. The log uses no other storage API, so a simulated disk that follows
/// this contract tests the whole log, including torn writes, failed syncs and full disks.
///
/// After a power loss, any data written to a file since its last [`sync`](Disk::sync) may be
/// missing, zeroed or garbage, and any directory entry changed since the last
/// [`sync_names`](Disk::sync_names) may be reverted. A crash of the process alone loses nothing.
///
/// Any error crashes the node; operations are never retried. [`io::ErrorKind::StorageFull`]
/// indicates a full disk.
pub trait Disk {
    /// Returns a file's name for error messages: its path, if it has one.
    fn place(&self, name: &str) -> String;

    /// Reads a whole file. Returns `None` if it does not exist.
    fn read(&mut self, name: &str) -> impl Future<Output = io::Result<Option<Vec<u8>>>>;

    /// Creates an empty file. An existing file of that name is unlinked, and its storage is not
    /// reused.
    fn create(&mut self, name: &str) -> impl Future<Output = io::Result<()>>;

    /// Appends to a file that this incarnation created. The bytes survive a process crash once the
    /// call returns, and a power loss after the next sync.
    fn append(&mut self, name: &str, bytes: &[u8]) -> impl Future<Output = io::Result<()>>;

    /// Makes all data appended to a file durable. After an error, the file's durable contents are
    /// unknown, even if a later sync succeeds.
    fn sync(&mut self, name: &str) -> impl Future<Output = io::Result<()>>;

    /// Atomically renames a file, replacing any file named `to`.
    fn rename(&mut self, from: &str, to: &str) -> impl Future<Output = io::Result<()>>;

    /// Makes all directory entries durable.
    fn sync_names(&mut self) -> impl Future<Output = io::Result<()>>;
}
