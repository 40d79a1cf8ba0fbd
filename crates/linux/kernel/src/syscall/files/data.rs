//! The calls that read and write a file that was opened by a path.
//!
//! Most such files are regular ones, whose calls take time and can get faults. The others are
//! devices, and the special files through which a program talks to the harness: a write to a
//! *report file* hands lines to the harness, and a read of a *feed* waits for data from the
//! harness.
//!
//! A handler is called again after it has blocked, so `call.progress` keeps it from repeating work.

use super::sync::change_file;
use super::{Call, Opened, unsigned, with_opened};
use crate::disk::{PAGE, Write};
use crate::errno::{Stop, SysResult, fail, unsupported};
use crate::fs::{Body, Device};
use crate::id::FileId;
use crate::machine::Purpose;
use crate::memory::{Addr, Buffers};
use crate::os::files::{read_input, write_log};
use crate::scheduler::Channel;
use crate::syscall::io::{read_file, with_file, write_file};
use crate::trigger::Label;
use world::Edge;
use world::parts::{IoError, Syscall};

/// The flags with which `preadv2` and `pwritev2` behave as `preadv` and `pwritev`.
const NO_FLAGS: i32 = 0;
/// The argument for the high half of an offset, which 64-bit Linux ignores.
const NO_HIGH_HALF: usize = 0;
/// The size of the largest file, as on ext4.
const MAX_SIZE: u64 = (1 << 44) - 4096;

pub(crate) fn read(call: &mut Call<'_>, file: FileId, buffers: &Buffers) -> SysResult {
    let opened = call.opened(file, libc::EINVAL)?;
    read_at(call, opened, buffers, None)
}

pub(crate) fn write(call: &mut Call<'_>, file: FileId, buffers: &Buffers) -> SysResult {
    let opened = call.opened(file, libc::EINVAL)?;
    write_at(call, opened, buffers, None)
}

pub(crate) fn pread(call: &mut Call<'_>, fd: i32, base: Addr, len: usize, at: i64) -> SysResult {
    let at = unsigned(at)?;
    let opened = call.opened_fd(fd, libc::ESPIPE)?;
    read_at(call, opened, &Buffers::single(base, len), Some(at))
}

pub(crate) fn pwrite(call: &mut Call<'_>, fd: i32, base: Addr, len: usize, at: i64) -> SysResult {
    let at = unsigned(at)?;
    with_opened(call, fd, libc::ESPIPE, |call, opened| {
        write_at(call, opened, &Buffers::single(base, len), Some(at))
    })
}

pub(crate) fn preadv(
    call: &mut Call<'_>,
    fd: i32,
    array: Addr,
    count: usize,
    at: i64,
) -> SysResult {
    // Only `preadv2` takes -1 for the file's position.
    unsigned(at)?;
    preadv2(call, fd, array, count, at, NO_HIGH_HALF, NO_FLAGS)
}

pub(crate) fn pwritev(
    call: &mut Call<'_>,
    fd: i32,
    array: Addr,
    count: usize,
    at: i64,
) -> SysResult {
    unsigned(at)?;
    pwritev2(call, fd, array, count, at, NO_HIGH_HALF, NO_FLAGS)
}

pub(crate) fn preadv2(
    call: &mut Call<'_>,
    fd: i32,
    array: Addr,
    count: usize,
    at: i64,
    _high: usize,
    flags: i32,
) -> SysResult {
    let at = (at != -1).then(|| unsigned(at)).transpose()?;
    with_file(call, fd, |call, file| {
        let buffers = Buffers::vector(call.memory, array, count)?;
        match with_flags(call, file, at, flags)? {
            Some(opened) => read_at(call, opened, &buffers, at),
            None => read_file(call, file, &buffers),
        }
    })
}

pub(crate) fn pwritev2(
    call: &mut Call<'_>,
    fd: i32,
    array: Addr,
    count: usize,
    at: i64,
    _high: usize,
    flags: i32,
) -> SysResult {
    let at = (at != -1).then(|| unsigned(at)).transpose()?;
    with_file(call, fd, |call, file| {
        let buffers = Buffers::vector(call.memory, array, count)?;
        match with_flags(call, file, at, flags)? {
            Some(opened) => write_at(call, opened, &buffers, at),
            None => write_file(call, file, &buffers),
        }
    })
}

/// Returns the open file's state, with the flags of `preadv2` or `pwritev2` added to its own.
/// Returns `None` if the call is equivalent to `readv` or `writev`.
pub(super) fn with_flags(
    call: &mut Call<'_>,
    file: FileId,
    at: Option<u64>,
    flags: i32,
) -> SysResult<Option<Opened>> {
    if at.is_none() && flags == 0 {
        return Ok(None);
    }

    let error_for_pipe = if at.is_some() { libc::ESPIPE } else { libc::EOPNOTSUPP };
    let mut opened = call.opened(file, error_for_pipe)?;
    let meanings = [
        (libc::RWF_APPEND, libc::O_APPEND),
        (libc::RWF_DSYNC, libc::O_DSYNC),
        (libc::RWF_SYNC, libc::O_SYNC),
        // Everything is in the page cache, so no read has to wait.
        (libc::RWF_HIPRI | libc::RWF_NOWAIT, 0),
    ];
    let mut unknown = flags;
    for (flag, meaning) in meanings.into_iter().filter(|(flag, _)| flags & flag != 0) {
        opened.flags |= meaning;
        unknown &= !flag;
    }
    if unknown == 0 { Ok(Some(opened)) } else { fail(libc::EOPNOTSUPP) }
}

/// Reads at the offset `at`, or at the file's position if `at` is `None`.
pub(super) fn read_at(
    call: &mut Call<'_>,
    opened: Opened,
    buffers: &Buffers,
    at: Option<u64>,
) -> SysResult {
    if !opened.is_readable() {
        return fail(libc::EBADF);
    }
    if buffers.is_empty_vector() {
        return Ok(0);
    }
    let offset = at.unwrap_or(opened.offset);
    let len = buffers.len();
    check_range(offset, len)?;

    if let Some(&file) = call.kernel.programs.reports.feeds.get(&opened.inode) {
        return read_feed(call, file, buffers);
    }
    if let Body::Device(device) = call.kernel.fs[opened.inode].body {
        let bytes = read_device(call, device, len);
        return Ok(buffers.scatter(call.memory, 0, &bytes)?);
    }

    let bytes = read_regular(call, opened, offset, len)?;
    let count = buffers.scatter(call.memory, 0, &bytes)?;
    if count > 0 {
        call.kernel.report_use(opened.inode, libc::IN_ACCESS);
    }
    if at.is_none() {
        call.handle(opened.id)?.offset = offset + count as u64;
    }
    Ok(count)
}

/// Fails with `EINVAL` if the end of a transfer does not fit into an `off_t`.
fn check_range(offset: u64, len: usize) -> SysResult<()> {
    unsigned(offset.saturating_add(len as u64) as i64)?;
    Ok(())
}

/// Returns at most `len` bytes of a regular file, after the faults that are placed at the read.
fn read_regular(
    call: &mut Call<'_>,
    opened: Opened,
    offset: u64,
    len: usize,
) -> SysResult<Vec<u8>> {
    // A generated file, such as one in `/proc`, has new contents for each pass through it.
    if offset == 0 {
        call.kernel.refresh_view(call.here, opened.inode);
    }
    if offset < call.kernel.fs[opened.inode].file()?.len() {
        check_alignment(opened, offset, len)?;
    }

    let is_effect =
        call.kernel.config.logs_locked_reads && call.kernel.fs.locks.is_shared(opened.inode);
    if is_effect && !call.progress.restarted {
        call.note_effect(|call| Label::new(Syscall::Read, call.file_label(opened.inode)).into())?;
    }
    call.enter_disk(Syscall::Read, opened.inode)?;
    let reads_contents = true;
    call.kernel.fs.note_sighting(call.here, opened.inode, reads_contents);
    call.kernel.fs.note_read(call.here, opened.inode);

    if opened.has(libc::O_DIRECT) {
        // A direct read does not see the cached pages of a failed sync.
        let pages = offset / PAGE * PAGE..(offset + len as u64).next_multiple_of(PAGE);
        call.kernel.drop_cache(call.here, opened.inode, pages);
    }
    let mut bytes = call.kernel.fs[opened.inode].file()?.read(offset, len as u64)?;
    if call.progress.faults.error == Some(IoError::Short) && bytes.len() > 1 {
        call.report_short(Syscall::Read, opened.inode, bytes.len() / 2, bytes.len());
        bytes.truncate(bytes.len() / 2);
    }
    Ok(bytes)
}

/// Reads the rest of the harness's last answer, or else waits for the next. An empty answer is the
/// end of the file.
fn read_feed(call: &mut Call<'_>, file: &'static str, buffers: &Buffers) -> SysResult {
    let is_empty = call.kernel.programs.reports.answers.get(&call.here).is_none_or(Vec::is_empty);
    if is_empty && buffers.len() > 0 && !call.progress.restarted {
        call.kernel.request_feed(call.thread, file);
    }
    let reports = &mut call.kernel.programs.reports;
    if reports.waiting.contains(&call.thread) {
        return call.block_uninterruptibly(&[Channel::Report(call.thread)], None);
    }
    let answer = reports.answers.entry(call.here).or_default();
    let count = buffers.scatter(call.memory, 0, &answer[..answer.len().min(buffers.len())])?;
    answer.drain(..count);
    Ok(count)
}

fn read_device(call: &mut Call<'_>, device: Device, len: usize) -> Vec<u8> {
    match device {
        Device::Null | Device::Stdout | Device::Stderr => Vec::new(),
        Device::Input => read_input(len),
        Device::Zero | Device::Full => vec![0; len],
        Device::Random | Device::Urandom => {
            let seed = call.kernel.config.seed;
            let mut rng = call.machine().rng(seed, Purpose::Program);
            std::iter::repeat_with(|| rng.bits().to_le_bytes()).flatten().take(len).collect()
        }
    }
}

/// Writes at the offset `at`, or at the file's position if `at` is `None`.
pub(super) fn write_at(
    call: &mut Call<'_>,
    opened: Opened,
    buffers: &Buffers,
    at: Option<u64>,
) -> SysResult {
    if !opened.is_writable() {
        return fail(libc::EBADF);
    }
    let len = buffers.len();
    check_range(at.unwrap_or(0), len)?;

    // A write to a `comm` in `/proc` renames its thread.
    if let Some(&thread) = call.kernel.programs.name_files.get(&opened.inode) {
        let name = buffers.gather(call.memory, 0, len)?;
        return Ok(call.kernel.programs.rename(thread, &name).map(|()| len)?);
    }
    if let Some(&file) = call.kernel.programs.reports.files.get(&opened.inode) {
        return write_report(call, file, buffers);
    }

    let stream = match call.kernel.fs[opened.inode].body {
        Body::Device(Device::Full) => return fail(libc::ENOSPC),
        Body::Device(Device::Stdout) => libc::STDOUT_FILENO,
        Body::Device(Device::Stderr) => libc::STDERR_FILENO,
        Body::File(_) if len > 0 => {
            return change_file(call, opened, |call| {
                store(call, opened, buffers.gather(call.memory, 0, len)?, at)
            });
        }
        _ => return Ok(len),
    };
    print(call, stream, &buffers.gather(call.memory, 0, len)?)
}

/// Hands bytes to the harness, and waits until it has acknowledged their lines.
fn write_report(call: &mut Call<'_>, file: &'static str, buffers: &Buffers) -> SysResult {
    let len = buffers.len();
    if !std::mem::replace(&mut call.progress.has_written, true) {
        call.kernel.write_report(call.thread, file, &buffers.gather(call.memory, 0, len)?);
    }
    if call.kernel.programs.reports.waiting.contains(&call.thread) {
        return call.block_uninterruptibly(&[Channel::Report(call.thread)], None);
    }
    Ok(len)
}

/// Writes to standard output or standard error.
fn print(call: &mut Call<'_>, stream: i32, bytes: &[u8]) -> SysResult {
    match call.kernel.current() {
        // A job that has printed too much blocks for good. Printing takes no time, so its thread
        // would otherwise never let the harness run and kill it.
        Some(pid) if call.kernel.end_overflowing_job(pid) => {
            call.kernel.block(call.thread, &[], None);
            return Err(Stop::Block);
        }
        Some(pid) => call.kernel.print(pid, stream, bytes),
        None => write_log(stream, bytes),
    }
    Ok(bytes.len())
}

/// Writes bytes to a regular file. A fault can interrupt that at a page boundary, as on Linux.
pub(super) fn store(
    call: &mut Call<'_>,
    opened: Opened,
    mut bytes: Vec<u8>,
    at: Option<u64>,
) -> SysResult {
    // Only a call that copies between files gets here with a report file. After `EINVAL`, a program
    // such as `cat` falls back to `write`.
    if call.kernel.programs.reports.files.contains_key(&opened.inode) {
        return fail(libc::EINVAL);
    }

    // The rest of an interrupted write was checked with its first part.
    if call.progress.faults.stored == 0 {
        let offset = write_offset(call, opened, at)?;
        check_alignment(opened, offset, bytes.len())?;
        // `RLIMIT_FSIZE` fails a write only if no byte fits, and otherwise shortens it.
        let size_limit = call.check_file_size(offset.saturating_add(1))?;
        bytes.truncate((size_limit - offset) as usize);
    }
    store_checked(call, opened, bytes, at)
}

/// Like [`store`], for a write whose alignment and size have been checked.
pub(super) fn store_checked(
    call: &mut Call<'_>,
    opened: Opened,
    mut bytes: Vec<u8>,
    at: Option<u64>,
) -> SysResult {
    let count = bytes.len();
    // A retried copy reads its source again, and the source may have shrunk meanwhile.
    let stored = call.progress.faults.stored.min(count);
    if stored == count {
        return Ok(count);
    }
    if stored > 0 {
        let rest =
            store_all(call, opened, bytes.split_off(stored), at.map(|at| at + stored as u64));
        // As on Linux, a write that has stored something returns that count and no error.
        return Ok(if rest.is_ok() { count } else { stored });
    }

    // A fault splits the write at the page boundary before its middle, or else at its first one.
    let offset = write_offset(call, opened, at)?;
    let middle = (offset + count as u64 / 2) / PAGE * PAGE;
    let first_boundary = (offset / PAGE + 1) * PAGE;
    let first = (middle.max(first_boundary) - offset) as usize;
    if first >= count || !call.progress.faults.splits_write() {
        return store_all(call, opened, bytes, at).map(|()| count);
    }

    let len = bytes.len();
    bytes.truncate(first);
    store_all(call, opened, bytes, at)?;
    call.progress.faults.stored = first;
    if call.progress.faults.error == Some(IoError::Short) {
        call.report_short(Syscall::Write, opened.inode, first, len);
        return Ok(first);
    }
    call.stop_at(&[Edge::During]).map(|()| first)
}

/// Returns where a write begins. As on Linux, `O_APPEND` overrides an offset.
fn write_offset(call: &mut Call<'_>, opened: Opened, at: Option<u64>) -> SysResult<u64> {
    let end_of_file = call.kernel.fs[opened.inode].file()?.len();
    Ok(if opened.has(libc::O_APPEND) { end_of_file } else { at.unwrap_or(opened.offset) })
}

fn store_all(
    call: &mut Call<'_>,
    opened: Opened,
    bytes: Vec<u8>,
    at: Option<u64>,
) -> SysResult<()> {
    let offset = write_offset(call, opened, at)?;
    let end = checked_end(offset, bytes.len() as u64)?;
    call.kernel.fs.check_space(call.here, opened.inode)?;
    call.kernel.write_file(call.here, opened.inode, Write::Data { offset, bytes })?;
    let written = call.progress.written.get_or_insert(offset..end);
    *written = written.start.min(offset)..written.end.max(end);
    if at.is_none() {
        call.handle(opened.id)?.offset = end;
    }
    Ok(())
}

/// Returns the end of a range in a file. Fails with `EFBIG` if no file can be that large.
pub(super) fn checked_end(offset: u64, len: u64) -> SysResult<u64> {
    offset.checked_add(len).filter(|end| *end <= MAX_SIZE).map_or(fail(libc::EFBIG), Ok)
}

/// Ends the simulation at an `O_DIRECT` transfer that is not aligned to sectors. Some file systems
/// refuse it, and others use the page cache.
pub(super) fn check_alignment(opened: Opened, offset: u64, len: usize) -> SysResult<()> {
    const SECTOR: u64 = 512;
    if opened.has(libc::O_DIRECT) && !(offset | len as u64).is_multiple_of(SECTOR) {
        return unsupported("an O_DIRECT read or write that is not aligned to 512 bytes");
    }
    Ok(())
}
