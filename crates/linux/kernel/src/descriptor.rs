//! File descriptors, and the open files that they refer to.
//!
//! A simulated process is either a Rust closure that runs in the real process, or a separate
//! program. All closures share one descriptor table, because they share the heap, whose values can
//! hold descriptors. Each entry belongs to the machine that opened it, and is closed when that
//! machine's process ends. Each process of a program has its own table.

use crate::epoll::{Epoll, Watcher};
use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::eventfd::EventFd;
use crate::fs;
use crate::id::{FileId, Id, Ino, Pid, ThreadId};
use crate::memory::plain;
use crate::net::Socket;
use crate::pipe::{Pipe, PipeEnd};
use crate::program::signals::Info;
use crate::readiness::{Events, IN, READABLE, WRITABLE, when};
use crate::scheduler::Channel;
use crate::state::{Event, Kernel};
use crate::timerfd::TimerFd;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// The lowest descriptor for closures. Lower ones, such as stdout, belong to the real process.
const FIRST_FD: i32 = 100;

/// An open file description, which duplicated descriptors share.
pub(crate) struct OpenFile {
    /// The machine that opened it.
    pub(crate) machine: Id,
    /// The access mode and status flags, as `F_GETFL` returns them.
    pub(crate) flags: i32,
    pub(crate) kind: Kind,
    /// The epoll registrations of this file, oldest first.
    pub(crate) watchers: Vec<Watcher>,
    pub(crate) owner: Recipient,
    /// The signal that `owner` gets, as set by `F_SETSIG`. Zero stands for a plain `SIGIO`, without
    /// the descriptor or events in its `siginfo_t`.
    pub(crate) signal: i32,
    /// The descriptor through which `O_ASYNC` was set.
    pub(crate) signalled_fd: i32,
    /// The number of descriptors, blocked calls and `SCM_RIGHTS` messages that refer to it.
    references: u32,
}

plain! {
    /// `struct f_owner_ex`: who gets a signal if `O_ASYNC` is set. An id of 0 stands for nobody.
    struct Recipient { kind: i32, id: Pid }
}

impl Recipient {
    pub(crate) const THREAD: i32 = 0;
    pub(crate) const PROCESS: i32 = 1;
    pub(crate) const GROUP: i32 = 2;
}

pub(crate) enum Kind {
    /// Anything that was opened by a path.
    Inode(fs::Handle),
    Socket(Socket),
    Pipe(PipeEnd),
    EventFd(EventFd),
    TimerFd(TimerFd),
    Epoll(Epoll),
    /// A `signalfd`, with its mask. It shows the signals of whichever thread uses it.
    SignalFd(u64),
    Inotify(fs::Inotify),
}

impl Kind {
    /// Returns the file type bits of `st_mode`. For an inode, the file system has the real type.
    pub(crate) fn mode(&self) -> u32 {
        match self {
            Self::Inode(_) => libc::S_IFREG,
            Self::Socket(_) => libc::S_IFSOCK,
            Self::Pipe(_) => libc::S_IFIFO,
            // Anonymous inodes have no type.
            _ => 0,
        }
    }

    /// Returns the inode number of a file that has no name. Both ends of a pipe have the same
    /// number.
    pub(crate) fn inode_number(&self, file: FileId) -> u64 {
        const FIRST: usize = 1_000_000;
        // Pipes get the even numbers and other files the odd ones, so they never collide.
        let offset = match self {
            Self::Pipe(end) => 2 * end.pipe,
            _ => 2 * file.0 + 1,
        };
        (FIRST + offset) as u64
    }

    /// Returns whether `O_ASYNC` has an effect.
    pub(crate) fn can_signal(&self) -> bool {
        matches!(self, Self::Socket(_) | Self::Pipe(_) | Self::Inotify(_))
    }
}

/// An entry of the closures' table.
#[derive(Clone, Copy)]
enum Slot {
    Free,
    Open {
        file: FileId,
        owner: Id,
        cloexec: bool,
    },
    /// The descriptor was still open when its process ended. A shared value may still hold the
    /// number, so it is not reused.
    Stale,
}

/// A descriptor of a program's process.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) file: FileId,
    pub(crate) cloexec: bool,
}

/// The descriptors of a program's process, by their numbers.
type Table = BTreeMap<i32, Entry>;

/// All descriptor tables and open files of a simulation.
#[derive(Default)]
pub(crate) struct Descriptors {
    /// The program process whose call is being handled. With `None`, the closures' table is used.
    pub(crate) current: Option<Pid>,
    tables: BTreeMap<Pid, Table>,
    /// The closures' table. Its first slot is the descriptor [`FIRST_FD`].
    slots: Vec<Slot>,
    /// The indices of the free slots.
    free: BTreeSet<usize>,
    /// The files by their ids, which are not reused. A closed one is `None`.
    files: Vec<Option<OpenFile>>,
    pub(crate) pipes: Vec<Pipe>,
    /// The index in `pipes` for each named pipe. Machines that share its inode do not share data.
    pub(crate) fifos: BTreeMap<(Id, Ino), usize>,
}

impl Descriptors {
    /// Returns the lowest descriptor number that is simulated for the caller.
    pub(crate) fn first(&self) -> i32 {
        if self.current.is_some() { 0 } else { FIRST_FD }
    }

    /// Returns whether a descriptor is a standard stream, or one of the real process's.
    pub(crate) fn is_stream(&self, fd: i32) -> bool {
        fd <= libc::STDERR_FILENO || fd < self.first()
    }

    /// Returns the caller's descriptor table, or `None` if the caller is a closure.
    fn table(&mut self) -> Option<&mut Table> {
        Some(self.tables.entry(self.current?).or_default())
    }

    /// Returns the open file that a descriptor refers to.
    pub(crate) fn resolve(&self, fd: i32) -> SysResult<FileId> {
        if let Some(pid) = self.current {
            let entry = self.tables.get(&pid).and_then(|table| table.get(&fd));
            return entry.map_or(fail(libc::EBADF), |entry| Ok(entry.file));
        }
        if (0..FIRST_FD).contains(&fd) {
            return Err(Stop::Native);
        }
        match usize::try_from(fd).ok().and_then(|fd| self.slots.get(fd - FIRST_FD as usize)) {
            Some(Slot::Open { file, .. }) => Ok(*file),
            Some(Slot::Stale) => {
                unsupported("a descriptor of a crashed process, which a shared value has kept")
            }
            Some(Slot::Free) | None => fail(libc::EBADF),
        }
    }

    /// Returns an open file. Fails with `EBADF` if it was closed.
    pub(crate) fn file(&mut self, id: FileId) -> Result<&mut OpenFile, Errno> {
        self.files[id.0].as_mut().ok_or(Errno(libc::EBADF))
    }

    /// Iterates over all open files.
    pub(crate) fn files(&self) -> impl Iterator<Item = (FileId, &OpenFile)> {
        self.files.iter().enumerate().filter_map(|(id, file)| Some((FileId(id), file.as_ref()?)))
    }

    /// Returns how many of the caller's descriptors in `lowest..limit` are free. For a closure,
    /// `lowest` is ignored, and its open descriptors count as if they were numbered from 3 on.
    pub(crate) fn available(&mut self, here: Id, lowest: i32, limit: i32) -> usize {
        const STANDARD_STREAMS: usize = 3;
        match self.table() {
            Some(_) if lowest >= limit => 0,
            Some(table) => {
                let outside = table.range(..lowest).count() + table.range(limit..).count();
                (limit - lowest) as usize - (table.len() - outside)
            }
            None => {
                let open = STANDARD_STREAMS + self.owned_by(here, 0..=u32::MAX).len();
                (limit as usize).saturating_sub(open)
            }
        }
    }

    /// Opens a file at the lowest free descriptor. `flags` may include `O_CLOEXEC`.
    pub(crate) fn open(&mut self, machine: Id, kind: Kind, flags: i32) -> (i32, FileId) {
        let file = self.create(machine, kind, flags);
        (self.duplicate(file, machine, 0, flags & libc::O_CLOEXEC != 0), file)
    }

    /// Adds an open file to which nothing refers yet.
    pub(crate) fn create(&mut self, machine: Id, kind: Kind, flags: i32) -> FileId {
        let file = OpenFile {
            machine,
            flags: flags & !libc::O_CLOEXEC,
            kind,
            watchers: Vec::new(),
            owner: Recipient::default(),
            signal: 0,
            signalled_fd: 0,
            references: 0,
        };
        self.files.push(Some(file));
        FileId(self.files.len() - 1)
    }

    /// Iterates over a process's descriptors, in the order of their numbers.
    pub(crate) fn of_process(&self, pid: Pid) -> impl Iterator<Item = (i32, Entry)> {
        self.tables.get(&pid).into_iter().flatten().map(|(fd, entry)| (*fd, *entry))
    }

    /// Gives a file another descriptor: the lowest free one that is at least `lowest`.
    pub(crate) fn duplicate(&mut self, file: FileId, owner: Id, lowest: i32, cloexec: bool) -> i32 {
        self.retain(file);
        if let Some(table) = self.table() {
            let fd = lowest_free(table, lowest);
            table.insert(fd, Entry { file, cloexec });
            return fd;
        }

        let lowest = index(lowest);
        let index = match self.free.range(lowest..).next() {
            Some(&index) => index,
            None => {
                let index = lowest.max(self.slots.len());
                self.free.extend(self.slots.len()..index);
                self.slots.resize(index + 1, Slot::Free);
                index
            }
        };
        self.free.remove(&index);
        self.slots[index] = Slot::Open { file, owner, cloexec };
        FIRST_FD + index as i32
    }

    /// Returns an exclusive upper bound on the caller's descriptors.
    pub(crate) fn end(&self) -> usize {
        match self.current.and_then(|pid| self.tables.get(&pid)) {
            Some(table) => table.last_key_value().map_or(0, |(fd, _)| *fd as usize) + 1,
            None => FIRST_FD as usize + self.slots.len(),
        }
    }

    /// Returns the `signalfd` files that a process has open.
    pub(crate) fn signal_files(&self, pid: Pid) -> Vec<FileId> {
        let files = self.of_process(pid).map(|(_, entry)| entry.file);
        let kind = |id: &FileId| self.files[id.0].as_ref().map(|file| &file.kind);
        files.filter(|id| matches!(kind(id), Some(Kind::SignalFd(_)))).collect()
    }

    /// Gives a new process a copy of its parent's table.
    pub(crate) fn fork(&mut self, parent: Pid, child: Pid) {
        let table = self.tables.get(&parent).cloned().unwrap_or_default();
        for entry in table.values() {
            self.retain(entry.file);
        }
        self.tables.insert(child, table);
    }

    /// Keeps a file open until a matching [`Kernel::release`].
    pub(crate) fn retain(&mut self, id: FileId) {
        if let Ok(file) = self.file(id) {
            file.references += 1;
        }
    }

    /// Returns the close-on-exec flag of an open descriptor.
    pub(crate) fn cloexec(&mut self, fd: i32) -> Result<&mut bool, Errno> {
        if self.current.is_some() {
            let entry = self.table().and_then(|table| table.get_mut(&fd));
            return entry.map(|entry| &mut entry.cloexec).ok_or(Errno(libc::EBADF));
        }
        match self.slots.get_mut(index(fd)) {
            Some(Slot::Open { cloexec, .. }) => Ok(cloexec),
            _ => fail(libc::EBADF),
        }
    }

    /// Returns the caller's descriptors in a range. `here` is the caller's machine.
    pub(crate) fn owned(&mut self, here: Id, range: RangeInclusive<u32>) -> Vec<i32> {
        match self.table() {
            Some(table) => {
                table.keys().copied().filter(|fd| range.contains(&(*fd as u32))).collect()
            }
            None => self.owned_by(here, range),
        }
    }

    /// Returns the descriptors in a range that a machine's closure owns.
    fn owned_by(&self, machine: Id, range: RangeInclusive<u32>) -> Vec<i32> {
        let owned = |slot: &Slot| matches!(slot, Slot::Open { owner, .. } if *owner == machine);
        let slots = (FIRST_FD..).zip(&self.slots);
        slots
            .filter(|(fd, slot)| owned(slot) && range.contains(&(*fd as u32)))
            .map(|(fd, _)| fd)
            .collect()
    }
}

/// Returns the first descriptor from `lowest` on that a table does not have.
fn lowest_free(table: &Table, lowest: i32) -> i32 {
    // A table without gaps needs no search. PostgreSQL opens a thousand descriptors at each start,
    // to find its limit.
    let len = table.len() as i32;
    if table.last_key_value().is_some_and(|(last, _)| last + 1 == len) {
        return lowest.max(len);
    }

    let taken = table.range(lowest..).zip(lowest..);
    lowest + taken.take_while(|((fd, _), expected)| *fd == expected).count() as i32
}

/// Returns the index of a descriptor's slot, or 0 if the descriptor is below `FIRST_FD`.
fn index(fd: i32) -> usize {
    (fd.max(FIRST_FD) - FIRST_FD) as usize
}

impl Kernel {
    /// Returns the events for which a file is ready.
    pub(crate) fn readiness(&mut self, id: FileId) -> Events {
        match self.descriptors.file(id).map(|file| &file.kind) {
            Ok(Kind::Inode(handle)) if self.fs[handle.inode].is_output() => WRITABLE,
            Ok(Kind::Inode(_)) => READABLE | WRITABLE,
            Ok(&Kind::Socket(socket)) => self.net.readiness(socket),
            Ok(&Kind::Pipe(end)) => self.descriptors.pipes[end.pipe].readiness(end),
            Ok(Kind::Inotify(instance)) => when(instance.unread() > 0, READABLE),
            Ok(Kind::EventFd(counter)) => counter.readiness(),
            Ok(Kind::TimerFd(timer)) => timer.readiness(),
            Ok(Kind::Epoll(_)) => self.epoll_readiness(id),
            Ok(&Kind::SignalFd(mask)) => when(self.programs.has_signal_for_caller(mask), READABLE),
            Err(_) => 0,
        }
    }

    /// Wakes the threads that wait for a file, and queues the epoll registrations that are
    /// interested in one of `events`.
    pub(crate) fn notify(&mut self, file: impl Into<Option<FileId>>, events: Events) {
        if let Some(file) = file.into() {
            self.wake_all(Channel::File(file));
            self.notify_watchers(file, events);
            if events & IN != 0 {
                self.queue_input_signal(file);
            }
        }
    }

    /// Schedules the signal for a file that has input, if it has `O_ASYNC` and an owner.
    fn queue_input_signal(&mut self, file: FileId) {
        const POLL_IN: i32 = 1;
        let Ok(file) = self.descriptors.file(file) else { return };
        let OpenFile { machine, flags, owner, signal, signalled_fd, .. } = *file;
        if owner.id == 0 || flags & libc::O_ASYNC == 0 {
            return;
        }

        let info = match signal {
            0 => Info::from_kernel(libc::SIGIO),
            // For this code, `source` is `si_band` and `value` is `si_fd`.
            _ => Info {
                signal,
                code: POLL_IN,
                source: READABLE.into(),
                value: signalled_fd as u64,
                ..Info::default()
            },
        };
        // The signal may end the process, so deliver it from a timer, after the current operation
        // has finished.
        self.set_timer(self.now, Event::InputSignal(machine, owner, info.into()));
    }

    /// Sends a signal to the owner of a file.
    pub(crate) fn signal_owner(
        &mut self,
        machine: Id,
        Recipient { kind, id }: Recipient,
        info: Info,
    ) {
        let id = self.machines[machine.0].pids.global(id);
        match (kind, self.find_thread(machine, id)) {
            (Recipient::GROUP, _) => {
                for pid in self.group(machine, id) {
                    self.signal_process(pid, info);
                }
            }
            (Recipient::THREAD, Some(thread)) => self.signal_thread(thread, info),
            (_, thread) => {
                self.signal_process(thread.map_or(id, |thread| self.pid_of(thread)), info)
            }
        }
    }

    /// Closes a simulated descriptor, if it is open.
    pub(crate) fn close(&mut self, fd: i32) {
        if let Some(pid) = self.current() {
            self.close_entries(pid, Some(fd));
        } else if index(fd) < self.descriptors.slots.len() {
            self.descriptors.free.insert(index(fd));
            self.close_slot(index(fd), Slot::Free);
        }
    }

    /// Closes all descriptors of a program's process.
    pub(crate) fn close_table(&mut self, pid: Pid) {
        let table = self.descriptors.tables.remove(&pid).unwrap_or_default();
        for entry in table.into_values() {
            self.drop_descriptor(entry.file, pid);
        }
    }

    pub(crate) fn close_on_exec(&mut self, pid: Pid) {
        let table = self.descriptors.of_process(pid);
        let fds: Vec<i32> = table.filter(|(_, entry)| entry.cloexec).map(|(fd, _)| fd).collect();
        self.close_entries(pid, fds);
    }

    fn close_entries(&mut self, pid: Pid, fds: impl IntoIterator<Item = i32>) {
        for fd in fds {
            if let Some(entry) = self.descriptors.tables.entry(pid).or_default().remove(&fd) {
                self.drop_descriptor(entry.file, pid);
            }
        }
    }

    /// Closes all descriptors of a machine's closure.
    pub(crate) fn close_all(&mut self, machine: Id) {
        let is_for_wakeups =
            |file: &OpenFile| matches!(file.kind, Kind::EventFd(_) | Kind::Epoll(_));
        for fd in self.descriptors.owned_by(machine, 0..=u32::MAX) {
            // A value that the test shares can still wake one of the process's tasks. On Linux such
            // a message would go unanswered, so the runtime's event files stay, unread.
            if let Slot::Open { file, owner, .. } = &mut self.descriptors.slots[index(fd)]
                && self.descriptors.files[file.0].as_ref().is_some_and(is_for_wakeups)
            {
                *owner = Id::TEST;
            } else {
                self.close_slot(index(fd), Slot::Stale);
            }
        }

        // The killed threads will never return from the calls that hold these files open.
        for thread in 0..self.scheduler.threads.len() {
            if self.scheduler.threads[thread].machine == machine {
                self.release_held_file(thread);
            }
        }
    }

    /// Lets go of the file that a thread's blocked call has kept open, if there is one.
    pub(crate) fn release_held_file(&mut self, thread: ThreadId) {
        if let Some(file) = self.scheduler.threads[thread].held_file.take() {
            self.release(file);
        }
    }

    fn close_slot(&mut self, index: usize, replacement: Slot) {
        let slot = std::mem::replace(&mut self.descriptors.slots[index], replacement);
        if let Slot::Open { file, owner, .. } = slot {
            self.drop_descriptor(file, self.machines[owner.0].pid());
        }
    }

    fn drop_descriptor(&mut self, id: FileId, owner: Pid) {
        self.unlock_descriptor(id, owner);
        self.release(id);
    }

    /// Drops a reference to a file, and closes the file if that was the last.
    pub(crate) fn release(&mut self, id: FileId) {
        let Ok(file) = self.descriptors.file(id) else { return };
        file.references -= 1;
        if file.references > 0 {
            return;
        }

        let Some(file) = self.descriptors.files[id.0].take() else { return };
        self.unwatch(id, &file.watchers);
        self.unlock_description(id);
        match file.kind {
            Kind::Inode(handle) => self.release_inode(handle, file.flags),
            Kind::Socket(socket) => self.close_socket(socket),
            Kind::Pipe(end) => self.close_pipe(id, end),
            Kind::Inotify(_) => _ = self.remove_watches(id, None),
            Kind::EventFd(_) | Kind::SignalFd(_) => {}
            Kind::TimerFd(timer) => self.close_timerfd(timer),
            Kind::Epoll(epoll) => self.close_epoll(id, epoll),
        }
        self.wake_all(Channel::File(id));
    }
}
