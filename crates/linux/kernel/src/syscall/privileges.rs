//! The calls that need more privileges than even a container's root has, at least in part.

use super::Call;
use crate::credentials::CAP_SYS_CHROOT;
use crate::errno::{SysResult, fail, unsupported};
use crate::memory::{Addr, Timespec, Timeval, plain};
use libc::{EINVAL, EPERM};

/// The flags of `clone` and `unshare` that create a namespace.
pub(super) const NAMESPACES: i32 = libc::CLONE_NEWCGROUP
    | libc::CLONE_NEWIPC
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWNS
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWUSER
    | libc::CLONE_NEWUTS;

pub(super) fn chroot(call: &mut Call<'_>, path: Addr) -> SysResult {
    let path = call.memory.string(path)?;
    let start = call.kernel.origin(call.here, &path)?;
    let inode = call.kernel.find(call.here, start, &path, true)?;
    call.kernel.fs[inode].directory()?;
    call.kernel.permit(inode, libc::X_OK)?;
    if call.kernel.credentials().has(CAP_SYS_CHROOT) { unsupported("") } else { fail(EPERM) }
}

/// As in a container, even a user namespace needs privilege.
pub(super) fn unshare(call: &mut Call<'_>, flags: i32) -> SysResult {
    const SHARED_BY_THREADS: i32 = libc::CLONE_FILES | libc::CLONE_FS;
    let process = call.kernel.programs.processes.get(&call.pid());
    match flags {
        _ if flags & (NAMESPACES | libc::CLONE_NEWTIME) != 0 => fail(EPERM),
        0 => Ok(0),
        _ if flags & !SHARED_BY_THREADS == 0
            && process.is_some_and(|process| process.threads.len() == 1) =>
        {
            Ok(0)
        }
        _ => unsupported("unshare of what a thread shares with others"),
    }
}

/// Addresses are never random, so `ADDR_NO_RANDOMIZE` only reads back.
pub(super) fn personality(call: &mut Call<'_>, new: i32) -> SysResult {
    let old = call.resources().personality;
    match new {
        -1 => {}
        0 | libc::ADDR_NO_RANDOMIZE => call.resources().personality = new,
        _ => return unsupported("personality with a flag other than ADDR_NO_RANDOMIZE"),
    }
    Ok(old as usize)
}

pub(super) fn clock_settime(call: &mut Call<'_>, clock: i32, time: Addr) -> SysResult {
    if clock != libc::CLOCK_REALTIME {
        return fail(EINVAL);
    }
    call.memory.get::<Timespec>(time)?.to_nanos()?;
    fail(EPERM)
}

plain! {
    /// The start of `struct timex`.
    struct Timex {
        modes: u64, offset: i64, frequency: i64, max_error: i64, estimated_error: i64, status: u64,
        constant: i64, precision: i64, tolerance: i64, time: Timeval, tick: i64,
    }
}

pub(super) fn adjtimex(call: &mut Call<'_>, buffer: Addr) -> SysResult {
    clock_adjtime(call, libc::CLOCK_REALTIME, buffer)
}

/// Describes a clock that believes itself synchronized, whatever faults have done to it.
pub(super) fn clock_adjtime(call: &mut Call<'_>, clock: i32, buffer: Addr) -> SysResult {
    /// The size of `struct timex`, without the padding at its end.
    const LEN: usize = 164;
    let modes = call.memory.get::<u32>(buffer)?;
    if super::time::find_clock(call, clock)? != crate::clock::Clock::Wall {
        return fail(libc::EOPNOTSUPP);
    } else if ![0, libc::ADJ_OFFSET_SS_READ].contains(&modes) {
        return fail(EPERM);
    }
    let (modes, time) = (modes.into(), Timeval::from_nanos(super::time::read(call, clock)?));
    let fixed = Timex { constant: 2, precision: 1, tolerance: 500 << 16, ..Timex::default() };
    call.memory.put(buffer, &[0; LEN])?;
    call.memory.put(buffer, &Timex { modes, time, tick: 10_000, ..fixed })?;
    Ok(libc::TIME_OK as usize)
}
