//! Handles `fcntl`.
//!
//! The table in `flags` says which commands exist, and why the others fail. This file has the
//! commands on descriptors, owners and pipes. `files` has those on locks, seals and write hints.

use super::flags::*;
use super::{Call, files};
use crate::descriptor::{Kind, Recipient};
use crate::errno::{SysResult, fail};
use crate::id::FileId;
use crate::memory::Addr;
use crate::signal::MAX_SIGNAL;
use libc::{EBADF, EINVAL, O_ASYNC, O_DIRECT};

pub(super) fn fcntl(call: &mut Call<'_>, fd: i32, command: i32, argument: usize) -> SysResult {
    let descriptors = &mut call.kernel.descriptors;
    let id = descriptors.resolve(fd)?;
    let value = argument as i32;
    let file = descriptors.file(id)?;

    // A descriptor with `O_PATH` supports only duplication, and the commands on its flags other
    // than `F_SETFL`.
    let is_path = file.flags & libc::O_PATH != 0;
    if is_path && !matches!(command, F_DUPFD..=F_GETFL | F_DUPFD_CLOEXEC) {
        return fail(EBADF);
    }
    FCNTL.decide(command)?;

    match (command, &file.kind) {
        (F_DUPFD | F_DUPFD_CLOEXEC, _) => return duplicate(call, id, value, command != F_DUPFD),
        (F_GETFD, _) => return Ok(usize::from(*descriptors.cloexec(fd)?)),
        (F_SETFD, _) => *descriptors.cloexec(fd)? = value & libc::FD_CLOEXEC != 0,
        (F_GETFL, _) => return Ok(file.flags as usize),
        (F_SETFL, _) => set_status(call, fd, id, value)?,
        // `F_GETOWN` and `F_SETOWN` represent a process group by its negated id.
        (F_GETOWN, _) if file.owner.kind == Recipient::GROUP => return Ok(-file.owner.id as usize),
        (F_GETOWN, _) => return Ok(file.owner.id as usize),
        (F_GETOWN_EX, _) => call.memory.put(Addr(argument), &file.owner)?,
        (F_SETOWN, _) => {
            let kind = if value < 0 { Recipient::GROUP } else { Recipient::PROCESS };
            set_owner(call, id, Recipient { kind, id: value.wrapping_abs() })?;
        }
        (F_SETOWN_EX, _) => set_owner(call, id, call.memory.get(Addr(argument))?)?,
        (F_GETSIG, _) => return Ok(file.signal as usize),
        (F_SETSIG, _) if (0..=MAX_SIGNAL).contains(&value) => file.signal = value,
        (F_GETPIPE_SZ, &Kind::Pipe(end)) => return Ok(descriptors.pipes[end.pipe].capacity()),
        (F_SETPIPE_SZ, &Kind::Pipe(end)) => {
            return Ok(call.kernel.resize_pipe(end, value as u32)?);
        }
        (F_GETPIPE_SZ | F_SETPIPE_SZ, _) => return fail(EBADF),
        (F_GETLEASE, _) => return Ok(libc::F_UNLCK as usize),
        // A request for no events cancels the notification, and succeeds. The mask removes the sign
        // bit, which is the flag `DN_MULTISHOT`.
        (F_NOTIFY, _) if value & i32::MAX == 0 => {}
        (F_NOTIFY | F_SETSIG, _) => return fail(EINVAL),
        (F_GETLK..=F_SETLKW | F_OFD_GETLK..=F_OFD_SETLKW, _) => {
            return files::lock_records(call, id, command, Addr(argument));
        }
        (_, Kind::Inode(_)) => return files::fcntl(call, id, command, argument),
        (F_ADD_SEALS | F_GET_SEALS, _) => return fail(EINVAL),
        _ => return FCNTL.unsupported(command, "on a socket or a pipe"),
    }
    Ok(0)
}

fn duplicate(call: &mut Call<'_>, file: FileId, lowest: i32, cloexec: bool) -> SysResult {
    if !(0..call.descriptor_bound()).contains(&lowest) {
        return fail(EINVAL);
    }
    if call.free_descriptors(lowest) == 0 {
        return fail(libc::EMFILE);
    }
    Ok(call.kernel.descriptors.duplicate(file, call.here, lowest, cloexec) as usize)
}

/// Sets the status flags. `O_ASYNC` is ignored for a file that cannot signal.
pub(super) fn set_status(call: &mut Call<'_>, fd: i32, id: FileId, new: i32) -> SysResult<()> {
    const STATUS_FLAGS: i32 = libc::O_APPEND | libc::O_NONBLOCK | O_DIRECT | libc::O_NOATIME;
    let is_closure = call.kernel.current().is_none();
    let file = call.kernel.descriptors.file(id)?;
    let signals = if file.kind.can_signal() { O_ASYNC } else { 0 };
    match file.kind {
        Kind::Inode(_) => {}
        Kind::Pipe(_) if new & O_DIRECT != 0 => {
            return FCNTL.unsupported(F_SETFL, "with O_DIRECT on a pipe");
        }
        _ if new & O_DIRECT != 0 => return fail(EINVAL),
        _ if is_closure && new & signals != 0 => {
            return FCNTL.unsupported(F_SETFL, "with O_ASYNC outside `machine.run`");
        }
        // `O_ASYNC` is being turned on, and its signals will name this descriptor.
        _ if new & !file.flags & signals != 0 => file.signalled_fd = fd,
        _ => {}
    }
    file.flags = file.flags & !(STATUS_FLAGS | signals) | new & (STATUS_FLAGS | signals);
    Ok(())
}

fn set_owner(call: &mut Call<'_>, file: FileId, owner: Recipient) -> SysResult<()> {
    if !(Recipient::THREAD..=Recipient::GROUP).contains(&owner.kind) {
        return fail(EINVAL);
    }
    let pid = call.pids().global(owner.id);
    // The id must name a process group, or else a process or a thread. An id of 0 removes the
    // owner.
    if pid != 0 && call.kernel.group(call.here, pid).is_empty() {
        call.process_of(pid)?;
    }
    call.kernel.descriptors.file(file)?.owner = owner;
    Ok(())
}
