//! The signal calls of programs, which have several processes and so can signal each other.
//!
//! Signal 0 is never sent. It only checks that the target exists and may be signaled.

use crate::errno::{SysResult, fail, unsupported};
use crate::id::{INIT, Pid};
use crate::memory::{Addr, Timespec};
use crate::program::signals::{Info, SignalStack};
use crate::scheduler::Channel;
use crate::signal::{FIRST_REAL_TIME, MAX_SIGNAL, bit};
use crate::syscall::{Call, signals};

pub(crate) fn sigaction(
    call: &mut Call<'_>,
    signal: i32,
    new: Addr,
    old: Addr,
    len: usize,
) -> SysResult {
    signals::check_set_len(len)?;
    let new = signals::read_action(call, signal, new)?;
    let previous = call.process().action(signal);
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
    let new: Option<SignalStack> = call.memory.get_optional(new)?;
    let task = call.task();
    let previous = task.signal_stack;
    let pointer = task.registers.stack_pointer();
    task.signal_stack = match new {
        None => previous,
        Some(_) if previous.holds(pointer) => return fail(libc::EPERM),
        Some(new) => signals::next_signal_stack(new)?,
    };
    call.memory.put_optional(old, &previous.seen_from(pointer))?;
    Ok(0)
}

/// The id with which `kill` signals every process that it may.
const EVERY_PROCESS: Pid = -1;

/// Returns the processes on the caller's machine that an id of `kill` selects: a process if it is
/// positive, the caller's group if it is 0, and the group `-id` if it is negative.
fn kill_targets(call: &mut Call<'_>, id: Pid) -> Vec<Pid> {
    let sender = call.pid();
    let group = if id == 0 { call.process().group } else { id.wrapping_neg() };
    // A thread's id stands for its process.
    let id = call.process_of(id).unwrap_or(id);

    let processes = call.kernel.programs.processes.iter();
    let own = processes.filter(|(_, process)| process.machine == call.here);
    let targets = own.filter(|(pid, process)| {
        let is_broadcast = id == EVERY_PROCESS && **pid != sender && !process.is_init;
        **pid == id || process.group == group || is_broadcast
    });
    targets.map(|(pid, _)| *pid).collect()
}

pub(crate) fn kill(call: &mut Call<'_>, id: Pid, signal: i32) -> SysResult {
    if id == INIT
        && let Some(child) = call.pids().child_of_init()
    {
        // A container's `docker-init` forwards signals to its child. It cannot catch `SIGKILL` or
        // `SIGSTOP`, and handles `SIGCHLD` itself.
        let is_dropped = [libc::SIGKILL, libc::SIGSTOP, libc::SIGCHLD].contains(&signal);
        return kill(call, child, if is_dropped { 0 } else { signal });
    }

    let sender = call.pid();
    let targets = kill_targets(call, id);
    let id = call.process_of(id).unwrap_or(id);
    let allowed: Vec<Pid> =
        targets.iter().copied().filter(|target| may_signal(call, *target)).collect();
    match signal {
        _ if id == INIT => return fail(libc::EPERM),
        _ if targets.is_empty() => return fail(libc::ESRCH),
        0..=MAX_SIGNAL if allowed.is_empty() && id != EVERY_PROCESS => return fail(libc::EPERM),
        0 => {}
        1..=MAX_SIGNAL => {
            let info = call.kernel.sent_by(sender, signal);
            for pid in allowed {
                call.kernel.signal_process(pid, info);
            }
        }
        _ => return fail(libc::EINVAL),
    }
    Ok(0)
}

fn may_signal(call: &Call<'_>, target: Pid) -> bool {
    call.kernel.credentials().may_signal(call.kernel.credentials_of(target))
}

pub(crate) fn tkill(call: &mut Call<'_>, tid: Pid, signal: i32) -> SysResult {
    tgkill(call, call.process_of(tid).unwrap_or(tid), tid, signal)
}

pub(crate) fn tgkill(call: &mut Call<'_>, pid: Pid, tid: Pid, signal: i32) -> SysResult {
    let info = Info { code: libc::SI_TKILL, ..call.kernel.sent_by(call.pid(), signal) };
    send_to_thread(call, pid, tid, info)
}

pub(crate) fn tgsigqueueinfo(
    call: &mut Call<'_>,
    pid: Pid,
    tid: Pid,
    signal: i32,
    info: Addr,
) -> SysResult {
    let info = read_info(call, tid, signal, info)?;
    send_to_thread(call, pid, tid, info)
}

pub(crate) fn sigqueueinfo(call: &mut Call<'_>, id: Pid, signal: i32, info: Addr) -> SysResult {
    let info = read_info(call, id, signal, info)?;
    let pid = call.process_of(id)?;
    if check_signal(call, pid, signal)? {
        call.kernel.signal_process(pid, info);
    }
    Ok(0)
}

/// Reads the `siginfo_t` that the caller supplies. A code that claims to come from the kernel,
/// `kill` or `tkill` is allowed only if the caller signals itself.
fn read_info(call: &mut Call<'_>, target: Pid, signal: i32, info: Addr) -> SysResult<Info> {
    let info = Info { signal, ..call.memory.get(info)? };
    match info.code {
        0.. | libc::SI_TKILL if target != call.task().tid => fail(libc::EPERM),
        libc::SI_TIMER => unsupported("a queued signal that poses as a timer's"),
        _ => Ok(info),
    }
}

fn send_to_thread(call: &mut Call<'_>, pid: Pid, tid: Pid, info: Info) -> SysResult {
    if pid <= 0 || tid <= 0 {
        return fail(libc::EINVAL);
    }
    let thread = call.kernel.find_thread(call.here, tid);
    let Some(thread) = thread.filter(|thread| call.kernel.pid_of(*thread) == pid) else {
        return fail(libc::ESRCH);
    };
    if check_signal(call, pid, info.signal)? {
        call.kernel.signal_thread(thread, info);
    }
    Ok(0)
}

/// Checks that a signal can be queued for a process. Returns `false` for signal 0.
fn check_signal(call: &mut Call<'_>, pid: Pid, signal: i32) -> SysResult<bool> {
    match signal {
        0..=MAX_SIGNAL if !may_signal(call, pid) => fail(libc::EPERM),
        0..FIRST_REAL_TIME => Ok(signal != 0),
        FIRST_REAL_TIME..=MAX_SIGNAL => check_queue(call, pid).map(|()| true),
        _ => fail(libc::EINVAL),
    }
}

/// Enforces a process's `RLIMIT_SIGPENDING`. It covers the whole machine's pending signals, and one
/// entry for each POSIX timer.
pub(super) fn check_queue(call: &mut Call<'_>, pid: Pid) -> SysResult<()> {
    let limit = call.kernel.resources(call.here, pid).limit(libc::RLIMIT_SIGPENDING);
    if limit == libc::RLIM_INFINITY {
        return Ok(());
    }
    let programs = &call.kernel.programs;
    let own = programs.processes.iter().filter(|(_, process)| process.machine == call.here);
    // A timer's signal uses that timer's entry. Only POSIX timers have ids from 0 up.
    let entries = own.map(|(pid, process)| {
        let pending = programs.pending_signals(*pid).filter(|info| info.code != libc::SI_TIMER);
        pending.count() + process.timers.range(0..).count()
    });
    if (entries.sum::<usize>() as u64) < limit { Ok(()) } else { fail(libc::EAGAIN) }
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

pub(crate) fn sigtimedwait(
    call: &mut Call<'_>,
    set: Addr,
    to: Addr,
    timeout: Addr,
    len: usize,
) -> SysResult {
    signals::check_set_len(len)?;
    let timeout = call.memory.get_optional(timeout)?.map(Timespec::to_nanos).transpose()?;
    if let Some(info) = call.kernel.take_signal(call.thread, call.memory.get(set)?) {
        // `Info` is only the start of a `siginfo_t`, whose rest must be zero.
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
