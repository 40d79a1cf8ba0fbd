//! Seccomp filters, which are accepted but neither verified nor enforced.
//!
//! Some servers refuse to start without one. Strict mode and listeners fail with `EINVAL`.

use super::Call;
use crate::errno::{SysResult, fail};
use crate::memory::Addr;
use libc::{EINVAL, c_ulong};

const FLAGS: c_ulong = libc::SECCOMP_FILTER_FLAG_TSYNC
    | libc::SECCOMP_FILTER_FLAG_LOG
    | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW
    | libc::SECCOMP_FILTER_FLAG_TSYNC_ESRCH;

pub(super) fn seccomp(call: &mut Call<'_>, operation: u32, flags: u32, data: Addr) -> SysResult {
    match operation {
        libc::SECCOMP_SET_MODE_FILTER if c_ulong::from(flags) & !FLAGS == 0 => install(call, data),
        libc::SECCOMP_GET_ACTION_AVAIL if flags == 0 => match call.memory.get(data)? {
            libc::SECCOMP_RET_KILL_PROCESS
            | libc::SECCOMP_RET_KILL_THREAD
            | libc::SECCOMP_RET_TRAP
            | libc::SECCOMP_RET_ERRNO
            | libc::SECCOMP_RET_TRACE
            | libc::SECCOMP_RET_LOG
            | libc::SECCOMP_RET_ALLOW => Ok(0),
            _ => fail(libc::EOPNOTSUPP),
        },
        _ => fail(EINVAL),
    }
}

/// Accepts a `struct sock_fprog` for the whole process. The checks are in Linux's order.
pub(super) fn install(call: &mut Call<'_>, program: Addr) -> SysResult {
    let len = usize::from(call.memory.get::<u16>(program)?);
    let code = Addr(call.memory.get::<u64>(program.offset(8))? as usize);
    if !(1..=libc::BPF_MAXINSNS as usize).contains(&len) {
        return fail(EINVAL);
    } else if !call.resources().no_new_privileges {
        return fail(libc::EACCES);
    } else if code.is_null() {
        return fail(EINVAL);
    }
    (0..len).try_for_each(|index| call.memory.get::<u64>(code.offset(8 * index)).map(drop))?;
    call.resources().seccomp_mode = libc::SECCOMP_MODE_FILTER as u8;
    call.kernel.programs.has_seccomp_filter = true;
    Ok(0)
}
