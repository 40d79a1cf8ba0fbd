//! The durable directory entries of a disk, and the changes that have not been synced.

use super::loss::{Choice, Fate};
use super::rules::{FILE_SYSTEMS, Rule, includes};
use super::sync::{Mark, SyncTarget};
use crate::id::{Ino, Slot};
use std::collections::{BTreeMap, BTreeSet};
use world::parts::DiskModel::{self, Btrfs, Ext4, Xfs};

/// A directory entry, and the inode that it refers to after a change. `None` removes the entry.
type Edit = (Slot, Option<Ino>);

/// An atomic operation on directories.
#[derive(Clone)]
pub(crate) struct Change {
    pub(crate) edits: Vec<Edit>,
    /// The path of each edit when it was made, for reports.
    pub(crate) paths: Vec<String>,
    moves_directory: bool,
    /// The empty directory that it removes or replaces.
    removed_directory: Option<Ino>,
    /// The file that loses a name to it.
    pub(crate) unlinked: Option<Ino>,
    /// Whether it gives a new inode its first name.
    is_creation: bool,
    /// Whether it is a rename whose removal of the target has become a change of its own.
    is_split: bool,
    /// The file systems on which no sync has made it durable yet.
    unsynced_on: Vec<DiskModel>,
}

impl Change {
    pub(crate) fn create(slot: Slot, inode: Ino) -> Self {
        Self { is_creation: true, ..Self::link(slot, inode) }
    }

    pub(crate) fn link(slot: Slot, inode: Ino) -> Self {
        Self::rename(vec![(slot, Some(inode))], false, None)
    }

    pub(crate) fn remove(slot: Slot, removed_directory: Option<Ino>) -> Self {
        Self::rename(vec![(slot, None)], false, removed_directory)
    }

    pub(crate) fn rename(
        edits: Vec<Edit>,
        moves_directory: bool,
        removed_directory: Option<Ino>,
    ) -> Self {
        Self {
            edits,
            paths: Vec::new(),
            moves_directory,
            removed_directory,
            unlinked: None,
            is_creation: false,
            is_split: false,
            unsynced_on: FILE_SYSTEMS.into(),
        }
    }

    /// Returns its path and a description, such as `rename to b`.
    pub(crate) fn describe(&self) -> (String, String) {
        let what = match &self.edits[..] {
            [(_, Some(_))] => "creation".to_owned(),
            [(_, None)] => "removal".to_owned(),
            _ => format!("rename to {}", self.paths[1]),
        };
        (self.paths[0].clone(), what)
    }

    /// Returns the new path, if it is a rename.
    pub(crate) fn target(&self) -> Option<String> {
        (self.edits.len() != 1).then(|| self.paths[1].clone())
    }

    /// Returns the rule that allows its loss, unless a later change survives.
    pub(super) fn rule(&self) -> Rule {
        match self.unsynced_on[..] {
            _ if self.is_split => Rule::ReplacedName,
            [Ext4] => Rule::DatasyncName,
            [Btrfs] => Rule::DirectoryBypass,
            _ => Rule::DirectorySuffix,
        }
    }

    /// Returns whether it changes the entries of this directory, or the names of this inode.
    pub(super) fn concerns(&self, inode: Ino) -> bool {
        self.edits_or_names(inode) || self.unlinked == Some(inode)
    }

    fn edits_or_names(&self, inode: Ino) -> bool {
        self.edits.iter().any(|(slot, to)| slot.directory == inode || *to == Some(inode))
    }

    fn is_rename(&self) -> bool {
        self.edits.len() > 1
    }

    /// Returns whether this change cannot be durable without an earlier one.
    fn depends_on(&self, earlier: &Self) -> bool {
        let creates = |inode| matches!(earlier.edits[..], [(_, Some(new))] if new == inode);
        self.slots()
            .any(|slot| earlier.slots().any(|other| other == slot) || creates(slot.directory))
            || earlier.slots().any(|slot| Some(slot.directory) == self.removed_directory)
            || self.moves_directory && earlier.moves_directory
    }

    fn slots(&self) -> impl Iterator<Item = &Slot> {
        self.edits.iter().map(|(slot, _)| slot)
    }

    /// Iterates over the inodes that gain or lose a name by this change.
    pub(crate) fn inodes(&self) -> impl Iterator<Item = Ino> {
        self.named().chain(self.unlinked).chain(self.removed_directory)
    }

    /// Iterates over the inodes to which this change gives a name.
    fn named(&self) -> impl Iterator<Item = Ino> {
        self.edits.iter().filter_map(|(_, inode)| *inode)
    }
}

#[derive(Clone, Default)]
pub(crate) struct NameLog {
    durable: BTreeMap<Slot, Ino>,
    /// The unsynced changes, oldest first.
    pub(super) pending: Vec<(Mark, Change)>,
    /// For each inode, the number of durable entries and pending changes that name it.
    references: BTreeMap<Ino, usize>,
}

impl NameLog {
    pub(crate) fn push(&mut self, mark: Mark, change: Change) {
        change.named().for_each(|inode| *self.references.entry(inode).or_default() += 1);
        self.pending.push((mark, change));
    }

    /// Adds an entry that was on the disk from the start.
    pub(crate) fn add_durable(&mut self, slot: Slot, inode: Ino) {
        *self.references.entry(inode).or_default() += 1;
        self.durable.insert(slot, inode);
    }

    /// Returns whether an inode could have a name after a power loss.
    pub(super) fn may_restore(&self, inode: Ino) -> bool {
        self.references.get(&inode).is_some_and(|count| *count > 0)
    }

    /// Makes the changes up to `mark` durable that a sync covers on every file system of the
    /// model. `resized` is the last change of length that the sync has committed. Returns the
    /// inodes that have lost a durable name.
    pub(super) fn sync(
        &mut self,
        target: &SyncTarget,
        mark: Mark,
        resized: Option<Mark>,
        model: DiskModel,
    ) -> Vec<Ino> {
        let Some(inode) = target.only() else { return self.commit(self.select(mark, |_| true)) };
        // Btrfs logs only the inode's own changes. ext4 and XFS commit their journal up to the last
        // change that the sync needs.
        let logged = self.select(mark, |change| {
            change.edits_or_names(inode) || change.concerns(inode) && !change.is_rename()
        });
        let journal = |needs: fn(&Change) -> bool| {
            let mut own =
                self.pending.iter().filter(|(at, change)| *at <= mark && change.concerns(inode));
            own.rfind(|(_, change)| needs(change)).map(|(at, _)| *at).max(resized)
        };
        let xfs = journal(|_| true);
        let ext4 = match target {
            SyncTarget::File { data_only: true, .. } => journal(|change| change.is_creation),
            SyncTarget::File { .. } => xfs,
            SyncTarget::Directory(_) | SyncTarget::Disk(_) => Some(mark),
        };
        for ((at, change), is_logged) in self.pending.iter_mut().zip(logged) {
            change.unsynced_on.retain(|file_system| match file_system {
                Ext4 => Some(*at) > ext4,
                Xfs => Some(*at) > xfs,
                _ => !is_logged,
            });
        }
        let is_synced = |change: &Change| {
            !change.unsynced_on.iter().any(|file_system| includes(model, *file_system))
        };
        self.commit(self.select(mark, is_synced))
    }

    /// Splits each rename that has replaced a file into the removal of that file, and the rest.
    pub(super) fn split_renames_over(&mut self, file: Ino, mark: Mark) {
        while let Some(index) = self.pending.iter().position(|(at, change)| {
            *at <= mark && change.unlinked == Some(file) && change.is_rename()
        }) {
            let (at, rename) = &mut self.pending[index];
            let removal = Change {
                paths: vec![rename.paths[1].clone()],
                unlinked: rename.unlinked.take(),
                unsynced_on: rename.unsynced_on.clone(),
                ..Change::remove(rename.edits[1].0.clone(), None)
            };
            rename.is_split = true;
            let at = *at;
            self.pending.insert(index, (at, removal));
        }
    }

    /// Makes the latest change durable.
    pub(crate) fn commit_last(&mut self) {
        let last = self.pending.last().map(|(mark, _)| *mark);
        self.commit(self.with_dependencies(|at, _| Some(at) == last));
    }

    /// Makes the `wanted` changes durable, and returns the inodes to which they give a name.
    pub(crate) fn keep(&mut self, wanted: impl Fn(&Change) -> bool) -> Vec<Ino> {
        let changes = self.pending.iter().map(|(_, change)| change);
        let named = changes.filter(|change| wanted(change)).flat_map(Change::named).collect();
        self.commit(self.with_dependencies(|_, change| wanted(change)));
        named
    }

    /// Selects the `wanted` changes up to `mark`, and those that they depend on.
    fn select(&self, mark: Mark, wanted: impl Fn(&Change) -> bool) -> Vec<bool> {
        self.with_dependencies(|at, change| at <= mark && wanted(change))
    }

    /// Returns for each pending change whether it is `wanted`, or a wanted one depends on it.
    ///
    /// A change depends on earlier changes to the same names, and on the creation of the
    /// directories that hold those names. The removal of a directory also depends on the changes
    /// that emptied it. Renames of directories keep their order, so that no cycle can form.
    fn with_dependencies(&self, wanted: impl Fn(Mark, &Change) -> bool) -> Vec<bool> {
        let mut needed = vec![false; self.pending.len()];
        let Some(last) = self.pending.iter().rposition(|(at, change)| wanted(*at, change)) else {
            return needed;
        };
        let (mut slots, mut parents, mut emptied) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let mut moved_directory = false;
        for (index, (at, change)) in self.pending[..=last].iter().enumerate().rev() {
            needed[index] = wanted(*at, change)
                || change.slots().any(|s| slots.contains(s) || emptied.contains(&s.directory))
                || matches!(change.edits[..], [(_, Some(created))] if parents.contains(&created))
                || moved_directory && change.moves_directory;
            if needed[index] {
                slots.extend(change.slots());
                parents.extend(change.slots().map(|slot| slot.directory));
                emptied.extend(change.removed_directory);
                moved_directory |= change.moves_directory;
            }
        }
        needed
    }

    /// Makes the selected changes durable, and returns the inodes that they displace.
    fn commit(&mut self, selected: Vec<bool>) -> Vec<Ino> {
        let mut selected = selected.into_iter();
        let committed: Vec<_> =
            self.pending.extract_if(.., |_| selected.next() == Some(true)).collect();
        committed.into_iter().flat_map(|(_, change)| self.apply(change)).collect()
    }

    /// Applies a change to the durable entries, and returns the inodes that it displaces.
    fn apply(&mut self, change: Change) -> Vec<Ino> {
        let displaced = change.edits.into_iter().filter_map(|(slot, inode)| match inode {
            Some(inode) => self.durable.insert(slot, inode),
            None => self.durable.remove(&slot),
        });
        let displaced: Vec<_> = displaced.collect();
        displaced.iter().for_each(|inode| self.release(*inode));
        displaced
    }

    fn release(&mut self, inode: Ino) {
        self.references.entry(inode).and_modify(|count| *count -= 1);
    }

    /// Returns the fate of each pending change in a power loss.
    pub(super) fn fates(&self, model: DiskModel, mut choice: Choice<'_>) -> Vec<Fate> {
        let all: Vec<usize> = (0..self.pending.len()).collect();
        let fate = |is_kept| if is_kept { Fate::Kept } else { Fate::Lost };
        if !Rule::DirectoryOrder.applies_to(model) {
            let kept = choice.prefix(&all);
            return all.into_iter().map(|index| fate(index < kept)).collect();
        }
        let mut lost: Vec<&Change> = Vec::new();
        let decide = |index: usize| {
            let change = &self.pending[index].1;
            let is_kept = !lost.iter().any(|lost| change.depends_on(lost)) && choice.keeps(index);
            lost.extend((!is_kept).then_some(change));
            fate(is_kept)
        };
        all.into_iter().map(decide).collect()
    }

    /// Returns the entries that a power loss with these fates leaves.
    pub(super) fn survive(&self, fates: &[Fate]) -> BTreeMap<&Slot, Ino> {
        let mut entries: BTreeMap<_, _> = self.durable.iter().map(|(at, to)| (at, *to)).collect();
        let kept = self.pending.iter().zip(fates).filter(|(_, fate)| **fate == Fate::Kept);
        for (slot, inode) in kept.flat_map(|((_, change), _)| &change.edits) {
            match inode {
                Some(inode) => entries.insert(slot, *inode),
                None => entries.remove(slot),
            };
        }
        entries
    }

    /// Commits the changes that a power loss keeps, and returns the edits that undo the others.
    pub(crate) fn lose(&mut self, fates: &[Fate]) -> Vec<Edit> {
        let mut lost = Vec::new();
        for ((_, change), fate) in std::mem::take(&mut self.pending).into_iter().zip(fates) {
            match fate {
                Fate::Kept => drop(self.apply(change)),
                _ => lost.push(change),
            }
        }
        lost.iter().flat_map(Change::named).for_each(|inode| self.release(inode));
        let slots = lost.iter().flat_map(Change::slots);
        slots.map(|slot| (slot.clone(), self.durable.get(slot).copied())).collect()
    }
}
