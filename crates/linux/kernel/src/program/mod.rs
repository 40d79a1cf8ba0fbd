//! Unmodified programs, each in a real process of its own.
//!
//! The scheduler treats a program's thread like any other, but no thread of our process backs it.
//! When it reaches the front of the ready queue, whichever of our threads is scheduling runs it,
//! in `syscall::program::step`. Its system calls go to the same table as those of a closure (Rust
//! code that runs in our process). Their handlers reach its memory through `space::Remote`.
//!
//! The real process has only memory and registers. Descriptors, signals, timers, process ids and
//! addresses are all modeled here. So `exec` simply starts another real process.
//!
//! That process starts as `crates/linux/kernel/loader`, a static executable that the build script
//! compiles and this crate embeds. It traps every call, and passes it on through shared memory.

mod breakpoints;
mod exec;
mod frame;
mod job;
mod lifecycle;
mod output;
#[cfg_attr(target_arch = "aarch64", path = "registers/aarch64.rs")]
#[cfg_attr(not(target_arch = "aarch64"), path = "registers/x86_64.rs")]
pub(crate) mod registers;
mod reports;
pub(crate) mod robust;
mod segments;
pub(crate) mod semaphores;
pub(crate) mod signals;
mod snapshots;
mod start;
mod stops;
pub(crate) mod timers;
pub(crate) mod workers;

pub(crate) use breakpoints::Departure;
pub(crate) use exec::Image;
pub use job::Job;
pub(crate) use lifecycle::CloneOptions;
pub use reports::{Report, TAP};
pub(crate) use segments::Segment;
pub use start::{DEFAULT_PATH, Program};

use crate::aio;
use crate::credentials::{Credentials, UNPRIVILEGED};
use crate::errno::{Errno, SysResult, fail};
use crate::id::{INIT, Id, Ino, Pid, ThreadId};
use crate::memory::Addr;
use crate::os::child;
use crate::os::code::Site;
use crate::progress::Progress;
use crate::resources::Resources;
use crate::scheduler::{Channel, FutexKey};
use crate::signal::Action;
use crate::space::{Remote, Space};
use crate::state::Kernel;
use registers::Registers;
use signals::{Info, SignalStack};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The virtual time that reading a clock takes, in nanoseconds.
const READ_TIME: u64 = 100;
/// The virtual time that reading a clock takes in a .NET process, in nanoseconds.
///
/// .NET measures `pause` and `getcpu` by repeating them until up to 4 µs pass between two clock
/// reads. Computing takes no virtual time, so it would run billions of them. A read that takes this
/// long ends each measurement at once.
const DOTNET_READ_TIME: u64 = 4000;

/// The state of the programs of all machines.
#[derive(Default)]
pub(crate) struct Programs {
    pub(crate) processes: BTreeMap<Pid, Process>,
    /// The programs' threads, by [`ThreadId`].
    tasks: Vec<Option<Box<Task>>>,
    /// The first process of each machine's latest program.
    pub(crate) first: BTreeMap<Id, Pid>,
    /// The credentials of the processes in containers. They outlast a process, as sockets do.
    pub(crate) credentials: BTreeMap<Pid, Credentials>,
    /// The last process or thread id in each range, by the range's first id. A container has its
    /// own range, which starts anew. Other machines share one if there are too many.
    ids: BTreeMap<Pid, u16>,
    /// The number of address spaces so far.
    spaces: u64,
    /// The calls so far, except the dynamic linker's.
    pub(crate) calls: Vec<ProgramCall>,
    /// The last lines that each machine's latest program has printed.
    pub(crate) last_lines: BTreeMap<Id, Vec<String>>,
    /// The thread whose call is being handled.
    pub(crate) caller: Option<ThreadId>,
    pub(crate) jobs: job::Jobs,
    pub(crate) reports: reports::Reports,
    /// Whether a job has ended or a report has come since the harness last asked.
    pub(crate) has_news: bool,
    pub(crate) segments: Vec<Segment>,
    pub(crate) semaphores: semaphores::Semaphores,
    /// The files in `/proc` through which threads can be renamed.
    pub(crate) name_files: BTreeMap<Ino, ThreadId>,
    /// The calls that have failed with `ENOSYS` because programs can do without them.
    pub(crate) fallbacks: BTreeSet<&'static str>,
    /// Whether any process has installed a seccomp filter.
    pub(crate) has_seccomp_filter: bool,
    pub(crate) missing: Missing,
    patches: breakpoints::Patches,
    pub(crate) offers: snapshots::Offers,
    pub(crate) workers: workers::Workers,
}

/// The calls that programs have made although they are not modeled.
#[derive(Default)]
pub(crate) struct Missing {
    /// The name of each missing feature, with a description of the first call that needed it.
    pub(crate) calls: Vec<(String, String)>,
    /// How often such a call was made.
    pub(crate) count: u32,
    /// When the first was made, in nanoseconds since the simulation started.
    pub(crate) since: u64,
}

/// A program's process, from its start until its parent has reaped it.
pub(crate) struct Process {
    pub(crate) machine: Id,
    pub(crate) parent: Pid,
    /// The thread of its parent that it is a child of, unless the parent is [`INIT`].
    pub(crate) parent_thread: Option<ThreadId>,
    pub(crate) group: Pid,
    pub(crate) session: Pid,
    /// Its wait status, once it is a zombie.
    pub(crate) status: Option<i32>,
    /// The virtual time that reading a clock takes, in nanoseconds.
    pub(crate) read_time: u64,
    /// Whether it is PID 1 of a container, which gets only the signals that it handles.
    pub(crate) is_init: bool,
    /// Whether only the dynamic linker has run since it has executed its program.
    pub(crate) is_loading: bool,
    pub(crate) is_stopped: bool,
    /// The wait status of its last stop or continuation, until its parent has waited for that.
    pub(crate) unreported: Option<i32>,
    /// Its machine's monotonic clock when it started.
    pub(crate) started: u64,
    /// The name that it had when it ended.
    pub(crate) last_name: [u8; 16],
    /// Its live threads, oldest first.
    pub(crate) threads: Vec<ThreadId>,
    pub(crate) image: Arc<Image>,
    pub(crate) space: Arc<Space>,
    /// The actions that are not the default.
    pub(crate) actions: BTreeMap<i32, Action>,
    /// The signals that any of its threads may take.
    pub(crate) pending: Vec<Info>,
    pub(crate) timers: BTreeMap<i32, timers::Timer>,
    /// The id of the next timer that `timer_create` makes.
    pub(crate) next_timer: i32,
    /// Its contexts for asynchronous I/O, by their ids.
    pub(crate) aio_contexts: BTreeMap<Addr, aio::Context>,
    /// Whether its parent is suspended in `vfork`.
    pub(crate) suspends_parent: bool,
    /// Whether it has called `execve` since it was forked.
    pub(crate) has_executed: bool,
    pub(crate) resources: Resources,
    /// The job that it belongs to, unless it stems from the machine's own program.
    job: Option<Job>,
    /// Its output since the last newline.
    line: Vec<u8>,
}

/// A program's thread.
pub(crate) struct Task {
    pub(crate) pid: Pid,
    pub(crate) tid: Pid,
    pub(crate) real: Arc<child::Thread>,
    pub(crate) registers: Registers,
    pub(crate) state: State,
    /// The instruction under the breakpoint at which it has stopped, if it has.
    site: Option<Site>,
    /// How often it has been found spinning since its last trap.
    pub(crate) spins: u32,
    /// The number of a system call that keeps failing with `EMFILE`, and how often it has failed
    /// since it last succeeded.
    pub(crate) descriptor_failures: Option<(i64, u32)>,
    /// Whether a stop of its process has interrupted its current call.
    pub(crate) was_stopped: bool,
    pub(crate) name: [u8; 16],
    /// The word to clear and wake when the thread exits.
    pub(crate) clear_tid: Addr,
    /// The head of the list of robust mutexes that it holds.
    pub(crate) robust_list: Addr,
    /// The signals that only this thread may take.
    pub(crate) pending: Vec<Info>,
    pub(crate) signal_stack: SignalStack,
    /// The mask to restore after a call that has replaced it, such as `ppoll`.
    pub(crate) saved_mask: Option<u64>,
    /// The vector registers saved on entry to each running signal handler, by frame address.
    saved_vectors: BTreeMap<usize, Vec<u8>>,
}

/// The state of a thread, which decides what it does when it is next scheduled.
pub(crate) enum State {
    /// The thread has not run yet.
    New,
    /// The thread handles its pending signals, and continues to run.
    Ready,
    /// The thread attempts its call, for the first time or again.
    Calling(Box<Pending>),
}

/// A system call that has not returned.
pub(crate) struct Pending {
    pub(crate) number: i64,
    pub(crate) arguments: [usize; 6],
    pub(crate) progress: Progress,
    pub(crate) preemptible: bool,
    /// Whether the dynamic linker made it. Those calls depend on the host's processor and library
    /// cache, so they take no time and are not logged.
    pub(crate) is_linking: bool,
}

/// A system call that a program has completed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ProgramCall {
    /// Nanoseconds since the simulation started.
    pub at: u64,
    /// The program's machine.
    pub machine: Id,
    pub(crate) thread: u32,
    pub(crate) number: i64,
    pub(crate) result: i64,
}

/// Truncates a name as Linux does for a thread: to 15 bytes, followed by zeros.
fn thread_name(text: &[u8]) -> [u8; 16] {
    let mut name = [0; 16];
    let len = text.len().min(name.len() - 1);
    name[..len].copy_from_slice(&text[..len]);
    name
}

impl Task {
    fn new(pid: Pid, tid: Pid, real: Arc<child::Thread>, registers: Registers) -> Self {
        Self {
            pid,
            tid,
            real,
            registers,
            state: State::New,
            site: None,
            spins: 0,
            descriptor_failures: None,
            was_stopped: false,
            name: [0; 16],
            clear_tid: Addr(0),
            robust_list: Addr(0),
            pending: Vec::new(),
            signal_stack: SignalStack::DISABLED,
            saved_mask: None,
            saved_vectors: BTreeMap::new(),
        }
    }
}

impl Process {
    fn new(machine: Id, pid: Pid, started: u64, image: Arc<Image>, space: Arc<Space>) -> Self {
        Self {
            machine,
            parent: INIT,
            parent_thread: None,
            group: pid,
            session: pid,
            status: None,
            read_time: READ_TIME,
            is_init: false,
            is_loading: false,
            is_stopped: false,
            unreported: None,
            started,
            last_name: [0; 16],
            threads: Vec::new(),
            image,
            space,
            actions: BTreeMap::new(),
            pending: Vec::new(),
            timers: BTreeMap::new(),
            aio_contexts: BTreeMap::new(),
            suspends_parent: false,
            next_timer: 0,
            has_executed: false,
            resources: Resources::default(),
            job: None,
            line: Vec::new(),
        }
    }
}

impl Programs {
    /// Returns a thread's task, if it is a live thread of a program.
    pub(crate) fn find(&self, thread: ThreadId) -> Option<&Task> {
        self.tasks.get(thread)?.as_deref()
    }

    pub(crate) fn task(&mut self, thread: ThreadId) -> &mut Task {
        self.tasks[thread].as_mut().expect("a live thread of a program")
    }

    pub(crate) fn process(&mut self, pid: Pid) -> &mut Process {
        self.processes.get_mut(&pid).expect("a process that has not been reaped")
    }

    /// Returns the memory of a thread's process.
    pub(crate) fn memory(&mut self, thread: ThreadId) -> Remote {
        let Task { pid, real, .. } = self.task(thread);
        let pid = *pid;
        let real = real.clone();
        Remote::new(real, self.process(pid).space.clone())
    }

    /// Sets the name of a thread, which may have ended.
    pub(crate) fn rename(&mut self, thread: ThreadId, name: &[u8]) -> Result<(), Errno> {
        let Some(task) = &mut self.tasks[thread] else { return fail(libc::ESRCH) };
        task.name = thread_name(name);

        // A .NET process is recognized by this thread of its runtime.
        if name == b".NET Finalizer" {
            let pid = task.pid;
            self.process(pid).read_time = DOTNET_READ_TIME;
        }
        Ok(())
    }

    /// Registers the newest thread, so `thread` is above the id of every other task.
    fn add_task(&mut self, thread: ThreadId, task: Task) {
        self.process(task.pid).threads.push(thread);
        self.tasks.resize_with(thread + 1, || None);
        self.tasks[thread] = Some(Box::new(task));
    }

    /// Returns the id for a new address space.
    fn next_space(&mut self) -> u64 {
        self.spaces += 1;
        self.spaces
    }
}

impl Kernel {
    /// Returns the process whose call is being handled, if that is a program's.
    pub(crate) fn current(&self) -> Option<Pid> {
        self.descriptors.current
    }

    /// Returns the id of the calling process, which is on the machine `here`.
    pub(crate) fn pid(&self, here: Id) -> Pid {
        self.current().unwrap_or_else(|| self.machines[here.0].pid())
    }

    /// Returns the credentials of the calling process.
    pub(crate) fn credentials(&self) -> &Credentials {
        self.current().map_or(&UNPRIVILEGED, |pid| self.credentials_of(pid))
    }

    pub(crate) fn credentials_of(&self, pid: Pid) -> &Credentials {
        self.programs.credentials.get(&pid).unwrap_or(&UNPRIVILEGED)
    }

    /// Sets the credentials of a process in a container. Those of other processes never change.
    pub(crate) fn set_credentials(&mut self, pid: Pid, new: Credentials) {
        if new.container.is_some() {
            self.programs.credentials.insert(pid, new);
        }
    }

    /// Returns the channel on which threads wait for a word of the current process.
    pub(crate) fn futex_channel(&self, word: Addr, private: bool) -> Channel {
        let Some(pid) = self.current() else {
            let image = crate::os::statics::image_with(word.0);
            return image.map_or(Channel::Futex(word), |image| Channel::StaticFutex(word, image));
        };
        let space = &self.programs.processes[&pid].space;
        if private {
            return Channel::ProgramFutex(FutexKey::Memory(space.id, word));
        }

        // Other processes may have the same word at another address, so a shared map of a file
        // names it by its place in the file.
        let mut maps = self.maps_within(word.0..word.0.saturating_add(1));
        Channel::ProgramFutex(match maps.find(|map| map.shared) {
            Some(map) => {
                FutexKey::File(map.inode, map.offset + (word.0 - map.addresses.start) as u64)
            }
            None => FutexKey::Memory(space.owner(word), word),
        })
    }

    /// Applies a process's `RLIMIT_STACK`, `RLIMIT_AS` and `RLIMIT_DATA` to its real process.
    pub(crate) fn limit_memory(&mut self, pid: Pid) -> SysResult<()> {
        let process = self.programs.process(pid);
        let resources = process.resources;
        let Some(&thread) = process.threads.first() else { return Ok(()) };
        let memory = self.programs.memory(thread);
        memory.limit(&resources, self.programs.task(thread).registers.stack_pointer())
    }
}
