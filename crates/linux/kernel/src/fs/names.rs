//! Operations that create, remove and rename. They check for errors in the same order as Linux.

use super::sharing::FileChange;
use super::{Body, Mount, Parent, ROOT};
use crate::disk::Change;
use crate::errno::{Errno, Stop, SysResult, fail};
use crate::file::File;
use crate::id::{Id, Ino, Slot};
use crate::log::Activity;
use crate::state::Kernel;
use crate::watch::DiskChange;

/// What a rename does to an existing target.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rename {
    Replace,
    NoReplace,
    Exchange,
}

impl Kernel {
    /// Creates an inode under a new name. The umask is applied to `mode`.
    pub(crate) fn create(
        &mut self,
        here: Id,
        at: &Parent,
        body: Body,
        mode: u32,
    ) -> SysResult<Ino> {
        let (directory, link) =
            (matches!(body, Body::Directory(_)), matches!(body, Body::Symlink(_)));
        self.check_vacant(here, at, directory)?;
        self.permit_change(at)?;
        let mode = if link { mode } else { mode & !self.settings(here).umask };
        let inode = self.fs.allocate_in(at.slot.directory, body, mode, self.timestamp(here));
        self.claim(inode, Some(at.slot.directory));
        // A file's creation is not logged, because the record of its first write shows its name.
        if directory || link {
            self.record_names(here, Activity::Create, "creates", &[&at.slot]);
        }
        self.change_names(here, Change::create(at.slot.clone(), inode));
        Ok(inode)
    }

    /// Creates a file without a name in a directory, as `O_TMPFILE` does.
    pub(crate) fn create_unnamed(
        &mut self,
        here: Id,
        directory: Ino,
        mode: u32,
        linkable: bool,
    ) -> SysResult<Ino> {
        self.permit(directory, libc::W_OK | libc::X_OK)?;
        let mode = mode & !self.settings(here).umask;
        let now = self.timestamp(here);
        let inode = self.fs.allocate_in(directory, Body::File(File::default()), mode, now);
        self.claim(inode, Some(directory));
        let name = format!("#{}", self.fs[inode].number).into();
        self.fs[inode].former_name = Some(Slot { directory, name });
        self.fs[inode].linkable = linkable;
        Ok(inode)
    }

    /// Creates a file that is in no directory, as `memfd_create` does.
    pub(crate) fn create_anonymous(&mut self, here: Id, name: &[u8]) -> Ino {
        let now = self.timestamp(here);
        let inode = self.fs.allocate(Body::File(File::default()), Mount::System, 0o777, now);
        self.claim(inode, None);
        let name = [b"memfd:", name].concat();
        self.fs[inode].former_name = Some(Slot { directory: ROOT, name });
        inode
    }

    /// Creates the name of a Unix socket, as `bind` does.
    pub(crate) fn create_socket_name(
        &mut self,
        here: Id,
        path: &[u8],
        mode: u32,
    ) -> SysResult<Ino> {
        let start = self.origin(here, path)?;
        let at = self.find_parent(here, start, path)?;
        match self.create(here, &at, Body::Socket, mode) {
            Err(Stop::Error(Errno(libc::EEXIST))) => fail(libc::EADDRINUSE),
            result => result,
        }
    }

    /// Finds the name of a Unix socket, as `connect` does.
    pub(crate) fn find_socket_name(&mut self, here: Id, path: &[u8]) -> SysResult<Ino> {
        let start = self.origin(here, path)?;
        let inode = self.find(here, start, path, true)?;
        self.permit(inode, libc::W_OK)?;
        match self.fs[inode].body {
            Body::Socket => Ok(inode),
            _ => fail(libc::ECONNREFUSED),
        }
    }

    /// Gives an inode another name.
    pub(crate) fn link(&mut self, here: Id, inode: Ino, at: &Parent) -> SysResult<()> {
        self.check_vacant(here, at, false)?;
        if !self.fs[inode].shares_mount(&self.fs[at.slot.directory]) {
            return fail(libc::EXDEV);
        }
        self.permit_change(at)?;
        if self.fs[inode].is_directory() {
            return fail(libc::EPERM);
        }
        if self.fs.is_removed(inode) && !std::mem::take(&mut self.fs[inode].linkable) {
            return fail(libc::ENOENT);
        }
        self.record_names(here, Activity::Create, "links", &[&at.slot]);
        self.change_names(here, Change::link(at.slot.clone(), inode));
        Ok(())
    }

    /// Removes a name of anything but a directory.
    pub(crate) fn unlink(&mut self, here: Id, at: &Parent) -> SysResult<()> {
        let inode = self.existing(here, at)?;
        let directory = self.fs[inode].is_directory();
        if at.trailing_slash || !at.is_name() {
            return fail(if directory { libc::EISDIR } else { libc::ENOTDIR });
        }
        self.permit_removal(at, Some(inode))?;
        if directory {
            return fail(libc::EISDIR);
        }
        self.check_movable(at, inode)?;
        self.record_names(here, Activity::Unlink, "removes", &[&at.slot]);
        self.change_names(here, Change::remove(at.slot.clone(), None));
        Ok(())
    }

    /// Removes an empty directory.
    pub(crate) fn remove_directory(&mut self, here: Id, at: &Parent) -> SysResult<()> {
        match &at.slot.name[..] {
            b"" => return fail(libc::EBUSY),
            b"." => return fail(libc::EINVAL),
            b".." => return fail(libc::ENOTEMPTY),
            _ => {}
        }
        let inode = self.existing(here, at)?;
        self.permit_removal(at, Some(inode))?;
        self.fs[inode].directory()?;
        self.check_movable(at, inode)?;
        self.check_empty(inode)?;
        self.record_names(here, Activity::Unlink, "removes", &[&at.slot]);
        self.change_names(here, Change::remove(at.slot.clone(), Some(inode)));
        Ok(())
    }

    pub(crate) fn rename(
        &mut self,
        here: Id,
        from: &Parent,
        to: &Parent,
        mode: Rename,
    ) -> SysResult<()> {
        let exchange = mode == Rename::Exchange;
        if !self.fs[from.slot.directory].shares_mount(&self.fs[to.slot.directory]) {
            return fail(libc::EXDEV);
        }
        if !from.is_name() || !to.is_name() {
            let exists = from.is_name() && mode == Rename::NoReplace;
            return fail(if exists { libc::EEXIST } else { libc::EBUSY });
        }
        let source = self.existing(here, from)?;
        let target = self.child(here, &to.slot)?;
        match (mode, target) {
            (Rename::NoReplace, Some(_)) => return fail(libc::EEXIST),
            (Rename::Exchange, None) => return fail(libc::ENOENT),
            _ => {}
        }
        let moves_directory = self.fs[source].is_directory();
        let target_directory = target.filter(|target| self.fs[*target].is_directory());
        let directory_at_target =
            if exchange { target_directory.is_some() } else { moves_directory };
        if from.trailing_slash && !moves_directory || to.trailing_slash && !directory_at_target {
            return fail(libc::ENOTDIR);
        }
        if self.fs.is_within(to.slot.directory, source) {
            return fail(libc::EINVAL);
        }
        if target.is_some_and(|target| self.fs.is_within(from.slot.directory, target)) {
            return fail(if exchange { libc::EINVAL } else { libc::ENOTEMPTY });
        }
        if target == Some(source) {
            return Ok(());
        }
        self.permit_removal(from, Some(source))?;
        self.permit_removal(to, target)?;
        if !exchange && target.is_some() && moves_directory != target_directory.is_some() {
            return fail(if moves_directory { libc::ENOTDIR } else { libc::EISDIR });
        }
        target.into_iter().chain([source]).try_for_each(|inode| self.check_movable(to, inode))?;
        let replaced_directory = target_directory.filter(|_| !exchange);
        replaced_directory.map_or(Ok(()), |directory| self.check_empty(directory))?;
        let verb = if exchange { "exchanges" } else { "renames" };
        self.record_names(here, Activity::Rename, verb, &[&from.slot, &to.slot]);
        let left_behind = target.filter(|_| exchange);
        let edits = vec![(from.slot.clone(), left_behind), (to.slot.clone(), Some(source))];
        let moves_directory = moves_directory || target_directory.is_some();
        let moved = [(Some(source), from), (left_behind, to)].map(|(inode, at)| {
            inode.and_then(|inode| Some((inode, self.fs[inode].link_at(&at.slot)?)))
        });
        self.change_names(here, Change::rename(edits, moves_directory, replaced_directory));
        // Open files follow their links to the new names.
        for (inode, link) in moved.into_iter().flatten() {
            if let Some((newest, _)) = self.fs[inode].names.last_mut() {
                *newest = link;
            }
        }
        Ok(())
    }

    fn existing(&mut self, here: Id, at: &Parent) -> Result<Ino, Errno> {
        self.child(here, &at.slot)?.ok_or(Errno(libc::ENOENT))
    }

    fn check_vacant(&mut self, here: Id, at: &Parent, directory: bool) -> Result<(), Errno> {
        match self.child(here, &at.slot)? {
            Some(inode) => {
                self.fs.note_found(here, inode);
                fail(libc::EEXIST)
            }
            None if at.trailing_slash && !directory => fail(libc::ENOENT),
            None => Ok(()),
        }
    }

    fn check_empty(&mut self, directory: Ino) -> Result<(), Errno> {
        if self.fs.entries(directory)?.is_empty() { Ok(()) } else { fail(libc::ENOTEMPTY) }
    }

    /// Fails if an inode is a mount point, or holds the disks.
    fn check_movable(&self, at: &Parent, inode: Ino) -> Result<(), Errno> {
        let mounted = !self.fs[inode].shares_mount(&self.fs[at.slot.directory]);
        if mounted || inode == self.fs.mount_points { fail(libc::EBUSY) } else { Ok(()) }
    }

    fn permit_change(&self, at: &Parent) -> Result<(), Errno> {
        self.permit(at.slot.directory, libc::W_OK | libc::X_OK)
    }

    fn permit_removal(&self, at: &Parent, inode: Option<Ino>) -> Result<(), Errno> {
        self.permit_change(at)?;
        inode.map_or(Ok(()), |inode| self.check_sticky(at.slot.directory, inode))
    }

    fn record_names(&mut self, here: Id, activity: Activity, verb: &str, slots: &[&Slot]) {
        let directory = slots[0].directory;
        if matches!(self.fs[directory].mount, Mount::Disk(_)) || self.fs.is_own(here, directory) {
            let paths: Vec<_> = slots.iter().map(|slot| self.fs.describe_slot(slot)).collect();
            self.record(here, activity, None, format!("{verb} {}", paths.join(" to ")), &[]);
        }
    }

    /// Applies a change that has passed its checks, and logs it on its disk.
    pub(super) fn change_names(&mut self, here: Id, mut change: Change) {
        change.paths = change.edits.iter().map(|(slot, _)| self.fs.describe_slot(slot)).collect();
        let (now, directory) = (self.timestamp(here), change.edits[0].0.directory);
        let (fs, mut displaced) = (&mut self.fs, Vec::new());
        if fs[directory].mount == Mount::Overlay {
            fs.claim_names(here, &change);
        }
        let own = fs.is_own(here, directory);
        for (slot, inode) in &change.edits {
            if !own {
                fs.note_stray(here, slot);
            }
            let old = fs.set_entry(slot, *inode);
            fs[slot.directory].touch(now);
            let made = Some(FileChange { writer: here, at: self.now });
            fs[slot.directory].last_change = made;
            if let Some(inode) = *inode {
                fs[inode].last_change = fs[inode].last_change.or(made);
            }
            old.iter().chain(inode).for_each(|inode| fs[*inode].changed = now);
            displaced.extend(old);
        }
        let is_moved = |inode: &Ino| change.edits.iter().any(|(_, to)| *to == Some(*inode));
        let unlinked =
            displaced.iter().copied().find(|inode| !is_moved(inode) && !fs[*inode].is_directory());
        change.unlinked = unlinked;
        let mark = fs.next_mark();
        if own {
            let kind = match &change.edits[..] {
                _ if unlinked.is_some() => DiskChange::Free,
                [(_, Some(_))] => DiskChange::Create,
                _ => DiskChange::Other,
            };
            self.watch.note_change(here, mark, kind, || {
                let (path, what) = change.describe();
                format!("{path} · {what}")
            });
        }
        self.report_names(&change.edits, &displaced);
        let fs = &mut self.fs;
        self.uses.disk |= own || change.inodes().any(|inode| fs.is_stray_data(here, inode));
        let logger = fs.name_logger(here, directory);
        if let Some(disk) = logger.and_then(|machine| fs.disks.get_mut(&machine)) {
            disk.names.push(mark, change);
            if logger != Some(here) {
                disk.names.commit_last();
            }
        }
        displaced.into_iter().for_each(|inode| fs.evict(inode));
    }
}
