//! Creates and ends the threads and processes of programs, as `clone` and `exit` do.
//!
//! A *task* is a program's thread. A process that has ended stays as a *zombie*, with its wait
//! status, until its parent reaps it. Its children become *orphans*, and get another parent. Only a
//! machine's first process is different: when that ends, so do all others of the machine.

use super::{Process, Task};
use crate::errno::{SysResult, fail, unsupported};
use crate::id::{INIT, Id, Pid, ThreadId};
use crate::memory::{Addr, Memory};
use crate::scheduler::{Channel, FutexKey};
use crate::state::Kernel;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Outside a container, a machine's ids count up from this one.
const FIRST_ID: u16 = 100;

/// The arguments of `clone` that set up the new thread or process.
pub(crate) struct CloneOptions {
    pub(crate) flags: i32,
    pub(crate) stack: Addr,
    pub(crate) thread_pointer: Addr,
}

impl Kernel {
    /// Returns a new thread id. Outside a container, a restarted program does not get its old one.
    pub(super) fn next_id(&mut self, machine: Id) -> SysResult<Pid> {
        /// The number of ranges of 65,536 ids below Linux's limit, and below every closure's id.
        const RANGES: usize = 64;
        let pids = self.machines[machine.0].pids;
        let first = pids.entrypoint().map_or(FIRST_ID, |pid| pids.local(pid) as u16);
        let range = pids.entrypoint().unwrap_or(((machine.0 % RANGES) as Pid) << 16);
        let count = self.programs.ids.entry(range).or_insert(first);
        let Some(next) = count.checked_add(1) else {
            return unsupported("more than 65,000 threads on one machine");
        };
        *count = next;
        Ok(match pids.entrypoint() {
            Some(_) => pids.global(next.into()),
            None => range | Pid::from(next),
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

        let tid = self.next_id(machine)?;
        let thread = self.spawn(machine);
        let original = self.programs.task(parent);
        let real = original.real.duplicate(options.flags, options.thread_pointer)?;
        let registers = original.registers.of_child(&real.context(), options.stack);

        let parent_pid = original.pid;
        let is_thread = has(libc::CLONE_THREAD);
        let pid = if is_thread { parent_pid } else { tid };
        let mut task = Task::new(pid, tid, Arc::new(real), registers);
        task.name = original.name;
        if !is_thread {
            // A new process continues on a copy of its parent's stack, perhaps in a signal handler.
            task.signal_stack = original.signal_stack;
            task.saved_vectors = original.saved_vectors.clone();
            let child = self.fork(parent_pid, tid, has(libc::CLONE_VM));
            child.parent_thread = Some(parent);
            child.suspends_parent = has(libc::CLONE_VFORK);
        }

        self.programs.add_task(thread, task);
        self.inherit(parent, thread);
        self.charge_task(machine);
        Ok(thread)
    }

    /// Returns the number of threads and zombies on a machine.
    fn count_tasks(&self, machine: Id) -> usize {
        let own = self.programs.processes.values().filter(|process| process.machine == machine);
        own.map(|process| process.threads.len().max(1)).sum()
    }

    /// Adds the process `pid`, with all that it inherits from `parent`. It has no thread yet.
    fn fork(&mut self, parent: Pid, pid: Pid, shares_memory: bool) -> &mut Process {
        self.descriptors.fork(parent, pid);
        self.fs.fork(parent, pid);
        self.set_credentials(pid, self.credentials_of(parent).clone());

        let parent_space = self.programs.process(parent).space.id;
        let id = self.programs.next_space();
        self.programs.patches.fork(parent_space, id);

        let Process { machine, group, session, image, space, actions, resources, job, .. } =
            self.programs.process(parent);
        let space = if shares_memory { space.clone() } else { Arc::new(space.fork(id)) };
        let started = self.machines[machine.0].monotonic(self.now);
        let process = Process {
            parent,
            group: *group,
            session: *session,
            actions: actions.clone(),
            resources: resources.inherited(),
            job: *job,
            ..Process::new(*machine, pid, started, image.clone(), space)
        };
        self.programs.processes.entry(pid).or_insert(process)
    }

    /// Ends one thread, as `exit` does. The last one ends its process.
    pub(crate) fn exit_task(&mut self, thread: ThreadId, code: i32) -> SysResult<()> {
        let Task { pid, clear_tid, .. } = *self.programs.task(thread);
        if self.programs.process(pid).threads == [thread] {
            self.exit_process(pid, libc::W_EXITCODE(code & 0xff, 0));
            return Ok(());
        }

        // These write to the process's memory through the real thread, so they come before its
        // exit. `pthread_join` waits for the cleared word. As on Linux, a bad address is ignored.
        self.release_robust_mutexes(thread);
        let memory: &dyn Memory = &self.programs.memory(thread);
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
    pub(super) fn hand_over_children(&mut self, pid: Pid, ended: ThreadId) {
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

    /// Forgets a thread, and releases the file that its current call holds.
    pub(super) fn remove_task(&mut self, thread: ThreadId) {
        let pid = self.programs.task(thread).pid;
        self.programs.process(pid).threads.retain(|other| *other != thread);
        self.programs.tasks[thread] = None;
        self.signals.masks.remove(&thread);
        self.kill_thread(thread);
        self.release_held_file(thread);
    }

    /// Ends a process with a wait status. If it is a machine's first, the others are killed too.
    pub(crate) fn exit_process(&mut self, pid: Pid, status: i32) {
        let Process { machine, parent, .. } = *self.programs.process(pid);
        if libc::WIFEXITED(status) {
            self.flush_reports(machine, pid);
        }
        if self.programs.first.get(&machine) == Some(&pid) {
            // A shell reports a death by a signal in the same way.
            let signal = libc::WTERMSIG(status);
            let code = if signal == 0 { status >> 8 } else { 128 + signal };
            return self.exit(machine, Some(code));
        }

        self.release_process(pid);
        self.end_job(pid, status);
        self.programs.process(pid).status = Some(status);

        // The groups depend on the parent of each process, so they are listed before the children
        // are reparented.
        let groups = self.groups_anchored_through(pid);
        self.give_up_children(machine, pid, parent);
        self.report_end(pid, status);
        for group in groups {
            self.hang_up_if_orphaned(machine, group);
        }
    }

    /// Returns the process groups that the end of `pid` may orphan: those that it or one of its
    /// children [anchors](Self::anchors_group).
    fn groups_anchored_through(&self, pid: Pid) -> BTreeSet<Pid> {
        let processes = self.programs.processes.iter();
        let family = processes.filter(|(id, process)| **id == pid || process.parent == pid);
        let anchors = family.filter(|(id, _)| self.anchors_group(**id));
        anchors.map(|(_, process)| process.group).collect()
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
            // The signal for an earlier orphan may have ended this one.
            let Some(process) = self.programs.processes.get_mut(&orphan) else { continue };
            process.parent = heir;
            process.parent_thread = heir_thread;
            match (process.status, process.resources.death_signal) {
                // The new parent must learn of a zombie, or nobody would reap it.
                (Some(status), _) => self.report_end(orphan, status),
                (None, 0) => {}
                (None, signal) => self.signal_process(orphan, self.sent_by(pid, signal)),
            }
        }
    }

    /// Notifies a parent that its child has ended. A parent that ignores `SIGCHLD` gets no signal,
    /// even if it has also blocked `SIGCHLD`.
    fn report_end(&mut self, pid: Pid, status: i32) {
        let Some(&Process { parent, .. }) = self.programs.processes.get(&pid) else { return };
        let action =
            self.programs.processes.get(&parent).map(|process| process.action(libc::SIGCHLD));
        let action = action.filter(|action| action.handler != libc::SIG_IGN);

        // A zombie stays only for a parent that may wait for it.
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

        // A container restarts in new namespaces, without its old ids and IPC objects.
        if let Some(entrypoint) = self.machines[machine.0].pids.entrypoint() {
            self.programs.ids.remove(&entrypoint);
            self.remove_ipc_objects(machine);
        }
    }
}
