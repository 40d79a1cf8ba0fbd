//! The resource limits and CPU time of processes, and the scheduling attributes of threads.
//!
//! Computing takes no virtual time, so a thread's CPU time is the time that passes while it runs:
//! that of its system calls, its clock reads and its busy-waits.

use crate::descriptor::FD_LIMIT;
use crate::machine::Id;
use crate::memory::plain;
use crate::program::Pid;
use crate::scheduler::{Status, ThreadId};
use crate::state::Kernel;
use libc::RLIM_INFINITY;

plain! {
    /// `struct rlimit`.
    struct Limit { soft: u64, hard: u64 }
}

/// The number of kinds of resource limits.
const LIMITS: usize = libc::RLIMIT_RTTIME as usize + 1;

/// A process's limits, CPU time and `prctl` settings.
#[derive(Clone, Copy)]
pub(crate) struct Resources {
    pub(crate) limits: [Limit; LIMITS],
    /// The CPU time of all its threads, live or ended, in nanoseconds.
    pub(crate) cpu: u64,
    /// The CPU time of the descendants that it has waited for.
    pub(crate) children_cpu: u64,
    /// The signal that it gets when the thread that started it ends, or 0.
    pub(crate) death_signal: i32,
    pub(crate) dumpable: bool,
    pub(crate) no_huge_pages: bool,
    pub(crate) no_new_privileges: bool,
    /// The `membarrier` registration commands that it has issued, as bits.
    pub(crate) barriers: i32,
}

impl Default for Resources {
    fn default() -> Self {
        let mut limits = [Limit { soft: RLIM_INFINITY, hard: RLIM_INFINITY }; LIMITS];
        limits[libc::RLIMIT_NOFILE as usize] =
            Limit { soft: FD_LIMIT as u64, hard: FD_LIMIT as u64 };
        limits[libc::RLIMIT_STACK as usize].soft = 8 << 20;
        limits[libc::RLIMIT_CORE as usize].soft = 0;
        Self {
            limits,
            cpu: 0,
            children_cpu: 0,
            death_signal: 0,
            dumpable: true,
            no_huge_pages: false,
            no_new_privileges: false,
            barriers: 0,
        }
    }
}

impl Resources {
    /// Returns the soft limit of a resource.
    pub(crate) fn limit(&self, resource: u32) -> u64 {
        self.limits[resource as usize].soft
    }

    /// Returns what a forked child starts with.
    pub(crate) fn inherited(self) -> Self {
        Self { cpu: 0, children_cpu: 0, death_signal: 0, ..self }
    }
}

/// The mask of a machine's two cores.
pub(crate) const ALL_CORES: u8 = 0b11;

/// A thread's scheduling attributes. They are validated, inherited and read back, but do not affect
/// the order in which threads run.
#[derive(Clone, Copy)]
pub(crate) struct Attributes {
    pub(crate) affinity: u8,
    pub(crate) nice: i32,
    /// The scheduling policy, which may include `SCHED_RESET_ON_FORK`.
    pub(crate) policy: i32,
    /// The real-time priority.
    pub(crate) priority: i32,
    pub(crate) io_priority: i32,
    pub(crate) timer_slack: usize,
}

impl Default for Attributes {
    fn default() -> Self {
        Self {
            affinity: ALL_CORES,
            nice: 0,
            policy: libc::SCHED_OTHER,
            priority: 0,
            io_priority: 0,
            timer_slack: 50_000,
        }
    }
}

impl Attributes {
    /// Returns the core on which the thread runs.
    pub(crate) fn core(&self) -> u32 {
        self.affinity.trailing_zeros()
    }

    fn inherited(self) -> Self {
        if self.policy & libc::SCHED_RESET_ON_FORK == 0 {
            return self;
        }
        let policy = self.policy & !libc::SCHED_RESET_ON_FORK;
        match policy {
            libc::SCHED_FIFO | libc::SCHED_RR => {
                Self { policy: libc::SCHED_OTHER, priority: 0, nice: 0, ..self }
            }
            _ => Self { policy, nice: self.nice.max(0), ..self },
        }
    }
}

impl Kernel {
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

    /// Iterates over a machine's live threads.
    pub(crate) fn threads_on(&self, here: Id) -> impl Iterator<Item = ThreadId> {
        let threads = self.scheduler.threads.iter().enumerate();
        threads
            .filter(move |(_, it)| {
                it.machine == here && matches!(it.status, Status::Runnable | Status::Blocked)
            })
            .map(|(id, _)| id)
    }

    /// Returns a machine's live thread with this id. A closure's thread also has its real id, which
    /// the C library passes for functions such as `pthread_setaffinity_np`.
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
        if self.signals.mask(parent) != 0 {
            self.signals.set_mask(child, self.signals.mask(parent));
        }
    }

    /// Adds to the CPU time of a thread and its process.
    pub(crate) fn use_cpu(&mut self, id: ThreadId, nanos: u64) {
        let (pid, thread) = (self.pid_of(id), &mut self.scheduler.threads[id]);
        thread.cpu += nanos;
        let here = thread.machine;
        self.resources(here, pid).cpu += nanos;
    }
}
