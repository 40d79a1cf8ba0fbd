//! Decides which thread runs. When all threads wait, time moves to the next timer.
//!
//! By default a thread runs until it blocks or its time slice ends, and ready threads run in the
//! order in which they became ready. A machine's [`Schedule`](crate::Schedule) can also preempt its
//! threads: at system calls (`preemption`), at atomics and locks (`sites`), and after any
//! instruction between two calls (`stretches`).
//!
//! A *closure* is code that runs on threads of the test's own process, and a *program* has a real
//! process of its own. All times are in nanoseconds since the simulation started.

mod preemption;
mod sites;
mod status;
mod stretches;
mod waiters;

pub(crate) use preemption::{AFTER, BEFORE, Preempted, Target};
pub(crate) use sites::Pause;
#[cfg(target_arch = "x86_64")]
pub(crate) use sites::SPIN_PAUSES;
pub(crate) use status::Status;

use crate::breakpoints::Trail;
use crate::id::{FileId, Id, Ino, Pid, ThreadId};
use crate::log::Activity;
use crate::memory::Addr;
use crate::os::child::Stretch;
use crate::os::statics::ImageId;
use crate::program::signals::SignalStack;
use crate::resources::{Attributes, Resources};
use crate::state::{Event, Kernel};
use crate::timers::TimerId;
use std::collections::VecDeque;
use std::time::Duration;
use waiters::Waiters;
use world::parts::nanos;

/// The virtual time that a system call takes, in nanoseconds.
pub(crate) const CALL_TIME: u64 = 200;
/// The number of calls after which a thread that has not blocked yields.
const TIME_SLICE: u32 = 1000;
/// The time that counts as one call of a time slice, in nanoseconds.
const NANOS_PER_CALL: u64 = 1000;
/// The number of consecutive clock reads and yields after which a thread counts as spinning.
const SPIN_AFTER: u32 = 5000;
/// The virtual time that each call of a spinning thread takes, in nanoseconds. It is long, so that
/// a busy-wait for a deadline needs few calls.
const SPIN_TIME: u64 = 10_000;

/// Whether the harness is to be told of a deadlock, in which no thread can ever run again.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum DeadlockWatch {
    #[default]
    Off,
    Watching,
    Seen,
}

/// What a thread can wait for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Channel {
    /// A wake at a futex word in our own process.
    Futex(Addr),
    /// A wake at one process's copy of a futex word in a static.
    StaticFutex(Addr, ImageId),
    /// A wake at a futex word of a program.
    ProgramFutex(FutexKey),
    /// A child of this process ends, stops, continues or calls `exec`.
    Children(Pid),
    /// A signal becomes pending in this process.
    Signals(Pid),
    /// Another thread completes an operation on the semaphore set with this id.
    Semaphores(i32),
    /// An asynchronous request of this process ends, or one of its contexts is destroyed.
    Aio(Pid),
    /// A change in an open file's readiness.
    File(FileId),
    /// The end of the stall of this machine's syncs.
    StalledSync(Id),
    /// The release of any file lock.
    FileLock,
    /// A closed TCP connection may have delivered all its data.
    Linger,
    /// The end of a thread.
    Thread(ThreadId),
    /// The exit of any process.
    Exit,
    /// A thread stops at a trigger.
    Stop,
    /// The harness has handled all stops.
    Resume,
    /// The harness has handled the lines that this thread has reported.
    Report(ThreadId),
}

/// Identifies a futex word in all the processes that share it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum FutexKey {
    /// An address in the address space with this id.
    Memory(u64, Addr),
    /// An offset in a file.
    File(Ino, u64),
}

/// A simulated thread, of a closure or a program.
pub(crate) struct Thread {
    pub(crate) machine: Id,
    /// Its number within its process.
    pub(crate) ordinal: u32,
    /// The id that the C library has for a closure's thread.
    pub(crate) host_id: Pid,
    /// Only `Scheduler::transition` changes this.
    pub(crate) status: Status,
    /// Whether a signal has stopped its process. It stays in the ready queue, but does not run.
    pub(crate) is_stopped: bool,
    pub(crate) attributes: Attributes,
    /// The name of a closure's thread. With `None`, it has the name of the real process.
    pub(crate) name: Option<[u8; 16]>,
    /// The stack that a closure's thread has named for its signal handlers.
    pub(crate) signal_stack: SignalStack,
    /// The number of threads and processes that it has started.
    children: u32,
    /// The value of `calls` when it last started a thread or a process.
    calls_at_child: u32,
    /// Its CPU time, in nanoseconds.
    pub(crate) cpu: u64,
    /// Whether its last wait ended at the deadline.
    pub(crate) timed_out: bool,
    /// The timer for the deadline of its current wait.
    pub(crate) timer: Option<TimerId>,
    /// The file on which its call is blocked. That stays open even if its descriptor is closed.
    pub(crate) held_file: Option<FileId>,
    /// The value of the futex word at which it waits.
    pub(crate) futex_value: u32,
    pub(crate) wall_reads: WallReads,
    /// The number of clock reads since its last counted call that may have been an allocator's.
    pub(crate) allocator_reads: u32,
    /// Whether it is running harness code, whose calls are neither counted nor preempted.
    pub(crate) shielded: bool,
    /// Whether it has been preempted since it last blocked. Such a thread may hold a lock that all
    /// machines share, such as one in `parking_lot`'s global table. So a pause or a crash takes
    /// effect only after the thread has run on and blocked.
    interrupted: bool,
    /// The number of its system calls that have taken time.
    pub(crate) calls: u32,
    /// The number of the system call that was last counted in `calls`.
    pub(crate) last_call: Option<i64>,
    /// The file or the socket on which that call has acted.
    pub(crate) last_target: Target,
    /// The number of calls since it last blocked or yielded.
    slice: u32,
    /// The number of consecutive clock reads and yields.
    idle_calls: u32,
    /// Its CPU time at its last call that has neither read a clock nor yielded.
    pub(crate) cpu_at_work: u64,
    /// The instructions at which it is to be preempted before its next system call.
    pub(crate) stretch: Stretch,
    /// The value of `calls` for which `stretch` was planned.
    pub(crate) stretch_call: Option<u32>,
    /// The breakpoints that it has reached.
    pub(crate) trail: Trail,
}

/// A thread's consecutive reads of the wall clock, between which no time has passed.
#[derive(Default)]
pub(crate) struct WallReads {
    /// The time of the last read.
    pub(crate) at: u64,
    /// The number of reads that have repeated that time.
    pub(crate) repeats: u32,
}

impl Thread {
    pub(crate) fn new(machine: Id, ordinal: u32) -> Self {
        Self {
            machine,
            ordinal,
            host_id: 0,
            status: Status::New,
            is_stopped: false,
            attributes: Attributes::default(),
            name: None,
            signal_stack: SignalStack::DISABLED,
            children: 0,
            calls_at_child: 0,
            cpu: 0,
            timed_out: false,
            timer: None,
            held_file: None,
            futex_value: 0,
            allocator_reads: 0,
            wall_reads: WallReads::default(),
            shielded: false,
            interrupted: false,
            calls: 0,
            last_call: None,
            last_target: Target::None,
            slice: 0,
            idle_calls: 0,
            cpu_at_work: 0,
            stretch: Stretch::default(),
            stretch_call: None,
            trail: Trail::default(),
        }
    }
}

#[derive(Default)]
pub(crate) struct Scheduler {
    /// The nanoseconds in which no thread could run, since progress was last reported.
    idle: u64,
    /// The time of the last call of any thread that has neither read a clock nor yielded.
    pub(crate) last_work: u64,
    pub(crate) threads: Vec<Thread>,
    ready: VecDeque<ThreadId>,
    running: Option<ThreadId>,
    /// The time at which a thread was last chosen to run.
    last_switch: u64,
    pub(crate) waiters: Waiters,
    /// The last thread that the current system call has created or woken.
    last_readied: Option<ThreadId>,
    /// The preemptions so far.
    pub(crate) preempted: Vec<Preempted>,
    /// The lengths of the long preemptions that a [`Load`](crate::Load) has caused so far.
    long_preemptions: Vec<Duration>,
    pub(crate) deadlock: DeadlockWatch,
}

impl Kernel {
    /// Adds a thread to a machine's process, at the back of the ready queue.
    pub(crate) fn spawn(&mut self, machine: Id) -> ThreadId {
        let ordinal = self.machines[machine.0].threads;
        self.machines[machine.0].threads += 1;
        let id = self.scheduler.threads.len();
        self.scheduler.threads.push(Thread::new(machine, ordinal));
        self.scheduler.transition(id, &[Status::New], Status::Ready);
        self.scheduler.last_readied = Some(id);
        id
    }

    pub(crate) fn end_thread(&mut self, thread: ThreadId) {
        self.scheduler.transition(thread, &[Status::Running], Status::Ended);
        self.wake_all(Channel::Thread(thread));
    }

    /// Stops all threads of a machine for good.
    pub(crate) fn kill_threads(&mut self, machine: Id) {
        for id in 0..self.scheduler.threads.len() {
            if self.scheduler.threads[id].machine == machine {
                self.kill_thread(id);
            }
        }
        debug_assert!(self.scheduler.is_consistent());
    }

    /// Stops one thread for good, unless it has ended.
    pub(crate) fn kill_thread(&mut self, id: ThreadId) {
        if self.scheduler.threads[id].status.is_alive() {
            let alive = [Status::Ready, Status::Running, Status::Blocked];
            self.scheduler.transition(id, &alive, Status::Killed);
            self.cancel_deadline(id);
        }
    }

    /// Blocks a thread until one of the channels is woken, or until the deadline.
    pub(crate) fn block(&mut self, id: ThreadId, channels: &[Channel], deadline: Option<u64>) {
        self.scheduler.transition(id, &[Status::Running, Status::New], Status::Blocked);
        let timer = deadline.map(|at| self.set_timer(at, Event::Timeout(id)));
        let thread = &mut self.scheduler.threads[id];
        thread.timer = timer;
        thread.timed_out = false;
        thread.slice = 0;
        thread.idle_calls = 0;
        thread.interrupted = false;
        self.scheduler.waiters.add(id, channels);
    }

    /// Moves a running thread to the back of the ready queue.
    pub(crate) fn yield_thread(&mut self, id: ThreadId) {
        self.scheduler.threads[id].slice = 0;
        self.scheduler.transition(id, &[Status::Running], Status::Ready);
    }

    /// Wakes at most `limit` threads, the longest waiting first, and returns their number.
    pub(crate) fn wake(&mut self, channel: Channel, limit: usize) -> usize {
        let mut woken = 0;
        while woken < limit {
            let Some(id) = self.scheduler.waiters.on(channel).next() else { break };
            self.unblock(id);
            woken += 1;
        }
        woken
    }

    /// Makes [`next_stop`](crate::next_stop) return early.
    pub(crate) fn interrupt_harness(&mut self) {
        self.triggers.is_interrupted = true;
        self.wake_all(Channel::Stop);
    }

    pub(crate) fn wake_all(&mut self, channel: Channel) {
        self.wake(channel, usize::MAX);
    }

    /// Wakes the threads whose futex word no longer has the value that they saw.
    pub(crate) fn wake_changed_futexes(&mut self, has_changed: impl Fn(Addr, u32) -> bool) {
        for (channel, id) in self.scheduler.waiters.all() {
            let expected = self.scheduler.threads[id].futex_value;
            if matches!(channel, Channel::Futex(word) if has_changed(word, expected)) {
                self.unblock(id);
            }
        }
    }

    pub(crate) fn time_out(&mut self, id: ThreadId) {
        self.scheduler.threads[id].timed_out = true;
        self.unblock(id);
    }

    pub(crate) fn unblock(&mut self, id: ThreadId) {
        self.scheduler.transition(id, &[Status::Blocked], Status::Ready);
        self.cancel_deadline(id);
        self.scheduler.last_readied = Some(id);
    }

    /// Lets a thread that has just blocked run on.
    pub(crate) fn cancel_wait(&mut self, id: ThreadId) {
        self.scheduler.transition(id, &[Status::Blocked], Status::Running);
        self.cancel_deadline(id);
    }

    fn cancel_deadline(&mut self, id: ThreadId) {
        if let Some(timer) = self.scheduler.threads[id].timer.take() {
            self.cancel_timer(timer);
        }
    }

    /// Lets time pass until a thread can run, and returns it. `None` means that none ever will.
    pub(crate) fn next_thread(&mut self) -> Option<ThreadId> {
        assert_eq!(self.scheduler.running, None, "a thread has neither blocked nor yielded");
        assert!(self.now >= self.scheduler.last_switch, "the time has gone backwards");

        loop {
            self.fire_timers();
            if let Some(id) = self.first_runnable() {
                self.scheduler.transition(id, &[Status::Ready], Status::Running);
                self.scheduler.last_readied = None;
                self.scheduler.last_switch = self.now;
                return Some(id);
            }

            if self.scheduler.deadlock == DeadlockWatch::Watching && self.next_timer().is_none() {
                self.scheduler.deadlock = DeadlockWatch::Seen;
                self.interrupt_harness();
                continue;
            }

            let idle = self.next_timer()?.saturating_sub(self.now);
            self.now += idle;
            // Progress can extend the run's real-time deadline. Only idle time counts as progress,
            // because a thread that spins on a clock advances the virtual time too.
            self.scheduler.idle += idle;
            if self.scheduler.idle >= crate::memory::SECOND {
                self.scheduler.idle = 0;
                crate::os::note_progress();
            }
        }
    }

    /// Returns the first thread in the ready queue that can run.
    fn first_runnable(&self) -> Option<ThreadId> {
        self.scheduler.ready.iter().copied().find(|id| {
            let thread = &self.scheduler.threads[*id];
            thread.interrupted || !self.machines[thread.machine.0].paused && !thread.is_stopped
        })
    }

    /// Returns the time of the next timer, if nothing can happen until then.
    pub(crate) fn idle_until(&self) -> Option<u64> {
        let at = self.next_timer()?;
        (at > self.now && self.first_runnable().is_none()).then_some(at)
    }

    /// Changes the deadline of the current call of [`next_stop`](crate::next_stop).
    pub(crate) fn move_next_stop(&mut self, at: u64) {
        self.triggers.deadline = Some(at);
        let waiter = self.scheduler.waiters.on(Channel::Stop).next();
        if let Some(thread) = waiter {
            let timer = self.scheduler.threads[thread].timer;
            self.scheduler.threads[thread].timer =
                timer.map(|timer| self.timers.move_to(timer, at));
        }
    }

    /// Charges a thread for a call. `idle` is whether the call only reads a clock or yields.
    pub(crate) fn charge(&mut self, id: ThreadId, idle: bool) {
        let call_time = self.config.call_time.map_or(CALL_TIME, nanos);
        let thread = &mut self.scheduler.threads[id];
        thread.calls = thread.calls.saturating_add(1);
        // Slower calls must not make the other threads wait longer for their turn.
        thread.slice += (call_time / NANOS_PER_CALL).clamp(1, TIME_SLICE.into()) as u32;
        thread.idle_calls = if idle { thread.idle_calls.saturating_add(1) } else { 0 };

        let time = if thread.idle_calls > SPIN_AFTER { SPIN_TIME } else { call_time };
        self.now += time;
        self.use_cpu(id, time);
        if !idle {
            let thread = &mut self.scheduler.threads[id];
            thread.cpu_at_work = thread.cpu;
            self.scheduler.last_work = self.now;
        }
    }

    /// Charges a thread for extra time. Returns whether that has used up its time slice.
    pub(crate) fn charge_extra(&mut self, id: ThreadId, nanos: u64) -> bool {
        self.now += nanos;
        self.use_cpu(id, nanos);
        let slice = &mut self.scheduler.threads[id].slice;
        *slice += (nanos / NANOS_PER_CALL) as u32;
        nanos > 0 && *slice >= TIME_SLICE
    }

    /// Preempts a thread for a time, before the effect with this label.
    pub(crate) fn hold(&mut self, id: ThreadId, delay: u64, label: &str) {
        let Thread { machine, ordinal, .. } = self.scheduler.threads[id];
        let time = Duration::from_nanos(delay);
        let text = format!("preempt thread {ordinal} for {time:?} before: {label}");
        self.record(machine, Activity::Hold, None, text, &[]);
        self.set_aside(id, delay);
    }

    /// Blocks a thread for a time, at a place where it may hold any lock.
    pub(crate) fn set_aside(&mut self, id: ThreadId, delay: u64) {
        self.block(id, &[], Some(self.now.saturating_add(delay)));
        // Only closures share locks with other machines, so a program's thread can stop anywhere.
        self.scheduler.threads[id].interrupted = self.programs.find(id).is_none();
    }

    /// Returns `true` if a machine's process can end now, because none of its threads is
    /// `interrupted`.
    ///
    /// Otherwise this pauses the machine, lets only the interrupted threads run, and returns
    /// `false`. The thread `caller` yields to them, and must then call this again.
    pub(crate) fn settle(&mut self, machine: Id, caller: ThreadId) -> bool {
        let mut settled = true;
        for id in (0..self.scheduler.threads.len()).filter(|id| *id != caller) {
            let thread = &self.scheduler.threads[id];
            if thread.machine == machine && thread.interrupted {
                match thread.status {
                    Status::Ended | Status::Killed => continue,
                    Status::Blocked => self.unblock(id),
                    Status::New | Status::Ready | Status::Running => {}
                }
                settled = false;
            }
        }
        if !settled {
            self.machines[machine.0].paused = true;
            self.scheduler.threads[caller].interrupted = true;
            self.yield_thread(caller);
        }
        settled
    }

    /// Returns the resources of a program's process, or else of the closure on the machine `here`.
    pub(crate) fn resources(&mut self, here: Id, pid: Pid) -> &mut Resources {
        match self.programs.processes.get_mut(&pid) {
            Some(process) => &mut process.resources,
            None => &mut self.machines[here.0].resources,
        }
    }

    /// Returns the process of a live thread.
    pub(crate) fn pid_of(&self, thread: ThreadId) -> Pid {
        let machine = &self.machines[self.scheduler.threads[thread].machine.0];
        self.programs.find(thread).map_or_else(|| machine.pid(), |task| task.pid)
    }

    /// Iterates over a machine's live threads, except the kernel's workers.
    pub(crate) fn threads_on(&self, here: Id) -> impl Iterator<Item = ThreadId> {
        let threads = self.scheduler.threads.iter().enumerate();
        threads
            .filter(move |(_, thread)| thread.machine == here && thread.status.is_alive())
            .map(|(id, _)| id)
            .filter(|id| !self.programs.workers.busy.contains_key(id))
    }

    /// Returns a machine's live thread with this id. A closure's thread also has the id of its
    /// real thread, which the C library passes in functions such as `pthread_setaffinity_np`.
    pub(crate) fn find_thread(&self, here: Id, tid: Pid) -> Option<ThreadId> {
        self.threads_on(here).find(|id| match self.programs.find(*id) {
            Some(task) => task.tid == tid,
            None => {
                let thread = &self.scheduler.threads[*id];
                [thread.host_id, self.machines[here.0].pid() + thread.ordinal as Pid].contains(&tid)
            }
        })
    }

    /// Gives a new thread the attributes and the signal mask of the thread that has started it.
    pub(crate) fn inherit(&mut self, parent: ThreadId, child: ThreadId) {
        let threads = &mut self.scheduler.threads;
        threads[child].attributes = threads[parent].attributes.inherited();
        threads[child].name = threads[parent].name;
        threads[parent].children += 1;
        threads[parent].calls_at_child = threads[parent].calls;
        if self.signals.mask(parent) != 0 {
            self.signals.set_mask(child, self.signals.mask(parent));
        }
    }

    /// Adds to the CPU time of a thread and its process.
    #[inline]
    pub(crate) fn use_cpu(&mut self, id: ThreadId, nanos: u64) {
        let thread = &mut self.scheduler.threads[id];
        thread.cpu += nanos;
        let here = thread.machine;
        match self.programs.find(id) {
            Some(task) => self.resources(here, task.pid).cpu += nanos,
            None => self.machines[here.0].resources.cpu += nanos,
        }
    }
}
