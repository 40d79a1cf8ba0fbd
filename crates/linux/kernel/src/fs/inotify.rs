//! inotify, which reports changes to files and directories.

use super::{Body, Handle};
use crate::descriptor::Kind;
use crate::errno::{Errno, fail};
use crate::id::{FileId, Ino, Slot};
use crate::readiness::READABLE;
use crate::state::Kernel;
use libc::{IN_ALL_EVENTS, IN_ATTRIB, IN_EXCL_UNLINK, IN_IGNORED, IN_ISDIR, IN_ONESHOT};
use std::collections::{BTreeMap, VecDeque};

/// The default of `/proc/sys/fs/inotify/max_queued_events`.
const MAX_EVENTS: usize = 16_384;
/// The size of `struct inotify_event`. The name after it is padded to a multiple of this.
const HEADER: usize = 16;

/// An inotify instance.
#[derive(Default)]
pub(crate) struct Inotify {
    /// The last watch descriptor that it has given out.
    last_id: i32,
    /// The unread events, encoded.
    events: VecDeque<Vec<u8>>,
}

#[derive(Clone, Copy)]
struct Watch {
    instance: FileId,
    id: i32,
    mask: u32,
}

#[derive(Default)]
pub(crate) struct Watches {
    by_inode: BTreeMap<Ino, Vec<Watch>>,
    /// The number that links the two events of the last rename.
    cookie: u32,
}

impl Inotify {
    /// Returns the number of unread bytes.
    pub(crate) fn unread(&self) -> usize {
        self.events.iter().map(Vec::len).sum()
    }

    /// Takes the events that fit into `limit` bytes.
    pub(crate) fn read(&mut self, limit: usize) -> Result<Vec<u8>, Errno> {
        let mut bytes = Vec::new();
        while self.events.front().is_some_and(|next| bytes.len() + next.len() <= limit) {
            bytes.extend(self.events.pop_front().into_iter().flatten());
        }
        match (bytes.is_empty(), self.events.is_empty()) {
            (false, _) => Ok(bytes),
            (true, true) => fail(libc::EAGAIN),
            (true, false) => fail(libc::EINVAL),
        }
    }

    /// Queues an event, unless it repeats the last one.
    fn push(&mut self, id: i32, mask: u32, cookie: u32, name: &[u8]) {
        let (id, mask, cookie, name) = match self.events.len() {
            ..MAX_EVENTS => (id, mask, cookie, name),
            _ => (-1, libc::IN_Q_OVERFLOW, 0, &[][..]),
        };
        let len = if name.is_empty() { 0 } else { (name.len() + 1).next_multiple_of(HEADER) };
        let header = [id as u32, mask, cookie, len as u32].map(u32::to_ne_bytes);
        let mut event = [header.as_flattened(), name].concat();
        event.resize(HEADER + len, 0);
        if self.events.back() != Some(&event) {
            self.events.push_back(event);
        }
    }
}

impl Kernel {
    /// Returns an instance. Fails with `EINVAL` if the file is of another kind.
    pub(crate) fn inotify(&mut self, file: FileId) -> Result<&mut Inotify, Errno> {
        match &mut self.descriptors.file(file)?.kind {
            Kind::Inotify(instance) => Ok(instance),
            _ => fail(libc::EINVAL),
        }
    }

    /// Adds or changes an instance's watch of an inode, and returns its watch descriptor.
    pub(crate) fn add_watch(&mut self, file: FileId, inode: Ino, mask: u32) -> Result<i32, Errno> {
        let id = self.inotify(file)?.last_id + 1;
        let watches = self.fs.watches.by_inode.entry(inode).or_default();
        let Some(old) = watches.iter_mut().find(|watch| watch.instance == file) else {
            watches.push(Watch { instance: file, id, mask });
            self.inotify(file)?.last_id = id;
            return Ok(id);
        };
        if mask & libc::IN_MASK_CREATE != 0 {
            return fail(libc::EEXIST);
        }
        old.mask = mask | if mask & libc::IN_MASK_ADD != 0 { old.mask } else { 0 };
        Ok(old.id)
    }

    /// Removes one watch of an instance, or all of them. Returns whether there was any.
    pub(crate) fn remove_watches(&mut self, file: FileId, id: Option<i32>) -> bool {
        let matches =
            |watch: &mut Watch| watch.instance == file && id.is_none_or(|id| id == watch.id);
        let mut removed = Vec::new();
        self.fs.watches.by_inode.retain(|_, watches| {
            removed.extend(watches.extract_if(.., matches));
            !watches.is_empty()
        });
        removed.iter().for_each(|watch| self.queue_event(*watch, IN_IGNORED, 0, &[]));
        !removed.is_empty()
    }

    fn queue_event(&mut self, watch: Watch, mask: u32, cookie: u32, name: &[u8]) {
        if let Ok(instance) = self.inotify(watch.instance) {
            instance.push(watch.id, mask, cookie, name);
            self.notify(watch.instance, READABLE);
        }
    }

    /// Reports an event to the watches of one inode. If `mask` has `IN_EXCL_UNLINK`, those that
    /// have it too are left out.
    fn emit(&mut self, watched: Ino, mask: u32, cookie: u32, name: &[u8]) {
        for watch in self.fs.watches.by_inode.get(&watched).cloned().unwrap_or_default() {
            if watch.mask & mask & IN_ALL_EVENTS != 0 && watch.mask & mask & IN_EXCL_UNLINK == 0 {
                self.queue_event(watch, mask & !IN_EXCL_UNLINK, cookie, name);
                if watch.mask & IN_ONESHOT != 0 {
                    self.remove_watches(watch.instance, Some(watch.id));
                }
            }
        }
    }

    /// Reports that an entry, which names `inode`, has come or gone.
    fn emit_entry(&mut self, slot: &Slot, inode: Ino, event: u32, cookie: u32) {
        let kind = if self.fs[inode].is_directory() { IN_ISDIR } else { 0 };
        self.emit(slot.directory, event | kind, cookie, &slot.name);
    }

    /// Reports a use of an inode to its own watches, and to those of the directory that has its
    /// oldest name.
    pub(crate) fn report_use(&mut self, inode: Ino, event: u32) {
        if self.fs.watches.by_inode.is_empty() {
            return;
        }
        let event = event | if self.fs.is_removed(inode) { IN_EXCL_UNLINK } else { 0 };
        if let Some(slot) = self.fs.name(inode).cloned() {
            self.emit_entry(&slot, inode, event, 0);
        }
        self.emit_entry(&Slot { directory: inode, name: Vec::new() }, inode, event, 0);
    }

    /// Reports the last close of an open file with these flags.
    pub(super) fn report_close(&mut self, Handle { inode, .. }: Handle, flags: i32) {
        match flags & (libc::O_ACCMODE | libc::O_PATH) {
            libc::O_PATH => {}
            libc::O_RDONLY => self.report_use(inode, libc::IN_CLOSE_NOWRITE),
            _ => self.report_use(inode, libc::IN_CLOSE_WRITE),
        }
        self.report_if_deleted(inode);
    }

    /// Ends the watches of an inode that has neither a name nor an open file any more.
    fn report_if_deleted(&mut self, inode: Ino) {
        if self.fs.is_removed(inode) && self.fs[inode].opens == 0 {
            self.emit(inode, libc::IN_DELETE_SELF, 0, &[]);
            for watch in self.fs.watches.by_inode.remove(&inode).unwrap_or_default() {
                self.queue_event(watch, IN_IGNORED, 0, &[]);
            }
        }
    }

    /// Reports a change of names, in Linux's order. `edits` has the entries with their new inodes,
    /// and `displaced` the inodes that they had.
    pub(super) fn report_names(&mut self, edits: &[(Slot, Option<Ino>)], displaced: &[Ino]) {
        match (edits, displaced) {
            _ if self.fs.watches.by_inode.is_empty() => {}
            ([(slot, Some(inode))], _) => {
                self.emit(*inode, IN_ATTRIB, 0, &[]);
                self.emit_entry(slot, *inode, libc::IN_CREATE, 0);
            }
            ([(slot, None)], &[inode]) => {
                if !matches!(self.fs[inode].body, Body::Directory(_)) {
                    self.emit(inode, IN_ATTRIB, 0, &[]);
                }
                self.report_if_deleted(inode);
                self.emit_entry(slot, inode, libc::IN_DELETE, 0);
            }
            ([(from, None), (to, Some(inode))], _) => {
                self.report_move(from, to, *inode, displaced.get(1).copied());
            }
            ([(from, Some(other)), (to, Some(inode))], _) => {
                self.report_move(from, to, *inode, None);
                self.report_move(to, from, *other, None);
            }
            _ => {}
        }
    }

    fn report_move(&mut self, from: &Slot, to: &Slot, inode: Ino, replaced: Option<Ino>) {
        self.fs.watches.cookie += 1;
        let cookie = self.fs.watches.cookie;
        self.emit_entry(from, inode, libc::IN_MOVED_FROM, cookie);
        self.emit_entry(to, inode, libc::IN_MOVED_TO, cookie);
        if let Some(old) = replaced {
            self.emit_entry(&Slot { directory: old, name: Vec::new() }, old, IN_ATTRIB, 0);
        }
        self.emit(inode, libc::IN_MOVE_SELF, 0, &[]);
        replaced.into_iter().for_each(|old| self.report_if_deleted(old));
    }
}
