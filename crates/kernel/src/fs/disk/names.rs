//! The durable directory entries of a disk, and the changes that have not been synced.

use super::Survivors;
use crate::fs::inode::Slot;
use crate::fs::{Ino, Mark};
use std::collections::{BTreeMap, BTreeSet};

/// What a name refers to after a change. `None` removes it.
type Edit = (Slot, Option<Ino>);

/// An atomic operation on directories.
pub(in crate::fs) struct Change {
    pub(in crate::fs) edits: Vec<Edit>,
    moves_directory: bool,
    /// The empty directory that it removes or replaces.
    removed_directory: Option<Ino>,
}

impl Change {
    /// Returns a creation or a hard link.
    pub(in crate::fs) fn create(slot: Slot, inode: Ino) -> Self {
        Self { edits: vec![(slot, Some(inode))], moves_directory: false, removed_directory: None }
    }

    pub(in crate::fs) fn remove(slot: Slot, removed_directory: Option<Ino>) -> Self {
        Self { edits: vec![(slot, None)], moves_directory: false, removed_directory }
    }

    pub(in crate::fs) fn rename(
        edits: Vec<Edit>,
        moves_directory: bool,
        removed_directory: Option<Ino>,
    ) -> Self {
        Self { edits, moves_directory, removed_directory }
    }

    fn slots(&self) -> impl Iterator<Item = &Slot> {
        self.edits.iter().map(|(slot, _)| slot)
    }

    /// Iterates over the inodes that it gives a name.
    fn named(&self) -> impl Iterator<Item = Ino> {
        self.edits.iter().filter_map(|(_, inode)| *inode)
    }
}

#[derive(Default)]
pub(in crate::fs) struct NameLog {
    durable: BTreeMap<Slot, Ino>,
    /// The unsynced changes, oldest first.
    pending: Vec<(Mark, Change)>,
    /// For each inode, the number of durable entries and pending changes that name it.
    references: BTreeMap<Ino, usize>,
}

impl NameLog {
    pub(in crate::fs) fn push(&mut self, mark: Mark, change: Change) {
        change.named().for_each(|inode| *self.references.entry(inode).or_default() += 1);
        self.pending.push((mark, change));
    }

    /// Returns whether an inode could have a name after a power loss.
    pub(super) fn may_restore(&self, inode: Ino) -> bool {
        self.references.get(&inode).is_some_and(|count| *count > 0)
    }

    /// Makes an inode's names durable, and a directory's entries too, as they were at `mark`. With
    /// `None`, it covers all names. Returns the inodes that have lost a durable name.
    pub(super) fn sync(&mut self, only: Option<Ino>, mark: Mark) -> Vec<Ino> {
        self.commit(|at, change| {
            let concerns = |synced| {
                change
                    .edits
                    .iter()
                    .any(|(slot, to)| slot.directory == synced || *to == Some(synced))
            };
            at <= mark && only.is_none_or(concerns)
        })
    }

    /// Makes the latest change durable.
    pub(in crate::fs) fn commit_last(&mut self) {
        let last = self.pending.last().map(|(mark, _)| *mark);
        self.commit(|at, _| Some(at) == last);
    }

    /// Makes the `wanted` changes durable, with the earlier ones that they depend on.
    ///
    /// A change depends on those to the same names, on the creation of its directories, and on
    /// those that emptied a directory that it removes. Renames of directories keep their order, so
    /// that no cycle can form.
    fn commit(&mut self, wanted: impl Fn(Mark, &Change) -> bool) -> Vec<Ino> {
        let Some(last) = self.pending.iter().rposition(|(at, change)| wanted(*at, change)) else {
            return Vec::new();
        };
        let (mut slots, mut parents, mut emptied) =
            (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        let mut moved_directory = false;
        let mut needed = vec![false; self.pending.len()];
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
        let mut needed = needed.into_iter();
        let committed: Vec<_> =
            self.pending.extract_if(.., |_| needed.next() == Some(true)).collect();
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

    /// Commits the oldest changes and discards the rest. Returns the number of those, and the edits
    /// that undo them.
    pub(in crate::fs) fn lose(&mut self, survivors: Survivors<'_>) -> (usize, Vec<Edit>) {
        let mut kept = std::mem::take(&mut self.pending);
        let lost = kept.split_off(survivors(kept.len()));
        for (_, change) in kept {
            self.apply(change);
        }
        lost.iter().flat_map(|(_, change)| change.named()).for_each(|inode| self.release(inode));
        let slots = lost.iter().flat_map(|(_, change)| change.slots());
        (lost.len(), slots.map(|slot| (slot.clone(), self.durable.get(slot).copied())).collect())
    }
}
