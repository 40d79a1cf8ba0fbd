//! Epoll instances.
//!
//! As on Linux, when a file's readiness changes, its registrations are put on their instances'
//! ready lists, and a wait polls only the files on the list. A level-triggered registration goes
//! back on the list when it is reported.

use crate::descriptor::Kind;
use crate::errno::{Errno, fail};
use crate::id::FileId;
use crate::readiness::{self, ERR, Events, HUP, IN, OUT, READABLE};
use crate::scheduler::Channel;
use crate::state::Kernel;
use std::collections::{BTreeMap, VecDeque};

const EDGE: u32 = libc::EPOLLET as u32;
const ONESHOT: u32 = libc::EPOLLONESHOT as u32;
const EXCLUSIVE: u32 = libc::EPOLLEXCLUSIVE as u32;
const WAKEUP: u32 = libc::EPOLLWAKEUP as u32;
/// The bits of an event mask that are mode flags rather than events.
const MODES: u32 = EDGE | ONESHOT | EXCLUSIVE | WAKEUP;

#[derive(Default)]
pub(crate) struct Epoll {
    registrations: BTreeMap<Target, Registration>,
    ready: VecDeque<Target>,
}

/// The key of a registration. The registration lasts as long as the file, even if `fd` is closed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Target {
    /// `None` for one of the real process's descriptors.
    pub(crate) file: Option<FileId>,
    pub(crate) fd: i32,
}

/// `struct epoll_event`.
#[derive(Clone, Copy, Default)]
pub(crate) struct EpollEvent {
    pub(crate) events: u32,
    pub(crate) data: u64,
}

struct Registration {
    interest: EpollEvent,
    /// Whether it is on the ready list.
    queued: bool,
}

/// A file's link to one of its registrations.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Watcher {
    epoll: FileId,
    fd: i32,
}

impl Epoll {
    fn enqueue(&mut self, target: Target) {
        if let Some(registration) = self.registrations.get_mut(&target)
            && !std::mem::replace(&mut registration.queued, true)
        {
            self.ready.push_back(target);
        }
    }

    fn remove(&mut self, target: Target) -> Option<Registration> {
        let registration = self.registrations.remove(&target)?;
        if registration.queued {
            self.ready.retain(|ready| *ready != target);
        }
        Some(registration)
    }
}

impl Kernel {
    fn epoll(&mut self, file: FileId) -> Result<&mut Epoll, Errno> {
        match &mut self.descriptors.file(file)?.kind {
            Kind::Epoll(epoll) => Ok(epoll),
            _ => fail(libc::EINVAL),
        }
    }

    /// Adds, changes or removes a registration, as `epoll_ctl` does.
    pub(crate) fn control_epoll(
        &mut self,
        epoll: FileId,
        operation: i32,
        target: Target,
        mut interest: EpollEvent,
    ) -> Result<(), Errno> {
        self.check_registration(epoll, operation, target, interest.events)?;
        interest.events |= ERR | HUP;
        let watcher = Watcher { epoll, fd: target.fd };
        let instance = self.epoll(epoll)?;
        match (operation, instance.registrations.get_mut(&target)) {
            (libc::EPOLL_CTL_ADD, None) => {
                instance.registrations.insert(target, Registration { interest, queued: false });
                if let Some(file) = target.file {
                    self.descriptors.file(file)?.watchers.push(watcher);
                }
            }
            (libc::EPOLL_CTL_ADD, Some(_)) => return fail(libc::EEXIST),
            (libc::EPOLL_CTL_MOD, Some(old)) if old.interest.events & EXCLUSIVE == 0 => {
                old.interest = interest;
            }
            (libc::EPOLL_CTL_DEL, Some(_)) => {
                instance.remove(target);
                self.remove_watcher(target, watcher);
                return Ok(());
            }
            (libc::EPOLL_CTL_MOD | libc::EPOLL_CTL_DEL, None) => return fail(libc::ENOENT),
            _ => return fail(libc::EINVAL),
        }
        if self.poll_registration(epoll, target).is_some() {
            let instance = self.epoll(epoll)?;
            if !instance.ready.contains(&target) {
                instance.enqueue(target);
                self.notify(epoll, IN);
            }
        }
        Ok(())
    }

    /// Checks the arguments of `epoll_ctl`, in the order in which Linux does.
    fn check_registration(
        &mut self,
        epoll: FileId,
        operation: i32,
        target: Target,
        events: u32,
    ) -> Result<(), Errno> {
        let kind = target.file.map(|file| self.descriptors.file(file)).transpose()?;
        let nested = match kind.map(|file| &file.kind) {
            // A regular file cannot be polled. A program's standard output stands for a pipe.
            Some(Kind::Inode(handle)) if !self.fs[handle.inode].is_output() => {
                return fail(libc::EPERM);
            }
            kind => matches!(kind, Some(Kind::Epoll(_))),
        };
        self.epoll(epoll)?;
        let adds = operation == libc::EPOLL_CTL_ADD;
        let may_be_exclusive =
            adds && !nested && events & !(IN | OUT | ERR | HUP | WAKEUP | EDGE | EXCLUSIVE) == 0;
        if target.file == Some(epoll) || events & EXCLUSIVE != 0 && !may_be_exclusive {
            return fail(libc::EINVAL);
        }
        if adds && nested && target.file.is_some_and(|file| self.is_watched_by(epoll, file)) {
            return fail(libc::ELOOP);
        }
        Ok(())
    }

    /// Returns whether `file` is registered with `epoll`, directly or through other instances.
    fn is_watched_by(&mut self, file: FileId, epoll: FileId) -> bool {
        let watchers = self.descriptors.file(file).map(|file| file.watchers.clone());
        let mut watchers = watchers.into_iter().flatten();
        watchers.any(|watcher| watcher.epoll == epoll || self.is_watched_by(watcher.epoll, epoll))
    }

    /// Returns the event that a registration would report now.
    fn poll_registration(&mut self, epoll: FileId, target: Target) -> Option<EpollEvent> {
        let interest = self.epoll(epoll).ok()?.registrations.get(&target)?.interest;
        let ready = match target.file {
            Some(file) => self.readiness(file),
            None => readiness::of_native(target.fd),
        };
        let events = ready & interest.events;
        (events != 0).then_some(EpollEvent { events, data: interest.data })
    }

    /// Takes at most `limit` events.
    pub(crate) fn take_events(
        &mut self,
        epoll: FileId,
        limit: usize,
    ) -> Result<Vec<EpollEvent>, Errno> {
        let mut events = Vec::new();
        // The length is taken first, because a level-triggered registration is queued again.
        for _ in 0..self.epoll(epoll)?.ready.len() {
            if events.len() == limit {
                break;
            }
            let Some(target) = self.epoll(epoll)?.ready.pop_front() else { break };
            let event = self.poll_registration(epoll, target);
            let instance = self.epoll(epoll)?;
            let Some(registration) = instance.registrations.get_mut(&target) else { continue };
            registration.queued = false;
            let Some(event) = event else { continue };
            events.push(event);
            if registration.interest.events & ONESHOT != 0 {
                // It reports nothing more until `EPOLL_CTL_MOD` arms it again.
                registration.interest.events &= MODES;
            } else if registration.interest.events & EDGE == 0 {
                instance.enqueue(target);
            }
        }
        Ok(events)
    }

    /// Returns an instance's own readiness. As on Linux, this drops stale entries from the front of
    /// its ready list.
    pub(crate) fn epoll_readiness(&mut self, epoll: FileId) -> Events {
        while let Ok(instance) = self.epoll(epoll)
            && let Some(&target) = instance.ready.front()
        {
            if self.poll_registration(epoll, target).is_some() {
                return READABLE;
            }
            if let Ok(instance) = self.epoll(epoll) {
                instance.ready.pop_front();
                instance.registrations.entry(target).and_modify(|stale| stale.queued = false);
            }
        }
        0
    }

    /// Queues the registrations of a file that are interested in one of `events`.
    pub(crate) fn notify_watchers(&mut self, file: FileId, events: Events) {
        let count = self.descriptors.file(file).map_or(0, |file| file.watchers.len());
        // Once an `EPOLLEXCLUSIVE` registration has woken a thread, the remaining exclusive
        // registrations are skipped.
        let mut has_woken_exclusive = false;
        for index in 0..count {
            let Ok(watched) = self.descriptors.file(file) else { return };
            let Watcher { epoll, fd } = watched.watchers[index];
            let target = Target { file: Some(file), fd };
            let Ok(instance) = self.epoll(epoll) else { continue };
            let Some(registration) = instance.registrations.get(&target) else { continue };

            let interest = registration.interest.events;
            let is_exclusive = interest & EXCLUSIVE != 0;
            if interest & !MODES & events != 0 && !(is_exclusive && has_woken_exclusive) {
                instance.enqueue(target);
                let woken = self.wake(Channel::File(epoll), usize::MAX);
                has_woken_exclusive |= is_exclusive && woken > 0;
                // The instance may itself be registered with others.
                self.notify_watchers(epoll, IN);
            }
        }
    }

    /// Removes the registrations of a file that has been closed.
    pub(crate) fn unwatch(&mut self, file: FileId, watchers: &[Watcher]) {
        for &Watcher { epoll, fd } in watchers {
            if let Ok(instance) = self.epoll(epoll) {
                instance.remove(Target { file: Some(file), fd });
            }
        }
    }

    pub(crate) fn close_epoll(&mut self, epoll: FileId, instance: Epoll) {
        for target in instance.registrations.into_keys() {
            self.remove_watcher(target, Watcher { epoll, fd: target.fd });
        }
    }

    fn remove_watcher(&mut self, target: Target, watcher: Watcher) {
        if let Some(Ok(file)) = target.file.map(|file| self.descriptors.file(file)) {
            file.watchers.retain(|other| *other != watcher);
        }
    }
}
