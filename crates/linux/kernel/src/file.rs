//! Regular files. Their contents are in a host file, in simulated pages, or in mapped memory.
//!
//! A file of the host is read in place, and is *copied up* into pages before its first change, as
//! in an overlay file system. A file that is mapped also has a *mirror* in real memory.

use crate::disk::{PAGE, Pages, Write};
use crate::errno::{Errno, Stop, SysResult};
use crate::os::files::{self as host, MemoryFile};
use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

/// The seals that forbid new writes.
pub(crate) const WRITE_SEALS: i32 = libc::F_SEAL_WRITE | libc::F_SEAL_FUTURE_WRITE;

#[derive(Default)]
pub(crate) struct File {
    pub(crate) pages: Pages,
    /// The host file that has the contents, until the first change.
    host: Option<PathBuf>,
    /// While the file is mapped, the memory that its maps share.
    mirror: Option<Mirror>,
    /// The number of bytes that `fallocate` has reserved.
    pub(crate) reserved: u64,
    /// The number of syncs that have failed. Each open file description reports a failure once.
    pub(crate) failed_syncs: u32,
    /// The `F_SEAL_*` bits of a file from `memfd_create`. Other files have none.
    pub(crate) seals: Option<i32>,
}

/// A copy of a mapped file in real memory. Stores through the maps go to this copy, and are
/// transferred to the file's pages later.
struct Mirror {
    /// A handler that runs instead of any change to the memory. See [`File::pin_mirror`].
    on_change: Option<fn() -> !>,
    memory: MemoryFile,
    /// Whether a shared map has been writable.
    writable: bool,
}

impl File {
    /// Returns a file that reads through to the host.
    pub(crate) fn on_host(path: PathBuf, len: u64) -> Self {
        let mut file = Self { host: Some(path), ..Self::default() };
        file.pages.apply(&Write::Length(len));
        file
    }

    /// Returns the host's file that has the contents, unless they have been changed.
    pub(crate) fn host_path(&self) -> Option<&Path> {
        self.host.as_deref()
    }

    pub(crate) fn len(&self) -> u64 {
        self.pages.len()
    }

    /// Returns the number of bytes that the file occupies.
    pub(crate) fn allocated(&self) -> u64 {
        let stored = self.pages.stored().len() as u64 * PAGE;
        let reserved = if self.host.is_some() { self.len() } else { self.reserved };
        stored.max(reserved.next_multiple_of(PAGE))
    }

    /// Returns whether a range of bytes is within the file, and has blocks allocated throughout.
    pub(crate) fn has_blocks(&self, bytes: Range<u64>) -> bool {
        if bytes.end > self.len() {
            return false;
        }
        // A range that `fallocate` has reserved has blocks, even if it reads as a hole.
        let first_unreserved = bytes.start.max(self.reserved);
        let finds_hole = true;
        bytes.end <= first_unreserved || self.seek(first_unreserved, finds_hole) >= Some(bytes.end)
    }

    /// Returns at most `limit` bytes from `offset`.
    pub(crate) fn read(&self, offset: u64, limit: u64) -> Result<Vec<u8>, Errno> {
        let count = self.len().saturating_sub(offset).min(limit);
        match (&self.host, &self.mirror) {
            _ if count == 0 => Ok(Vec::new()),
            (Some(path), _) => {
                crate::os::note_progress();
                host::read(path, offset, count).map_err(errno)
            }
            (_, Some(Mirror { memory, writable: true, .. })) => Ok(memory.read(offset, count)),
            _ => Ok(self.pages.read(offset, count)),
        }
    }

    /// Finds the next data or hole, as `lseek` does. `offset` must be within the file.
    pub(crate) fn seek(&self, offset: u64, hole: bool) -> Option<u64> {
        // The holes of a host file or of a file with a writable shared map are unknown, so such a
        // file is treated as having none.
        let dense = self.host.is_some() || self.expects_stores();
        match (hole, dense) {
            (true, true) => Some(self.len()),
            (false, true) => Some(offset),
            (true, false) => Some(self.pages.next_hole(offset)),
            (false, false) => self.pages.next_data(offset),
        }
    }

    /// Copies the first `limit` bytes of a host file into pages, so that it can be changed.
    pub(crate) fn copy_up(&mut self, limit: u64) -> Result<(), Errno> {
        if self.host.is_some() {
            let bytes = self.read(0, limit)?;
            self.host = None;
            if !bytes.is_empty() {
                self.pages.apply(&Write::Data { offset: 0, bytes });
            }
        }
        Ok(())
    }

    /// Returns whether the file has any of these seals.
    pub(crate) fn is_sealed(&self, seals: i32) -> bool {
        self.seals.is_some_and(|own| own & seals != 0)
    }

    /// Fails with `EPERM` if a seal forbids a write.
    pub(crate) fn check_seals(&self, write: &Write) -> Result<(), Errno> {
        let (seals, len) = match write {
            Write::Data { offset, bytes } => {
                (WRITE_SEALS, self.len().max(offset + bytes.len() as u64))
            }
            Write::Hole(_) => (WRITE_SEALS, self.len()),
            Write::Length(len) => (0, *len),
        };

        let is_forbidden = self.is_sealed(seals)
            || len > self.len() && self.is_sealed(libc::F_SEAL_GROW)
            || len < self.len() && self.is_sealed(libc::F_SEAL_SHRINK);
        if is_forbidden { Err(Errno(libc::EPERM)) } else { Ok(()) }
    }

    /// Applies a write. A host file must have been copied up.
    pub(crate) fn apply(&mut self, write: &Write) {
        self.pages.apply(write);
        match write {
            Write::Data { .. } => {}
            Write::Length(len) => self.reserved = self.reserved.min(*len),
            Write::Hole(_) => self.reserved = 0,
        }
        self.announce_change();
        if let Some(Mirror { memory, .. }) = &self.mirror {
            match write {
                Write::Data { offset, bytes } => memory.write(*offset, bytes),
                Write::Length(len) => memory.set_len(*len),
                Write::Hole(range) => memory.punch_hole(range.clone()),
            }
        }
    }

    /// Replaces the contents, also in the maps that remain.
    pub(crate) fn replace(&mut self, pages: Pages) {
        self.pages = pages;
        self.reserved = self.reserved.min(self.len());
        self.announce_change();
        if let Some(mirror) = &self.mirror {
            fill(&mirror.memory, &self.pages);
        }
    }

    /// Returns a real file that can be mapped in place of this one. `may_write` says whether the
    /// map could ever change the file.
    pub(crate) fn backing(&mut self, may_write: bool) -> SysResult<OwnedFd> {
        if !may_write && let Some(path) = &self.host {
            return Ok(std::fs::File::open(path).map_err(errno)?.into());
        }
        self.copy_up(u64::MAX)?;
        let exhausted =
            |error| Stop::Unsupported(format!("a memory map that the host refuses: {error}"));
        let mirror = match &mut self.mirror {
            Some(mirror) => mirror,
            vacant => {
                let memory = MemoryFile::new().map_err(exhausted)?;
                fill(&memory, &self.pages);
                vacant.insert(Mirror { memory, writable: false, on_change: None })
            }
        };
        mirror.memory.share().map_err(exhausted)
    }

    /// Notes that a shared map has become writable.
    pub(crate) fn expect_stores(&mut self) {
        self.announce_change();
        if let Some(mirror) = &mut self.mirror {
            mirror.writable = true;
        }
    }

    /// Returns whether a shared map can change the file at any moment.
    pub(crate) fn expects_stores(&self) -> bool {
        self.mirror.as_ref().is_some_and(|mirror| mirror.writable)
    }

    /// Forbids changes to the file's mirror, if it has one. Any later attempt to change the mirror,
    /// or to make it writable, calls `handler`, which does not return.
    pub(crate) fn pin_mirror(&mut self, handler: fn() -> !) {
        if let Some(mirror) = &mut self.mirror {
            mirror.on_change = Some(handler);
        }
    }

    fn announce_change(&self) {
        if let Some(handler) = self.mirror.as_ref().and_then(|mirror| mirror.on_change) {
            handler();
        }
    }

    /// Returns the pages that have been modified through maps, as writes.
    pub(crate) fn dirty_pages(&self) -> Vec<Write> {
        const CHUNK: u64 = 64 * PAGE;
        let Some(Mirror { memory, writable: true, .. }) = &self.mirror else { return Vec::new() };

        let mut writes = Vec::new();
        let mut position = 0;
        while let Some(start) = memory.next_data(position).filter(|start| *start < self.len()) {
            let count = CHUNK.min(self.len() - start);
            let new = memory.read(start, count);
            let old = self.pages.read(start, count);
            let pages = new.chunks(PAGE as usize).zip(old.chunks(PAGE as usize));
            for (index, (new, old)) in (0..).zip(pages) {
                if new != old {
                    writes.push(Write::Data { offset: start + index * PAGE, bytes: new.to_vec() });
                }
            }
            position = start + count;
        }
        writes
    }

    /// Returns the memory that the file's maps share.
    pub(crate) fn mirror(&self) -> Option<&MemoryFile> {
        self.mirror.as_ref().map(|mirror| &mirror.memory)
    }

    /// Detaches the file from its maps.
    pub(crate) fn drop_mirror(&mut self) {
        self.mirror = None;
    }
}

/// Replaces the contents of a mirror.
fn fill(memory: &MemoryFile, pages: &Pages) {
    memory.set_len(0);
    memory.set_len(pages.len());
    for (offset, bytes) in pages.stored() {
        memory.write(offset, bytes);
    }
}

pub(crate) fn errno(error: io::Error) -> Errno {
    Errno(error.raw_os_error().unwrap_or(libc::EIO))
}
