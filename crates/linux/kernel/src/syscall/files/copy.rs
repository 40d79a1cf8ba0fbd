//! Copies from one descriptor to another.

use super::data::store;
use super::sync::change_file;
use super::{Call, Opened, check_flags, unsigned};
use crate::descriptor::Kind;
use crate::errno::{Stop, SysResult, fail, unsupported};
use crate::id::FileId;
use crate::memory::{Addr, Buffers};
use crate::payload::Payload;
use crate::pipe::PipeEnd;
use crate::syscall::io::{Wait, write_bytes};
use world::parts::Syscall;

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

/// The four `SPLICE_F_*` flags.
const SPLICE_FLAGS: i32 = 0xf;

/// Returns a descriptor's file and its end of a pipe, if it is one.
fn pipe_end(call: &mut Call<'_>, fd: i32) -> SysResult<Option<(FileId, PipeEnd)>> {
    let file = match call.kernel.descriptors.resolve(fd) {
        Err(Stop::Native) => return Ok(None),
        file => file?,
    };
    let Kind::Pipe(end) = call.kernel.descriptors.file(file)?.kind else { return Ok(None) };
    Ok(Some((file, end)))
}

/// Returns how a call with the flags of `splice` waits for a pipe.
fn wait_for(call: &mut Call<'_>, file: FileId, flags: u32) -> SysResult<Wait> {
    let wait = Wait::new(call, file)?;
    Ok(Wait { blocking: wait.blocking && flags & libc::SPLICE_F_NONBLOCK == 0, ..wait })
}

/// Waits for data in a pipe, and returns at most `len` bytes without taking them.
fn peek(
    call: &mut Call<'_>,
    (file, end): (FileId, PipeEnd),
    len: usize,
    flags: u32,
) -> SysResult<Vec<u8>> {
    let result = if end.reads {
        call.kernel.descriptors.pipes[end.pipe].peek(len)
    } else {
        fail(libc::EBADF)
    };
    wait_for(call, file, flags)?.retry(call, result)
}

/// Waits for room in a pipe, and writes as much as fits.
fn fill(
    call: &mut Call<'_>,
    (file, end): (FileId, PipeEnd),
    bytes: &[u8],
    flags: u32,
) -> SysResult {
    let result = call.kernel.write_pipe(call.here, end, Payload::Bytes(bytes));
    wait_for(call, file, flags)?.retry(call, result)
}

/// Moves data between a pipe and a regular file or another pipe. For a socket or a device it fails
/// with `EINVAL`, so that callers fall back to `read` and `write`.
pub(crate) fn splice(
    call: &mut Call<'_>,
    from: i32,
    from_offset: Addr,
    to: i32,
    to_offset: Addr,
    len: usize,
    flags: u32,
) -> SysResult {
    const CHUNK: usize = 1 << 20;
    check_flags(flags as i32, SPLICE_FLAGS)?;
    let regular = |call: &mut Call<'_>, fd, pointer| {
        let end = End::new(call, fd, pointer)?;
        let (inode, reports) = (end.opened.inode, &call.kernel.programs.reports);
        let is_special = reports.feeds.contains_key(&inode) || reports.files.contains_key(&inode);
        if is_special || call.kernel.fs[inode].file().is_err() {
            fail::<_, Stop>(libc::EINVAL)
        } else {
            Ok(end)
        }
    };
    match (pipe_end(call, from)?, pipe_end(call, to)?) {
        (None, None) => fail(libc::EINVAL),
        (Some(_), _) if !from_offset.is_null() => fail(libc::ESPIPE),
        (_, Some(_)) if !to_offset.is_null() => fail(libc::ESPIPE),
        (Some((_, source)), Some(_)) => {
            let count = tee(call, from, to, len, flags)?;
            Ok(call.kernel.read_pipe(source, count)?.len())
        }
        (None, Some(target)) => {
            let from = regular(call, from, from_offset)?;
            if !from.opened.is_readable() {
                return fail(libc::EBADF);
            }
            call.enter_disk(Syscall::Read, from.opened.inode)?;
            let offset = from.offset(call)?;
            let bytes =
                call.kernel.fs[from.opened.inode].file()?.read(offset, len.min(CHUNK) as u64)?;
            let count = fill(call, target, &bytes, flags)?;
            from.seek(call, offset + count as u64).map(|()| count)
        }
        (Some(source), None) => {
            let to = regular(call, to, to_offset)?;
            if !to.opened.is_writable() || to.opened.has(libc::O_APPEND) {
                return fail(if to.opened.is_writable() { libc::EINVAL } else { libc::EBADF });
            }
            let bytes = if call.progress.has_written {
                Vec::new()
            } else {
                peek(call, source, len, flags)?
            };
            change_file(call, to.opened, |call| {
                let offset = to.offset(call)?;
                let count =
                    if bytes.is_empty() { 0 } else { store(call, to.opened, bytes, Some(offset))? };
                to.seek(call, offset + count as u64)?;
                Ok(call.kernel.read_pipe(source.1, count)?.len())
            })
        }
    }
}

pub(crate) fn tee(call: &mut Call<'_>, from: i32, to: i32, len: usize, flags: u32) -> SysResult {
    check_flags(flags as i32, SPLICE_FLAGS)?;
    match (pipe_end(call, from)?, pipe_end(call, to)?) {
        (Some((_, source)), Some((_, target))) if !source.reads || !target.writes => {
            fail(libc::EBADF)
        }
        (Some(source), Some(target)) if source.1.pipe != target.1.pipe => {
            let bytes = peek(call, source, len, flags)?;
            fill(call, target, &bytes, flags)
        }
        _ => fail(libc::EINVAL),
    }
}

/// Copies to or from a pipe. Linux may instead lend the caller's pages to the pipe.
pub(crate) fn vmsplice(
    call: &mut Call<'_>,
    fd: i32,
    array: Addr,
    count: usize,
    flags: u32,
) -> SysResult {
    check_flags(flags as i32, SPLICE_FLAGS)?;
    let Some(pipe @ (_, end)) = pipe_end(call, fd)? else { return fail(libc::EBADF) };
    let buffers = Buffers::vector(call.memory, array, count)?;
    if end.writes {
        let capacity = call.kernel.descriptors.pipes[end.pipe].capacity();
        return fill(call, pipe, &buffers.gather(call.memory, 0, capacity)?, flags);
    }
    let bytes = peek(call, pipe, buffers.len(), flags)?;
    let count = buffers.scatter(call.memory, 0, &bytes)?;
    Ok(call.kernel.read_pipe(end, count)?.len())
}
