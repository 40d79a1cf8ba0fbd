//! The readiness of open files, as `poll` and `epoll` report it.

use crate::descriptor::{FileId, Kind};
use crate::fs::{Body, Device, Inode};
use crate::scheduler::Channel;
use crate::state::Kernel;

/// A set of events. `poll` and `epoll` give them the same bits.
pub(crate) type Events = u32;

pub(crate) const IN: Events = libc::EPOLLIN as u32;
pub(crate) const PRI: Events = libc::EPOLLPRI as u32;
pub(crate) const OUT: Events = libc::EPOLLOUT as u32;
pub(crate) const ERR: Events = libc::EPOLLERR as u32;
pub(crate) const HUP: Events = libc::EPOLLHUP as u32;
pub(crate) const RDHUP: Events = libc::EPOLLRDHUP as u32;
pub(crate) const WRBAND: Events = libc::EPOLLWRBAND as u32;
pub(crate) const READABLE: Events = IN | libc::EPOLLRDNORM as u32;
pub(crate) const WRITABLE: Events = OUT | libc::EPOLLWRNORM as u32;
/// All events. A notification with this set reaches every watcher, whatever it is interested in.
pub(crate) const ANY: Events = u32::MAX;

/// Returns `events` if the condition holds, and otherwise none.
pub(crate) fn when(condition: bool, events: Events) -> Events {
    if condition { events } else { 0 }
}

/// Returns the readiness of one of the real process's descriptors, which never changes.
pub(crate) fn of_native(fd: i32) -> Events {
    when(fd == libc::STDOUT_FILENO || fd == libc::STDERR_FILENO, WRITABLE)
}

impl Inode {
    /// Returns whether this is standard output or error, which can be polled like a pipe.
    pub(crate) fn is_output(&self) -> bool {
        matches!(self.body, Body::Device(Device::Stdout | Device::Stderr))
    }
}

impl Kernel {
    /// Returns the events for which a file is ready.
    pub(crate) fn readiness(&mut self, id: FileId) -> Events {
        match self.descriptors.file(id).map(|file| &file.kind) {
            Ok(Kind::Inode(handle)) if self.fs[handle.inode].is_output() => WRITABLE,
            Ok(Kind::Inode(_)) => READABLE | WRITABLE,
            Ok(&Kind::Socket(socket)) => self.net.readiness(socket),
            Ok(&Kind::Pipe(end)) => self.descriptors.pipes[end.pipe].readiness(end.writes),
            Ok(Kind::EventFd(counter)) => counter.readiness(),
            Ok(Kind::TimerFd(timer)) => timer.readiness(),
            Ok(Kind::Epoll(_)) => self.epoll_readiness(id),
            Err(_) => 0,
        }
    }

    /// Wakes the threads that wait for a file, and queues the epoll registrations that are
    /// interested in one of `events`.
    pub(crate) fn notify(&mut self, file: impl Into<Option<FileId>>, events: Events) {
        if let Some(file) = file.into() {
            self.wake_all(Channel::File(file));
            self.notify_watchers(file, events);
        }
    }
}
