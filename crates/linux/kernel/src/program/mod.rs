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
use node::{Map, Set};
use registers::Registers;
use signals::{Info, SignalStack};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The virtual time that reading a clock takes, in nanoseconds.
const READ_TIME: u64 = 100;
/// The same in .NET, which times `pause` and `getcpu`: it multiplies their number until up to 4 µs
/// pass between two reads. Computing takes no virtual time, so it would run billions of them. A
/// read that takes this long ends each measurement at once. Slowing the successive reads of every
/// program would work too, but makes their saved cases drift.
const DOTNET_READ_TIME: u64 = 4000;

#[derive(Default)]
pub(crate) struct Programs {
    pub(crate) processes: BTreeMap<Pid, Process>,
    /// The programs' threads, by [`ThreadId`].
    tasks: Vec<Option<Box<Task>>>,
    /// The first process of each machine's latest program.
    pub(crate) first: Map<Id, Pid>,
    /// The credentials of the processes in containers. They outlast a process, as sockets do.
    pub(crate) credentials: Map<Pid, Credentials>,
    /// The last process or thread id of each machine. Only a container's count starts anew.
    ids: Map<Id, u16>,
    /// The number of address spaces so far.
    spaces: u64,
    /// The calls so far, except the dynamic linker's.
    pub(crate) calls: Vec<ProgramCall>,
    /// The last lines that each machine's latest program has printed.
    pub(crate) last_lines: Map<Id, Vec<String>>,
    /// The thread whose call is being handled.
    pub(crate) caller: Option<ThreadId>,
    pub(crate) jobs: job::Jobs,
    pub(crate) reports: reports::Reports,
    /// Whether a job has ended or a report has come since the harness last asked.
    pub(crate) has_news: bool,
    pub(crate) segments: Vec<Segment>,
    pub(crate) semaphores: semaphores::Semaphores,
    /// The files in `/proc` through which threads can be renamed.
    pub(crate) name_files: Map<Ino, ThreadId>,
    /// The calls that have failed with `ENOSYS` because programs can do without them.
    pub(crate) fallbacks: Set<&'static str>,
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
    /// What is not modeled, and the first call that needed it.
    pub(crate) calls: Vec<(String, String)>,
    /// How often such a call was made.
    pub(crate) count: u32,
    /// When the first was made.
    pub(crate) since: u64,
}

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
    pub(crate) actions: Map<i32, Action>,
    /// The signals that any of its threads may take.
    pub(crate) pending: Vec<Info>,
    pub(crate) timers: Map<i32, timers::Timer>,
    /// The id of the next timer that `timer_create` makes.
    pub(crate) next_timer: i32,
    /// Its contexts for asynchronous I/O, by their ids.
    pub(crate) aio_contexts: Map<Addr, aio::Context>,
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
    /// The breakpoint before which it stands.
    site: Option<Site>,
    /// How often it has been found spinning since its last trap.
    pub(crate) spins: u32,
    /// The call that has failed with `EMFILE` and not succeeded since, and the number of failures.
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
    saved_vectors: Map<usize, Vec<u8>>,
}

/// What a thread does when it is next scheduled.
pub(crate) enum State {
    /// It has not run yet.
    New,
    /// It handles its pending signals, and continues to run.
    Ready,
    /// It attempts its call, for the first time or again.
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
            saved_vectors: Map::new(),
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
            actions: Map::new(),
            pending: Vec::new(),
            timers: Map::new(),
            aio_contexts: Map::new(),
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
        let (pid, real) = (*pid, real.clone());
        Remote::new(real, self.process(pid).space.clone())
    }

    /// Sets the name of a thread, which may have ended.
    pub(crate) fn rename(&mut self, thread: ThreadId, name: &[u8]) -> Result<(), Errno> {
        let Some(task) = &mut self.tasks[thread] else { return fail(libc::ESRCH) };
        task.name = [0; 16];
        task.name[..15].iter_mut().zip(name).for_each(|(to, byte)| *to = *byte);
        if name == b".NET Finalizer" {
            let pid = task.pid;
            self.process(pid).read_time = DOTNET_READ_TIME;
        }
        Ok(())
    }

    fn add_task(&mut self, thread: ThreadId, task: Task) {
        self.process(task.pid).threads.push(thread);
        self.tasks.resize_with(thread + 1, || None);
        self.tasks[thread] = Some(Box::new(task));
    }

    fn next_space(&mut self) -> u64 {
        self.spaces += 1;
        self.spaces
    }
}

/// The arguments of `clone` that set up the new thread or process.
pub(crate) struct CloneOptions {
    pub(crate) flags: i32,
    pub(crate) stack: Addr,
    pub(crate) thread_pointer: Addr,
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
        let Some(pid) = self.current() else { return Channel::Futex(word) };
        let space = &self.programs.processes[&pid].space;
        if private {
            return Channel::ProgramFutex(FutexKey::Memory(space.id, word));
        }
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
        let (resources, Some(&thread)) = (process.resources, process.threads.first()) else {
            return Ok(());
        };
        let memory = self.programs.memory(thread);
        memory.limit(&resources, self.programs.task(thread).registers.stack_pointer())
    }

    /// Returns a new thread id. Outside a container, a restarted program does not get its old one.
    fn next_id(&mut self, machine: Id) -> SysResult<Pid> {
        /// Each node has a range of 65,536 ids, below Linux's limit and every closure's id.
        const RANGES: usize = world::case::MAX_NODES;
        let pids = self.machines[machine.0].pids;
        let first = pids.entrypoint().map_or(100, |pid| pids.local(pid) as u16);
        let count = self.programs.ids.entry(machine).or_insert(first);
        let Some(next) = count.checked_add(1) else {
            return crate::errno::unsupported("more than 65,000 threads on one machine");
        };
        *count = next;
        Ok(match pids.entrypoint() {
            Some(_) => pids.global(next.into()),
            None => ((machine.0 % RANGES) as Pid) << 16 | Pid::from(next),
        })
    }

    /// Starts a thread or a process as a copy of `parent`.
    pub(crate) fn clone_task(
        &mut self,
        parent: ThreadId,
        options: &CloneOptions,
    ) -> SysResult<ThreadId> {
        let has = |flag| options.flags & flag != 0;
        let machine = self.scheduler.threads[parent].machine;
        let limit = self.resources(machine, self.pid_of(parent)).limit(libc::RLIMIT_NPROC);
        if limit != libc::RLIM_INFINITY && self.count_tasks(machine) as u64 >= limit {
            return fail(libc::EAGAIN);
        }
        let (tid, thread) = (self.next_id(machine)?, self.spawn(machine));
        let original = self.programs.task(parent);
        let real = original.real.duplicate(options.flags, options.thread_pointer)?;
        let registers = original.registers.of_child(&real.context(), options.stack);
        let (parent_pid, is_thread) = (original.pid, has(libc::CLONE_THREAD));
        let pid = if is_thread { parent_pid } else { tid };
        let mut task = Task::new(pid, tid, Arc::new(real), registers);
        task.name = original.name;
        if !is_thread {
            task.signal_stack = original.signal_stack;
            task.saved_vectors = original.saved_vectors.clone();
            let child = self.fork(parent_pid, tid, has(libc::CLONE_VM));
            (child.parent_thread, child.suspends_parent) = (Some(parent), has(libc::CLONE_VFORK));
        }
        self.programs.add_task(thread, task);
        self.inherit(parent, thread);
        Ok(thread)
    }

    /// Returns the number of threads and zombies on a machine.
    fn count_tasks(&self, machine: Id) -> usize {
        let own = self.programs.processes.values().filter(|process| process.machine == machine);
        own.map(|process| process.threads.len().max(1)).sum()
    }

    fn fork(&mut self, parent: Pid, pid: Pid, shares_memory: bool) -> &mut Process {
        self.descriptors.fork(parent, pid);
        self.fs.fork(parent, pid);
        self.set_credentials(pid, self.credentials_of(parent).clone());
        let (old, id) = (self.programs.process(parent).space.id, self.programs.next_space());
        self.programs.patches.fork(old, id);
        let Process { machine, group, session, image, space, actions, resources, job, .. } =
            self.programs.process(parent);
        let space = if shares_memory { space.clone() } else { Arc::new(space.fork(id)) };
        let (group, session, actions) = (*group, *session, actions.clone());
        let (resources, job) = (resources.inherited(), *job);
        let started = self.machines[machine.0].monotonic(self.now);
        let process = Process::new(*machine, pid, started, image.clone(), space);
        let process = Process { parent, group, session, actions, resources, job, ..process };
        self.programs.processes.entry(pid).or_insert(process)
    }

    /// Ends one thread, as `exit` does. The last one ends its process.
    pub(crate) fn exit_task(&mut self, thread: ThreadId, code: i32) -> SysResult<()> {
        let Task { pid, clear_tid, .. } = *self.programs.task(thread);
        if self.programs.process(pid).threads == [thread] {
            self.exit_process(pid, (code & 0xff) << 8);
            return Ok(());
        }
        self.release_robust_mutexes(thread);
        let memory: &dyn crate::memory::Memory = &self.programs.memory(thread);
        if memory.put(clear_tid, &0_u32).is_ok() {
            let key = FutexKey::Memory(self.programs.process(pid).space.id, clear_tid);
            self.wake(Channel::ProgramFutex(key), 1);
        }
        self.programs.task(thread).real.exit()?;
        self.remove_task(thread);
        self.offer_signals(pid);
        self.hand_over_children(pid, thread);
        Ok(())
    }

    /// Gives the children of a thread that has ended to another thread of its process. As on Linux,
    /// each gets its parent-death signal.
    fn hand_over_children(&mut self, pid: Pid, ended: ThreadId) {
        let heir = self.programs.process(pid).threads.first().copied();
        let mut signals = Vec::new();
        for (child, process) in &mut self.programs.processes {
            if process.parent_thread == Some(ended) {
                process.parent_thread = heir;
                signals.push((*child, process.resources.death_signal));
            }
        }
        for (child, signal) in signals.into_iter().filter(|(_, signal)| *signal != 0) {
            self.signal_process(child, self.sent_by(pid, signal));
        }
    }

    fn remove_task(&mut self, thread: ThreadId) {
        let pid = self.programs.task(thread).pid;
        self.programs.process(pid).threads.retain(|other| *other != thread);
        self.programs.tasks[thread] = None;
        self.signals.masks.remove(&thread);
        self.kill_thread(thread);
        if let Some(file) = self.descriptors.held.remove(&thread) {
            self.release(file);
        }
    }

    /// Ends a process with a wait status. If it is a machine's first, the others are killed too.
    pub(crate) fn exit_process(&mut self, pid: Pid, status: i32) {
        let Process { machine, parent, .. } = *self.programs.process(pid);
        if libc::WIFEXITED(status) {
            self.flush_reports(machine, pid);
        }
        if self.programs.first.get(&machine) == Some(&pid) {
            let signal = libc::WTERMSIG(status);
            return self.exit(machine, Some(if signal == 0 { status >> 8 } else { 128 + signal }));
        }
        self.release_process(pid);
        self.end_job(pid, status);
        self.programs.process(pid).status = Some(status);
        let family = self
            .programs
            .processes
            .iter()
            .filter(|(id, process)| [**id, process.parent].contains(&pid));
        let anchors = family.filter(|(id, _)| self.anchors_group(**id));
        let groups: Set<Pid> = anchors.map(|(_, process)| process.group).collect();
        self.give_up_children(machine, pid, parent);
        self.report_end(pid, status);
        groups.into_iter().for_each(|group| self.hang_up_if_orphaned(machine, group));
    }

    /// Hands the children of a process that has ended to the nearest subreaper, or else to PID 1.
    fn give_up_children(&mut self, machine: Id, pid: Pid, parent: Pid) {
        let processes = &self.programs.processes;
        let mut ancestors =
            std::iter::successors(Some(parent), |pid| Some(processes.get(pid)?.parent));
        let adopts =
            |pid: &Pid| processes.get(pid).is_some_and(|process| process.resources.adopts_orphans);
        let init = self.machines[machine.0].pids.init();
        let init = init.filter(|init| *init != pid && processes.contains_key(init));
        let heir = ancestors.find(adopts).or(init).unwrap_or(INIT);
        let heir_thread = processes.get(&heir).and_then(|process| process.threads.first().copied());
        let children = processes.iter().filter(|(_, child)| child.parent == pid);
        for orphan in children.map(|(pid, _)| *pid).collect::<Vec<_>>() {
            let Some(process) = self.programs.processes.get_mut(&orphan) else { continue };
            (process.parent, process.parent_thread) = (heir, heir_thread);
            match (process.status, process.resources.death_signal) {
                (Some(status), _) => self.report_end(orphan, status),
                (None, 0) => {}
                (None, signal) => self.signal_process(orphan, self.sent_by(pid, signal)),
            }
        }
    }

    /// Tells a zombie's parent of it. A parent that ignores `SIGCHLD` gets no signal, even if it
    /// has blocked that.
    fn report_end(&mut self, pid: Pid, status: i32) {
        let Some(&Process { parent, .. }) = self.programs.processes.get(&pid) else { return };
        let action =
            self.programs.processes.get(&parent).map(|process| process.action(libc::SIGCHLD));
        let action = action.filter(|action| action.handler != libc::SIG_IGN);
        if action.is_none_or(|action| action.has(libc::SA_NOCLDWAIT)) {
            self.programs.processes.remove(&pid);
        }
        self.wake_all(Channel::Children(parent));
        if action.is_some() {
            self.signal_process(parent, self.child_changed(pid, status));
        }
    }

    /// Kills a process's threads, and releases everything that it holds.
    fn release_process(&mut self, pid: Pid) {
        self.flush_output(pid);
        self.end_aio(pid);
        if let Some(&first) = self.programs.process(pid).threads.first() {
            self.programs.process(pid).last_name = self.programs.task(first).name;
        }
        for thread in self.programs.process(pid).threads.clone() {
            self.release_robust_mutexes(thread);
            self.remove_task(thread);
        }
        self.delete_timers(pid, |_| true);
        self.undo_semaphores(pid);
        self.close_table(pid);
        self.release_program_files(pid);
        self.programs.process(pid).suspends_parent = false;
    }

    /// Ends all processes of a machine.
    pub(crate) fn kill_programs(&mut self, machine: Id) {
        let own = self.programs.processes.iter().filter(|(_, process)| process.machine == machine);
        for pid in own.map(|(pid, _)| *pid).collect::<Vec<_>>() {
            self.release_process(pid);
            self.end_job(pid, libc::SIGKILL);
            self.programs.processes.remove(&pid);
            self.programs.reports.unfinished.remove(&pid);
        }
        if self.machines[machine.0].pids.entrypoint().is_some() {
            self.programs.ids.remove(&machine);
            self.remove_ipc_objects(machine);
        }
    }
}
