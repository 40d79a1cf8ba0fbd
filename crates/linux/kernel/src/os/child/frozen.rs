//! Copies the programs and the shared memory of a simulation, for a fork of its process.
//!
//! A fork has only one thread, and still shares its parent's shared memory. So each program's other
//! threads are started again on their old stacks, and each [`MemoryFile`] is replaced by a copy.

use super::protocol::{FORK, REVIVE, SHARED, VDSO};
use super::{THREAD_FLAGS, Thread};
use crate::errno::{Errno, Stop, SysResult};
use crate::memory::{Addr, Mapping};
use crate::os::areas::{Area, Sharing, areas};
use crate::os::files::MemoryFile;
use crate::os::raw;
use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, AsRawFd as _, IntoRawFd as _, RawFd};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// The programs of a simulation that will never run again, and its memory files.
pub(crate) struct Frozen {
    processes: Vec<Process>,
    /// Our own maps of memory files.
    own: Vec<Area>,
    /// The descriptors of each memory file, by its inode.
    files: BTreeMap<u64, Vec<RawFd>>,
    /// The inodes of the memory files that a process maps privately and has written to. A fork's
    /// process keeps showing the original of such a file, so the copy must never change.
    /// Each has the description of such a process.
    pub(crate) pinned: BTreeMap<u64, String>,
    /// The memory that all this occupies, in bytes.
    pub(crate) size: u64,
    /// The private memory of the process that has the most, and its description.
    pub(crate) largest: (u64, String),
}

struct Process {
    /// Its threads, each with its thread pointer.
    threads: Vec<(Arc<Thread>, usize)>,
    /// The maps that a fork does not copy.
    areas: Vec<Area>,
}

/// Converts the result of an order.
fn ordered<T>(result: SysResult<T>) -> io::Result<T> {
    result.map_err(|stop| match stop {
        Stop::Error(Errno(errno)) => io::Error::from_raw_os_error(errno),
        Stop::Failure(why) | Stop::Unsupported(why) => io::Error::other(why),
        stop => io::Error::other(format!("{stop:?}")),
    })
}

impl Frozen {
    /// Examines the processes with these descriptions and threads. They can still run afterwards.
    pub(crate) fn new(processes: Vec<(String, Vec<Arc<Thread>>)>) -> io::Result<Self> {
        let (files, mut size) = MemoryFile::list()?;
        let (mut pinned, mut largest) = (BTreeMap::new(), (0, String::new()));
        let mut special_areas = |name: &str, thread: usize| {
            let mut areas = areas(thread)?;
            let private = areas.iter().map(|area| area.anonymous).sum::<u64>();
            size += private;
            if private > largest.0 {
                largest = (private, name.to_owned());
            }
            for area in &mut areas {
                // Mapping the copy would discard the process's own pages, such as a library's data.
                if let Sharing::Memory { inode, is_shared: false, .. } = area.sharing
                    && (area.anonymous > 0 || !files.contains_key(&inode))
                {
                    area.sharing = Sharing::Private;
                    pinned.insert(inode, name.to_owned());
                }
            }
            areas.retain(|area| area.sharing != Sharing::Private || !area.fork_advice.is_empty());
            let is_copied = |area: &Area| match area.sharing {
                Sharing::Memory { inode, .. } => files.contains_key(&inode),
                ref sharing => *sharing == Sharing::Private,
            };
            match areas.iter().all(is_copied) {
                true => Ok(areas),
                false => Err(io::Error::other(
                    "it has shared memory that cannot be copied, in too many or too large maps",
                )),
            }
        };
        let blame = |name: &str, error| io::Error::other(format!("{name}: {error}"));
        let name = "the test's process";
        let own =
            special_areas(name, std::process::id() as usize).map_err(|error| blame(name, error))?;
        if own.iter().any(|area| !area.fork_advice.is_empty()) {
            return Err(io::Error::other("the test's process keeps some memory from its forks"));
        }
        let mut examine = |name: &str, threads: Vec<Arc<Thread>>| {
            let mut areas = special_areas(name, threads[0].id())?;
            areas.retain(|area| !(VDSO..=SHARED).contains(&area.addresses.start));
            let threads =
                threads.into_iter().map(|thread| thread.revival_pointer().map(|tp| (thread, tp)));
            Ok(Process { threads: threads.collect::<io::Result<_>>()?, areas })
        };
        let processes = processes
            .into_iter()
            .map(|(name, threads)| examine(&name, threads).map_err(|error| blame(&name, error)))
            .collect::<io::Result<_>>()?;
        Ok(Self { processes, own, files, pinned, size, largest })
    }

    /// Prepares the processes for [`thaw`](Self::thaw). They must not run afterwards.
    pub(crate) fn seal(&self) -> io::Result<()> {
        for process in &self.processes {
            let child = &process.threads[0].0.process;
            child.adopt(child.id())?;
            process.advise(|(_, undo)| undo)?;
        }
        Ok(())
    }

    /// Replaces every process and memory file by a copy, which runs on this thread's cores.
    ///
    /// # Safety
    /// This must be the only thread of a fork of the process that has called `seal`. After an
    /// error, the process must exit without dropping a thread, which may still be an original.
    pub(crate) unsafe fn thaw(&self, cores: &libc::cpu_set_t) -> io::Result<()> {
        let copy = |(inode, fds): (&u64, &Vec<RawFd>)| Ok((*inode, MemoryFile::copy_of(fds[0])?));
        let copies: BTreeMap<_, _> = self.files.iter().map(copy).collect::<io::Result<_>>()?;
        let (lifeline, writer) = io::pipe()?;
        // The copies die when this process does, which closes the descriptor.
        let _open_until_exit = writer.into_raw_fd();
        let mut ids = Vec::new();
        for Process { threads, .. } in &self.processes {
            let (first, _) = &threads[0];
            first.set_path(0, copies[&first.family.memory.inode()?].as_fd());
            first.set_path(1, lifeline.as_fd());
            ids.push(ordered(first.order(FORK, &[]).and_then(super::result))? as i32);
        }
        for Mapping { address, len, protection, flags, file } in remaps(&self.own, &copies) {
            let (fd, offset) = file.map_or((-1, 0), |(fd, offset)| (fd.as_raw_fd(), offset));
            let arguments =
                [address.0, len, protection as _, flags as _, fd as usize, offset as usize];
            // SAFETY: the range has shown the original file from this offset, and now shows the
            // copy. So every pointer into it stays valid, and no other thread is using one.
            ordered(super::result(unsafe { raw::syscall(libc::SYS_mmap, arguments) }))?;
        }
        for (inode, fds) in &self.files {
            fds.iter().try_for_each(|fd| copies[inode].replace(*fd))?;
        }
        for (process, id) in self.processes.iter().zip(ids) {
            // SAFETY: the call only reads the set. Failure is harmless.
            unsafe { libc::sched_setaffinity(id, size_of_val(cores), cores) };
            process.restore(id, &copies)?;
        }
        Ok(())
    }
}

/// Returns the calls of `mmap` that make some areas show the copies of their files.
fn remaps<'a>(
    areas: &'a [Area],
    copies: &'a BTreeMap<u64, MemoryFile>,
) -> impl Iterator<Item = Mapping<'a>> {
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
    /// Completes the fork with this id.
    fn restore(&self, id: i32, copies: &BTreeMap<u64, MemoryFile>) -> io::Result<()> {
        let (first, _) = &self.threads[0];
        first.id.store(id, Relaxed);
        first.adopt(id)?;
        for mapping in remaps(&self.areas, copies) {
            ordered(first.map(&mapping))?;
        }
        self.advise(|(advice, _)| advice)?;
        let flags = (THREAD_FLAGS | libc::CLONE_VM | libc::CLONE_SETTLS) as usize;
        for (thread, pointer) in &self.threads[1..] {
            let id = first.order(REVIVE, &[flags, thread.slot, *pointer]).and_then(super::result);
            thread.id.store(ordered(id)? as i32, Relaxed);
        }
        Ok(())
    }

    /// Gives or undoes the advice about forks.
    fn advise(&self, select: fn((i32, i32)) -> i32) -> io::Result<()> {
        for Area { addresses, fork_advice, .. } in &self.areas {
            for advice in fork_advice {
                let arguments = [addresses.start, addresses.len(), select(*advice) as _, 0, 0, 0];
                ordered(self.threads[0].0.call(libc::SYS_madvise, arguments))?;
            }
        }
        Ok(())
    }
}

impl Thread {
    /// Takes charge of this thread's process, which is not our child.
    pub(super) fn adopt(&self, id: i32) -> io::Result<()> {
        self.process.adopt(id)?;
        // Under Yama, only an ancestor may access a process's memory without this.
        let arguments = [libc::PR_SET_PTRACER as usize, std::process::id() as usize, 0, 0, 0, 0];
        match self.call(libc::SYS_prctl, arguments) {
            Err(Stop::Error(Errno(libc::EINVAL))) => Ok(()),
            result => ordered(result).map(drop),
        }
    }

    /// Returns the thread pointer, which is all that a copy needs besides its signal frame.
    fn revival_pointer(&self) -> io::Result<usize> {
        if let Some(register) = ordered(self.other_thread_register())? {
            return Err(io::Error::other(format!("it uses the {register} register")));
        }
        ordered(self.thread_pointer())
    }
}
