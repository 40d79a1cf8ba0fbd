//! Keeps the tables of binaries in memory that the processes of all cases share.
//!
//! A [table](super::table) lists where a binary can have breakpoints. Scanning a binary for it
//! takes longer than most cases, so only the first case that needs a table makes it. The scan's
//! allocations would give that case other heap addresses than later ones, so a forked helper scans.

use crate::os::raw;
use crate::os::spins::hash_bytes;
use node::mix;
use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::OnceLock;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicU64, AtomicUsize};

/// A table has 32 bytes for each function. Pages that are not used cost nothing.
const CAPACITY: usize = 256 << 20;
const MAX_TABLES: usize = 1024;

/// The start of the shared memory. The tables follow it.
#[repr(C)]
struct Index {
    used_entries: AtomicUsize,
    used_bytes: AtomicUsize,
    entries: [Entry; MAX_TABLES],
}

#[repr(C)]
struct Entry {
    /// The hash that identifies the binary, or 0 until its table is complete. After that, nothing
    /// writes to the table.
    key: AtomicU64,
    offset: AtomicUsize,
    len: AtomicUsize,
}

/// The address of the shared memory, unless the host has refused it.
static SHARED: OnceLock<Option<usize>> = OnceLock::new();

/// Maps the memory, which later forks then share.
pub(crate) fn prepare() {
    SHARED.get_or_init(|| {
        let access = (libc::PROT_READ | libc::PROT_WRITE) as usize;
        let flags = (libc::MAP_SHARED | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE) as usize;
        let arguments = [0, size_of::<Index>() + CAPACITY, access, flags, usize::MAX, 0];
        // SAFETY: without `MAP_FIXED`, the call affects no existing memory.
        usize::try_from(unsafe { raw::syscall(libc::SYS_mmap, arguments) }).ok()
    });
}

/// Returns where the memory is mapped.
pub(in crate::os) fn address() -> Option<usize> {
    *SHARED.get()?
}

/// Returns the table of `file`, whose contents are `bytes`. If it is not cached, `make` builds it
/// in a forked helper. Returns `None` if that fails, or if the cache is full. The calling thread's
/// system calls must be real.
pub(super) fn get_or_make(
    file: &File,
    bytes: &[u8],
    make: impl FnOnce() -> Vec<u8>,
) -> Option<&'static [u8]> {
    let shared = Shared(address()?);
    let key = key(file, bytes)?;
    if shared.find(key).is_none() {
        in_helper(|| shared.add(key, &make()));
    }
    shared.find(key)
}

/// Identifies a file. A file without a name exists only in memory, and has a new inode in each
/// case, so it is identified by its bytes.
fn key(file: &File, bytes: &[u8]) -> Option<u64> {
    let status = file.metadata().ok()?;
    let identity = [status.dev(), status.ino(), status.ctime() as u64, status.ctime_nsec() as u64];
    let hash = match status.nlink() {
        0 => hash_bytes(status.len(), bytes),
        _ => identity.into_iter().fold(status.len(), mix),
    };
    // The key 0 marks an entry that is not complete.
    Some(hash | 1)
}

/// Runs `work` in a fork, and waits for that. The C library's `fork` would run the handlers of the
/// code under test, which then reseed its random numbers.
fn in_helper(work: impl FnOnce()) {
    // SAFETY: the child has a copy of this memory, and only this thread. This thread is not in
    // `malloc`, and no thread outside the simulation shares its arena.
    match unsafe { raw::syscall(libc::SYS_clone, [0; 6]) } {
        0 => {
            // After a failure here or in `clone`, the table is missing, which the caller notices.
            _ = catch_unwind(AssertUnwindSafe(work));
            // SAFETY: the call takes no pointers.
            unsafe { raw::syscall(libc::SYS_exit_group, [0; 6]) };
        }
        child @ 1.. => {
            let arguments = [child as usize, 0, libc::__WALL as usize, 0, 0, 0];
            // SAFETY: both pointers are null.
            while unsafe { raw::syscall(libc::SYS_wait4, arguments) } == -(libc::EINTR as isize) {}
        }
        _ => {}
    }
}

/// The address of the shared memory.
#[derive(Clone, Copy)]
struct Shared(usize);

impl Shared {
    fn index(self) -> &'static Index {
        // SAFETY: the map is never removed, starts at a page and has room for the index. That
        // consists of atomics, for which zeros are valid.
        unsafe { &*std::ptr::with_exposed_provenance(self.0) }
    }

    fn table(self, offset: usize) -> *mut u8 {
        std::ptr::with_exposed_provenance_mut(self.0 + size_of::<Index>() + offset)
    }

    fn find(self, key: u64) -> Option<&'static [u8]> {
        let entry = self.index().entries.iter().find(|entry| entry.key.load(Acquire) == key)?;
        let start = self.table(entry.offset.load(Relaxed));
        // SAFETY: `add` has put this range within the map, and has finished with it.
        Some(unsafe { std::slice::from_raw_parts(start, entry.len.load(Relaxed)) })
    }

    /// Stores a table, unless the cache is full. Its binary then gets no breakpoints.
    fn add(self, key: u64, table: &[u8]) {
        let Index { used_entries, used_bytes, entries } = self.index();
        let offset = used_bytes.fetch_add(table.len(), Relaxed);
        let Some(entry) = entries.get(used_entries.fetch_add(1, Relaxed)) else { return };
        if offset + table.len() > CAPACITY {
            return;
        }

        // SAFETY: the range is within the map, and the addition above has given it to no one else.
        unsafe { std::ptr::copy_nonoverlapping(table.as_ptr(), self.table(offset), table.len()) };
        entry.offset.store(offset, Relaxed);
        entry.len.store(table.len(), Relaxed);
        entry.key.store(key, Release);
    }
}
