//! Runs a program's thread, from one trap to the next.
//!
//! A program's real thread runs only while the simulation waits for it. A *trap* is whatever stops
//! it again: a system call, a fault, a breakpoint, an instruction that was chosen for a preemption,
//! or a loop that spins. This file decides what each trap means, and `attempt` carries out the
//! system calls.

use crate::errno::{Stop, SysResult, unsupported};
use crate::id::ThreadId;
use crate::memory::{Addr, Memory};
use crate::os::child::Trap;
use crate::program::signals::{Effect, Info};
use crate::program::{Departure, Pending, State};
use crate::progress::Progress;
use crate::scheduler::BEFORE;
use crate::signal::bit;
use crate::space::LINKER;
use crate::state::Kernel;

/// Whether a thread keeps the processor after a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    Continues,
    /// The thread has blocked, yielded, been preempted or ended.
    Ends,
}

impl Turn {
    pub(super) fn ends_if(condition: bool) -> Self {
        if condition { Self::Ends } else { Self::Continues }
    }
}

/// What a thread has done while it ran.
struct Burst {
    trap: Trap,
    /// Whether it has read a clock through the vDSO, though too few times for that to trap.
    has_polled_clock: bool,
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
            State::New => Ok(Turn::ends_if(self.preempt(thread, BEFORE))),
            State::Ready => self.run_to_trap(thread),
            State::Calling(call) => self.attempt_call(thread, call),
        };
        self.descriptors.current = None;
        self.programs.caller = None;

        match result {
            Ok(Turn::Ends) | Err(Stop::Exit) => Ok(false),
            // A signal has stopped its process. It waits in the ready queue for `SIGCONT`.
            Ok(Turn::Continues) if self.scheduler.threads[thread].is_stopped => {
                self.yield_thread(thread);
                Ok(false)
            }
            Ok(Turn::Continues) => Ok(true),
            Err(stop) => Err(stop),
        }
    }

    /// Delivers a thread's signals, lets it run, and handles the trap that stops it.
    fn run_to_trap(&mut self, thread: ThreadId) -> SysResult<Turn> {
        self.check_survey()?;
        self.check_cpu_time(self.pid_of(thread));
        // The limit on CPU time may have killed the process.
        if self.programs.find(thread).is_none() {
            return Err(Stop::Exit);
        }

        self.scheduler.threads[thread].trail.is_held = false;
        match self.leave_breakpoint(thread)? {
            Departure::Free => self.update_breakpoints(thread),
            Departure::Preempted => {
                self.watch_pauses(thread);
                return Ok(Turn::Ends);
            }
            Departure::Asleep => return Ok(Turn::Ends),
            Departure::Faulted(trap) => return self.handle_fault(thread, &trap),
        }

        while let Some(info) = self.take_due_signal(thread) {
            self.deliver_traced(thread, info)?;
        }
        if self.scheduler.threads[thread].is_stopped {
            // `step_program` takes the processor from it.
            return Ok(Turn::Continues);
        }

        self.plan_stretch(thread);
        let burst = self.run_burst(thread)?;
        self.handle_trap(thread, &burst)
    }

    /// Resumes the real thread until it traps, and charges it for its clock reads and single steps.
    fn run_burst(&mut self, thread: ThreadId) -> SysResult<Burst> {
        let pace @ (read_time, max_reads) = self.vdso_pace(thread);
        let machine = &self.machines[self.scheduler.threads[thread].machine.0];
        let clocks = [machine.monotonic(self.now), machine.clock.wall(self.now)];
        let task = self.programs.task(thread);
        let core = self.scheduler.threads[thread].attributes.core();
        let stretch = &mut self.scheduler.threads[thread].stretch;
        let steps_before = stretch.steps;
        let trap = task.real.resume(&mut task.registers.0, clocks, pace, core, stretch)?;
        let steps = stretch.steps - steps_before;

        let [monotonic, wall] = trap.clock_reads.map(|reads| reads.min(u32::MAX.into()));
        let reads = monotonic + wall;
        if reads > 0 {
            self.uses.clock |= monotonic > 0;
            self.uses.wall |= wall > 0;
            self.now = machine.after(self.now, reads * read_time);
            self.use_cpu(thread, reads * read_time);
        }
        self.machines[self.scheduler.threads[thread].machine.0].stepped.steps += steps;
        Ok(Burst { trap, has_polled_clock: (1..max_reads.into()).contains(&reads) })
    }

    /// Finds out why a thread has trapped, and acts on that.
    fn handle_trap(&mut self, thread: ThreadId, burst: &Burst) -> SysResult<Turn> {
        let trap = &burst.trap;
        let registers = self.programs.task(thread).registers;
        if let Some(stop) = trap.stop {
            let is_preempted = self.preempt_at(thread, stop);
            if is_preempted {
                self.watch_pauses(thread);
            }
            return Ok(Turn::ends_if(is_preempted));
        }
        if trap.spins {
            return self.suspend_spinner(thread);
        }
        if self.reach_breakpoint(thread, trap)? {
            return Ok(Turn::Continues);
        }

        self.programs.task(thread).spins = 0;
        let process = self.programs.process(self.pid_of(thread));
        let is_in_linker = LINKER.contains(&registers.next_instruction().0);
        let is_linking = is_in_linker && !process.image.has_libc_linker;
        process.is_loading &= is_linking;

        match (trap.signal, trap.code) {
            _ if trap.is_call() && trap.is_native_call() => {}
            _ if trap.is_call() => return unsupported("a 32-bit system call"),
            // A code of at most 0 marks a signal that a process has sent.
            (libc::SIGSYS, _) | (_, ..=0) => {
                return Err(Stop::Failure(format!("the host has sent signal {}", trap.signal)));
            }
            _ => return self.handle_fault(thread, trap),
        }

        // The dynamic linker's calls depend on the host's libraries, so they take no time.
        let (number, arguments) = registers.call();
        let preemptible = !is_linking && self.begin_call(thread, number, arguments);
        // A loop that reads a clock and yields is a busy-wait, which may go faster. The vDSO also
        // yields when it has used up its reads, but that is not the program's own call.
        if number == libc::SYS_sched_yield && burst.has_polled_clock {
            self.hasten_call(thread);
        }

        let progress = Progress::default();
        let call = Box::new(Pending { number, arguments, progress, preemptible, is_linking });
        self.start_call(thread, call)
    }

    /// Attempts a new call, unless the thread is preempted before it, or its machine is *gated*:
    /// set to pause at the first call that may reach another machine.
    fn start_call(&mut self, thread: ThreadId, call: Box<Pending>) -> SysResult<Turn> {
        self.count_thread_exit(thread, &call);
        let is_gated = self.stop_at_gate(thread, &call);
        if is_gated {
            self.yield_thread(thread);
        }
        if is_gated || call.preemptible && self.preempt(thread, BEFORE) {
            self.programs.task(thread).state = State::Calling(call);
            return Ok(Turn::Ends);
        }
        self.attempt_call(thread, call)
    }

    /// Suspends a spinning thread so that others can run. The delay doubles while it keeps
    /// spinning.
    fn suspend_spinner(&mut self, thread: ThreadId) -> SysResult<Turn> {
        const FIRST_DELAY_NS: u64 = 1_000_000;
        const MAX_SPINS: u32 = 7;
        let task = self.programs.task(thread);
        if task.spins == MAX_SPINS {
            return unsupported("a thread that spins without system calls");
        }
        let delay = FIRST_DELAY_NS << task.spins;
        task.spins += 1;
        self.use_cpu(thread, delay);
        self.block(thread, &[], Some(self.now + delay));
        Ok(Turn::Ends)
    }

    /// Emulates a read of the CPU's counter, and turns any other fault into a signal.
    fn handle_fault(&mut self, thread: ThreadId, trap: &Trap) -> SysResult<Turn> {
        let memory: &dyn Memory = &self.programs.memory(thread);
        let registers = self.programs.task(thread).registers;
        let instruction = registers.next_instruction().0;
        let Some(read) = registers.counter_read(trap, memory) else {
            return self.raise_fault(thread, trap, instruction).map(|()| Turn::Continues);
        };

        // The dynamic linker reads the counter only for its statistics.
        let ticks = if LINKER.contains(&instruction) { 0 } else { self.read_tsc(thread) };
        self.programs.task(thread).registers.finish_counter_read(read, ticks);
        Ok(Turn::ends_if(!LINKER.contains(&instruction) && self.hasten_tsc(thread)))
    }

    /// Delivers the signal of a fault, such as `SIGSEGV`.
    fn raise_fault(&mut self, thread: ThreadId, trap: &Trap, instruction: usize) -> SysResult<()> {
        let Trap { signal, code, address: Addr(address), .. } = *trap;
        let pid = self.pid_of(thread);
        let is_handled = self.programs.process(pid).effect(signal) == Effect::Handle;
        // As on Linux, a fault that is ignored or blocked kills the process, even PID 1.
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
}
