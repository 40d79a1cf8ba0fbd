//! The readiness of open files, as `poll` and `epoll` report it.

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
