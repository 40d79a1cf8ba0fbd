//! Calls on a program's address space.

use crate::errno::{Stop, SysResult};
use crate::memory::{Addr, Mapping};
use crate::space::PAGE;
use crate::syscall::{Call, files};

pub(crate) fn mmap(
    call: &mut Call<'_>,
    address: Addr,
    len: usize,
    protection: i32,
    flags: i32,
    fd: i32,
    offset: u64,
) -> SysResult {
    let start = match files::mmap(call, address, len, protection, flags, fd, offset) {
        Err(Stop::Native) => {
            let flags = files::host_flags(flags);
            call.memory.map(Mapping { address, len, protection, flags, file: None })?.0
        }
        result => result?,
    };
    let is_locked = flags & libc::MAP_LOCKED != 0 || locks_new_maps(call);
    call.set_locked(start..start + len.next_multiple_of(PAGE), is_locked);
    Ok(start)
}

fn locks_new_maps(call: &mut Call<'_>) -> bool {
    call.kernel.fs.maps.locked(call.kernel.pid(call.here)).is_some_and(|locked| locked.future)
}

pub(crate) fn mremap(
    call: &mut Call<'_>,
    address: Addr,
    old_len: usize,
    len: usize,
    flags: i32,
    target: Addr,
) -> SysResult {
    let is_locked = call.is_locked(&(address.0..address.0.saturating_add(1)));
    let start = match files::mremap(call, address, old_len, len, flags, target) {
        Err(Stop::Native) => call.memory.remap(address, old_len, len, flags, target)?.0,
        result => result?,
    };
    call.set_locked(start..start + len.next_multiple_of(PAGE), is_locked);
    Ok(start)
}

pub(crate) fn brk(call: &mut Call<'_>, end: Addr) -> SysResult {
    let memory = call.kernel.programs.memory(call.thread);
    let (old, new) = (memory.set_break(Addr(0))?, memory.set_break(end)?);
    if new > old {
        let is_locked = locks_new_maps(call);
        call.set_locked(old.next_multiple_of(PAGE)..new.next_multiple_of(PAGE), is_locked);
    }
    Ok(new)
}

/// Gets or sets the thread pointers. Like an older kernel, this supports neither AMX nor shadow
/// stacks.
#[cfg(target_arch = "x86_64")]
pub(crate) fn arch_prctl(call: &mut Call<'_>, operation: usize, argument: usize) -> SysResult {
    const SYS_ARCH_PRCTL: i64 = 158;
    const SET_GS_TO_GET_GS: std::ops::RangeInclusive<usize> = 0x1001..=0x1004;
    if !SET_GS_TO_GET_GS.contains(&operation) {
        return crate::errno::fail(libc::EINVAL);
    }
    call.task().real.call(SYS_ARCH_PRCTL, [operation, argument, 0, 0, 0, 0])
}
