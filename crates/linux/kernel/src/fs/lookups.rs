//! Records which files a machine uses after a power loss, so that a report can tell which of the
//! lost writes matter.

use super::Slot;
use crate::id::{Id, Ino};
use crate::state::Kernel;
use std::collections::{BTreeMap, BTreeSet};

/// The resolution of a path on a machine's own disk.
pub struct Lookup {
    /// Nanoseconds since the simulation started.
    pub at: u64,
    /// The machine.
    pub machine: Id,
    /// The path, relative to the disk.
    pub path: String,
    /// Whether the file existed.
    pub is_found: bool,
}

#[derive(Default)]
pub(crate) struct Lookups {
    pub(crate) list: Vec<Lookup>,
    /// For each machine that has lost power, the paths that it has looked up since.
    seen: BTreeMap<Id, BTreeSet<String>>,
}

impl Kernel {
    /// Starts to record a machine's lookups anew.
    pub(crate) fn watch_lookups(&mut self, machine: Id) {
        if self.config.backtraces {
            self.fs.lookups.seen.insert(machine, BTreeSet::new());
        }
    }

    pub(super) fn note_lookup(&mut self, machine: Id, slot: &Slot, entry: Option<Ino>) {
        if !self.fs.lookups.seen.contains_key(&machine)
            || !self.fs.is_own(machine, slot.directory)
            || entry.is_some_and(|inode| self.fs[inode].is_directory())
        {
            return;
        }
        let (path, Lookups { list, seen }) = (self.fs.describe_slot(slot), &mut self.fs.lookups);
        if seen.entry(machine).or_default().insert(path.clone()) {
            list.push(Lookup { at: self.now, machine, path, is_found: entry.is_some() });
        }
    }
}
