//! Reading, writing, seeking and resizing.

use super::sync::{change_file, wait_for_write};
use super::{Call, Opened, unsigned, with_opened};
use crate::disk::{Mark, PAGE, Rule, Write};
use crate::errno::{Stop, SysResult, fail, unsupported};
use crate::fs::{Body, Device};
use crate::id::{FileId, Ino};
use crate::machine::Purpose;
use crate::memory::{Addr, Buffers};
use crate::os::files::{read_input, write_log};
use crate::scheduler::Channel;
use crate::syscall::io::{read_file, with_file, write_file};
use crate::trigger::Label;
use world::Edge;
use world::parts::{IoError, Syscall};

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
    let (at, opened) = (unsigned(at)?, call.opened_fd(fd, libc::ESPIPE)?);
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
    unsigned(at)?;
    preadv2(call, fd, array, count, at, 0, 0)
}

pub(crate) fn pwritev(
    call: &mut Call<'_>,
    fd: i32,
    array: Addr,
    count: usize,
    at: i64,
) -> SysResult {
    unsigned(at)?;
    pwritev2(call, fd, array, count, at, 0, 0)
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
    let mut opened = call.opened(file, at.map_or(libc::EOPNOTSUPP, |_| libc::ESPIPE))?;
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
    let (offset, len) = (at.unwrap_or(opened.offset), buffers.len());
    unsigned(offset.saturating_add(len as u64) as i64)?;
    if let Some(&file) = call.kernel.programs.reports.feeds.get(&opened.inode) {
        return read_feed(call, file, buffers);
    }
    if let Body::Device(device) = call.kernel.fs[opened.inode].body {
        let bytes = read_device(call, device, len);
        return Ok(buffers.scatter(call.memory, 0, &bytes)?);
    }
    if offset == 0 {
        call.kernel.refresh_view(call.here, opened.inode);
    }
    if offset < call.kernel.fs[opened.inode].file()?.len() {
        check_alignment(opened, offset, len)?;
    }
    let is_effect =
        call.kernel.config.logs_locked_reads && call.kernel.fs.locks.is_shared(opened.inode);
    if is_effect && !call.progress.restarted {
        call.note_effect(|call| Label::Text(format!("read {}", call.file_label(opened.inode))))?;
    }
    call.enter_disk(Syscall::Read, opened.inode)?;
    call.kernel.fs.note_sighting(call.here, opened.inode, true);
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
    let count = buffers.scatter(call.memory, 0, &bytes)?;
    if count > 0 {
        call.kernel.report_use(opened.inode, libc::IN_ACCESS);
    }
    if at.is_none() {
        call.handle(opened.id)?.offset = offset + count as u64;
    }
    Ok(count)
}

/// Reads the rest of the harness's last answer, or else waits for the next. An empty one is the
/// end.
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
    unsigned(at.unwrap_or(0).saturating_add(len as u64) as i64)?;
    if let Some(&thread) = call.kernel.programs.name_files.get(&opened.inode) {
        let name = buffers.gather(call.memory, 0, len)?;
        return Ok(call.kernel.programs.rename(thread, &name).map(|()| len)?);
    }
    if let Some(&file) = call.kernel.programs.reports.files.get(&opened.inode) {
        if !std::mem::replace(&mut call.progress.has_written, true) {
            call.kernel.write_report(call.thread, file, &buffers.gather(call.memory, 0, len)?);
        }
        return match call.kernel.programs.reports.waiting.contains(&call.thread) {
            true => call.block_uninterruptibly(&[Channel::Report(call.thread)], None),
            false => Ok(len),
        };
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
    let bytes = buffers.gather(call.memory, 0, len)?;
    match call.kernel.current() {
        // Printing takes no time, so the thread would never let the harness kill it.
        Some(pid) if call.kernel.end_overflowing_job(pid) => {
            call.kernel.block(call.thread, &[], None);
            return Err(Stop::Block);
        }
        Some(pid) => call.kernel.print(pid, stream, &bytes),
        None => write_log(stream, &bytes),
    }
    Ok(len)
}

/// Writes bytes to a regular file. A fault can interrupt that at a page boundary, as on Linux.
pub(super) fn store(
    call: &mut Call<'_>,
    opened: Opened,
    mut bytes: Vec<u8>,
    at: Option<u64>,
) -> SysResult {
    // `cat` tries `copy_file_range` first, and falls back to `write`.
    if call.kernel.programs.reports.files.contains_key(&opened.inode) {
        return fail(libc::EINVAL);
    }
    if call.progress.faults.stored == 0 {
        let offset = write_offset(call, opened, at)?;
        check_alignment(opened, offset, bytes.len())?;
        bytes.truncate((call.check_file_size(offset.saturating_add(1))? - offset) as usize);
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
    } else if stored > 0 {
        let rest =
            store_all(call, opened, bytes.split_off(stored), at.map(|at| at + stored as u64));
        return Ok(if rest.is_ok() { count } else { stored });
    }
    let offset = write_offset(call, opened, at)?;
    let middle = (offset + count as u64 / 2) / PAGE * PAGE;
    let first = (middle.max((offset / PAGE + 1) * PAGE) - offset) as usize;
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

fn checked_end(offset: u64, len: u64) -> SysResult<u64> {
    offset.checked_add(len).filter(|end| *end <= MAX_SIZE).map_or(fail(libc::EFBIG), Ok)
}

/// Enforces `RLIMIT_FSIZE`, if a file is to grow to `len` bytes.
fn check_growth(call: &mut Call<'_>, inode: Ino, len: u64) -> SysResult<()> {
    if len > call.kernel.fs[inode].file()?.len() {
        call.check_file_size(len)?;
    }
    Ok(())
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

pub(crate) fn lseek(call: &mut Call<'_>, fd: i32, offset: i64, whence: i32) -> SysResult {
    let opened = call.opened_fd(fd, libc::ESPIPE)?;
    let relative = |base: u64| unsigned((base as i64).checked_add(offset).unwrap_or(-1));
    let position = match (whence, &call.kernel.fs[opened.inode].body) {
        (0..=libc::SEEK_HOLE, Body::Device(_)) => 0,
        (libc::SEEK_SET, _) => relative(0)?,
        (libc::SEEK_CUR, _) => relative(opened.offset)?,
        (libc::SEEK_END, Body::File(file)) => relative(file.len())?,
        (libc::SEEK_END, _) => relative(i64::MAX as u64)?,
        (libc::SEEK_DATA | libc::SEEK_HOLE, Body::File(file)) => {
            let offset = u64::try_from(offset).ok().filter(|offset| *offset < file.len());
            let found = offset.and_then(|offset| file.seek(offset, whence == libc::SEEK_HOLE));
            found.map_or(fail::<_, Stop>(libc::ENXIO), Ok)?
        }
        _ => return fail(libc::EINVAL),
    };
    call.handle(opened.id)?.offset = position;
    Ok(position as usize)
}

pub(crate) fn truncate(call: &mut Call<'_>, path: Addr, len: i64) -> SysResult {
    let (len, inode) = (unsigned(len)?, call.inode_at(libc::AT_FDCWD, path, 0)?);
    call.kernel.fs[inode].file()?;
    call.kernel.permit(inode, libc::W_OK)?;
    call.kernel.check_not_running(call.here, inode)?;
    check_growth(call, inode, len)?;
    wait_for_write(call, inode)?;
    call.kernel.write_file(call.here, inode, Write::Length(checked_end(0, len)?))?;
    Ok(0)
}

/// A truncation needs no space, so it works on a full disk.
pub(crate) fn ftruncate(call: &mut Call<'_>, fd: i32, len: i64) -> SysResult {
    let len = unsigned(len)?;
    with_opened(call, fd, libc::EINVAL, |call, opened| resize(call, opened, len))
}

fn resize(call: &mut Call<'_>, opened: Opened, len: u64) -> SysResult {
    if !opened.is_writable() || call.kernel.fs[opened.inode].file().is_err() {
        return fail(libc::EINVAL);
    }
    check_growth(call, opened.inode, len)?;
    // `O_SYNC` does not apply to a truncation.
    let is_legacy = call.kernel.fs.profile(opened.inode).is_legacy();
    change_file(call, if is_legacy { opened } else { opened.unsynced() }, |call| {
        call.kernel.write_file(call.here, opened.inode, Write::Length(checked_end(0, len)?))?;
        Ok(0)
    })
}

pub(crate) fn fallocate(call: &mut Call<'_>, fd: i32, mode: i32, at: i64, len: i64) -> SysResult {
    with_opened(call, fd, libc::ESPIPE, |call, opened| allocate(call, opened, mode, at, len))
}

fn allocate(call: &mut Call<'_>, opened: Opened, mode: i32, at: i64, len: i64) -> SysResult {
    use libc::{FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE};
    let (start, len, inode) = (unsigned(at)?, unsigned(len)?, opened.inode);
    let keep_size = mode & FALLOC_FL_KEEP_SIZE != 0;
    let (reserves, zeroes) = match mode & !FALLOC_FL_KEEP_SIZE {
        _ if len == 0 => return fail(libc::EINVAL),
        0 => (true, false),
        FALLOC_FL_ZERO_RANGE => (true, true),
        FALLOC_FL_PUNCH_HOLE if keep_size => (false, true),
        // Many file systems have none of the other modes.
        _ => return fail(libc::EOPNOTSUPP),
    };
    if !opened.is_writable() {
        return fail(libc::EBADF);
    }
    if call.kernel.fs[inode].file().is_err() {
        return fail(libc::ENODEV);
    }
    let end = checked_end(start, len)?;
    check_growth(call, inode, if keep_size { 0 } else { end })?;
    let skips_sync =
        opened.has(libc::O_SYNC) && call.kernel.fs.profile(inode).allows(Rule::SyncAllocate);
    change_file(call, if skips_sync { opened.unsynced() } else { opened }, |call| {
        let before = Mark(call.kernel.fs.changes);
        if reserves {
            call.kernel.fs.check_space(call.here, inode)?;
        }
        let size = call.kernel.fs[inode].file()?.len();
        if zeroes && start < size {
            call.kernel.write_file(call.here, inode, Write::Hole(start..end))?;
        }
        if !keep_size && end > size {
            call.kernel.write_file(call.here, inode, Write::Length(end))?;
        }
        if skips_sync {
            call.kernel.fs.skip_sync(inode, before, Rule::SyncAllocate);
        }
        let file = call.kernel.fs[inode].file()?;
        file.reserved = file.reserved.max(if reserves { end } else { 0 });
        Ok(0)
    })
}

pub(crate) fn fadvise(call: &mut Call<'_>, fd: i32, at: i64, len: i64, advice: i32) -> SysResult {
    let (opened, len) = (call.opened_fd(fd, libc::ESPIPE)?, unsigned(len)?);
    match advice {
        libc::POSIX_FADV_DONTNEED => {
            let end = if len == 0 { u64::MAX } else { (at as u64).saturating_add(len) };
            call.kernel.drop_cache(call.here, opened.inode, at as u64..end);
            Ok(0)
        }
        libc::POSIX_FADV_NORMAL..=libc::POSIX_FADV_NOREUSE => Ok(0),
        _ => fail(libc::EINVAL),
    }
}

pub(crate) fn readahead(call: &mut Call<'_>, fd: i32) -> SysResult {
    let opened = call.opened_fd(fd, libc::EINVAL)?;
    match call.kernel.fs[opened.inode].body {
        _ if !opened.is_readable() => fail(libc::EBADF),
        Body::File(_) => Ok(0),
        _ => fail(libc::EINVAL),
    }
}
