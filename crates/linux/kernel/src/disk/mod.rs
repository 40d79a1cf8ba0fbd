//! Durability: what is on a disk, and the log of changes that have not been synced.
//!
//! A power loss keeps everything that was synced, and some of what came later:
//!
//! - Pages are written back in any order, so each is lost independently.
//! - Changes to a file's length reach the disk in order, but not with the data of appends.
//! - Directory operations also reach the disk in order, unless a sync picks some out.
//! - A write that is lost may be torn, but only between sectors.
//!
//! Modes and timestamps are never lost. `rules` has the details, which depend on the [`DiskModel`].

mod contents;
mod image;
mod loss;
mod names;
mod pages;
mod rules;
mod snapshot;
mod states;
mod sync;

pub(crate) use contents::ContentLog;
pub use image::Image;
pub(crate) use image::{Content, Entry};
pub use loss::{Fate, Loss, Unsynced};
pub(crate) use names::Change;
pub(crate) use pages::{ALL_PAGES, PAGE, Pages, Write};
pub use rules::Rule;
pub(crate) use snapshot::Node;
pub use snapshot::{Snapshot, Writeback};
pub use states::{States, spread};
pub(crate) use sync::{Mark, SyncTarget};

use crate::id::Ino;
use names::NameLog;
use std::collections::{BTreeMap, BTreeSet};
use world::Faults;
use world::parts::DiskModel;

/// The faults of a machine's disk.
#[derive(Default)]
pub(crate) struct DiskFaults {
    /// Writes fail with `ENOSPC`.
    pub(crate) full: bool,
    /// The number of calls that will still fail with `EIO`.
    pub(crate) failing_calls: u32,
    /// The number of writes that will still fail with `ENOSPC`.
    pub(crate) failing_writes: u32,
    /// The kinds of faults that have affected a call.
    pub(crate) effects: Faults,
    /// The next sync fails with `EIO`, and its data never reaches the disk.
    pub(crate) fail_next_sync: bool,
    /// The pages of a failed sync leave the cache at once, as they may when memory is short.
    pub(crate) evicts: bool,
    /// A sync has failed since the harness last asked.
    pub(crate) sync_failed: bool,
    /// `fail_next_sync` has hit a sync of contents, and not only of a directory.
    pub(crate) has_dropped_pages: bool,
    /// The current or last process has been given an injected error.
    pub(crate) returned_error: bool,
    /// The extra time that a sync takes, in nanoseconds.
    pub(crate) sync_delay: u64,
    /// No sync ends while this is set.
    pub(crate) stalls_syncs: bool,
    /// A sync has waited for the end of the current stall.
    pub(crate) has_stalled: bool,
}

pub(crate) struct Disk {
    pub(crate) root: Ino,
    pub(crate) model: DiskModel,
    /// The syncs in progress, each with the mark at which it started.
    pub(crate) syncing: Vec<(SyncTarget, Mark)>,
    pub(crate) faults: DiskFaults,
    pub(crate) names: NameLog,
    /// The files that have been written.
    pub(crate) files: BTreeMap<Ino, ContentLog>,
    /// Deleted files that a power loss could still bring back.
    orphans: BTreeSet<Ino>,
}

impl Disk {
    pub(crate) fn new(root: Ino) -> Self {
        let (model, syncing, faults, names, files, orphans) = Default::default();
        Self { root, model, syncing, faults, names, files, orphans }
    }

    /// Replaces all files with an empty directory. The model and the faults stay.
    pub(crate) fn format(&mut self, root: Ino) {
        let (model, faults) = (self.model, std::mem::take(&mut self.faults));
        *self = Self { model, faults, ..Self::new(root) };
    }

    /// Iterates over the log of one file, or over all logs if given `None`.
    pub(crate) fn logs(
        &mut self,
        only: Option<Ino>,
    ) -> impl Iterator<Item = (&Ino, &mut ContentLog)> {
        self.files.range_mut(only.map_or(Ino(0)..=Ino(usize::MAX), |inode| inode..=inode))
    }

    /// Makes the changes up to `mark` durable, as far as the sync covers them. `is_linked` says
    /// whether the target still has a name.
    pub(crate) fn sync(&mut self, target: &SyncTarget, mark: Mark, is_linked: bool) {
        if is_linked && Rule::ReplacedName.applies_to(self.model) {
            self.names.split_renames_over(target.inode(), mark);
        }
        let pages = target.pages(self.model);
        let resized =
            self.logs(target.only()).filter_map(|(_, log)| log.commit(mark, &pages)).max();
        for inode in self.names.sync(target, mark, resized, self.model) {
            if self.orphans.contains(&inode) {
                self.orphan(inode);
            }
        }
    }

    /// Notes that a file is deleted and closed. Its data is freed once the deletion is durable.
    pub(crate) fn orphan(&mut self, inode: Ino) {
        if self.names.may_restore(inode) {
            self.orphans.insert(inode);
        } else {
            self.orphans.remove(&inode);
            self.files.remove(&inode);
        }
    }

    pub(crate) fn take_orphans(&mut self) -> BTreeSet<Ino> {
        std::mem::take(&mut self.orphans)
    }
}

#[cfg(test)]
mod tests;
