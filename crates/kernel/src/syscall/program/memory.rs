//! Calls on a program's address space.

use crate::errno::{Stop, SysResult};
use crate::memory::{Addr, Mapping};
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
    match files::mmap(call, address, len, protection, flags, fd, offset) {
        Err(Stop::Native) => {
            let flags = flags & !libc::MAP_LOCKED;
            Ok(call.memory.map(Mapping { address, len, protection, flags, file: None })?.0)
        }
        result => result,
    }
}

pub(crate) fn mremap(
    call: &mut Call<'_>,
    address: Addr,
    old_len: usize,
    len: usize,
    flags: i32,
    target: Addr,
) -> SysResult {
    match files::mremap(call, address, old_len, len, flags, target) {
        Err(Stop::Native) => Ok(call.memory.remap(address, old_len, len, flags, target)?.0),
        result => result,
    }
}

pub(crate) fn madvise(call: &mut Call<'_>, address: Addr, len: usize, advice: i32) -> SysResult {
    match advice {
        // The real kernel's answers to these hints depend on its configuration.
        libc::MADV_HUGEPAGE | libc::MADV_NOHUGEPAGE | libc::MADV_MERGEABLE => {
            call.memory.check_mapped(address, len).map(|()| 0)
        }
        _ => files::madvise(call, address, len, advice),
    }
}

pub(crate) fn brk(call: &mut Call<'_>, end: Addr) -> SysResult {
    call.kernel.programs.memory(call.thread).set_break(end)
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
