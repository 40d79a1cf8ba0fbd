//! Copies the programs and the shared memory of a simulation, for a fork of its process.
//!
//! A *snapshot* is a simulation that never runs again, so that forks of our process can each
//! continue it. But `fork` copies too little: it leaves out the programs' processes, keeps only one
//! thread, and still shares its parent's shared memory. This module makes up for that:
//!
//! 1. [`Frozen::new`] checks that everything can be copied, and records how.
//! 2. [`Frozen::seal`] prepares the original processes, once.
//! 3. [`Frozen::thaw`] runs in each fork. It replaces each [`MemoryFile`] by a copy, forks each
//!    program, and starts the program's other threads again on their old stacks.
//!
//! An *order* is a request that the loader carries out in a program's process: see
//! [`protocol`](super::protocol). A *special* area is a memory map that `fork` does not copy
//! correctly, because it shows a memory file or has [`ForkAdvice`].

use super::protocol::{FORK, REVIVE, SHARED, VDSO};
use super::{PathSlot, THREAD_FLAGS, Thread, decode_result};
use crate::errno::{Errno, Stop, SysResult};
use crate::memory::{Addr, Mapping};
use crate::os::areas::{Area, ForkAdvice, Sharing, areas};
use crate::os::files::MemoryFile;
use crate::os::raw;
use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, IntoRawFd as _, RawFd};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// The copy of each memory file, by the inode of its original.
type Copies = BTreeMap<u64, MemoryFile>;

/// A program's process that is to become part of a snapshot.
pub(crate) struct LiveProcess {
    /// Its description in messages, such as `/bin/redis on cache`.
    pub(crate) name: String,
    /// Its threads, of which there is at least one.
    pub(crate) threads: Vec<Arc<Thread>>,
}

/// The programs of a simulation that will never run again, and its memory files.
pub(crate) struct Frozen {
    processes: Vec<Process>,
    /// The special areas of our own process.
    own_areas: Vec<Area>,
    /// Our descriptors of each memory file, by its inode.
    files: BTreeMap<u64, Vec<RawFd>>,
    /// The inodes of the memory files whose private maps cannot be replaced, each with the name of
    /// a process that has such a map. A fork of that process keeps showing the original file, so
    /// the copy must never change.
    pub(crate) pinned: BTreeMap<u64, String>,
    /// The memory that all processes and memory files occupy, in bytes.
    pub(crate) size: u64,
    /// The process with the most private memory.
    pub(crate) largest: MemoryUse,
}

/// The private memory of one process.
#[derive(Default)]
pub(crate) struct MemoryUse {
    pub(crate) name: String,
    pub(crate) bytes: u64,
}

/// The data needed to copy one process of a program.
struct Process {
    /// Its threads. The first one forks, and starts the others again in the child.
    threads: Vec<SavedThread>,
    special_areas: Vec<Area>,
}

/// A thread, with the only register that its signal frame does not hold.
struct SavedThread {
    thread: Arc<Thread>,
    thread_pointer: usize,
}

impl Frozen {
    /// Examines our own process and those of the programs. They can still run afterwards.
    pub(crate) fn new(processes: Vec<LiveProcess>) -> io::Result<Self> {
        const OWN_NAME: &str = "the test's process";
        let blame = |name: &str, error| io::Error::other(format!("{name}: {error}"));

        let (files, size) = MemoryFile::list()?;
        let mut frozen = Self {
            processes: Vec::new(),
            own_areas: Vec::new(),
            files,
            pinned: BTreeMap::new(),
            size,
            largest: MemoryUse::default(),
        };

        let own_areas = frozen.examine_memory(OWN_NAME, std::process::id() as usize);
        frozen.own_areas = own_areas.map_err(|error| blame(OWN_NAME, error))?;
        // Only the programs' advice is undone before a fork, so ours would lose this memory.
        if frozen.own_areas.iter().any(|area| !area.fork_advice.is_empty()) {
            return Err(io::Error::other("the test's process keeps some memory from its forks"));
        }

        for LiveProcess { name, threads } in processes {
            frozen.add_process(&name, threads).map_err(|error| blame(&name, error))?;
        }
        Ok(frozen)
    }

    /// Records the special areas and the threads of a program's process.
    fn add_process(&mut self, name: &str, threads: Vec<Arc<Thread>>) -> io::Result<()> {
        let mut special_areas = self.examine_memory(name, threads[0].id())?;
        // These are the loader's own maps. Its executable never changes, and it maps the copy of
        // the shared memory itself when it carries out `FORK`.
        special_areas.retain(|area| !(VDSO..=SHARED).contains(&area.addresses.start));

        let threads = threads.into_iter().map(SavedThread::new).collect::<io::Result<_>>()?;
        self.processes.push(Process { threads, special_areas });
        Ok(())
    }

    /// Counts the memory of a real thread's process, and pins the files that it must keep. Returns
    /// its special areas, or fails if one cannot be copied.
    fn examine_memory(&mut self, name: &str, thread_id: usize) -> io::Result<Vec<Area>> {
        let mut areas = areas(thread_id)?;

        let bytes = areas.iter().map(|area| area.anonymous).sum::<u64>();
        self.size += bytes;
        if bytes > self.largest.bytes {
            self.largest = MemoryUse { name: name.to_owned(), bytes };
        }

        for area in &mut areas {
            // Mapping the copy would discard the pages that the process has written, such as a
            // library's data. And without a descriptor, there will be no copy to map.
            if let Sharing::Memory { inode, is_shared: false, .. } = area.sharing
                && (area.anonymous > 0 || !self.files.contains_key(&inode))
            {
                area.sharing = Sharing::Private;
                self.pinned.insert(inode, name.to_owned());
            }
        }

        areas.retain(|area| area.sharing != Sharing::Private || !area.fork_advice.is_empty());
        if !areas.iter().all(|area| self.can_copy(area)) {
            return Err(io::Error::other(
                "it has shared memory that cannot be copied, in too many or too large maps",
            ));
        }
        Ok(areas)
    }

    fn can_copy(&self, area: &Area) -> bool {
        match area.sharing {
            Sharing::Private => true,
            Sharing::Memory { inode, .. } => self.files.contains_key(&inode),
            Sharing::Unknown => false,
        }
    }

    /// Prepares the processes for [`thaw`](Self::thaw). They must not run afterwards.
    pub(crate) fn seal(&self) -> io::Result<()> {
        for process in &self.processes {
            // The process will not be a child of our forks, so they need a pidfd to watch it.
            let child = &process.first_thread().process;
            child.adopt(child.id())?;
            // The program's `madvise` settings are meant for its own forks, so they are turned off
            // for the snapshot's.
            process.advise(|advice| advice.undo)?;
        }
        Ok(())
    }

    /// Replaces every process and memory file by a copy. The new processes run on `cores`.
    ///
    /// # Safety
    /// This must be the only thread of a fork of the process that has called `seal`. After an
    /// error, the process must exit without dropping a thread, which may still be an original.
    pub(crate) unsafe fn thaw(&self, cores: &libc::cpu_set_t) -> io::Result<()> {
        // The files are copied first, because each program's fork maps one as it starts.
        let mut copies = Copies::new();
        for (inode, fds) in &self.files {
            copies.insert(*inode, MemoryFile::copy_of(fds[0])?);
        }

        // The new processes are killed when this pipe closes, so they die when this process does.
        let (lifeline, writer) = io::pipe()?;
        let _open_until_exit = writer.into_raw_fd();

        // Orders pass through shared memory. They reach the original processes only for as long
        // as our own maps and descriptors refer to the original files.
        let mut ids = Vec::new();
        for process in &self.processes {
            ids.push(process.fork(&copies, lifeline.as_fd())?);
        }

        // SAFETY: the caller vouches that this is the only thread.
        unsafe { self.switch_to(&copies) }?;

        // From here on, orders reach the new processes.
        for (process, id) in self.processes.iter().zip(ids) {
            // SAFETY: the call only reads the set. Failure is harmless.
            unsafe { libc::sched_setaffinity(id, size_of_val(cores), cores) };
            process.restore(id, &copies)?;
        }
        Ok(())
    }

    /// Makes our own maps and descriptors of memory files refer to the copies.
    ///
    /// # Safety
    /// This must be the only thread of its process.
    unsafe fn switch_to(&self, copies: &Copies) -> io::Result<()> {
        for Mapping { address, len, protection, flags, file } in remaps(&self.own_areas, copies) {
            let (fd, offset) = file.map_or((-1, 0), |(fd, offset)| (fd.as_raw_fd(), offset));
            let arguments =
                [address.0, len, protection as _, flags as _, fd as usize, offset as usize];
            // SAFETY: the range has shown the original file from this offset, and now shows the
            // copy. So every pointer into it stays valid, and no other thread is using one.
            into_io(decode_result(unsafe { raw::syscall(libc::SYS_mmap, arguments) }))?;
        }

        for (inode, fds) in &self.files {
            for fd in fds {
                copies[inode].replace(*fd)?;
            }
        }
        Ok(())
    }
}

/// Converts the result of an order or a raw system call to an `io::Result`.
fn into_io<T>(result: SysResult<T>) -> io::Result<T> {
    result.map_err(|stop| match stop {
        Stop::Error(Errno(errno)) => io::Error::from_raw_os_error(errno),
        Stop::Failure(why) | Stop::Unsupported(why) => io::Error::other(why),
        stop => io::Error::other(format!("{stop:?}")),
    })
}

/// Returns the calls of `mmap` that make some areas show the copies of their files.
fn remaps<'a>(areas: &'a [Area], copies: &'a Copies) -> impl Iterator<Item = Mapping<'a>> {
    areas.iter().filter_map(|Area { addresses, protection, sharing, .. }| {
        let Sharing::Memory { inode, offset, is_shared } = sharing else { return None };
        let kind = if *is_shared { libc::MAP_SHARED } else { libc::MAP_PRIVATE };
        Some(Mapping {
            address: Addr(addresses.start),
            len: addresses.len(),
            protection: *protection,
            flags: kind | libc::MAP_FIXED,
            file: Some((copies[inode].as_fd(), *offset)),
        })
    })
}

impl Process {
    fn first_thread(&self) -> &Thread {
        &self.threads[0].thread
    }

    /// Orders the original process to fork, and returns the child's real id.
    fn fork(&self, copies: &Copies, lifeline: BorrowedFd<'_>) -> io::Result<i32> {
        let first = self.first_thread();
        first.set_path(PathSlot::MappedFile, copies[&first.family.memory.inode()?].as_fd());
        first.set_path(PathSlot::Lifeline, lifeline);
        Ok(into_io(first.order(FORK, &[]).and_then(decode_result))? as i32)
    }

    /// Completes the fork with this id: its maps, its advice and its other threads. The
    /// [`Thread`]s then stand for the fork's threads, and no longer for the original's.
    fn restore(&self, id: i32, copies: &Copies) -> io::Result<()> {
        let first = self.first_thread();
        first.id.store(id, Relaxed);
        first.attach_to_process(id)?;

        for mapping in remaps(&self.special_areas, copies) {
            into_io(first.map(&mapping))?;
        }
        // A new map has no advice, so this comes after the maps.
        self.advise(|advice| advice.give)?;

        let flags = (THREAD_FLAGS | libc::CLONE_VM | libc::CLONE_SETTLS) as usize;
        for SavedThread { thread, thread_pointer } in &self.threads[1..] {
            let result = first.order(REVIVE, &[flags, thread.slot, *thread_pointer]);
            thread.id.store(into_io(result.and_then(decode_result))? as i32, Relaxed);
        }
        Ok(())
    }

    /// Calls `madvise` for each advice of each area. `select` chooses whether to give or undo it.
    fn advise(&self, select: fn(&ForkAdvice) -> i32) -> io::Result<()> {
        for Area { addresses, fork_advice, .. } in &self.special_areas {
            for advice in fork_advice {
                let arguments = [addresses.start, addresses.len(), select(advice) as _, 0, 0, 0];
                into_io(self.first_thread().call(libc::SYS_madvise, arguments))?;
            }
        }
        Ok(())
    }
}

impl SavedThread {
    /// Reads a thread's thread pointer. Fails if it uses a register that a copy would lose.
    fn new(thread: Arc<Thread>) -> io::Result<Self> {
        if let Some(register) = into_io(thread.other_thread_register())? {
            return Err(io::Error::other(format!("it uses the {register} register")));
        }
        let thread_pointer = into_io(thread.thread_pointer())?;
        Ok(Self { thread, thread_pointer })
    }
}

impl Thread {
    /// Lets us watch, kill and access this thread's process, which is not our child.
    pub(super) fn attach_to_process(&self, id: i32) -> io::Result<()> {
        self.process.adopt(id)?;

        // Under the security module Yama, only an ancestor may access a process's memory without
        // this. A host without Yama does not know the option.
        let arguments = [libc::PR_SET_PTRACER as usize, std::process::id() as usize, 0, 0, 0, 0];
        match self.call(libc::SYS_prctl, arguments) {
            Err(Stop::Error(Errno(libc::EINVAL))) => Ok(()),
            result => into_io(result).map(drop),
        }
    }
}
