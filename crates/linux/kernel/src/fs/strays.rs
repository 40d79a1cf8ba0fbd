//! Extends a machine's disk to its *strays*: the files that it writes among the shared ones.
//!
//! A server may keep its data in `/tmp` or `/var/lib`, and a power loss must reach it there. So the
//! disk of a stray's latest writer logs its changes, and [`Purpose`] decides whether faults apply.
//!
//! A power loss *spares* the strays that it cannot damage soundly. That hides a loss if a machine
//! later relies on such a file, so those files are reported as *unreached*.

use super::{Body, FileSystem, Mount, ROOT, VolumeId};
use crate::disk::{Change, ContentLog, SyncTarget, Write};
use crate::id::{Id, Ino, Slot};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The directory in which machines and clients leave notes for each other.
const NOTES: &str = "/tmp";
/// The directory for pid files and locks, which Linux keeps in memory.
const RUNTIME: &str = "/run";

/// What a stray is to its latest writer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// The file is a part of the machine's disk.
    Data,
    /// The file is in `/tmp`, and the machine has never looked for it. A server looks for its data
    /// at each start, so this is a record for others, such as the jobs that a worker has run.
    Note,
    /// Several machines write the file, so it is on no single one's disk.
    Shared,
    /// The file is in `/run`, so it is never torn, and a power loss removes it.
    Volatile,
    /// The test has exempted the file from faults.
    Exempt,
}

/// How a machine looks for a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Look {
    Status,
    /// An open for reading. For a directory, this counts as a look for all that is below it.
    Open,
}

/// The strays on which a run's verdict may depend, although faults could not treat them properly.
#[derive(Clone, Default, Debug)]
pub struct StrayDoubts {
    /// The files whose unsynced changes were spared, and which a machine has used afterwards.
    pub unreached: BTreeSet<PathBuf>,
    /// The files in `/tmp` that a power loss has damaged, and which another machine has looked for
    /// afterwards. They may have been notes for that one.
    pub damaged_notes: BTreeSet<PathBuf>,
}

/// A file whose unsynced changes were spared.
struct Spared {
    /// The only machine that may rely on it, if it is a note. Others are meant to read that.
    author: Option<Id>,
}

#[derive(Default)]
pub(super) struct Strays {
    /// The machines whose disks cover their strays.
    machines: BTreeSet<Id>,
    exempt: BTreeSet<PathBuf>,
    /// The machine whose disk logs each stray.
    writers: BTreeMap<Ino, Id>,
    shared: BTreeSet<Ino>,
    /// The latest of `machines` to change each name.
    name_writers: BTreeMap<Slot, Id>,
    shared_names: BTreeSet<Slot>,
    /// The paths in `/tmp` that each machine has looked for, and those that it has opened.
    sought: BTreeSet<(Id, PathBuf)>,
    opened: BTreeSet<(Id, PathBuf)>,
    /// The files with unsynced changes that no log can undo, each with a writer of those. They are
    /// in `/dev/shm`, on another machine's disk, or have had another writer since.
    unlogged: BTreeSet<(Ino, Id)>,
    spared: BTreeMap<Ino, Spared>,
    /// The paths in `/tmp` that each machine's power losses have damaged.
    damaged: BTreeMap<PathBuf, Id>,
    doubts: StrayDoubts,
}

fn is_below_notes(path: &Path) -> bool {
    path.starts_with(NOTES) && path != NOTES
}

impl FileSystem {
    /// Extends a machine's disk to its strays.
    pub(crate) fn cover_strays(&mut self, machine: Id) {
        self.strays.machines.insert(machine);
    }

    /// Keeps faults off the strays at or below these paths.
    pub(crate) fn exempt_strays(&mut self, paths: Vec<PathBuf>) {
        self.strays.exempt.extend(paths);
    }

    pub(crate) fn stray_doubts(&self) -> StrayDoubts {
        self.strays.doubts.clone()
    }

    /// Returns the machine whose disk logs an inode's contents.
    pub(super) fn logger(&self, inode: Ino) -> Option<Id> {
        match self[inode].mount {
            Mount::Disk(machine) => Some(machine),
            Mount::Overlay => self.strays.writers.get(&inode).copied(),
            Mount::System => None,
        }
    }

    /// Returns the machine whose disk logs a change that `here` makes to a directory.
    pub(super) fn name_logger(&self, here: Id, directory: Ino) -> Option<Id> {
        match self[directory].mount {
            Mount::Overlay => self.strays.machines.contains(&here).then_some(here),
            _ => self.logger(directory),
        }
    }

    /// Returns whether an inode is a stray that counts as a part of a machine's disk.
    pub(super) fn is_stray_data(&self, machine: Id, inode: Ino) -> bool {
        self.strays.writers.get(&inode) == Some(&machine)
            && self.purpose(machine, inode) == Purpose::Data
    }

    fn absolute(&self, inode: Ino) -> PathBuf {
        OsString::from_vec(self.path(inode)).into()
    }

    /// Returns whether an inode is in the host's tree, and not in a container's volume.
    fn is_on_host(&self, inode: Ino) -> bool {
        self[inode].mount == Mount::Overlay && self[inode].volume == VolumeId::default()
    }

    fn is_exempt(&self, path: &Path) -> bool {
        self.strays.exempt.iter().any(|exempt| path.starts_with(exempt))
    }

    fn purpose(&self, machine: Id, inode: Ino) -> Purpose {
        let Strays { shared, shared_names, sought, opened, .. } = &self.strays;
        let path = self.absolute(inode);
        if self.is_exempt(&path) {
            return Purpose::Exempt;
        }
        let has_shared_name = self[inode].names.iter().any(|(_, slot)| shared_names.contains(slot));
        if has_shared_name || shared.contains(&inode) {
            return Purpose::Shared;
        }
        if self.is_on_host(inode) && path.starts_with(RUNTIME) {
            return Purpose::Volatile;
        }
        if !self.is_on_host(inode) || !is_below_notes(&path) {
            return Purpose::Data;
        }

        // Paths sort by their components, so those below a directory follow it directly.
        let next = sought.range((machine, path.clone())..).next();
        let is_sought = next.is_some_and(|(by, other)| *by == machine && other.starts_with(&path));
        let is_listed = path.ancestors().any(|above| opened.contains(&(machine, above.into())));
        if is_sought || is_listed { Purpose::Data } else { Purpose::Note }
    }

    /// Notes that a machine looks for a path, which begins at `start` and leads to `found`.
    pub(crate) fn note_look(
        &mut self,
        here: Id,
        start: Ino,
        path: &[u8],
        found: Option<Ino>,
        look: Look,
    ) {
        if self.strays.machines.is_empty() || !self.is_on_host(found.unwrap_or(start)) {
            return;
        }
        if let Some(inode) = found {
            self.note_found(here, inode);
        }

        // The inode's own path is the same for all symbolic links that lead to it.
        let path = match found {
            Some(inode) => self.absolute(inode),
            None => self.absolute(start).join(OsStr::from_bytes(path)).components().collect(),
        };
        if !is_below_notes(&path) {
            return;
        }

        let covers = |other: &Path| other == path || look == Look::Open && other.starts_with(&path);
        let mut doubts = std::mem::take(&mut self.strays.doubts);
        for (damaged, machine) in &self.strays.damaged {
            if *machine != here && covers(damaged) {
                doubts.damaged_notes.insert(damaged.clone());
            }
        }
        for (inode, _) in self.strays.spared.iter().filter(|(_, file)| file.author == Some(here)) {
            let note = self.absolute(*inode);
            if covers(&note) && !self.is_removed(*inode) {
                doubts.unreached.insert(note);
            }
        }
        self.strays.doubts = doubts;

        if look == Look::Open {
            self.strays.opened.insert((here, path.clone()));
        }
        self.strays.sought.insert((here, path));
    }

    /// Notes that a machine reads a file's contents.
    pub(crate) fn note_read(&mut self, here: Id, inode: Ino) {
        let is_spared = self.strays.spared.get(&inode).is_some_and(|file| file.author.is_none());
        if is_spared && self.strays.machines.contains(&here) {
            let path = self.absolute(inode);
            self.strays.doubts.unreached.insert(path);
        }
    }

    /// Prepares the log of a file to which a machine is about to write.
    pub(super) fn claim_contents(&mut self, here: Id, inode: Ino, write: &Write) {
        // Nothing is left of the changes that were spared.
        if matches!(write, Write::Length(0)) {
            self.strays.spared.remove(&inode);
        }

        match self[inode].mount {
            Mount::Overlay => self.claim_stray(here, inode),
            mount if mount != Mount::Disk(here) && self.strays.machines.contains(&here) => {
                // A container's `tmpfs` is emptied at each start.
                if mount != Mount::System || self[inode].volume == VolumeId::default() {
                    self.strays.unlogged.insert((inode, here));
                }
            }
            _ => {}
        }
    }

    /// Makes a machine the latest writer of a stray.
    fn claim_stray(&mut self, here: Id, inode: Ino) {
        if let Some(writer) = self.logger(inode).filter(|writer| *writer != here) {
            let log = self.disk_of(inode).and_then(|disk| disk.files.get(&inode));
            if log.is_some_and(|log| log.marks().next().is_some()) {
                self.strays.unlogged.insert((inode, writer));
            }
            self.strays.shared.insert(inode);
            self.release_stray(inode);
        }
        if self.strays.machines.contains(&here) {
            self.strays.writers.insert(inode, here);
        }
    }

    /// Takes a stray off its writer's disk, which makes its contents durable.
    fn release_stray(&mut self, inode: Ino) {
        if let Some(disk) = self.disk_of(inode) {
            disk.files.remove(&inode);
        }
        self.strays.writers.remove(&inode);
    }

    /// Prepares the logs for a change that a machine is about to make to shared directories.
    pub(super) fn claim_names(&mut self, here: Id, change: &Change) {
        let is_covered = self.strays.machines.contains(&here);
        for (slot, new) in &change.edits {
            self.share_ancestors(here, slot.directory);
            let entries = self[slot.directory].directory().map(|directory| &directory.entries);
            let old = entries.ok().and_then(|entries| entries.get(&slot.name).copied());

            let writer = self.strays.name_writers.get(slot).copied();
            if writer.is_some_and(|writer| writer != here) {
                self.strays.shared_names.insert(slot.clone());
            }
            for inode in old.into_iter().chain(*new) {
                self.claim_stray(here, inode);
            }
            if !is_covered {
                continue;
            }

            // A power loss may bring the old file back, so the disk needs its name and contents.
            self.strays.name_writers.insert(slot.clone(), here);
            let (Some(old), Some(disk)) = (old, self.disks.get_mut(&here)) else { continue };
            if writer.is_none() {
                disk.names.add_durable(slot.clone(), old);
            }
            if let Body::File(file) = &self.inodes[old.0].body
                && file.host_path().is_none()
            {
                let unchanged = || ContentLog::synced(Arc::new(file.pages.clone()));
                disk.files.entry(old).or_insert_with(unchanged);
            }
        }
    }

    /// Keeps the power losses of other machines off the directories in which `here` works.
    fn share_ancestors(&mut self, here: Id, mut directory: Ino) {
        while !self.strays.writers.is_empty() && directory != ROOT && !self.is_root(directory) {
            if self.strays.writers.get(&directory).is_some_and(|writer| *writer != here) {
                self.strays.shared.insert(directory);
            }
            directory = self.parent(directory);
        }
    }

    /// Syncs something that is no part of the caller's disk. That takes no time, and cannot fail.
    pub(crate) fn sync_stray(&mut self, here: Id, target: &SyncTarget) {
        let inode = target.inode();
        self.sync_unlogged(here, target);
        if self[inode].mount != Mount::Overlay {
            return;
        }

        let is_linked = !self[inode].names.is_empty();
        for machine in [self.name_logger(here, inode), self.logger(inode)].into_iter().flatten() {
            let mark = self.next_mark();
            self.disks.entry(machine).and_modify(|disk| disk.sync(target, mark, is_linked));
        }
    }

    /// Notes that a machine's sync has covered the changes that have no log.
    pub(super) fn sync_unlogged(&mut self, here: Id, target: &SyncTarget) {
        self.strays.unlogged.retain(|&(inode, writer)| {
            let is_covered = target.only().map_or(writer == here, |only| only == inode);
            // No sync makes the files of `/dev/shm` durable.
            !is_covered || self.inodes[inode.0].mount == Mount::System
        });
    }

    /// Returns the inodes of a machine's strays.
    fn strays_of(&self, machine: Id) -> Vec<Ino> {
        let own = self.strays.writers.iter().filter(|(_, writer)| **writer == machine);
        own.map(|(inode, _)| *inode).collect()
    }

    /// Records that a fault on a machine leaves a file as it is, although it could have changed it.
    fn spare(&mut self, machine: Id, inode: Ino) {
        let purpose = self.purpose(machine, inode);
        let is_file = matches!(self[inode].body, Body::File(_));
        if is_file && !self.is_removed(inode) && purpose != Purpose::Exempt {
            let author = (purpose == Purpose::Note).then_some(machine);
            self.strays.spared.insert(inode, Spared { author });
        }
    }

    /// Makes all of a machine's strays but its data durable, before it loses power.
    pub(super) fn spare_strays(&mut self, machine: Id) {
        let Some(mut disk) = self.disks.remove(&machine) else { return };
        let is_spared = |inode: Ino| self.purpose(machine, inode) != Purpose::Data;

        let mut unsynced = disk.names.keep(|change| {
            let has_shared_name =
                change.edits.iter().any(|(slot, _)| self.strays.shared_names.contains(slot));
            self[change.edits[0].0.directory].mount == Mount::Overlay
                && (has_shared_name || change.inodes().any(is_spared))
        });
        for inode in self.strays_of(machine).into_iter().filter(|inode| is_spared(*inode)) {
            if disk.files.remove(&inode).is_some_and(|log| log.marks().next().is_some()) {
                unsynced.push(inode);
            }
        }
        self.disks.insert(machine, disk);

        let unlogged = self.strays.unlogged.extract_if(.., |(_, writer)| *writer == machine);
        unsynced.extend(unlogged.map(|(inode, _)| inode));
        self.remove_volatile(machine);
        for inode in unsynced {
            self.spare(machine, inode);
        }
    }

    /// Removes what a machine has created in `/run`. The host's directories stay, such as
    /// `/run/postgresql`, because each boot makes them.
    fn remove_volatile(&mut self, machine: Id) {
        let mut inodes = self.strays_of(machine);
        inodes.retain(|inode| self.purpose(machine, *inode) == Purpose::Volatile);
        inodes.sort_by_cached_key(|inode| self.absolute(*inode));

        // This order empties each directory before its turn.
        for inode in inodes.into_iter().rev() {
            if self[inode].directory().is_ok_and(|directory| !directory.entries.is_empty()) {
                continue;
            }
            for (_, slot) in self[inode].names.clone() {
                self.set_entry(&slot, None);
            }
            self.evict(inode);
        }
    }

    /// Notes that a machine has found an inode. If that is another's directory in `/run`, it will
    /// not make its own, so the other's power losses must leave it.
    pub(super) fn note_found(&mut self, here: Id, inode: Ino) {
        let is_foreign = self.strays.writers.get(&inode).is_some_and(|writer| *writer != here);
        if is_foreign && self[inode].is_directory() && self.absolute(inode).starts_with(RUNTIME) {
            self.share_ancestors(here, inode);
        }
    }

    /// Notes that a machine's power loss has damaged the file or the name at a slot.
    pub(super) fn note_damage(&mut self, machine: Id, slot: &Slot) {
        if self.is_on_host(slot.directory) {
            let path = OsString::from_vec(self.slot_path(slot)).into();
            self.strays.damaged.insert(path, machine);
        }
    }

    /// Takes a machine's strays off its disk, whose contents are about to be replaced. They stay as
    /// they are.
    pub(super) fn release_strays(&mut self, machine: Id) {
        for inode in self.strays_of(machine) {
            self.spare(machine, inode);
            self.release_stray(inode);
        }
        self.strays.name_writers.retain(|_, writer| *writer != machine);
    }
}
