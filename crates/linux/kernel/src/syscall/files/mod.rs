//! System calls on files and directories.
//!
//! Checks come in the same order as in Linux, so a call with two mistakes gives the same error.

mod aio;
mod control;
mod copy;
mod data;
mod extent;
#[cfg(target_arch = "x86_64")]
pub(super) mod legacy;
mod maps;
mod names;
mod open;
mod status;
mod sync;
mod watch;

pub(super) use aio::*;
pub(super) use control::*;
pub(super) use copy::*;
pub(super) use data::*;
pub(super) use extent::*;
pub(super) use maps::*;
pub(super) use names::*;
pub(super) use open::*;
pub(super) use status::*;
pub(super) use sync::*;
pub(super) use watch::*;

use super::Call;
use crate::descriptor::{Kind, OpenFile};
use crate::errno::{Errno, Stop, SysResult, fail};
use crate::fs::{Handle, Look, Parent};
use crate::id::{FileId, Ino};
use crate::memory::Addr;

/// A copy of the state of an open inode.
#[derive(Clone, Copy)]
struct Opened {
    id: FileId,
    inode: Ino,
    offset: u64,
    flags: i32,
}

impl Opened {
    fn has(&self, flags: i32) -> bool {
        self.flags & flags != 0
    }

    /// Returns the same file without `O_SYNC` and `O_DSYNC`.
    fn unsynced(self) -> Self {
        Self { flags: self.flags & !libc::O_SYNC, ..self }
    }

    fn is_readable(&self) -> bool {
        matches!(self.flags & libc::O_ACCMODE, libc::O_RDONLY | libc::O_RDWR)
    }

    fn is_writable(&self) -> bool {
        matches!(self.flags & libc::O_ACCMODE, libc::O_WRONLY | libc::O_RDWR)
    }
}

impl Call<'_> {
    /// Returns the state of an open inode. Fails with `EBADF` if it was opened with `O_PATH`, and
    /// with the error number `otherwise` if the file is of another kind, such as a socket.
    fn opened(&mut self, id: FileId, otherwise: i32) -> SysResult<Opened> {
        let OpenFile { flags, kind, .. } = self.kernel.descriptors.file(id)?;
        match *kind {
            _ if *flags & libc::O_PATH != 0 => fail(libc::EBADF),
            Kind::Inode(Handle { inode, offset, .. }) => {
                Ok(Opened { id, inode, offset, flags: *flags })
            }
            _ => fail(otherwise),
        }
    }

    /// Like [`Self::opened`], for a descriptor.
    fn opened_fd(&mut self, fd: i32, otherwise: i32) -> SysResult<Opened> {
        let id = self.kernel.descriptors.resolve(fd)?;
        self.opened(id, otherwise)
    }

    fn handle(&mut self, id: FileId) -> Result<&mut Handle, Errno> {
        match &mut self.kernel.descriptors.file(id)?.kind {
            Kind::Inode(handle) => Ok(handle),
            _ => fail(libc::ENOTDIR),
        }
    }

    /// Returns the inode at which a path of an `*at` call begins.
    fn start(&mut self, directory: i32, path: &[u8]) -> SysResult<Ino> {
        if directory == libc::AT_FDCWD || path.starts_with(b"/") {
            return self.kernel.origin(self.here, path);
        }
        let id = self.kernel.descriptors.resolve(directory)?;
        Ok(self.handle(id)?.inode)
    }

    /// Reads a path, which must not be empty.
    fn path(&self, path: Addr) -> SysResult<Vec<u8>> {
        let path = self.memory.string(path)?;
        if path.is_empty() { fail(libc::ENOENT) } else { Ok(path) }
    }

    /// Resolves all but the last component of a path.
    fn parent_at(&mut self, directory: i32, path: Addr) -> SysResult<Parent> {
        let path = self.path(path)?;
        let start = self.start(directory, &path)?;
        self.kernel.find_parent(self.here, start, &path)
    }

    /// Resolves a path, subject to `AT_SYMLINK_NOFOLLOW` and `AT_EMPTY_PATH`.
    pub(super) fn inode_at(&mut self, directory: i32, path: Addr, flags: i32) -> SysResult<Ino> {
        if self.names_descriptor(path, flags)? {
            return self.start(directory, b"");
        }
        let path = self.path(path)?;
        let start = self.start(directory, &path)?;
        self.kernel.find(self.here, start, &path, flags & libc::AT_SYMLINK_NOFOLLOW == 0)
    }

    /// Like [`inode_at`](Self::inode_at), for a call that only asks about the file.
    fn look_at(&mut self, directory: i32, path: Addr, flags: i32) -> SysResult<Ino> {
        if self.names_descriptor(path, flags)? {
            return self.start(directory, b"");
        }
        let path = self.path(path)?;
        let start = self.start(directory, &path)?;
        let found =
            self.kernel.find(self.here, start, &path, flags & libc::AT_SYMLINK_NOFOLLOW == 0);
        let inode = found.as_ref().ok().copied();
        self.kernel.fs.note_look(self.here, start, &path, inode, Look::Status);
        found
    }

    /// Returns whether an `*at` call targets its descriptor itself, by `AT_EMPTY_PATH`.
    fn names_descriptor(&self, path: Addr, flags: i32) -> SysResult<bool> {
        Ok(flags & libc::AT_EMPTY_PATH != 0 && self.memory.get::<u8>(path)? == 0)
    }
}

/// Runs a handler that may block. The inode stays open for it, even if the descriptor is closed.
fn with_opened(
    call: &mut Call<'_>,
    fd: i32,
    otherwise: i32,
    handler: impl FnOnce(&mut Call<'_>, Opened) -> SysResult,
) -> SysResult {
    super::io::with_file(call, fd, |call, file| {
        let opened = call.opened(file, otherwise)?;
        handler(call, opened)
    })
}

/// Fails with `EINVAL` if `flags` has a bit that Linux does not know for the call.
fn check_flags(flags: i32, known: i32) -> SysResult<()> {
    if flags & !known == 0 { Ok(()) } else { fail(libc::EINVAL) }
}

/// Converts an offset or a length. Fails with `EINVAL` if it is negative.
fn unsigned(value: i64) -> Result<u64, Stop> {
    u64::try_from(value).or(fail(libc::EINVAL))
}
