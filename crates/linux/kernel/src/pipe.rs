//! Pipes, with and without a name.
//!
//! As on Linux, a pipe is a ring of pages. A write of at most `PIPE_BUF` bytes goes into a single
//! page, which makes it atomic.

use crate::descriptor::Kind;
use crate::errno::{Errno, fail};
use crate::id::{FileId, Id, Ino};
use crate::log::Activity;
use crate::payload::Payload;
use crate::readiness::{ANY, ERR, Events, HUP, READABLE, WRITABLE, when};
use crate::scheduler::Channel;
use crate::state::Kernel;
use std::collections::VecDeque;

const PAGE: usize = 4096;
const DEFAULT_PAGES: usize = 16;
/// The default of `/proc/sys/fs/pipe-max-size`.
const MAX_CAPACITY: usize = 1 << 20;

#[derive(Clone, Copy)]
pub(crate) struct PipeEnd {
    /// The index in `Descriptors::pipes`.
    pub(crate) pipe: usize,
    pub(crate) reads: bool,
    pub(crate) writes: bool,
    /// If the other side was closed when this end was opened, how often it had been opened before.
    missed: Option<u32>,
}

/// The readers or the writers of a pipe.
#[derive(Default)]
struct Side {
    files: Vec<FileId>,
    /// The number of files that it has ever had.
    opens: u32,
}

pub(crate) struct Pipe {
    pages: VecDeque<Vec<u8>>,
    /// The number of bytes that have been read from the first page.
    consumed: usize,
    max_pages: usize,
    readers: Side,
    writers: Side,
    /// Its inode, if it is named or has been looked up in `/proc`.
    pub(crate) inode: Option<Ino>,
    pub(crate) is_named: bool,
    /// The mode that `fchmod` sets, if it has no name.
    pub(crate) permissions: u32,
}

impl Pipe {
    fn new() -> Self {
        Self {
            pages: VecDeque::new(),
            consumed: 0,
            max_pages: DEFAULT_PAGES,
            readers: Side::default(),
            writers: Side::default(),
            inode: None,
            is_named: false,
            permissions: 0o600,
        }
    }

    /// Returns the number of unread bytes.
    pub(crate) fn unread(&self) -> usize {
        self.pages.iter().map(Vec::len).sum::<usize>() - self.consumed
    }

    pub(crate) fn capacity(&self) -> usize {
        self.max_pages * PAGE
    }

    fn is_full(&self) -> bool {
        self.pages.len() >= self.max_pages
    }

    /// Returns whether the other side has been open at any time since this end was opened.
    pub(crate) fn has_met_partner(&self, end: PipeEnd) -> bool {
        end.missed != Some(if end.reads { &self.writers } else { &self.readers }.opens)
    }

    pub(crate) fn readiness(&self, end: PipeEnd) -> Events {
        let has_ended = self.writers.files.is_empty() && self.has_met_partner(end);
        let output = when(!self.is_full(), WRITABLE) | when(self.readers.files.is_empty(), ERR);
        let input = when(!self.pages.is_empty(), READABLE) | when(has_ended, HUP);
        when(end.writes, output) | when(end.reads, input)
    }

    /// Returns at most `limit` bytes, and leaves them in the pipe.
    pub(crate) fn peek(&self, limit: usize) -> Result<Vec<u8>, Errno> {
        if limit > 0 && self.pages.is_empty() && !self.writers.files.is_empty() {
            return fail(libc::EAGAIN);
        }
        Ok(self.pages.iter().flatten().skip(self.consumed).take(limit).copied().collect())
    }
}

impl Kernel {
    /// Creates a pipe, and returns the descriptors of its read end and its write end.
    pub(crate) fn open_pipe(&mut self, machine: Id, flags: i32) -> [i32; 2] {
        let pipe = self.descriptors.pipes.len();
        self.descriptors.pipes.push(Pipe::new());
        [libc::O_RDONLY, libc::O_WRONLY].map(|mode| {
            let file = self.add_end(machine, pipe, flags | mode);
            self.descriptors.duplicate(file, machine, 0, flags & libc::O_CLOEXEC != 0)
        })
    }

    /// Returns the read end of a pipe whose writer never writes or closes.
    pub(crate) fn open_idle_pipe(&mut self, machine: Id) -> FileId {
        let pipe = self.descriptors.pipes.len();
        self.descriptors.pipes.push(Pipe::new());
        self.add_end(machine, pipe, libc::O_WRONLY);
        self.add_end(machine, pipe, libc::O_RDONLY)
    }

    /// Opens the pipe behind an inode, and returns a file without a descriptor.
    pub(crate) fn open_fifo(
        &mut self,
        machine: Id,
        inode: Ino,
        flags: i32,
    ) -> Result<FileId, Errno> {
        let pipes = &mut self.descriptors.pipes;
        let pipe = *self.descriptors.fifos.entry((machine, inode)).or_insert_with(|| {
            pipes.push(Pipe { inode: Some(inode), is_named: true, ..Pipe::new() });
            pipes.len() - 1
        });
        let is_unread = pipes[pipe].is_named && pipes[pipe].readers.files.is_empty();
        match (flags & libc::O_ACCMODE, flags & libc::O_NONBLOCK != 0) {
            (libc::O_WRONLY, true) if is_unread => fail(libc::ENXIO),
            (libc::O_ACCMODE, _) => fail(libc::EINVAL),
            _ => Ok(self.add_end(machine, pipe, flags)),
        }
    }

    fn add_end(&mut self, machine: Id, index: usize, flags: i32) -> FileId {
        let mode = flags & libc::O_ACCMODE;
        let (reads, writes) = (mode != libc::O_WRONLY, mode != libc::O_RDONLY);
        let pipe = &self.descriptors.pipes[index];
        let other = if reads { &pipe.writers } else { &pipe.readers };
        let missed =
            (pipe.is_named && reads != writes && other.files.is_empty()).then_some(other.opens);
        let (partners, end) = (other.files.clone(), PipeEnd { pipe: index, reads, writes, missed });
        let file = self.descriptors.create(machine, Kind::Pipe(end), flags);
        let Pipe { readers, writers, .. } = &mut self.descriptors.pipes[index];
        let waiting =
            if reads && writes { [&readers.files[..], &partners].concat() } else { partners };
        for (side, _) in [(readers, reads), (writers, writes)].into_iter().filter(|entry| entry.1) {
            side.files.push(file);
            side.opens += 1;
        }
        waiting.into_iter().for_each(|file| self.wake_all(Channel::File(file)));
        file
    }

    /// Notifies all writers of a pipe, or all its readers.
    fn notify_side(&mut self, pipe: usize, writers: bool, events: Events) {
        let pipe = &self.descriptors.pipes[pipe];
        for file in if writers { &pipe.writers } else { &pipe.readers }.files.clone() {
            self.notify(file, events);
        }
    }

    /// Takes at most `limit` bytes.
    pub(crate) fn read_pipe(&mut self, end: PipeEnd, limit: usize) -> Result<Vec<u8>, Errno> {
        let pipe = &mut self.descriptors.pipes[end.pipe];
        if !end.reads {
            return fail(libc::EBADF);
        }
        if limit > 0 && pipe.pages.is_empty() && !pipe.writers.files.is_empty() {
            return fail(libc::EAGAIN);
        }
        let (was_full, mut bytes) = (pipe.is_full(), Vec::new());
        while bytes.len() < limit
            && let Some(page) = pipe.pages.front()
        {
            let count = (page.len() - pipe.consumed).min(limit - bytes.len());
            bytes.extend_from_slice(&page[pipe.consumed..][..count]);
            pipe.consumed += count;
            if pipe.consumed == page.len() {
                pipe.pages.pop_front();
                pipe.consumed = 0;
            }
        }
        if was_full && !pipe.is_full() {
            self.notify_side(end.pipe, true, WRITABLE);
        }
        Ok(bytes)
    }

    /// Writes as much as fits.
    pub(crate) fn write_pipe(
        &mut self,
        machine: Id,
        end: PipeEnd,
        payload: Payload<'_>,
    ) -> Result<usize, Errno> {
        let pipe = &mut self.descriptors.pipes[end.pipe];
        if !end.writes {
            return fail(libc::EBADF);
        }
        if payload.len() == 0 {
            return Ok(0);
        }
        if pipe.readers.files.is_empty() {
            return fail(libc::EPIPE);
        }
        // The first `len % PAGE` bytes are appended to the last page, if they all fit.
        let excess = payload.len() % PAGE;
        let fits = pipe.pages.back().is_some_and(|last| last.len() + excess <= PAGE);
        let appended = if fits { excess } else { 0 };
        let bytes = payload.take(appended + (pipe.max_pages - pipe.pages.len()) * PAGE)?;
        if let Some(last) = pipe.pages.back_mut() {
            last.extend_from_slice(&bytes[..appended]);
        }
        pipe.pages.extend(bytes[appended..].chunks(PAGE).map(<[u8]>::to_vec));
        // Linux wakes edge-triggered readers even if nothing was written.
        self.notify_side(end.pipe, false, READABLE);
        if bytes.is_empty() {
            return fail(libc::EAGAIN);
        }
        self.record(machine, Activity::Send, None, String::new(), &bytes);
        Ok(bytes.len())
    }

    /// Sets a pipe's capacity to at least `size` bytes, and returns the new capacity.
    pub(crate) fn resize_pipe(&mut self, end: PipeEnd, size: u32) -> Result<usize, Errno> {
        let pipe = &mut self.descriptors.pipes[end.pipe];
        let capacity = (size as usize).max(PAGE).next_power_of_two();
        if capacity > MAX_CAPACITY {
            return fail(if capacity > 1 << 31 { libc::EINVAL } else { libc::EPERM });
        }
        if capacity / PAGE < pipe.pages.len() {
            return fail(libc::EBUSY);
        }
        pipe.max_pages = capacity / PAGE;
        self.notify_side(end.pipe, true, ANY);
        Ok(capacity)
    }

    pub(crate) fn close_pipe(&mut self, file: FileId, end: PipeEnd) {
        let pipe = &mut self.descriptors.pipes[end.pipe];
        pipe.readers.files.retain(|other| *other != file);
        pipe.writers.files.retain(|other| *other != file);
        match (pipe.readers.files.is_empty(), pipe.writers.files.is_empty()) {
            (true, true) => {
                (pipe.pages, pipe.consumed, pipe.max_pages) = (VecDeque::new(), 0, DEFAULT_PAGES)
            }
            (false, false) => {}
            (is_unread, _) => self.notify_side(end.pipe, is_unread, ANY),
        }
    }
}
