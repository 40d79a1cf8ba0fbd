//! Records what a run learns from the host's files.

use super::FileSystem;
use crate::id::Ino;
use crate::os::fingerprint::Observation;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

#[derive(Default)]
pub(super) struct HostReads {
    /// The host path of each imported inode, and whether it shows its real modification time. An
    /// import is not yet an observation, because a listing imports all entries.
    pub(super) origins: BTreeMap<Ino, (PathBuf, bool)>,
    seen: BTreeSet<(PathBuf, u8)>,
}

impl FileSystem {
    pub(crate) fn observe_path(&mut self, path: &Path, kind: Observation) {
        if let Some(reads) = &mut self.reads {
            reads.seen.insert((path.to_owned(), kind as u8));
        }
    }

    /// Records an observation of an inode, if that stems from the host.
    pub(super) fn observe(&mut self, inode: Ino, kind: Observation) {
        let Some(HostReads { origins, seen }) = &mut self.reads else { return };
        let Some((path, shows_time)) = origins.get(&inode) else { return };
        if !matches!(kind, Observation::Contents) || self.inodes[inode.0].file().is_ok() {
            seen.insert((path.clone(), kind as u8));
            seen.extend(shows_time.then(|| (path.clone(), Observation::Modified as u8)));
        }
    }

    /// Returns the observations so far, with those that taking the disks' images would make.
    pub(crate) fn host_reads(&mut self) -> Vec<(PathBuf, u8)> {
        if self.reads.is_some() {
            self.shared_changes();
            for index in 0..self.containers.all.len() {
                self.changes(self.containers.all[index].root);
            }
        }
        self.reads.iter().flat_map(|reads| &reads.seen).cloned().collect()
    }
}
