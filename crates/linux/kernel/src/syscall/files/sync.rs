//! Syncs, and the time that disks take.
//!
//! A sync covers the changes before its start, and makes them durable at its end. Its thread blocks
//! in between, so a crash or a power loss can come there. Only a machine's own disk takes time and
//! has faults. Anywhere else, a sync succeeds at once.

use super::{Call, Opened, check_flags, unsigned, with_opened};
use crate::disk::SyncTarget;
use crate::errno::{Stop, SysResult, fail};
use crate::fs::Body;
use crate::id::Ino;
use crate::scheduler::Channel;
use world::Edge;
use world::parts::Syscall;

/// How long a write to a disk takes, in nanoseconds. The writing process can crash meanwhile.
const WRITE_TIME: u64 = 20_000;

/// The value of a `fallible` argument for a call that can report an injected error.
pub(super) const FALLIBLE: bool = true;
/// The value of a `fallible` argument for `sync`, which cannot report an error.
const INFALLIBLE: bool = false;

pub(crate) fn fsync(call: &mut Call<'_>, fd: i32) -> SysResult {
    let data_only = false;
    sync_descriptor(call, fd, data_only)
}

pub(crate) fn fdatasync(call: &mut Call<'_>, fd: i32) -> SysResult {
    let data_only = true;
    sync_descriptor(call, fd, data_only)
}

fn sync_descriptor(call: &mut Call<'_>, fd: i32, data_only: bool) -> SysResult {
    with_opened(call, fd, libc::EINVAL, |call, opened| {
        let target = sync_target(call, opened.inode, data_only)?;
        sync_opened(call, opened, &target).map(|()| 0)
    })
}

/// Returns what `fsync` of an inode covers, or `fdatasync` if `data_only` is set.
pub(super) fn sync_target(call: &Call<'_>, inode: Ino, data_only: bool) -> SysResult<SyncTarget> {
    match call.kernel.fs[inode].body {
        Body::File(_) => Ok(SyncTarget::File { inode, range: None, data_only }),
        Body::Directory(_) => Ok(SyncTarget::Directory(inode)),
        _ => fail(libc::EINVAL),
    }
}

pub(crate) fn syncfs(call: &mut Call<'_>, fd: i32) -> SysResult {
    let file = call.kernel.descriptors.resolve(fd)?;
    // A pipe or a socket is on no disk.
    if call.handle(file).is_err() {
        return Ok(0);
    }
    let inode = call.opened(file, libc::EBADF)?.inode;
    if wait_for_sync(call, &SyncTarget::Disk(inode), FALLIBLE)? { Ok(0) } else { sync_error(call) }
}

pub(crate) fn sync(call: &mut Call<'_>) -> SysResult {
    if let Some(root) = call.kernel.fs.disk_root(call.here) {
        // This call cannot report an error, so an injected one is left for the next sync.
        wait_for_sync(call, &SyncTarget::Disk(root), INFALLIBLE)?;
    }
    Ok(0)
}

/// Handles `sync_file_range`, which makes nothing durable, as its man page warns.
pub(crate) fn sync_file_range(
    call: &mut Call<'_>,
    fd: i32,
    offset: i64,
    len: i64,
    flags: i32,
) -> SysResult {
    let opened = call.opened_fd(fd, libc::ESPIPE)?;
    let known = libc::SYNC_FILE_RANGE_WAIT_BEFORE
        | libc::SYNC_FILE_RANGE_WRITE
        | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    check_flags(flags, known as i32)?;
    // The offset, the length and their sum must not be negative.
    unsigned(offset | len | offset.wrapping_add(len))?;
    match call.kernel.fs[opened.inode].body {
        Body::Device(_) => fail(libc::ESPIPE),
        _ => Ok(0),
    }
}

/// Syncs an open file. This also fails if the inode has had a failed sync through another open file
/// description, and this description has not reported that failure yet.
pub(super) fn sync_opened(
    call: &mut Call<'_>,
    opened: Opened,
    target: &SyncTarget,
) -> SysResult<()> {
    let succeeded = wait_for_sync(call, target, FALLIBLE)?;
    let failures = call.kernel.fs[opened.inode].file().map_or(0, |file| file.failed_syncs);
    let reported = std::mem::replace(&mut call.handle(opened.id)?.failed_syncs, failures);
    let missed = reported != failures && call.kernel.fs.is_own(call.here, opened.inode);
    if succeeded && !missed { Ok(()) } else { sync_error(call) }
}

/// Returns the error of a sync that has failed.
pub(super) fn sync_error<T>(call: &Call<'_>) -> SysResult<T> {
    fail(call.progress.faults.errno().unwrap_or(libc::EIO))
}

/// Blocks for the duration of a sync, and returns whether it has succeeded.
pub(super) fn wait_for_sync(
    call: &mut Call<'_>,
    target: &SyncTarget,
    fallible: bool,
) -> SysResult<bool> {
    match call.progress.sync {
        _ if !call.kernel.fs.is_own(call.here, target.inode()) => {
            call.kernel.collect_stores(call.here, target.inode());
            call.kernel.fs.sync_stray(call.here, target);
            Ok(true)
        }
        None => {
            call.enter(Syscall::Sync, |call| call.file_label(target.inode()))?;
            let (mark, end) = call.kernel.start_sync(call.here, target);
            call.progress.sync = Some(mark);
            // A synchronous write has already used the deadline for the write itself.
            call.progress.deadline = None;
            call.block_uninterruptibly(&[], Some(end))
        }
        // The thread was woken early. The call keeps its first deadline.
        Some(_) if !call.timed_out() => call.block_uninterruptibly(&[], None),
        Some(_) if call.kernel.fs.must_stall(call.here) => {
            // The call keeps its deadline, which has passed, so it goes on when the stall ends.
            call.kernel.block(call.thread, &[Channel::StalledSync(call.here)], None);
            Err(Stop::Block)
        }
        Some(mark) => {
            call.stop_at(&[Edge::During])?;
            let doomed = fallible && call.progress.faults.errno().is_some();
            if doomed {
                call.report_error(Syscall::Sync, target.inode());
            }
            Ok(call.kernel.finish_sync(call.here, target, mark, fallible, doomed))
        }
    }
}

/// Blocks for the duration of a write, if the inode is on the caller's disk.
pub(super) fn wait_for_write(call: &mut Call<'_>, inode: Ino) -> SysResult<()> {
    call.enter_disk(Syscall::Write, inode)?;
    if call.kernel.fs.is_own(call.here, inode) && !call.timed_out() {
        return call.block_uninterruptibly(&[], Some(call.kernel.now + WRITE_TIME));
    }
    Ok(())
}

/// Waits for the time that a write takes, and runs `change` exactly once, even if the call is
/// retried. Then syncs the written range if the file was opened for synchronous writes.
pub(super) fn change_file(
    call: &mut Call<'_>,
    opened: Opened,
    change: impl FnOnce(&mut Call<'_>) -> SysResult,
) -> SysResult {
    if !call.progress.has_written {
        wait_for_write(call, opened.inode)?;
        call.progress.done = change(call)?;
        call.progress.has_written = true;
    }
    if opened.has(libc::O_SYNC) {
        let inode = opened.inode;
        let range = Some(call.progress.written.clone().unwrap_or(0..0));
        // `O_SYNC` is `O_DSYNC` and one more bit.
        let data_only = !opened.has(libc::O_SYNC & !libc::O_DSYNC);
        sync_opened(call, opened, &SyncTarget::File { inode, range, data_only })?;
    }
    Ok(call.progress.done)
}
