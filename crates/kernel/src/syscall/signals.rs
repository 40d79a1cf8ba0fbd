//! Signal calls.

use super::{Call, process};
use crate::errno::{SysResult, fail, unsupported};
use crate::memory::Addr;
use crate::signal::{Action, MAX_SIGNAL, bit};

/// Checks the arguments of `rt_sigaction`, and reads the new action if there is one.
pub(super) fn read_action(call: &Call<'_>, signal: i32, new: Addr) -> SysResult<Option<Action>> {
    let new: Option<Action> = call.memory.get_optional(new)?;
    let fixed = matches!(signal, libc::SIGKILL | libc::SIGSTOP) && new.is_some();
    if !(1..=MAX_SIGNAL).contains(&signal) || fixed {
        return fail(libc::EINVAL);
    }
    Ok(new)
}

pub(super) fn sigaction(call: &mut Call<'_>, signal: i32, new: Addr, old: Addr) -> SysResult {
    let new = read_action(call, signal, new)?;
    call.memory.put_optional(old, &call.kernel.signals.action(signal))?;
    if let Some(new) = new {
        call.kernel.signals.set_action(signal, new);
    }
    Ok(0)
}

pub(super) fn sigprocmask(call: &mut Call<'_>, how: i32, set: Addr, old: Addr) -> SysResult {
    let mask = call.kernel.signals.mask(call.thread);
    let new = match (how, call.memory.get_optional::<u64>(set)?) {
        (_, None) => mask,
        (libc::SIG_BLOCK, Some(set)) => mask | set,
        (libc::SIG_UNBLOCK, Some(set)) => mask & !set,
        (libc::SIG_SETMASK, Some(set)) => set,
        _ => return fail(libc::EINVAL),
    };
    call.kernel.signals.set_mask(call.thread, new);
    call.memory.put_optional(old, &mask)?;
    Ok(0)
}

pub(super) fn kill(call: &mut Call<'_>, pid: i32, signal: i32) -> SysResult {
    if pid != call.machine().pid() {
        return unsupported("a signal to another process (kill)");
    }
    raise(call, signal)
}

pub(super) fn tgkill(call: &mut Call<'_>, _pid: i32, thread: i32, signal: i32) -> SysResult {
    if thread as usize != process::gettid(call)? {
        return unsupported("a signal to another thread (tgkill)");
    }
    raise(call, signal)
}

/// Sends a signal to the calling thread.
fn raise(call: &mut Call<'_>, signal: i32) -> SysResult {
    if !(1..=MAX_SIGNAL).contains(&signal) {
        return if signal == 0 { Ok(0) } else { fail(libc::EINVAL) };
    }
    let signals = &mut call.kernel.signals;
    let blocked = signals.mask(call.thread) & bit(signal) != 0;
    match (signals.action(signal).handler, signal) {
        (libc::SIG_IGN, _)
        | (libc::SIG_DFL, libc::SIGCHLD | libc::SIGCONT | libc::SIGURG | libc::SIGWINCH) => Ok(0),
        (libc::SIG_DFL, libc::SIGSTOP | libc::SIGTSTP | libc::SIGTTIN | libc::SIGTTOU) => {
            unsupported("a process that stops itself")
        }
        (libc::SIG_DFL, _) if blocked => unsupported("a blocked signal without a handler"),
        (libc::SIG_DFL, _) => process::exit(call, 128 + signal),
        _ => {
            if !signals.pending.contains(&(call.thread, signal)) {
                signals.pending.push((call.thread, signal));
            }
            Ok(0)
        }
    }
}
