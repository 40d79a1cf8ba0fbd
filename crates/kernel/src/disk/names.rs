//! The directory tree of a disk: the entries that programs see, and the ones that are durable.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// An inode.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Entry {
    Folder(usize),
    File(usize),
}

const ROOT: Entry = Entry::Folder(0);

/// A name in a directory.
type Slot = (Entry, OsString);

type Tree = BTreeMap<Slot, Entry>;

/// An atomic directory operation: a creation (`to` only), an unlink (`from` only) or a rename.
struct Change {
    entry: Entry,
    from: Option<Slot>,
    to: Option<Slot>,
}

impl Change {
    fn apply(&self, tree: &mut Tree) {
        if let Some(from) = &self.from {
            tree.remove(from);
        }
        if let Some(to) = &self.to {
            tree.insert(to.clone(), self.entry);
        }
    }

    fn slots(&self) -> impl Iterator<Item = &Slot> {
        self.from.iter().chain(&self.to)
    }

    fn moves_folder(&self) -> bool {
        matches!((self.entry, &self.from, &self.to), (Entry::Folder(_), Some(_), Some(_)))
    }
}

#[derive(Default)]
pub(super) struct Names {
    live: Tree,
    durable: Tree,
    /// Unsynced directory operations, oldest first.
    pending: Vec<Change>,
    folders: usize,
}

impl Names {
    pub(super) fn get(&self, path: &Path) -> Option<Entry> {
        path.iter().try_fold(ROOT, |folder, name| self.live.get(&(folder, name.into())).copied())
    }

    /// Returns the slot for `path`, adding parents that were created by calls we do not see.
    fn slot(&mut self, path: &Path) -> Option<Slot> {
        let (parent, name) = (path.parent()?, path.file_name()?);
        let folder = self.get(parent).unwrap_or_else(|| self.add_folder(parent));
        Some((folder, name.to_owned()))
    }

    fn record(&mut self, change: Change) {
        change.apply(&mut self.live);
        self.pending.push(change);
    }

    pub(super) fn add(&mut self, path: &Path, entry: Entry) {
        let to = self.slot(path);
        self.record(Change { entry, from: None, to });
    }

    pub(super) fn add_folder(&mut self, path: &Path) -> Entry {
        self.folders += 1;
        let entry = Entry::Folder(self.folders);
        self.add(path, entry);
        entry
    }

    pub(super) fn remove(&mut self, path: &Path) {
        let Some(entry) = self.get(path) else { return };
        let from = self.slot(path);
        self.record(Change { entry, from, to: None });
    }

    pub(super) fn rename(&mut self, from: &Path, to: &Path) {
        let Some(entry) = self.get(from) else { return };
        let (from, to) = (self.slot(from), self.slot(to));
        self.record(Change { entry, from, to });
    }

    /// Makes the names of `synced` durable and, for a directory, its entries too.
    ///
    /// An operation takes its dependencies with it: earlier operations on the same names, and the
    /// creation of its directories. Directory renames keep their order, so no cycle can form.
    pub(super) fn sync(&mut self, synced: Entry) {
        let (mut slots, mut folders) = (BTreeSet::new(), BTreeSet::new());
        let mut moved_folder = false;
        let (mut committed, mut left) = (Vec::new(), Vec::new());
        for change in self.pending.drain(..).rev() {
            let needed = change.entry == synced && change.to.is_some()
                || change.slots().any(|slot| slot.0 == synced || slots.contains(slot))
                || change.from.is_none() && folders.contains(&change.entry)
                || moved_folder && change.moves_folder();
            if needed {
                slots.extend(change.slots().cloned());
                folders.extend(change.slots().map(|slot| slot.0));
                moved_folder |= change.moves_folder();
                committed.push(change);
            } else {
                left.push(change);
            }
        }
        committed.iter().rev().for_each(|change| change.apply(&mut self.durable));
        self.pending.extend(left.into_iter().rev());
    }

    pub(super) fn unsynced(&self) -> usize {
        self.pending.len()
    }

    /// Commits the oldest `kept` unsynced operations and discards the rest.
    pub(super) fn keep(&mut self, kept: usize) {
        self.pending.drain(..).take(kept).for_each(|change| change.apply(&mut self.durable));
        self.live = self.durable.clone();
    }

    /// Lists every path, each directory before its entries.
    pub(super) fn paths(&self) -> Vec<(PathBuf, Entry)> {
        let mut paths = vec![(PathBuf::new(), ROOT)];
        let mut next = 0;
        while let Some((path, folder)) = paths.get(next).cloned() {
            let entries = self.live.range((folder, OsString::new())..);
            let entries = entries.take_while(|((parent, _), _)| *parent == folder);
            paths.extend(entries.map(|((_, name), entry)| (path.join(name), *entry)));
            next += 1;
        }
        paths
    }
}
