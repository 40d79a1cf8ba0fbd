//! Signal calls of programs.

use crate::errno::{SysResult, fail, unsupported};
use crate::memory::{Addr, Timespec};
use crate::program::Pid;
use crate::program::registers::Register;
use crate::program::signals::{Info, SignalStack};
use crate::scheduler::{Channel, ThreadId};
use crate::signal::{MAX_SIGNAL, bit};
use crate::syscall::{Call, signals};

pub(crate) fn sigaction(call: &mut Call<'_>, signal: i32, new: Addr, old: Addr) -> SysResult {
    let (new, previous) = (signals::read_action(call, signal, new)?, call.process().action(signal));
    call.memory.put_optional(old, &previous)?;
    if let Some(new) = new {
        call.kernel.set_program_action(call.pid(), signal, new);
    }
    Ok(0)
}

pub(crate) fn sigreturn(call: &mut Call<'_>) -> SysResult {
    call.kernel.leave_handler(call.thread)
}

pub(crate) fn sigaltstack(call: &mut Call<'_>, new: Addr, old: Addr) -> SysResult {
    const MIN_LEN: usize = 2048;
    const SS_AUTODISARM: i32 = 1 << 31;
    let new: Option<SignalStack> = call.memory.get_optional(new)?;
    let task = call.task();
    let (previous, pointer) = (task.signal_stack, task.registers.address(Register::Rsp));
    task.signal_stack = match new {
        None => previous,
        Some(_) if previous.holds(pointer) => return fail(libc::EPERM),
        Some(SignalStack { flags: libc::SS_DISABLE, .. }) => SignalStack::DISABLED,
        Some(new) if new.flags & SS_AUTODISARM != 0 => return unsupported("SS_AUTODISARM"),
        Some(new) if new.flags & !libc::SS_ONSTACK != 0 => return fail(libc::EINVAL),
        Some(new) if new.len < MIN_LEN => return fail(libc::ENOMEM),
        Some(new) => SignalStack { flags: 0, padding: 0, ..new },
    };
    call.memory.put_optional(old, &previous.seen_from(pointer))?;
    Ok(0)
}

pub(crate) fn kill(call: &mut Call<'_>, id: Pid, signal: i32) -> SysResult {
    let (sender, here) = (call.pid(), call.here);
    let group = if id == 0 { call.process().group } else { id.wrapping_neg() };
    let own = call.kernel.programs.processes.iter().filter(|(_, it)| it.machine == here);
    let targets =
        own.filter(|(pid, it)| **pid == id || it.group == group || id == -1 && **pid != sender);
    let targets: Vec<Pid> = targets.map(|(pid, _)| *pid).collect();
    match signal {
        _ if id == crate::program::INIT => return fail(libc::EPERM),
        _ if targets.is_empty() => return fail(libc::ESRCH),
        0 => {}
        1..=MAX_SIGNAL => {
            let info = Info::sent(signal, sender);
            targets.into_iter().for_each(|pid| call.kernel.signal_process(pid, info));
        }
        _ => return fail(libc::EINVAL),
    }
    Ok(0)
}

/// Returns the thread of the caller's machine with this id, and its process.
pub(super) fn find_thread(call: &Call<'_>, tid: Pid) -> Option<(ThreadId, Pid)> {
    let programs = &call.kernel.programs;
    let own = programs.processes.iter().filter(|(_, process)| process.machine == call.here);
    let mut threads = own.flat_map(|(pid, it)| it.threads.iter().map(|thread| (*thread, *pid)));
    threads.find(|(thread, _)| programs.find(*thread).is_some_and(|task| task.tid == tid))
}

pub(crate) fn tkill(call: &mut Call<'_>, tid: Pid, signal: i32) -> SysResult {
    let pid = find_thread(call, tid).map_or(0, |(_, pid)| pid);
    tgkill(call, pid, tid, signal)
}

pub(crate) fn tgkill(call: &mut Call<'_>, pid: Pid, tid: Pid, signal: i32) -> SysResult {
    let Some((thread, _)) = find_thread(call, tid).filter(|found| found.1 == pid) else {
        return fail(libc::ESRCH);
    };
    let info = Info { code: libc::SI_TKILL, ..Info::sent(signal, call.pid()) };
    match signal {
        0 => {}
        1..=MAX_SIGNAL => call.kernel.signal_thread(thread, info),
        _ => return fail(libc::EINVAL),
    }
    Ok(0)
}

/// Handles `pause` and `rt_sigsuspend`, which only a signal ends.
pub(crate) fn pause(call: &mut Call<'_>) -> SysResult {
    call.block(&[], None)
}

pub(crate) fn sigpending(call: &mut Call<'_>, set: Addr) -> SysResult {
    let pending = [call.task().pending.clone(), call.process().pending.clone()].concat();
    let pending = pending.iter().fold(0, |set, info| set | bit(info.signal));
    call.memory.put(set, &(pending & call.kernel.signals.mask(call.thread)))?;
    Ok(0)
}

pub(crate) fn sigtimedwait(call: &mut Call<'_>, set: Addr, to: Addr, timeout: Addr) -> SysResult {
    let timeout = call.memory.get_optional(timeout)?.map(Timespec::to_nanos).transpose()?;
    if let Some(info) = call.kernel.take_signal(call.thread, call.memory.get(set)?) {
        call.memory.put_optional(to, &[0; Info::FULL_SIZE])?;
        call.memory.put_optional(to, &info)?;
        return Ok(info.signal as usize);
    }
    if timeout == Some(0) || call.timed_out() {
        return fail(libc::EAGAIN);
    }
    let deadline = timeout.map(|nanos| call.after(nanos));
    call.block(&[Channel::Signals(call.pid())], deadline)
}
