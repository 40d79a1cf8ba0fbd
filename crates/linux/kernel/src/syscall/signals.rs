//! The signal calls of closures, and the argument checks that they share with programs' calls.
//!
//! A closure runs on threads of the test's own process, so it can signal only the calling thread.
//! Anything else ends the simulation as unsupported. `program::signals` has the calls of programs.

use super::program::interrupts;
use super::{Call, process};
use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::memory::Addr;
use crate::program::signals::SignalStack;
use crate::signal::{Action, FIRST_REAL_TIME, MAX_SIGNAL, bit, is_ignored_by_default};

/// Fails with `EINVAL` unless `len` is the size of the kernel's `sigset_t`.
pub(super) fn check_set_len(len: usize) -> SysResult<()> {
    if len == size_of::<u64>() { Ok(()) } else { fail(libc::EINVAL) }
}

/// Checks the arguments of `rt_sigaction`, and reads the new action if there is one.
pub(super) fn read_action(call: &Call<'_>, signal: i32, new: Addr) -> SysResult<Option<Action>> {
    let new: Option<Action> = call.memory.get_optional(new)?;
    let fixed = matches!(signal, libc::SIGKILL | libc::SIGSTOP) && new.is_some();
    if !(1..=MAX_SIGNAL).contains(&signal) || fixed {
        return fail(libc::EINVAL);
    }
    Ok(new)
}

/// Checks the arguments of `sigaltstack`, and returns the thread's new stack.
pub(super) fn next_signal_stack(new: SignalStack) -> SysResult<SignalStack> {
    const MIN_LEN: usize = 2048;
    const SS_AUTODISARM: i32 = 1 << 31;

    match new {
        SignalStack { flags: libc::SS_DISABLE, .. } => Ok(SignalStack::DISABLED),
        _ if new.flags & SS_AUTODISARM != 0 => unsupported("SS_AUTODISARM"),
        _ if new.flags & !libc::SS_ONSTACK != 0 => fail(libc::EINVAL),
        _ if new.len < MIN_LEN => fail(libc::ENOMEM),
        _ => Ok(SignalStack { flags: 0, padding: 0, ..new }),
    }
}

/// Handles `sigaltstack`. It only stores the stack, because a closure's signal handlers run on the
/// thread's usual stack.
pub(super) fn sigaltstack(call: &mut Call<'_>, new: Addr, old: Addr) -> SysResult {
    let new = call.memory.get_optional(new)?.map(next_signal_stack).transpose()?;
    let stack = &mut call.kernel.scheduler.threads[call.thread].signal_stack;
    let previous = std::mem::replace(stack, new.unwrap_or(*stack));

    call.memory.put_optional(old, &previous)?;
    Ok(0)
}

pub(super) fn sigaction(
    call: &mut Call<'_>,
    signal: i32,
    new: Addr,
    old: Addr,
    len: usize,
) -> SysResult {
    check_set_len(len)?;
    let new = read_action(call, signal, new)?;
    call.memory.put_optional(old, &call.kernel.signals.action(signal))?;
    if let Some(new) = new {
        call.kernel.signals.set_action(signal, new);
    }
    Ok(0)
}

pub(super) fn sigprocmask(
    call: &mut Call<'_>,
    how: i32,
    set: Addr,
    old: Addr,
    len: usize,
) -> SysResult {
    check_set_len(len)?;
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
    if call.process_of(pid).is_err() {
        return unsupported("a signal to another process (kill)");
    }
    let blocks = |thread| call.kernel.signals.mask(thread) & bit(signal) != 0;
    if (1..=MAX_SIGNAL).contains(&signal)
        && blocks(call.thread)
        && !call.kernel.threads_on(call.here).all(blocks)
    {
        return unsupported("a signal that another thread would take (kill)");
    }
    send(call, signal, libc::SI_USER)
}

pub(super) fn tgkill(call: &mut Call<'_>, pid: i32, tid: i32, signal: i32) -> SysResult {
    if pid <= 0 || tid <= 0 {
        return fail(libc::EINVAL);
    }
    if pid != call.pid() {
        return fail(libc::ESRCH);
    }

    match call.kernel.find_thread(call.here, tid) {
        None => fail(libc::ESRCH),
        Some(thread) if thread == call.thread || signal == 0 => send(call, signal, libc::SI_TKILL),
        Some(_) => unsupported("a signal to another thread (tgkill)"),
    }
}

/// Sends the caller a signal that its own call has caused, such as `SIGPIPE`.
pub(super) fn raise(call: &mut Call<'_>, signal: i32) -> SysResult {
    let Some(pid) = call.kernel.current() else { return send(call, signal, libc::SI_USER) };
    call.kernel.signal_thread(call.thread, call.kernel.sent_by(pid, signal));
    let has_survived = call.kernel.programs.find(call.thread).is_some();
    if has_survived { Ok(0) } else { Err(Stop::Exit) }
}

/// Makes one attempt at a closure's call, with the effects on signals that `program::attempt` has
/// for programs.
pub(super) fn dispatch_for_closure(
    call: &mut Call<'_>,
    number: i64,
    registers: [usize; 6],
) -> SysResult {
    let pending = call.kernel.signals.pending.iter().filter(|(thread, ..)| *thread == call.thread);
    let pending = pending.fold(0, |set, (_, signal, _)| set | bit(*signal));
    if pending != 0
        && let Some(mask) = interrupts::temporary_mask(call.memory, number, registers)?
        && pending & !mask != 0
    {
        return unsupported(format!("{} that unblocks a pending signal", super::name(number)));
    }

    let result = super::table::dispatch(call, number, registers);
    if matches!(result, Err(Stop::Error(Errno(libc::EPIPE))))
        && interrupts::raises_sigpipe(number, registers)
    {
        raise(call, libc::SIGPIPE)?;
    }
    result
}

/// Sends a signal to the calling thread of a closure.
fn send(call: &mut Call<'_>, signal: i32, code: i32) -> SysResult {
    if !(1..=MAX_SIGNAL).contains(&signal) {
        return if signal == 0 { Ok(0) } else { fail(libc::EINVAL) };
    }
    let signals = &mut call.kernel.signals;
    let blocked = signals.mask(call.thread) & bit(signal) != 0;
    match (signals.action(signal).handler, signal) {
        (libc::SIG_IGN, _) => Ok(0),
        (libc::SIG_DFL, _) if is_ignored_by_default(signal) => Ok(0),
        (libc::SIG_DFL, libc::SIGSTOP | libc::SIGTSTP | libc::SIGTTIN | libc::SIGTTOU) => {
            unsupported("a process that stops itself")
        }
        (libc::SIG_DFL, _) if blocked => unsupported("a blocked signal without a handler"),
        // This is the status that a shell reports for a process that a signal has killed.
        (libc::SIG_DFL, _) => process::exit(call, 128 + signal),
        _ => {
            // Only a real-time signal can be pending more than once.
            let mut pending = signals.pending.iter();
            let merges =
                pending.any(|&(thread, other, _)| thread == call.thread && other == signal);
            if signal >= FIRST_REAL_TIME || !merges {
                signals.pending.push((call.thread, signal, code));
            }
            Ok(0)
        }
    }
}
