//! Advisory file locks: `flock`, POSIX record locks and open file description locks.

use crate::descriptor::Kind;
use crate::errno::{Errno, fail};
use crate::id::{FileId, Id, Ino, Pid, ThreadId};
use crate::scheduler::Channel;
use crate::state::Kernel;
use std::collections::BTreeMap;

/// The object that a lock is on. Each value corresponds to one inode on Linux.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lockable {
    Inode(Ino),
    /// Both ends of the pipe with this index.
    Pipe(usize),
    /// One socket. Its peer has locks of its own.
    Socket(FileId),
    /// Every `eventfd`, `timerfd`, `signalfd`, epoll and inotify instance of a machine.
    Anonymous(Id),
}

/// The owner of a lock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Owner {
    /// A process, by `F_SETLK`.
    Process(Pid),
    /// An open file description, by `F_OFD_SETLK`.
    Description(FileId),
    /// An open file description, by `flock`. These locks do not interact with the other kinds.
    Flock(FileId),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Lock {
    pub(crate) object: Lockable,
    pub(crate) owner: Owner,
    pub(crate) exclusive: bool,
    pub(crate) start: u64,
    /// The first byte that it does not cover.
    pub(crate) end: u64,
}

impl Lock {
    /// The end of a lock that covers the rest of a file, however it grows.
    pub(crate) const END: u64 = 1 << 63;

    fn overlaps(&self, other: &Self) -> bool {
        self.object == other.object && self.start < other.end && other.start < self.end
    }
}

#[derive(Default)]
pub(crate) struct Locks {
    /// The locks that are held. Those of one owner never overlap.
    held: Vec<Lock>,
    /// The lock for which each thread has last waited.
    pub(crate) wanted: BTreeMap<ThreadId, Lock>,
}

impl Locks {
    /// Returns the first lock that prevents `wanted`.
    pub(crate) fn conflict(&self, wanted: &Lock) -> Option<Lock> {
        let is_flock = |lock: &Lock| matches!(lock.owner, Owner::Flock(_));
        let conflicts = |held: &&Lock| {
            held.overlaps(wanted)
                && held.owner != wanted.owner
                && is_flock(held) == is_flock(wanted)
                && (held.exclusive || wanted.exclusive)
        };
        self.held.iter().filter(conflicts).min_by_key(|held| held.start).copied()
    }

    /// Returns whether a part of a file has a shared lock.
    pub(crate) fn is_shared(&self, inode: Ino) -> bool {
        self.held.iter().any(|held| held.object == Lockable::Inode(inode) && !held.exclusive)
    }

    /// Returns whether waiting for a POSIX lock would close a cycle of processes that wait for each
    /// other. `waiting` has the threads that wait for a lock now. Like Linux, this follows only one
    /// conflict of each process, and ignores the other kinds of locks.
    pub(crate) fn would_deadlock(&self, lock: &Lock, waiting: &[ThreadId]) -> bool {
        let wanted = || waiting.iter().filter_map(|thread| self.wanted.get(thread));
        let blocker = |lock: &Lock| {
            let owner = self.conflict(lock)?.owner;
            matches!(owner, Owner::Process(_)).then_some(owner)
        };
        let next = |owner: &Owner| blocker(wanted().find(|lock| lock.owner == *owner)?);
        let mut chain = std::iter::successors(blocker(lock), next).take(waiting.len() + 1);
        chain.any(|owner| owner == lock.owner)
    }

    /// Takes a lock. It replaces its owner's locks in that range, and merges with adjacent ones.
    pub(crate) fn insert(&mut self, mut lock: Lock) {
        self.remove(&lock);

        let Lock { object, owner, exclusive, start, end } = lock;
        let adjacent = self.held.extract_if(.., |held| {
            let is_alike =
                held.object == object && held.owner == owner && held.exclusive == exclusive;
            is_alike && (held.end == start || held.start == end)
        });
        for held in adjacent {
            lock.start = lock.start.min(held.start);
            lock.end = lock.end.max(held.end);
        }
        self.held.push(lock);
    }

    /// Unlocks the range of `lock` for its owner.
    pub(crate) fn remove(&mut self, lock: &Lock) {
        let affected = |held: &mut Lock| held.owner == lock.owner && held.overlaps(lock);
        for held in self.held.extract_if(.., affected).collect::<Vec<_>>() {
            let parts = [Lock { end: lock.start, ..held }, Lock { start: lock.end, ..held }];
            self.held.extend(parts.into_iter().filter(|part| part.start < part.end));
        }
    }

    /// Drops whole locks, and returns whether there were any.
    fn release(&mut self, released: impl Fn(&Lock) -> bool) -> bool {
        self.held.extract_if(.., |lock| released(lock)).count() > 0
    }
}

impl Kernel {
    /// Returns the object that an open file's locks are on. Fails with `EBADF` for a file that was
    /// opened with `O_PATH`.
    pub(crate) fn lockable(&mut self, id: FileId) -> Result<Lockable, Errno> {
        let file = self.descriptors.file(id)?;
        if file.flags & libc::O_PATH != 0 {
            return fail(libc::EBADF);
        }
        Ok(match &file.kind {
            Kind::Inode(handle) => Lockable::Inode(handle.inode),
            Kind::Pipe(end) => Lockable::Pipe(end.pipe),
            Kind::Socket(_) => Lockable::Socket(id),
            Kind::EventFd(_)
            | Kind::TimerFd(_)
            | Kind::SignalFd(_)
            | Kind::Epoll(_)
            | Kind::Inotify(_) => Lockable::Anonymous(file.machine),
        })
    }

    /// Drops the record locks that a process loses when it closes any descriptor of a file.
    pub(crate) fn unlock_descriptor(&mut self, file: FileId, owner: Pid) {
        if let Ok(object) = self.lockable(file) {
            self.unlock(|lock| lock.object == object && lock.owner == Owner::Process(owner));
        }
    }

    /// Drops the locks of an open file description whose last descriptor is closed.
    pub(crate) fn unlock_description(&mut self, file: FileId) {
        self.unlock(|lock| [Owner::Description(file), Owner::Flock(file)].contains(&lock.owner));
    }

    pub(super) fn unlock(&mut self, released: impl Fn(&Lock) -> bool) {
        if self.fs.locks.release(released) {
            self.wake_all(Channel::FileLock);
        }
    }
}
