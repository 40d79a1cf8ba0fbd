//! The calls that work on any descriptor.

use super::{Call, fcntl, files, program, sockets};
use crate::descriptor::Kind;
use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::id::FileId;
use crate::memory::{Addr, Buffers, Plain, SECOND};
use crate::net::Socket;
use crate::payload::Payload;
use crate::readiness::{IN, OUT};
use crate::scheduler::Channel;

/// The error of an operation that would have to wait.
pub(super) const WOULD_BLOCK: Errno = Errno(libc::EAGAIN);

/// Returns whether a descriptor is a closure's standard stream, which belongs to the harness.
fn is_shared_stream(call: &Call<'_>, fd: i32) -> bool {
    call.kernel.current().is_none() && (0..=2).contains(&fd)
}

/// Runs a handler on a descriptor's file. As on Linux, a call that blocks keeps that file, even if
/// another thread closes the descriptor.
pub(super) fn with_file(
    call: &mut Call<'_>,
    fd: i32,
    handler: impl FnOnce(&mut Call<'_>, FileId) -> SysResult,
) -> SysResult {
    let held = call.kernel.scheduler.threads[call.thread].held_file.take();
    let file = held.filter(|_| call.progress.restarted);
    let result = file.map_or_else(|| call.kernel.descriptors.resolve(fd), Ok).and_then(|file| {
        let result = handler(call, file);
        if matches!(result, Err(Stop::Block)) {
            call.kernel.descriptors.retain(file);
            call.kernel.scheduler.threads[call.thread].held_file = Some(file);
        }
        result
    });
    if let Some(file) = held {
        call.kernel.release(file);
    }
    result
}

/// How a call waits for a file.
#[derive(Clone, Copy)]
pub(super) struct Wait {
    pub(super) file: FileId,
    pub(super) blocking: bool,
    /// The limit in nanoseconds.
    pub(super) timeout: Option<u64>,
}

impl Wait {
    pub(super) fn new(call: &mut Call<'_>, file: FileId) -> Result<Self, Errno> {
        let blocking = call.kernel.descriptors.file(file)?.flags & libc::O_NONBLOCK == 0;
        Ok(Self { file, blocking, timeout: None })
    }

    /// Blocks the call if `result` is `EAGAIN` and it may still wait. Otherwise returns `result`.
    pub(super) fn retry<T>(self, call: &mut Call<'_>, result: Result<T, Errno>) -> SysResult<T> {
        match result {
            Err(WOULD_BLOCK) if self.blocking && !call.timed_out() => {
                let deadline = self.timeout.map(|nanos| call.after(nanos));
                call.block(&[Channel::File(self.file)], deadline)
            }
            result => Ok(result?),
        }
    }

    /// Handles an error during a transfer as `retry` does. If that would fail the call after part
    /// of the data has been transferred, returns the count so far instead.
    pub(super) fn interrupt(self, call: &mut Call<'_>, error: Errno) -> SysResult {
        match self.retry(call, Err(error)) {
            Err(Stop::Error(_)) if call.progress.done > 0 => Ok(call.progress.done),
            result => result,
        }
    }
}

pub(super) fn read(call: &mut Call<'_>, fd: i32, buffer: Addr, len: usize) -> SysResult {
    if fd == libc::STDIN_FILENO && is_shared_stream(call, fd) {
        return Ok(0);
    }
    with_file(call, fd, |call, file| read_file(call, file, &Buffers::single(buffer, len)))
}

pub(super) fn readv(call: &mut Call<'_>, fd: i32, vector: Addr, count: usize) -> SysResult {
    if fd == libc::STDIN_FILENO && is_shared_stream(call, fd) {
        return Ok(0);
    }
    with_file(call, fd, |call, file| {
        read_file(call, file, &Buffers::vector(call.memory, vector, count)?)
    })
}

pub(super) fn write(call: &mut Call<'_>, fd: i32, buffer: Addr, len: usize) -> SysResult {
    with_file(call, fd, |call, file| write_file(call, file, &Buffers::single(buffer, len)))
}

pub(super) fn writev(call: &mut Call<'_>, fd: i32, vector: Addr, count: usize) -> SysResult {
    with_file(call, fd, |call, file| {
        write_file(call, file, &Buffers::vector(call.memory, vector, count)?)
    })
}

/// Reads from a file of any kind, at its current position.
pub(super) fn read_file(call: &mut Call<'_>, file: FileId, buffers: &Buffers) -> SysResult {
    let wait = Wait::new(call, file)?;
    let word = |value: u64| value.to_ne_bytes().to_vec();
    let result = match &mut call.kernel.descriptors.file(file)?.kind {
        Kind::Inode(_) => return files::read(call, file, buffers),
        Kind::Socket(_) => return sockets::read(call, file, buffers),
        &mut Kind::Pipe(end) => call.kernel.read_pipe(end, buffers.len()),
        Kind::EventFd(counter) if buffers.len() >= u64::SIZE => {
            counter.read().map(word).inspect(|_| call.kernel.notify(file, OUT))
        }
        Kind::TimerFd(_) if buffers.len() >= u64::SIZE => call.kernel.read_timerfd(file).map(word),
        &mut Kind::SignalFd(set) => program::read_signals(call, set, buffers.len()),
        Kind::Inotify(instance) => instance.read(buffers.len()),
        Kind::EventFd(_) | Kind::TimerFd(_) | Kind::Epoll(_) => fail(libc::EINVAL),
    };
    let bytes = wait.retry(call, result)?;
    Ok(buffers.scatter(call.memory, 0, &bytes)?)
}

/// Writes to a file of any kind, at its current position.
pub(super) fn write_file(call: &mut Call<'_>, file: FileId, buffers: &Buffers) -> SysResult {
    match call.kernel.descriptors.file(file)?.kind {
        Kind::Inode(_) => files::write(call, file, buffers),
        _ => write_payload(call, file, Payload::new(call.memory, buffers)),
    }
}

/// Writes to a file that is not an inode. The write may be short: it waits only if nothing fits.
pub(super) fn write_bytes(call: &mut Call<'_>, file: FileId, bytes: &[u8]) -> SysResult {
    write_payload(call, file, Payload::Bytes(bytes))
}

fn write_payload(call: &mut Call<'_>, file: FileId, payload: Payload<'_>) -> SysResult {
    let wait = Wait::new(call, file)?;
    match &mut call.kernel.descriptors.file(file)?.kind {
        Kind::Socket(_) => sockets::write(call, file, payload),
        &mut Kind::Pipe(end) => write_all(call, wait, payload, |call, rest| {
            call.kernel.write_pipe(call.here, end, rest)
        }),
        Kind::EventFd(counter) if payload.len() == u64::SIZE => {
            let result = counter.write(u64::decode(&payload.take(u64::SIZE)?));
            wait.retry(call, result)?;
            call.kernel.notify(file, IN);
            Ok(u64::SIZE)
        }
        Kind::Inotify(_) => fail(libc::EBADF),
        _ => fail(libc::EINVAL),
    }
}

/// Calls `write` with the rest of a payload until all is written, or the call cannot wait for room.
pub(super) fn write_all(
    call: &mut Call<'_>,
    wait: Wait,
    payload: Payload<'_>,
    mut write: impl FnMut(&mut Call<'_>, Payload<'_>) -> Result<usize, Errno>,
) -> SysResult {
    loop {
        match (write(call, payload.skip(call.progress.done)), payload) {
            (Ok(count), Payload::Bytes(_)) => return Ok(count),
            (Ok(count), Payload::Caller { .. }) => call.progress.done += count,
            (Err(error), _) => return wait.interrupt(call, error),
        }
        if call.progress.done >= payload.len() {
            return Ok(call.progress.done);
        }
    }
}

pub(super) fn close(call: &mut Call<'_>, fd: i32) -> SysResult {
    if call.progress.lingering.is_none() && !is_shared_stream(call, fd) {
        let file = call.kernel.descriptors.resolve(fd)?;
        if let Kind::Socket(Socket::Tcp(id)) = call.kernel.descriptors.file(file)?.kind {
            call.progress.lingering = Some(id);
        }
        call.kernel.close(fd);
    }
    let Some(id) = call.progress.lingering else { return Ok(0) };
    let (lingers, seconds) = call.kernel.net.common(Socket::Tcp(id)).options.linger;
    if !lingers || !call.kernel.is_closing(id) || call.timed_out() {
        return Ok(0);
    }
    let deadline = u64::try_from(seconds).ok().map(|seconds| call.after(seconds * SECOND));
    call.block_uninterruptibly(&[Channel::Linger], deadline)
}

/// Closes a range of descriptors. This affects only the caller's own, not those of other machines
/// or of the real process.
pub(super) fn close_range(call: &mut Call<'_>, first: u32, last: u32, flags: u32) -> SysResult {
    if first > last || flags & !(libc::CLOSE_RANGE_CLOEXEC | libc::CLOSE_RANGE_UNSHARE) != 0 {
        return fail(libc::EINVAL);
    }
    if flags & libc::CLOSE_RANGE_UNSHARE != 0 {
        return unsupported("close_range(CLOSE_RANGE_UNSHARE)");
    }
    for fd in call.kernel.descriptors.owned(call.here, first..=last) {
        match flags {
            0 => call.kernel.close(fd),
            _ => *call.kernel.descriptors.cloexec(fd)? = true,
        }
    }
    Ok(0)
}

pub(super) fn dup(call: &mut Call<'_>, fd: i32) -> SysResult {
    let file = call.kernel.descriptors.resolve(fd)?;
    call.check_descriptors(1)?;
    Ok(call.kernel.descriptors.duplicate(file, call.here, 0, false) as usize)
}

#[cfg(target_arch = "x86_64")]
pub(super) fn dup2(call: &mut Call<'_>, old: i32, new: i32) -> SysResult {
    if old == new {
        return call.kernel.descriptors.resolve(old).map(|_| new as usize);
    }
    dup3(call, old, new, 0)
}

pub(super) fn dup3(call: &mut Call<'_>, old: i32, new: i32, flags: i32) -> SysResult {
    if old == new || flags & !libc::O_CLOEXEC != 0 {
        return fail(libc::EINVAL);
    }
    if !(0..call.descriptor_bound()).contains(&new) {
        return fail(libc::EBADF);
    }
    match call.kernel.descriptors.resolve(old) {
        Ok(_) | Err(Stop::Native) if is_shared_stream(call, new) => {}
        Ok(file) if new >= call.kernel.descriptors.first() => {
            call.kernel.close(new);
            call.kernel.descriptors.duplicate(file, call.here, new, flags != 0);
        }
        Ok(_) | Err(Stop::Native) => return unsupported(format!("dup2({old}, {new})")),
        Err(stop) => return Err(stop),
    }
    Ok(new as usize)
}

pub(super) fn ioctl(call: &mut Call<'_>, fd: i32, request: u32, argument: Addr) -> SysResult {
    let descriptors = &mut call.kernel.descriptors;
    let id = descriptors.resolve(fd)?;
    let file = descriptors.file(id)?;
    match (request.into(), &file.kind) {
        _ if file.flags & libc::O_PATH != 0 => return fail(libc::EBADF),
        (libc::FIOCLEX, _) => *descriptors.cloexec(fd)? = true,
        (libc::FIONCLEX, _) => *descriptors.cloexec(fd)? = false,
        (libc::FIONBIO, _) => match call.memory.get::<i32>(argument)? {
            0 => file.flags &= !libc::O_NONBLOCK,
            _ => file.flags |= libc::O_NONBLOCK,
        },
        (libc::FIOASYNC, kind) => match (call.memory.get::<i32>(argument)?, file.flags) {
            (0, _) => file.flags &= !libc::O_ASYNC,
            _ if !kind.can_signal() => return fail(libc::ENOTTY),
            (_, flags) => fcntl::set_status(call, fd, id, flags | libc::O_ASYNC)?,
        },
        (_, Kind::Socket(_)) => return sockets::ioctl(call, id, request, argument),
        (_, Kind::Inode(_)) => return files::ioctl(call, id, request, argument),
        (libc::FIONREAD, &Kind::Pipe(end)) => {
            call.memory.put(argument, &(descriptors.pipes[end.pipe].unread() as i32))?;
        }
        (libc::FIONREAD, Kind::Inotify(instance)) => {
            call.memory.put(argument, &(instance.unread() as i32))?;
        }
        (_, Kind::Epoll(_)) => return fail(libc::EINVAL),
        _ => return fail(libc::ENOTTY),
    }
    Ok(0)
}
