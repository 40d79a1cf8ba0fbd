//! Pipes.
//!
//! As on Linux, a pipe is a ring of pages. A write of at most `PIPE_BUF` bytes goes into a single
//! page, which makes it atomic.

use crate::descriptor::Kind;
use crate::errno::{Errno, fail};
use crate::id::{FileId, Id};
use crate::log::Activity;
use crate::payload::Payload;
use crate::readiness::{ANY, ERR, Events, HUP, READABLE, WRITABLE, when};
use crate::state::Kernel;
use std::collections::VecDeque;

const PAGE: usize = 4096;
/// The default of `/proc/sys/fs/pipe-max-size`.
const MAX_CAPACITY: usize = 1 << 20;

#[derive(Clone, Copy)]
pub(crate) struct PipeEnd {
    /// The index in `Descriptors::pipes`.
    pub(crate) pipe: usize,
    pub(crate) writes: bool,
}

pub(crate) struct Pipe {
    pages: VecDeque<Vec<u8>>,
    /// The number of bytes that have been read from the first page.
    consumed: usize,
    max_pages: usize,
    reader: Option<FileId>,
    writer: Option<FileId>,
}

impl Pipe {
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

    /// Returns the readiness of the write end or the read end.
    pub(crate) fn readiness(&self, writes: bool) -> Events {
        match writes {
            true => when(!self.is_full(), WRITABLE) | when(self.reader.is_none(), ERR),
            false => when(!self.pages.is_empty(), READABLE) | when(self.writer.is_none(), HUP),
        }
    }
}

impl Kernel {
    /// Creates a pipe, and returns the descriptors of its read end and its write end.
    pub(crate) fn open_pipe(&mut self, machine: Id, flags: i32) -> [i32; 2] {
        let pipe = self.descriptors.pipes.len();
        let [reader, writer] = [(false, libc::O_RDONLY), (true, libc::O_WRONLY)].map(|end| {
            let (writes, mode) = end;
            self.descriptors.open(machine, Kind::Pipe(PipeEnd { pipe, writes }), flags | mode)
        });
        self.descriptors.pipes.push(Pipe {
            pages: VecDeque::new(),
            consumed: 0,
            max_pages: 16,
            reader: Some(reader.1),
            writer: Some(writer.1),
        });
        [reader.0, writer.0]
    }

    /// Takes at most `limit` bytes.
    pub(crate) fn read_pipe(&mut self, end: PipeEnd, limit: usize) -> Result<Vec<u8>, Errno> {
        let pipe = &mut self.descriptors.pipes[end.pipe];
        if end.writes {
            return fail(libc::EBADF);
        }
        if limit > 0 && pipe.pages.is_empty() && pipe.writer.is_some() {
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
        let writer = pipe.writer.filter(|_| was_full && !pipe.is_full());
        self.notify(writer, WRITABLE);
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
        let reader = pipe.reader.ok_or(Errno(libc::EPIPE))?;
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
        self.notify(reader, READABLE);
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
        let writer = pipe.writer;
        self.notify(writer, ANY);
        Ok(capacity)
    }

    pub(crate) fn close_pipe(&mut self, end: PipeEnd) {
        let pipe = &mut self.descriptors.pipes[end.pipe];
        *(if end.writes { &mut pipe.writer } else { &mut pipe.reader }) = None;
        match pipe.reader.or(pipe.writer) {
            Some(other) => self.notify(other, ANY),
            None => pipe.pages = VecDeque::new(),
        }
    }
}
