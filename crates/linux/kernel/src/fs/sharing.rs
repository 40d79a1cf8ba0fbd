//! Records which machine has seen another's changes to a file. A test's commands can learn about
//! the system in this way without using the network.

use super::FileSystem;
use crate::id::{Id, Ino};
use std::collections::BTreeMap;

/// The latest change of a file or directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FileChange {
    /// The machine that has made it.
    pub writer: Id,
    /// Nanoseconds since the simulation started.
    pub at: u64,
}

/// For each reader and inode: the change that it has seen, and whether it has read the contents.
pub(super) type Sightings = BTreeMap<(Id, Ino), (FileChange, bool)>;

impl FileSystem {
    /// Notes that a machine looks at an inode. Only machines without a disk run a test's commands.
    pub(crate) fn note_sighting(&mut self, reader: Id, inode: Ino, reads_contents: bool) {
        // Any program may change the list of `/tmp`, for example by writing its pid file.
        let is_tmp = self[inode]
            .names
            .iter()
            .any(|(_, slot)| self.is_root(slot.directory) && slot.name == b"tmp");
        let change = self[inode].last_change.filter(|change| change.writer != reader && !is_tmp);
        if let Some(change) = change.filter(|_| !self.disks.contains_key(&reader)) {
            let seen = self.sightings.entry((reader, inode)).or_insert((change, false));
            *seen = (change, seen.1 || reads_contents);
        }
    }

    /// Takes the changes that a machine has seen. Finding a file only to delete it does not count.
    pub(crate) fn take_sightings(&mut self, reader: Id) -> Vec<FileChange> {
        let own = self.sightings.range((reader, Ino(0))..=(reader, Ino(usize::MAX)));
        let mut changes = Vec::new();
        for (&(_, inode), &(change, has_read)) in own {
            if has_read || !self[inode].names.is_empty() {
                changes.push(change);
            }
        }
        self.sightings.retain(|(other, _), _| *other != reader);
        changes
    }
}
