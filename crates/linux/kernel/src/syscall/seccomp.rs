//! Answers the code under test when it installs a seccomp filter to sandbox itself.
//!
//! Some servers refuse to start without a filter, so it is accepted. Its BPF program is neither
//! verified nor enforced, and the report has a note that says so. Bad arguments get Linux's errors,
//! because programs probe for support with calls that must fail, such as one with a null filter.
//! Strict mode and listeners fail with `EINVAL`.
//!
//! The real filter with which Tribunal traps system calls is in `host::traps`.

use super::Call;
use crate::errno::{SysResult, fail};
use crate::memory::Addr;
use libc::{EINVAL, c_ulong};

/// The flags that make no difference to a filter that is not enforced.
const ACCEPTED_FLAGS: c_ulong = libc::SECCOMP_FILTER_FLAG_TSYNC
    | libc::SECCOMP_FILTER_FLAG_LOG
    | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW
    | libc::SECCOMP_FILTER_FLAG_TSYNC_ESRCH;

/// The offset of the pointer to the instructions in a `struct sock_fprog`, after their count.
const CODE_OFFSET: usize = 8;
/// The size of a BPF instruction.
const INSTRUCTION_SIZE: usize = 8;

/// Handles `seccomp(2)`: installs a filter, or says whether a filter may return a certain action.
pub(super) fn seccomp(call: &mut Call<'_>, operation: u32, flags: u32, data: Addr) -> SysResult {
    match operation {
        libc::SECCOMP_SET_MODE_FILTER if c_ulong::from(flags) & !ACCEPTED_FLAGS == 0 => {
            install(call, data)
        }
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
    let code = Addr(call.memory.get::<u64>(program.offset(CODE_OFFSET))? as usize);

    if !(1..=libc::BPF_MAXINSNS as usize).contains(&len) {
        return fail(EINVAL);
    }
    // Linux requires `PR_SET_NO_NEW_PRIVS` of an unprivileged caller.
    if !call.resources().no_new_privileges {
        return fail(libc::EACCES);
    }
    if code.is_null() {
        return fail(EINVAL);
    }

    // The instructions are read only so that a bad address fails with `EFAULT`.
    for index in 0..len {
        call.memory.get::<u64>(code.offset(INSTRUCTION_SIZE * index))?;
    }

    call.resources().seccomp_mode = libc::SECCOMP_MODE_FILTER as u8;
    call.kernel.programs.has_seccomp_filter = true;
    Ok(0)
}
