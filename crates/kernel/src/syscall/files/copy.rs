//! Copies from one descriptor to another.

use super::data::store;
use super::sync::change_file;
use super::{Call, Opened, unsigned};
use crate::errno::{Stop, SysResult, fail, unsupported};
use crate::id::FileId;
use crate::memory::Addr;
use crate::syscall::io::write_bytes;

/// One end of a copy between files.
struct End {
    opened: Opened,
    /// The address of the caller's offset. If it is null, the file's position is used.
    pointer: Addr,
}

impl End {
    /// Fails with `EINVAL` for anything but an inode. Callers then fall back to `read` and `write`.
    fn new(call: &mut Call<'_>, fd: i32, pointer: Addr) -> SysResult<Self> {
        match call.opened_fd(fd, libc::EINVAL) {
            Err(Stop::Native) => fail(libc::EINVAL),
            opened => Ok(Self { opened: opened?, pointer }),
        }
    }

    fn offset(&self, call: &Call<'_>) -> SysResult<u64> {
        call.memory.get_optional(self.pointer)?.map_or(Ok(self.opened.offset), unsigned)
    }

    fn seek(&self, call: &mut Call<'_>, offset: u64) -> SysResult<()> {
        match self.pointer.is_null() {
            true => call.handle(self.opened.id)?.offset = offset,
            false => call.memory.put(self.pointer, &offset)?,
        }
        Ok(())
    }
}

pub(crate) fn copy_file_range(
    call: &mut Call<'_>,
    from: i32,
    from_offset: Addr,
    to: i32,
    to_offset: Addr,
    len: usize,
    flags: u32,
) -> SysResult {
    let (from, to) = (End::new(call, from, from_offset)?, End::new(call, to, to_offset)?);
    if flags != 0 {
        return fail(libc::EINVAL);
    }
    for end in [&from, &to] {
        call.kernel.fs[end.opened.inode].file()?;
    }
    if !from.opened.is_readable() || !to.opened.is_writable() || to.opened.has(libc::O_APPEND) {
        return fail(libc::EBADF);
    }
    copy(call, &from, &to, len, false)
}

pub(crate) fn sendfile(call: &mut Call<'_>, to: i32, from: i32, at: Addr, len: usize) -> SysResult {
    let from = End::new(call, from, at)?;
    if !from.opened.is_readable() {
        return fail(libc::EBADF);
    }
    if let Ok(stream) = call.kernel.descriptors.resolve(to)
        && call.handle(stream).is_err()
    {
        return send(call, &from, stream, len);
    }
    let to = End::new(call, to, Addr::default())?;
    if !to.opened.is_writable() {
        return fail(libc::EBADF);
    }
    let regular = [&from, &to].iter().all(|end| call.kernel.fs[end.opened.inode].file().is_ok());
    if !regular || to.opened.has(libc::O_APPEND) {
        return fail(libc::EINVAL);
    }
    copy(call, &from, &to, len, true)
}

/// Copies from a regular file to a socket or a pipe. The copy may be short.
fn send(call: &mut Call<'_>, from: &End, to: FileId, len: usize) -> SysResult {
    const CHUNK: usize = 1 << 16;
    let offset = from.offset(call)?;
    let Ok(file) = call.kernel.fs[from.opened.inode].file() else { return fail(libc::EINVAL) };
    let bytes = file.read(offset, len.min(CHUNK) as u64)?;
    let count = if bytes.is_empty() { 0 } else { write_bytes(call, to, &bytes)? };
    from.seek(call, offset + count as u64)?;
    Ok(count)
}

/// Copies between regular files. If the ranges overlap in the same file, `sendfile` ends the
/// simulation as unsupported, and other calls fail with `EINVAL`.
fn copy(call: &mut Call<'_>, from: &End, to: &End, len: usize, is_sendfile: bool) -> SysResult {
    const MAX_LEN: usize = 0x7fff_f000;
    change_file(call, to.opened, |call| {
        let (source, target) = (from.offset(call)?, to.offset(call)?);
        let file = call.kernel.fs[from.opened.inode].file()?;
        let bytes = file.read(source, len.min(MAX_LEN) as u64)?;
        let mut count = bytes.len() as u64;
        if from.opened.inode == to.opened.inode && source.abs_diff(target) < count {
            return if is_sendfile {
                unsupported("sendfile onto its own input")
            } else {
                fail(libc::EINVAL)
            };
        }
        if count > 0 {
            count = store(call, to.opened, bytes, Some(target))? as u64;
            from.seek(call, source + count)?;
            to.seek(call, target + count)?;
        }
        Ok(count as usize)
    })
}

/// Always fails, as Linux does for files that do not support splicing. Callers then fall back to
/// `read` and `write`.
pub(crate) fn splice(_: &mut Call<'_>) -> SysResult {
    fail(libc::EINVAL)
}
