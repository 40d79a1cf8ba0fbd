//! Runs a program's thread, from one trap to the next.

use super::{interrupts, pids};
use crate::descriptor::Kind;
use crate::errno::{Errno, Stop, SysResult, unsupported};
use crate::id::ThreadId;
use crate::memory::{Addr, Memory};
use crate::os::child::Trap;
use crate::program::signals::{Effect, Info};
use crate::program::{Departure, Pending, ProgramCall, State};
use crate::progress::Progress;
use crate::scheduler::Status;
use crate::signal::bit;
use crate::space::LINKER;
use crate::state::Kernel;
use crate::syscall::describe::{describe, describe_result, signal_name};
use crate::syscall::{self, Call, flags};
use std::fmt;

impl fmt::Display for ProgramCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "thread {} calls {}, ", self.thread, syscall::name(self.number))?;
        match self.result {
            -4095..0 => write!(f, "which fails with errno {}", -self.result),
            result => write!(f, "which returns {result}"),
        }
    }
}

impl Kernel {
    /// Advances a program's thread or a worker, and returns whether it keeps the processor.
    pub(crate) fn step_program(&mut self, thread: ThreadId) -> SysResult<bool> {
        if let Some(worker) = self.programs.workers.busy.remove(&thread) {
            return self.step_worker(thread, worker).map(|()| false);
        }

        let task = self.programs.task(thread);
        self.descriptors.current = Some(task.pid);
        let state = std::mem::replace(&mut task.state, State::Ready);
        self.programs.caller = Some(thread);
        let result = match state {
            State::New => Ok(!self.preempt(thread, false)),
            State::Ready => self.run_to_trap(thread),
            State::Calling(call) => self.attempt_call(thread, call),
        };
        (self.descriptors.current, self.programs.caller) = (None, None);
        match result {
            Err(Stop::Exit) => Ok(false),
            Ok(true) if self.scheduler.threads[thread].is_stopped => {
                self.yield_thread(thread);
                Ok(false)
            }
            result => result,
        }
    }

    fn run_to_trap(&mut self, thread: ThreadId) -> SysResult<bool> {
        self.check_survey()?;
        self.check_cpu_time(self.pid_of(thread));
        if self.programs.find(thread).is_none() {
            return Err(Stop::Exit);
        }
        match self.leave_breakpoint(thread)? {
            Departure::Free => self.update_breakpoints(thread),
            Departure::Preempted => return Ok(false),
            Departure::Faulted(trap) => return self.handle_fault(thread, &trap),
        }
        while let Some(info) = self.take_due_signal(thread) {
            self.deliver_traced(thread, info)?;
        }
        if self.scheduler.threads[thread].is_stopped {
            return Ok(true);
        }
        self.plan_stretch(thread);
        let pace @ (read_time, max_reads) = self.vdso_pace(thread);
        let machine = &self.machines[self.scheduler.threads[thread].machine.0];
        let clocks = [machine.monotonic(self.now), machine.clock.wall(self.now)];
        let task = self.programs.task(thread);
        let core = self.scheduler.threads[thread].attributes.core();
        let stretch = &mut self.scheduler.threads[thread].stretch;
        let steps_before = stretch.steps;
        let trap = task.real.resume(&mut task.registers.0, clocks, pace, core, stretch)?;
        let registers = task.registers;
        let steps = stretch.steps - steps_before;
        let [monotonic, wall] = trap.clock_reads.map(|reads| reads.min(u32::MAX.into()));
        if monotonic + wall > 0 {
            self.uses.clock |= monotonic > 0;
            self.uses.wall |= wall > 0;
            self.now = machine.after(self.now, (monotonic + wall) * read_time);
            self.use_cpu(thread, (monotonic + wall) * read_time);
        }
        self.machines[self.scheduler.threads[thread].machine.0].stepped.steps += steps;
        if let Some(stop) = trap.stop {
            return Ok(!self.preempt_at(thread, stop, registers.stack_pointer().0 as u64));
        }
        if trap.spins {
            return self.suspend_spinner(thread);
        }
        if self.reach_breakpoint(thread, &trap)? {
            return Ok(true);
        }
        self.programs.task(thread).spins = 0;
        let process = self.programs.process(self.pid_of(thread));
        let is_in_linker = LINKER.contains(&registers.next_instruction().0);
        let is_linking = is_in_linker && !process.image.has_libc_linker;
        process.is_loading &= is_linking;
        match (trap.signal, trap.code) {
            _ if trap.is_call() && trap.is_native_call() => {}
            _ if trap.is_call() => return unsupported("a 32-bit system call"),
            (libc::SIGSYS, _) | (_, ..=0) => {
                return Err(Stop::Failure(format!("the host has sent signal {}", trap.signal)));
            }
            _ => return self.handle_fault(thread, &trap),
        }
        let (number, arguments) = registers.call();
        let is_free = is_linking || self.reads_mount_table(number, arguments[0] as i32);
        let preemptible = !is_free && self.begin_call(thread, number, arguments);
        // After `max_reads`, the yield is the vDSO's own.
        if number == libc::SYS_sched_yield && (1..max_reads.into()).contains(&(monotonic + wall)) {
            self.hasten_call(thread);
        }
        let progress = Progress::default();
        let call = Box::new(Pending { number, arguments, progress, preemptible, is_linking });
        self.count_thread_exit(thread, &call);
        let is_gated = self.stop_at_gate(thread, &call);
        if is_gated {
            self.yield_thread(thread);
        }
        if is_gated || preemptible && self.preempt(thread, false) {
            self.programs.task(thread).state = State::Calling(call);
            return Ok(false);
        }
        self.attempt_call(thread, call)
    }

    /// Returns whether a call reads or closes a table of mounts. Libraries read those as they
    /// start. That takes no time, so that saved cases from kernels without the tables still fit.
    fn reads_mount_table(&mut self, number: i64, fd: i32) -> bool {
        let calls = [libc::SYS_read, libc::SYS_fstat, libc::SYS_newfstatat, libc::SYS_close];
        let file = calls.contains(&number).then(|| self.descriptors.resolve(fd).ok()).flatten();
        let kind = file.and_then(|file| self.descriptors.file(file).ok()).map(|file| &file.kind);
        matches!(kind, Some(Kind::Inode(handle)) if self.fs.is_mount_table(handle.inode))
    }

    /// Suspends a spinning thread so that others can run. The delay doubles while it keeps
    /// spinning.
    fn suspend_spinner(&mut self, thread: ThreadId) -> SysResult<bool> {
        const FIRST_DELAY: u64 = 1_000_000;
        const MAX_SPINS: u32 = 7;
        let task = self.programs.task(thread);
        if task.spins == MAX_SPINS {
            return unsupported("a thread that spins without system calls");
        }
        let delay = FIRST_DELAY << task.spins;
        task.spins += 1;
        self.use_cpu(thread, delay);
        self.block(thread, &[], Some(self.now + delay));
        Ok(false)
    }

    /// Emulates a read of the CPU's counter, and turns any other fault into a signal. Returns
    /// whether the thread keeps the processor.
    fn handle_fault(&mut self, thread: ThreadId, trap: &Trap) -> SysResult<bool> {
        let memory: &dyn Memory = &self.programs.memory(thread);
        let registers = self.programs.task(thread).registers;
        let instruction = registers.next_instruction().0;
        let Some(read) = registers.counter_read(trap, memory) else {
            return self.raise_fault(thread, trap, instruction).map(|()| true);
        };

        // The dynamic linker reads the counter only for its statistics.
        let ticks = if LINKER.contains(&instruction) { 0 } else { self.read_tsc(thread) };
        self.programs.task(thread).registers.finish_counter_read(read, ticks);
        Ok(LINKER.contains(&instruction) || !self.hasten_tsc(thread))
    }

    fn raise_fault(&mut self, thread: ThreadId, trap: &Trap, instruction: usize) -> SysResult<()> {
        let Trap { signal, code, address: Addr(address), .. } = *trap;
        let pid = self.pid_of(thread);
        let is_handled = self.programs.process(pid).effect(signal) == Effect::Handle;
        if !is_handled || self.signals.mask(thread) & bit(signal) != 0 {
            self.programs.process(pid).actions.remove(&signal);
            self.programs.process(pid).is_init = false;
            let report =
                format!("\n[signal {signal} for address {address:#x}, at {instruction:#x}]\n");
            self.print(pid, libc::STDERR_FILENO, report.as_bytes());
        }

        self.deliver_signal(
            thread,
            Info { signal, code, source: address as u64, ..Info::default() },
        )
    }

    fn attempt_call(&mut self, thread: ThreadId, mut pending: Box<Pending>) -> SysResult<bool> {
        let Pending { number, arguments, preemptible, is_linking, .. } = *pending;
        let (memory, here) =
            (&self.programs.memory(thread), self.scheduler.threads[thread].machine);
        // Some calls destroy their own arguments, so describe them first.
        let traced =
            self.tracer(thread).map(|tracer| (tracer, describe(memory, number, arguments, None)));
        let was_blocked = pending.progress.restarted;
        let call =
            &mut Call { kernel: self, memory, thread, here, progress: &mut pending.progress };
        call.progress.interruptible = false;
        let result = call.replace_mask(number, arguments);
        let translated = pids::arguments(call.pids(), number, arguments);
        let result = result.and_then(|()| syscall::attempt(call, number, translated));
        let mut result = result.map(|value| pids::result(call.pids(), number, value));
        if call.kernel.programs.find(thread).is_none() {
            traced.inspect(|(tracer, text)| tracer.print(format_args!("{text} = ?")));
            return Ok(false);
        }
        let mut signal = None;
        if matches!(result, Err(Stop::Block)) && call.progress.interruptible {
            signal = call.kernel.take_due_signal(thread);
        }
        let was_stopped = std::mem::take(&mut call.task().was_stopped);
        if let Some(info) = signal {
            result = interrupts::cancel(call, number, arguments, info.signal);
        } else if was_stopped && result == Err(Stop::Block) && interrupts::ends_at_stop(number) {
            result = interrupts::cancel(call, number, arguments, libc::SIGCONT);
        }
        let value = match result {
            Ok(value) => value as i64,
            Err(Stop::Error(Errno(errno))) => -i64::from(errno),
            Err(Stop::Block) => {
                if let Some((tracer, text)) = traced.filter(|_| !was_blocked) {
                    tracer.print(format_args!("{text} <unfinished ...>"));
                }
                self.programs.task(thread).state = State::Calling(pending);
                return Ok(false);
            }
            Err(Stop::Native) => self.call_natively(thread, number, arguments)?,
            Err(Stop::Unsupported(what)) => {
                let Errno(errno) = self.survey(thread, memory, (number, arguments), what);
                -i64::from(errno)
            }
            Err(stop) => return Err(stop),
        };
        if let Some((tracer, mut text)) = traced {
            if ![libc::SYS_execve, libc::SYS_execveat].contains(&number) {
                text = describe(memory, number, arguments, Some(value));
            }
            tracer.print(format_args!("{text} = {}", describe_result(value)));
        }
        if !is_linking {
            let (at, ordinal) = (self.now, self.scheduler.threads[thread].ordinal);
            // Python lists its script's directory, where an unrelated file must not change the run.
            let result = if number == libc::SYS_getdents64 { value.min(1) } else { value };
            let call = ProgramCall { at, machine: here, thread: ordinal, number, result };
            self.programs.calls.push(call);
        }
        self.finish_call(thread, value, signal)?;
        // The value of a restarted call is one of its registers, and no error.
        let is_broken_pipe = signal.is_none() && value == -i64::from(libc::EPIPE);
        if is_broken_pipe && interrupts::raises_sigpipe(number, arguments) {
            let pid = self.programs.task(thread).pid;
            self.signal_thread(thread, self.sent_by(pid, libc::SIGPIPE));
        }
        if self.programs.find(thread).is_none() || self.throttle_retries(thread, number, value) {
            return Ok(false);
        }
        Ok(!(preemptible && self.preempt(thread, true)))
    }

    /// Suspends a thread that keeps retrying a call for which it has no descriptor. Computing takes
    /// no virtual time, so nothing would otherwise get to close one. Returns whether it has.
    fn throttle_retries(&mut self, thread: ThreadId, number: i64, result: i64) -> bool {
        const FREE_RETRIES: u32 = 50;
        const DELAY: u64 = 20_000_000;
        let failures = &mut self.programs.task(thread).descriptor_failures;
        if result != -i64::from(libc::EMFILE) {
            failures.take_if(|(failed, _)| *failed == number && result >= 0);
            return false;
        }
        let (_, count) = failures.get_or_insert((number, 0));
        *count = count.saturating_add(1);
        if *count <= FREE_RETRIES {
            return false;
        }
        self.use_cpu(thread, DELAY);
        self.block(thread, &[], Some(self.now + DELAY));
        true
    }

    /// Gives a thread the result of its call, and delivers any signal that interrupted the call.
    fn finish_call(&mut self, thread: ThreadId, value: i64, signal: Option<Info>) -> SysResult<()> {
        self.programs.task(thread).registers.set_result(value);
        signal.map(|info| self.deliver_traced(thread, info)).transpose()?;
        let task = self.programs.task(thread);
        let pid = task.pid;
        if let Some(mask) = task.saved_mask.take() {
            self.signals.set_mask(thread, mask);
        }
        // The call may have blocked a signal that this thread was meant to take.
        self.offer_signals(pid);
        Ok(())
    }

    fn deliver_traced(&mut self, thread: ThreadId, info: Info) -> SysResult<()> {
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
        // The host may be too old for this advice, and its pages are never locked.
        if number == SYS_madvise && args[2] as i32 == flags::MADV_DONTNEED_LOCKED {
            args[2] = flags::MADV_DONTNEED as usize;
        }
        match self.programs.task(thread).real.call(number, args) {
            Err(Stop::Error(Errno(errno))) => Ok(-i64::from(errno)),
            result => result.map(|value| value as i64),
        }
    }

    /// Returns a thread's machine, number and executable.
    pub(super) fn name_task(&self, thread: ThreadId) -> Option<String> {
        let executable =
            &self.programs.processes.get(&self.programs.find(thread)?.pid)?.image.executable;
        let (scheduled, executable) =
            (&self.scheduler.threads[thread], String::from_utf8_lossy(executable));
        let (machine, ordinal) = (&self.machines[scheduled.machine.0].name, scheduled.ordinal);
        Some(format!("{machine}, thread {ordinal}, in {executable}"))
    }

    /// Describes a program's thread for a report: what it runs, and the call that it is in.
    pub(crate) fn describe_task(&self, thread: ThreadId) -> Option<String> {
        let (task, scheduled) = (self.programs.find(thread)?, &self.scheduler.threads[thread]);
        let state = match (&task.state, scheduled.status) {
            (State::Calling(call), Status::Blocked) => {
                let limit = if scheduled.timer.is_some() { "with" } else { "without" };
                format!(", waits in {}, {limit} a timeout", syscall::name(call.number))
            }
            _ => String::new(),
        };
        Some(format!("\n  {}{state}", self.name_task(thread)?))
    }
}

impl Call<'_> {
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
