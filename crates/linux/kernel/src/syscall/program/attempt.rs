//! Carries out the system call of a program's thread, and returns its result to the thread.
//!
//! A handler never waits, so a call that blocks is *attempted* again whenever its thread wakes.
//! This file adds what Linux does around every call: a signal can interrupt it, and `EPIPE` raises
//! `SIGPIPE`. It also prints the lines of [`Config::strace`](crate::Config::strace).

use super::step::Turn;
use super::{interrupts, pids};
use crate::errno::{Errno, Stop, SysResult, unsupported};
use crate::id::ThreadId;
use crate::program::signals::Info;
use crate::program::{Pending, ProgramCall, State};
use crate::scheduler::{AFTER, Thread};
use crate::state::Kernel;
use crate::syscall::describe::{describe, describe_result, signal_name};
use crate::syscall::{self, Call, flags};

/// The result of an attempt, once signals have had their effect.
struct Outcome {
    result: SysResult,
    /// The signal that has interrupted the call, and that is still to be delivered.
    signal: Option<Info>,
}

impl Kernel {
    /// Makes one attempt at a thread's call. Unless that blocks, the thread gets the result.
    pub(super) fn attempt_call(
        &mut self,
        thread: ThreadId,
        mut pending: Box<Pending>,
    ) -> SysResult<Turn> {
        let Pending { number, arguments, .. } = *pending;
        let memory = &self.programs.memory(thread);
        let here = self.scheduler.threads[thread].machine;
        // Some calls destroy their own arguments, so describe them first.
        let traced =
            self.tracer(thread).map(|tracer| (tracer, describe(memory, number, arguments, None)));
        let was_blocked = pending.progress.restarted;

        let call =
            &mut Call { kernel: self, memory, thread, here, progress: &mut pending.progress };
        let result = call.run_handler(number, arguments);
        // The call has ended its own thread, as `exit` does.
        if call.kernel.programs.find(thread).is_none() {
            if let Some((tracer, text)) = traced {
                tracer.print(format_args!("{text} = ?"));
            }
            return Ok(Turn::Ends);
        }

        let Outcome { result, signal } = call.apply_signals(number, arguments, result);
        let value = match result {
            Ok(value) => value as i64,
            Err(Stop::Error(Errno(errno))) => -i64::from(errno),
            Err(Stop::Block) => {
                if !was_blocked && let Some((tracer, text)) = traced {
                    tracer.print(format_args!("{text} <unfinished ...>"));
                }
                self.programs.task(thread).state = State::Calling(pending);
                return Ok(Turn::Ends);
            }
            Err(Stop::Native) => self.call_natively(thread, number, arguments)?,
            Err(Stop::Unsupported(what)) => {
                let Errno(errno) = self.survey(thread, memory, (number, arguments), what);
                -i64::from(errno)
            }
            Err(stop) => return Err(stop),
        };

        if let Some((tracer, mut text)) = traced {
            // The memory now has the call's output, except after an `exec`, which replaces it.
            if ![libc::SYS_execve, libc::SYS_execveat].contains(&number) {
                text = describe(memory, number, arguments, Some(value));
            }
            tracer.print(format_args!("{text} = {}", describe_result(value)));
        }
        self.return_from_call(thread, &pending, value, signal)
    }

    /// Logs a call that returns `value`, and hands that to its thread, which may then be preempted.
    fn return_from_call(
        &mut self,
        thread: ThreadId,
        pending: &Pending,
        value: i64,
        signal: Option<Info>,
    ) -> SysResult<Turn> {
        let Pending { number, arguments, preemptible, is_linking, .. } = *pending;
        if !is_linking {
            let Thread { machine, ordinal, .. } = self.scheduler.threads[thread];
            // Log only whether `getdents64` has returned entries, and not their size. Python lists
            // its script's directory, where an unrelated file must not change the run.
            let result = if number == libc::SYS_getdents64 { value.min(1) } else { value };
            let call = ProgramCall { at: self.now, machine, thread: ordinal, number, result };
            self.programs.calls.push(call);
        }
        self.finish_call(thread, value, signal)?;

        // If a signal restarts the call, `value` is a restored register and not an error code.
        let is_broken_pipe = signal.is_none() && value == -i64::from(libc::EPIPE);
        if is_broken_pipe && interrupts::raises_sigpipe(number, arguments) {
            let pid = self.programs.task(thread).pid;
            self.signal_thread(thread, self.sent_by(pid, libc::SIGPIPE));
        }

        if self.programs.find(thread).is_none() || self.throttle_retries(thread, number, value) {
            return Ok(Turn::Ends);
        }
        Ok(Turn::ends_if(preemptible && self.preempt(thread, AFTER)))
    }

    /// Suspends a thread whose calls keep failing with `EMFILE`, and returns whether it has done
    /// so.
    ///
    /// Computing takes no virtual time, so without this delay nothing else would get to close a
    /// descriptor.
    fn throttle_retries(&mut self, thread: ThreadId, number: i64, result: i64) -> bool {
        const FREE_RETRIES: u32 = 50;
        const DELAY_NS: u64 = 20_000_000;
        let failures = &mut self.programs.task(thread).descriptor_failures;
        if result != -i64::from(libc::EMFILE) {
            // Only a success of the call that has failed ends the series.
            if result >= 0 && failures.is_some_and(|(failed, _)| failed == number) {
                *failures = None;
            }
            return false;
        }
        let (_, count) = failures.get_or_insert((number, 0));
        *count = count.saturating_add(1);
        if *count <= FREE_RETRIES {
            return false;
        }
        self.use_cpu(thread, DELAY_NS);
        self.block(thread, &[], Some(self.now + DELAY_NS));
        true
    }

    /// Gives a thread the result of its call, and delivers any signal that interrupted the call.
    fn finish_call(&mut self, thread: ThreadId, value: i64, signal: Option<Info>) -> SysResult<()> {
        self.programs.task(thread).registers.set_result(value);
        if let Some(info) = signal {
            self.deliver_traced(thread, info)?;
        }

        let task = self.programs.task(thread);
        let pid = task.pid;
        if let Some(mask) = task.saved_mask.take() {
            self.signals.set_mask(thread, mask);
        }
        // The call may have blocked a signal that this thread was meant to take.
        self.offer_signals(pid);
        Ok(())
    }

    pub(super) fn deliver_traced(&mut self, thread: ThreadId, info: Info) -> SysResult<()> {
        if let Some(tracer) = self.tracer(thread) {
            tracer.print(format_args!("--- {} ---", signal_name(info.signal)));
        }
        self.deliver_signal(thread, info)
    }

    /// Passes a call that affects only the process's memory to the real kernel.
    fn call_natively(&mut self, thread: ThreadId, number: i64, args: [usize; 6]) -> SysResult<i64> {
        use libc::{SYS_madvise, SYS_mprotect, SYS_msync, SYS_munmap};
        let constants = [libc::SYS_sched_get_priority_min, libc::SYS_sched_get_priority_max];
        if ![SYS_munmap, SYS_mprotect, SYS_madvise, SYS_msync].contains(&number)
            && !constants.contains(&number)
        {
            return unsupported(format!("this use of {}", syscall::name(number)));
        }
        let mut args = args;
        // The host may be too old for `MADV_DONTNEED_LOCKED`. The real pages are never locked, so
        // `MADV_DONTNEED` has the same effect.
        if number == SYS_madvise && args[2] as i32 == flags::MADV_DONTNEED_LOCKED {
            args[2] = flags::MADV_DONTNEED as usize;
        }
        match self.programs.task(thread).real.call(number, args) {
            Err(Stop::Error(Errno(errno))) => Ok(-i64::from(errno)),
            result => result.map(|value| value as i64),
        }
    }
}

impl Call<'_> {
    /// Runs a call's handler, with its process ids translated from and to those of its container.
    fn run_handler(&mut self, number: i64, arguments: [usize; 6]) -> SysResult {
        self.progress.interruptible = false;
        self.replace_mask(number, arguments)?;
        let translated = pids::arguments(self.pids(), number, arguments);
        let value = syscall::attempt(self, number, translated)?;
        Ok(pids::result(self.pids(), number, value))
    }

    /// Cancels a call that has just blocked, if a signal or a stop of its process interrupts it.
    fn apply_signals(&mut self, number: i64, arguments: [usize; 6], result: SysResult) -> Outcome {
        let is_blocked = matches!(result, Err(Stop::Block));
        let is_interruptible = is_blocked && self.progress.interruptible;
        let signal = if is_interruptible { self.kernel.take_due_signal(self.thread) } else { None };
        let was_stopped = std::mem::take(&mut self.task().was_stopped);

        let result = if let Some(info) = signal {
            interrupts::cancel(self, number, arguments, info.signal)
        } else if was_stopped && is_blocked && interrupts::ends_at_stop(number) {
            interrupts::cancel(self, number, arguments, libc::SIGCONT)
        } else {
            result
        };
        Outcome { result, signal }
    }

    /// Installs the temporary signal mask that a call such as `ppoll` uses until it returns.
    fn replace_mask(&mut self, number: i64, arguments: [usize; 6]) -> SysResult<()> {
        let Some(mask) = interrupts::temporary_mask(self.memory, number, arguments)? else {
            return Ok(());
        };
        let old = self.kernel.signals.mask(self.thread);
        self.kernel.programs.task(self.thread).saved_mask.get_or_insert(old);
        self.kernel.signals.set_mask(self.thread, mask);
        Ok(())
    }
}
