//! Sends signals to programs. A thread takes a signal only when it returns from a trap.

use super::stops::STOP_SIGNALS;
use super::{Process, Programs, State};
use crate::id::{Pid, ThreadId, local_pid};
use crate::memory::{Addr, plain};
use crate::readiness::READABLE;
use crate::scheduler::{Channel, Status};
use crate::signal::{Action, FIRST_REAL_TIME, bit, is_ignored_by_default};
use crate::state::Kernel;

plain! {
    /// The start of `siginfo_t`. The meaning of the last two fields depends on `code`.
    struct Info { signal: i32, errno: i32, code: i32, padding: u32, source: u64, value: u64 }
}

impl Info {
    pub(crate) const FULL_SIZE: usize = 128;

    /// Describes a signal that has no sender.
    pub(crate) fn from_kernel(signal: i32) -> Self {
        Self { signal, code: libc::SI_KERNEL, ..Self::default() }
    }

    /// Returns the id of the POSIX timer that has sent this signal, if any.
    pub(super) fn timer(&self) -> Option<i32> {
        (self.code == libc::SI_TIMER).then_some(self.source as i32)
    }
}

impl Kernel {
    /// Describes a signal from `kill`.
    pub(crate) fn sent_by(&self, sender: Pid, signal: i32) -> Info {
        let source = u64::from(self.credentials_of(sender).user.real) << 32;
        let source = source | local_pid(sender) as u64;
        Info { signal, code: libc::SI_USER, source, ..Info::default() }
    }

    /// Describes a child that has ended, stopped or continued with a wait status.
    pub(crate) fn child_changed(&self, pid: Pid, status: i32) -> Info {
        let (code, value) = match libc::WTERMSIG(status) {
            _ if libc::WIFCONTINUED(status) => (libc::CLD_CONTINUED, libc::SIGCONT),
            _ if libc::WIFSTOPPED(status) => (libc::CLD_STOPPED, libc::WSTOPSIG(status)),
            0 => (libc::CLD_EXITED, status >> 8),
            signal => (libc::CLD_KILLED, signal),
        };
        Info { code, value: value as u64, ..self.sent_by(pid, libc::SIGCHLD) }
    }
}

plain! {
    /// `stack_t`.
    struct SignalStack { start: Addr, flags: i32, padding: u32, len: usize }
}

impl SignalStack {
    pub(crate) const DISABLED: Self =
        Self { start: Addr(0), flags: libc::SS_DISABLE, padding: 0, len: 0 };

    /// Returns whether a stack pointer is on this stack.
    pub(crate) fn holds(&self, pointer: Addr) -> bool {
        pointer > self.start && pointer.0 - self.start.0 <= self.len
    }

    /// Returns the stack as `sigaltstack` reports it to a thread with this stack pointer.
    pub(crate) fn seen_from(self, pointer: Addr) -> Self {
        if self.holds(pointer) { Self { flags: libc::SS_ONSTACK, ..self } } else { self }
    }
}

/// What a signal does to a process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Ignore,
    Terminate,
    Stop,
    Handle,
}

impl Process {
    pub(crate) fn action(&self, signal: i32) -> Action {
        self.actions.get(&signal).copied().unwrap_or_default()
    }

    pub(crate) fn effect(&self, signal: i32) -> Effect {
        match (self.action(signal).handler, signal) {
            (libc::SIG_IGN, _) => Effect::Ignore,
            (libc::SIG_DFL, _) if self.is_init || is_ignored_by_default(signal) => Effect::Ignore,
            (libc::SIG_DFL, _) if STOP_SIGNALS.contains(&signal) => Effect::Stop,
            (libc::SIG_DFL, _) => Effect::Terminate,
            _ => Effect::Handle,
        }
    }
}

impl Programs {
    /// Returns whether a signal in a set is pending for the thread that is making a call.
    pub(crate) fn has_signal_for_caller(&self, set: u64) -> bool {
        self.caller.and_then(|thread| self.find(thread)).is_some_and(|task| {
            let queues = [&task.pending, &self.processes[&task.pid].pending];
            queues.into_iter().any(|queue| next_in(queue, set).is_some())
        })
    }

    /// Iterates over the pending signals of a process and of its threads.
    pub(crate) fn pending_signals(&self, pid: Pid) -> impl Iterator<Item = &Info> {
        self.processes.get(&pid).into_iter().flat_map(|process| {
            let tasks = process.threads.iter().filter_map(|thread| self.find(*thread));
            tasks.flat_map(|task| &task.pending).chain(&process.pending)
        })
    }
}

/// Adds a signal to a queue, unless it merges with one that is there. Each timer has its own entry.
fn enqueue(queue: &mut Vec<Info>, info: Info) {
    let queues = info.signal >= FIRST_REAL_TIME || info.timer().is_some();
    if queues || queue.iter().all(|pending| pending.signal != info.signal) {
        queue.push(info);
    }
}

/// Returns the position of the next signal to take, among those in a set.
fn next_in(queue: &[Info], set: u64) -> Option<usize> {
    let allowed = queue.iter().enumerate().filter(|(_, info)| set & bit(info.signal) != 0);
    allowed.min_by_key(|(_, info)| info.signal).map(|(position, _)| position)
}

impl Kernel {
    /// Sends a signal to a process, if it is alive.
    pub(crate) fn signal_process(&mut self, pid: Pid, info: Info) {
        let Some(process) = self.programs.processes.get(&pid) else { return };
        let takers = process.threads.clone();
        if self.must_queue(pid, &takers, info.signal) {
            enqueue(&mut self.programs.process(pid).pending, info);
            self.offer_signals(pid);
            self.notify_signal_files(pid);
        }
    }

    fn notify_signal_files(&mut self, pid: Pid) {
        for file in self.descriptors.signal_files(pid) {
            self.notify(file, READABLE);
        }
    }

    /// Sends a signal to a thread, if it is alive.
    pub(crate) fn signal_thread(&mut self, thread: ThreadId, info: Info) {
        let Some(pid) = self.programs.find(thread).map(|task| task.pid) else { return };
        if self.must_queue(pid, &[thread], info.signal) {
            enqueue(&mut self.programs.task(thread).pending, info);
            self.wake_all(Channel::Signals(pid));
            self.notify_signal_files(pid);
            if self.signals.mask(thread) & bit(info.signal) == 0 {
                self.interrupt(thread);
            }
        }
    }

    /// Returns whether a signal must be queued. If it has no handler, and at least one of the
    /// threads in `takers` has not blocked it, this applies it at once and returns `false`.
    fn must_queue(&mut self, pid: Pid, takers: &[ThreadId], signal: i32) -> bool {
        let is_blocked = takers.iter().all(|thread| self.signals.mask(*thread) & bit(signal) != 0);
        if takers.is_empty() {
            return false;
        }
        self.prepare_signal(pid, signal);
        let process = self.programs.process(pid);
        match process.effect(signal) {
            Effect::Ignore if !is_blocked => false,
            _ if process.is_stopped && signal != libc::SIGKILL => true,
            Effect::Stop if !is_blocked => {
                self.stop_process(pid, signal);
                false
            }
            Effect::Terminate if !is_blocked => {
                self.exit_process(pid, signal);
                false
            }
            _ => true,
        }
    }

    /// For each pending signal of a process, interrupts the oldest thread that has not blocked it.
    pub(crate) fn offer_signals(&mut self, pid: Pid) {
        let Process { pending, threads, .. } = self.programs.process(pid);
        if pending.is_empty() {
            return;
        }
        let accepts = |thread: ThreadId, signal| self.signals.mask(thread) & bit(signal) == 0;
        let taker =
            |info: &Info| threads.iter().copied().find(|thread| accepts(*thread, info.signal));
        let takers: Vec<ThreadId> = pending.iter().filter_map(taker).collect();
        takers.into_iter().for_each(|thread| _ = self.interrupt(thread));
        self.wake_all(Channel::Signals(pid));
    }

    /// Takes a pending signal of a thread or of its process, among those in a set.
    pub(crate) fn take_signal(&mut self, thread: ThreadId, set: u64) -> Option<Info> {
        let task = self.programs.task(thread);
        let pid = task.pid;
        let take = |queue: &mut Vec<Info>| next_in(queue, set).map(|at| queue.remove(at));
        let own = take(&mut task.pending);
        let mut info = own.or_else(|| take(&mut self.programs.process(pid).pending))?;
        if let Some(overruns) = info.timer().and_then(|id| self.rearm_program_timer(pid, id)) {
            info.source |= (overruns as u64) << 32;
        }
        Some(info)
    }

    /// Removes some of the pending signals of a process and its threads, and returns them.
    pub(super) fn discard_signals(&mut self, pid: Pid, which: impl Fn(&Info) -> bool) -> Vec<Info> {
        let process = self.programs.process(pid);
        let mut removed: Vec<_> = process.pending.extract_if(.., |info| which(info)).collect();
        for thread in process.threads.clone() {
            removed.extend(self.programs.task(thread).pending.extract_if(.., |info| which(info)));
        }
        removed
    }

    /// Takes the next signal that a thread has not blocked, and drops those that it ignores. A
    /// stop signal takes effect here, and a stopped thread takes no signal.
    pub(crate) fn take_due_signal(&mut self, thread: ThreadId) -> Option<Info> {
        let (pid, set) = (self.programs.task(thread).pid, !self.signals.mask(thread));
        while !self.scheduler.threads[thread].is_stopped {
            let info = self.take_signal(thread, set)?;
            match self.programs.process(pid).effect(info.signal) {
                Effect::Ignore => {}
                Effect::Stop => self.stop_process(pid, info.signal),
                Effect::Terminate | Effect::Handle => return Some(info),
            }
        }
        None
    }

    /// Changes a process's action for a signal.
    pub(crate) fn set_program_action(&mut self, pid: Pid, signal: i32, action: Action) {
        let process = self.programs.process(pid);
        process.actions.insert(signal, action);
        if process.effect(signal) == Effect::Ignore {
            let discarded = self.discard_signals(pid, |info| info.signal == signal);
            for id in discarded.iter().filter_map(Info::timer) {
                self.rearm_program_timer(pid, id);
            }
        }
    }

    /// Wakes a thread from an interruptible wait. The thread attempts its call again from the
    /// start, and takes a signal if the call would still block. Returns whether it was waiting.
    pub(super) fn interrupt(&mut self, thread: ThreadId) -> bool {
        if let State::Calling(call) = &mut self.programs.task(thread).state
            && call.progress.interruptible
            && self.scheduler.threads[thread].status == Status::Blocked
        {
            call.progress.restarted = false;
            self.unblock(thread);
            return true;
        }
        false
    }
}
