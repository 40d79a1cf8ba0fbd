//! Freezes a simulation, and continues it any number of times in forks of its process.
//!
//! The thread that has started the simulation freezes it, and forks once for each further case. A
//! fork has one thread and still shares its parent's shared memory, so it must rebuild the rest of
//! the simulation. It copies every memory file, orders each program's loader to fork, and maps the
//! copies in place of the originals. It then restarts every real thread from the signal frame in
//! which it was parked. A fork is killed when its parent dies, and its programs are killed when
//! their pipe to the fork closes.
//!
//! A *gate* is the semaphore at which a thread waits for its turn, and the *carrier* is the one
//! real thread that runs all [`fibers`]. A file's *mirror* is the real memory file behind its maps.

use super::fibers;
use super::parked::{self, Parked};
use super::process::MORE;
use super::simulation::stay_on_this_core;
use super::threads::{Locked, RUNNING, SIMULATION};
use crate::id::{Ino, ThreadId};
use crate::os::areas::available_memory;
use crate::os::child::{Frozen, MemoryUse};
use crate::os::raw;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The maximum memory that a snapshot and its ancestor snapshots may occupy together, in bytes.
const MEMORY_LIMIT: u64 = 2 << 30;

/// The exit status of a fork that cannot go on, for the reason [`STALE_MAP`].
const STALE: i32 = 101;
const STALE_MAP: &str = "a file changes while it has a private map of it";

/// The seconds of real time after which a process that is freezing or thawing is killed. No
/// deadline of a simulation covers that work, because the thread that enforces those is doing it.
const STALL_SECONDS: u32 = 30;
const STALLED: &str = "a process has stopped responding while it was being frozen or resumed";

/// The memory of the snapshots from which this process descends.
static INHERITED: AtomicU64 = AtomicU64::new(0);

/// A simulation in which no thread runs. It goes on when the snapshot's handler returns.
pub struct Paused {
    /// The thread that has made the offer.
    thread: ThreadId,
    /// Set by [`Paused::prepare`].
    frozen: Option<Frozen>,
    /// The simulated files behind [`Frozen::pinned`].
    pinned: Vec<PinnedFile>,
    /// The real threads that each fork starts again. It is empty until the first fork.
    parked: Vec<ParkedThread>,
    /// The real time that the simulation gets when it goes on, if the handler has set it.
    deadline: Option<Duration>,
}

/// A file that must not change in a fork, because a private map would keep showing its old bytes.
struct PinnedFile {
    inode: Ino,
    /// The name of the process that has the map.
    process: String,
}

struct ParkedThread {
    /// The simulated thread that it runs.
    thread: ThreadId,
    real: Parked,
}

/// The result of [`Paused::fork`].
pub enum Forked {
    /// This is the fork, in which the simulation can go on.
    Child,
    /// The fork has ended. The value is whether another job of [`fork_each`](crate::fork_each) may
    /// follow.
    Done(bool),
    /// The fork has ended without a result, for this reason.
    Failed(&'static str),
}

impl Paused {
    pub(super) fn new(thread: ThreadId) -> Self {
        Self { thread, frozen: None, pinned: Vec::new(), parked: Vec::new(), deadline: None }
    }

    /// Lets the simulation go on, and returns its new deadline if it has one.
    pub(super) fn resume(self) -> Option<Duration> {
        let Self { thread, frozen, deadline, .. } = self;
        // `frozen` holds references to the programs' threads. A program's process is killed only
        // when the last such reference is dropped.
        drop(frozen);
        let gate = Locked::new().threads[thread].gate.clone();
        gate.open();
        deadline
    }

    /// Returns the nanoseconds since the simulation started.
    pub fn now(&self) -> u64 {
        Locked::new().kernel.now
    }

    /// Gives the simulation this much real time from when it goes on.
    pub fn set_deadline(&mut self, deadline: Duration) {
        self.deadline = Some(deadline);
    }

    /// Makes the simulation offer further snapshots while it is idle before this time.
    pub fn offer_until(&mut self, time: u64) {
        Locked::new().kernel.programs.offers.until = time;
    }

    /// Changes the deadline of the current call of [`next_stop`](crate::next_stop).
    pub fn move_next_stop(&mut self, time: u64) {
        Locked::new().kernel.move_next_stop(time);
    }

    /// Prepares for [`fork`](Self::fork). Returns `false` if no snapshot is possible now but one
    /// may be later, as when two processes share their memory after `vfork`.
    ///
    /// # Errors
    /// If the host, a program or the memory limit allows no snapshot. The simulation can go on.
    pub fn prepare(&mut self) -> io::Result<bool> {
        if !parked::is_supported() {
            return Err(io::Error::other("they need a Linux with CONFIG_CHECKPOINT_RESTORE"));
        }
        let Some(processes) = Locked::new().kernel.real_threads() else { return Ok(false) };
        let frozen = Frozen::new(processes)?;

        // A fork may come to need as much memory again.
        if INHERITED.load(Ordering::Relaxed) + frozen.size > MEMORY_LIMIT
            || available_memory().is_some_and(|available| available < 2 * frozen.size)
        {
            let size = frozen.size >> 20;
            let MemoryUse { name, bytes } = &frozen.largest;
            return Err(io::Error::other(format!(
                "{size} MiB exceed the limit on their memory; {name} has {} MiB",
                bytes >> 20
            )));
        }

        // A fork notices when a system call changes a pinned file, but not when a store to a shared
        // map does. So such a file rules the snapshot out.
        let fs = &mut Locked::new().kernel.fs;
        for inode in fs.maps.inodes() {
            let Ok(file) = fs[inode].file() else { continue };
            let Some(mirror) = file.mirror() else { continue };
            if let Some(name) = frozen.pinned.get(&mirror.inode()?) {
                if file.expects_stores() {
                    return Err(io::Error::other(format!("{name}: {STALE_MAP}")));
                }
                self.pinned.push(PinnedFile { inode, process: name.clone() });
            }
        }
        self.frozen = Some(frozen);
        Ok(true)
    }

    /// Forks the simulation, and waits until the fork has ended. From now on, the handler may
    /// return only in a fork. This process must end with [`exit`](Self::exit).
    ///
    /// If the fork cannot be made, the process that notices calls `on_error` and ends.
    ///
    /// # Panics
    /// If [`prepare`](Self::prepare) has not returned `true`.
    pub fn fork(&mut self, on_error: impl FnOnce(io::Error)) -> Forked {
        /// Ends the process when it is dropped, so that not even a panic drops a half-made fork.
        struct Abort;
        impl Drop for Abort {
            fn drop(&mut self) {
                Paused::abort()
            }
        }
        assert!(self.frozen.is_some(), "it is prepared");
        let guard = Abort;
        match self.try_fork() {
            Ok(forked) => {
                std::mem::forget(guard);
                forked
            }
            Err(error) => {
                on_error(error);
                Self::abort()
            }
        }
    }

    /// Forks this process, which is frozen first if this is its first fork. The child completes
    /// itself, and the parent waits for the child to end.
    fn try_fork(&mut self) -> io::Result<Forked> {
        if self.parked.is_empty() {
            unless_stalled(|| self.freeze())?;
        }
        let parent = std::process::id();
        // SAFETY: no other thread runs. The live ones are parked, and the killed ones wait at their
        // gates forever. None is exiting, because the thread that made the offer waited for any
        // exiting thread when it last resumed. A lock that one holds could only block the fork. The
        // C library's `fork` is not used, because it would free their stacks.
        match unsafe { raw::syscall(libc::SYS_clone, [libc::SIGCHLD as usize, 0, 0, 0, 0, 0]) } {
            0 => unless_stalled(|| self.thaw(parent)).map(|()| Forked::Child),
            errno @ ..0 => Err(io::Error::from_raw_os_error(-errno as i32)),
            child => Ok(self.conclude(reap_until(child as i32))),
        }
    }

    /// Interprets the way in which a fork has ended.
    fn conclude(&self, status: Option<ExitStatus>) -> Forked {
        match status.and_then(|status| status.code()) {
            Some(0) => Forked::Done(false),
            Some(MORE) => Forked::Done(true),
            Some(STALE) => {
                let names: BTreeSet<_> = self.pinned.iter().map(|file| &*file.process).collect();
                let names = Vec::from_iter(names).join(" or ");
                // The process ends after a failure, so this leaks only once.
                Forked::Failed(format!("{names}: {STALE_MAP}").leak())
            }
            _ => {
                let died = "a case's process died after it was forked from one";
                Forked::Failed(status.and_then(snapshot_stall).unwrap_or(died))
            }
        }
    }

    /// Stops the programs and the real threads of this process for good.
    fn freeze(&mut self) -> io::Result<()> {
        let frozen = self.frozen.as_ref().expect("it is prepared");
        let simulation = Locked::new();
        frozen.seal()?;
        INHERITED.fetch_add(frozen.size, Ordering::Relaxed);

        // Suspended fibers are only memory, which a fork copies.
        if fibers::are_on() {
            let carrier = Parked::new(RUNNING.load(Ordering::Relaxed))?;
            self.parked.push(ParkedThread { thread: self.thread, real: carrier });
            return Ok(());
        }

        let threads = simulation.kernel.scheduler.threads.iter().zip(&simulation.threads);
        for (index, (thread, real)) in threads.enumerate() {
            let is_alive = thread.status.is_alive();
            // A thread records its id only in its first turn, and a program's thread has none.
            let id = if real.id == 0 { thread.host_id } else { real.id };
            // A thread that is exiting picks its successor first, and can make an offer then.
            if (id != 0 && is_alive) || index == self.thread {
                self.parked.push(ParkedThread { thread: index, real: Parked::new(id)? });
            }
        }
        Ok(())
    }

    /// Completes a new fork of the process `parent`: its programs, its memory and its threads.
    fn thaw(&mut self, parent: u32) -> io::Result<()> {
        // SAFETY: this only requests a signal for when the parent dies.
        unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) };
        // The parent may have died before that request.
        if std::os::unix::process::parent_id() != parent {
            Self::abort();
        }

        // Switches are cheapest on one core. The new threads inherit this thread's affinity and the
        // programs are moved to the same core, so this thread stays pinned only until they have all
        // started.
        let all_cores = cores();
        stay_on_this_core();
        // SAFETY: this is the only thread of a new fork. After an error, `fork` ends the process.
        unsafe { self.frozen.as_ref().expect("it is prepared").thaw(&cores()) }?;

        let mut simulation = Locked::new();
        for PinnedFile { inode, .. } in &self.pinned {
            if let Ok(file) = simulation.kernel.fs[*inode].file() {
                file.pin_mirror(|| Self::exit_with(STALE));
            }
        }

        // Real ids name the parent's threads. A fiber keeps its id, which only says that it has
        // started.
        if !fibers::are_on() {
            simulation.threads.iter_mut().for_each(|thread| thread.id = 0);
        }
        for ParkedThread { thread, real } in &self.parked {
            // SAFETY: this is a new fork, and each thread is listed once.
            simulation.threads[*thread].id = unsafe { real.revive() }?;
        }
        RUNNING.store(simulation.threads[self.thread].id, Ordering::Relaxed);

        // SAFETY: the call only reads the set. Failure is harmless.
        unsafe { libc::sched_setaffinity(0, size_of_val(&all_cores), &raw const all_cores) };
        Ok(())
    }

    /// Ends a frozen simulation and its process, as a job of [`fork_each`](crate::fork_each).
    pub fn exit(&mut self, has_more: bool) -> ! {
        self.frozen = None;
        drop(SIMULATION.lock().unwrap_or_else(PoisonError::into_inner).take());
        // No child has the id 0, so this reaps them all.
        reap_until(0);
        // SAFETY: `_exit` has no preconditions.
        unsafe { libc::_exit(if has_more { MORE } else { 0 }) }
    }

    /// Ends this process, whose programs are then killed because their pipe to it closes.
    fn abort() -> ! {
        Self::exit_with(MORE)
    }

    fn exit_with(status: i32) -> ! {
        loop {
            // SAFETY: the call takes no pointers. It bypasses the C library's `_exit`, which would
            // only end a simulated process if a simulated thread called it.
            unsafe { raw::syscall(libc::SYS_exit_group, [status as usize, 0, 0, 0, 0, 0]) };
        }
    }
}

/// Runs `work`, and kills this process with `SIGALRM` if that takes over [`STALL_SECONDS`].
fn unless_stalled<T>(work: impl FnOnce() -> T) -> T {
    // SAFETY: the default action runs no code, and nothing else in the real process uses alarms.
    unsafe {
        libc::signal(libc::SIGALRM, libc::SIG_DFL);
        libc::alarm(STALL_SECONDS);
    }
    let result = work();
    // SAFETY: this only cancels the alarm.
    unsafe { libc::alarm(0) };
    result
}

/// Returns the cause of a process's death, if that was a snapshot that made no progress.
pub fn snapshot_stall(status: ExitStatus) -> Option<&'static str> {
    (status.signal() == Some(libc::SIGALRM)).then_some(STALLED)
}

/// Returns the cores on which this thread may run.
fn cores() -> libc::cpu_set_t {
    // SAFETY: all zeros is a valid set, and the call writes no more than its size.
    unsafe {
        let mut cores = std::mem::zeroed();
        libc::sched_getaffinity(0, size_of_val(&cores), &raw mut cores);
        cores
    }
}

/// Reaps children until `child` has ended, and returns its status. Returns `None` if no child is
/// left. The other children are the programs of forks, which have the same parent as their
/// originals.
fn reap_until(child: i32) -> Option<ExitStatus> {
    let mut status = 0;
    loop {
        // SAFETY: the pointer is to a local.
        match unsafe { libc::waitpid(-1, &raw mut status, libc::__WALL) } {
            id if id == child => return Some(ExitStatus::from_raw(status)),
            ..0 if raw::errno() != libc::EINTR => return None,
            _ => {}
        }
    }
}
