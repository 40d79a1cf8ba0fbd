//! The durable directory entries of a disk, and the changes that have not been synced.

use super::loss::{Choice, Fate, Profile};
use crate::fs::inode::Slot;
use crate::fs::{Ino, Mark};
use std::collections::{BTreeMap, BTreeSet};

/// A directory entry, and the inode that it refers to after a change. `None` removes the entry.
type Edit = (Slot, Option<Ino>);

/// An atomic operation on directories.
#[derive(Clone)]
pub(in crate::fs) struct Change {
    pub(in crate::fs) edits: Vec<Edit>,
    /// The path of each edit when it was made, for reports.
    pub(in crate::fs) paths: Vec<String>,
    moves_directory: bool,
    /// The empty directory that it removes or replaces.
    removed_directory: Option<Ino>,
}

impl Change {
    /// Returns a creation or a hard link.
    pub(in crate::fs) fn create(slot: Slot, inode: Ino) -> Self {
        Self::rename(vec![(slot, Some(inode))], false, None)
    }

    pub(in crate::fs) fn remove(slot: Slot, removed_directory: Option<Ino>) -> Self {
        Self::rename(vec![(slot, None)], false, removed_directory)
    }

    pub(in crate::fs) fn rename(
        edits: Vec<Edit>,
        moves_directory: bool,
        removed_directory: Option<Ino>,
    ) -> Self {
        Self { edits, paths: Vec::new(), moves_directory, removed_directory }
    }

    /// Returns its path and a description, such as `rename to b`.
    pub(in crate::fs) fn describe(&self) -> (String, String) {
        let what = match &self.edits[..] {
            [(_, Some(_))] => "creation".to_owned(),
            [(_, None)] => "removal".to_owned(),
            _ => format!("rename to {}", self.paths[1]),
        };
        (self.paths[0].clone(), what)
    }

    /// Returns whether a sync of this file or directory makes the change durable.
    pub(super) fn concerns(&self, synced: Ino) -> bool {
        self.edits.iter().any(|(slot, to)| slot.directory == synced || *to == Some(synced))
    }

    /// Returns whether this change cannot be durable without an earlier one.
    fn depends_on(&self, earlier: &Self) -> bool {
        let creates = |inode| matches!(earlier.edits[..], [(_, Some(new))] if new == inode);
        self.slots().any(|slot| earlier.slots().any(|it| it == slot) || creates(slot.directory))
            || earlier.slots().any(|slot| Some(slot.directory) == self.removed_directory)
            || self.moves_directory && earlier.moves_directory
    }

    fn slots(&self) -> impl Iterator<Item = &Slot> {
        self.edits.iter().map(|(slot, _)| slot)
    }

    /// Iterates over the inodes to which this change gives a name.
    fn named(&self) -> impl Iterator<Item = Ino> {
        self.edits.iter().filter_map(|(_, inode)| *inode)
    }
}

#[derive(Clone, Default)]
pub(in crate::fs) struct NameLog {
    durable: BTreeMap<Slot, Ino>,
    /// The unsynced changes, oldest first.
    pub(super) pending: Vec<(Mark, Change)>,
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

    /// Makes the changes up to `mark` durable if they affect the names of the inode `only`, or its
    /// entries if it is a directory. If `only` is `None`, all of them become durable. Returns the
    /// inodes that have lost a durable name.
    pub(super) fn sync(&mut self, only: Option<Ino>, mark: Mark) -> Vec<Ino> {
        self.commit(|at, change| at <= mark && only.is_none_or(|inode| change.concerns(inode)))
    }

    /// Makes the latest change durable.
    pub(in crate::fs) fn commit_last(&mut self) {
        let last = self.pending.last().map(|(mark, _)| *mark);
        self.commit(|at, _| Some(at) == last);
    }

    /// Makes the `wanted` changes durable, with the earlier ones that they depend on.
    ///
    /// A change depends on earlier changes to the same names, and on the creation of the
    /// directories that hold those names. The removal of a directory also depends on the changes
    /// that emptied it. Renames of directories keep their order, so that no cycle can form.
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

    /// Returns the fate of each pending change in a power loss.
    pub(super) fn fates(&self, profile: Profile, mut choice: Choice<'_>) -> Vec<Fate> {
        let all: Vec<usize> = (0..self.pending.len()).collect();
        let fate = |is_kept| if is_kept { Fate::Kept } else { Fate::Lost };
        if profile == Profile::Ordered {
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
    pub(in crate::fs) fn lose(&mut self, fates: &[Fate]) -> Vec<Edit> {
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
