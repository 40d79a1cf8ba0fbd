//! How signals affect the calls that wait, as `signal(7)` describes it.

use crate::errno::{Errno, SysResult, fail};
use crate::memory::{Addr, Memory, Timespec, Timeval};
use crate::syscall::Call;
use crate::syscall::table::numbers as nr;
use libc::{EINTR, MSG_NOSIGNAL, SA_RESTART, TIMER_ABSTIME};

/// The calls that fail with `EINTR` after a signal handler even with `SA_RESTART`, besides those
/// that [`ends_at_stop`] lists.
const NEVER_RESTARTED: [i64; 7] = [
    nr::SYS_io_pgetevents,
    nr::SYS_poll,
    nr::SYS_ppoll,
    nr::SYS_select,
    nr::SYS_pselect6,
    nr::SYS_pause,
    nr::SYS_rt_sigsuspend,
];

/// Returns whether a call fails with `EINTR` after its process has been stopped and continued.
pub(crate) fn ends_at_stop(number: i64) -> bool {
    let epoll = [nr::SYS_epoll_wait, nr::SYS_epoll_pwait, nr::SYS_epoll_pwait2];
    epoll.contains(&number)
        || number == nr::SYS_io_getevents
        || matches!(number, nr::SYS_rt_sigtimedwait | nr::SYS_semop | nr::SYS_semtimedop)
}

/// Returns the temporary signal mask that a call such as `ppoll` uses until it returns, if any.
pub(crate) fn temporary_mask(
    memory: &dyn Memory,
    number: i64,
    arguments: [usize; 6],
) -> Result<Option<u64>, Errno> {
    let address = match number {
        nr::SYS_rt_sigsuspend => return memory.get(Addr(arguments[0])).map(Some),
        nr::SYS_ppoll => Addr(arguments[3]),
        nr::SYS_epoll_pwait | nr::SYS_epoll_pwait2 => Addr(arguments[4]),
        // These take a pointer to a struct, which starts with the address of the mask.
        nr::SYS_pselect6 | nr::SYS_io_pgetevents => {
            memory.get_optional(Addr(arguments[5]))?.unwrap_or_default()
        }
        _ => return Ok(None),
    };
    memory.get_optional(address)
}

/// Cancels a call that has just blocked, because its thread must handle a signal. Returns its
/// result, or rewinds the thread so that it makes the call again after the handler.
pub(crate) fn cancel(
    call: &mut Call<'_>,
    number: i64,
    arguments: [usize; 6],
    signal: i32,
) -> SysResult {
    call.kernel.cancel_wait(call.thread);
    call.kernel.release_held_file(call.thread);

    // A partial transfer returns its count. In `connect`, `done` only marks a started handshake.
    if call.progress.done > 0 && number != nr::SYS_connect {
        return Ok(call.progress.done);
    }

    // Only a call without a timeout can be restarted.
    let Some(nanos) = call.remaining() else {
        let is_final = ends_at_stop(number) || NEVER_RESTARTED.contains(&number);
        if is_final || !call.process().action(signal).has(SA_RESTART) {
            return fail(EINTR);
        }
        return Ok(call.task().registers.restart_call());
    };

    // Some calls write the remaining time back. The argument that receives it depends on the call.
    let memory = call.memory;
    let left = Timespec::from_nanos(nanos);
    match (number, arguments.map(Addr)) {
        (nr::SYS_clock_nanosleep, _) if arguments[1] as i32 & TIMER_ABSTIME != 0 => {}
        (nr::SYS_nanosleep, [_, to, ..])
        | (nr::SYS_ppoll, [_, _, to, ..])
        | (nr::SYS_clock_nanosleep, [.., to, _, _])
        | (nr::SYS_pselect6, [.., to, _]) => memory.put_optional(to, &left)?,
        (nr::SYS_select, [.., to, _]) => memory.put_optional(to, &Timeval::from_nanos(nanos))?,
        _ => {}
    }
    fail(EINTR)
}

/// Returns whether a call that fails with `EPIPE` also raises `SIGPIPE`.
pub(crate) fn raises_sigpipe(number: i64, arguments: [usize; 6]) -> bool {
    let flags = match number {
        nr::SYS_sendto | nr::SYS_sendmmsg => arguments[3],
        nr::SYS_sendmsg => arguments[2],
        // `rt_sigreturn` only restores the result of the call that the handler interrupted.
        nr::SYS_rt_sigreturn => return false,
        _ => 0,
    };
    flags as i32 & MSG_NOSIGNAL == 0
}
