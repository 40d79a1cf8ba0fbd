//! Records what a run learns from the host's files.
//!
//! The disks that a system's setup produces are cached, and stay valid only while the host files
//! that the setup has used are unchanged. So that run records each *observation*: a host path, and
//! the aspect of it that was seen. `os::fingerprint` later detects whether that aspect has changed.
//!
//! A host file is *imported* when it gets an inode in the simulation. That alone is no observation,
//! because listing a directory imports all of its entries. After `ls src`, a new file in `src` must
//! invalidate the cache, but an edit of `src/app.py` need not.

use super::FileSystem;
use crate::id::Ino;
use crate::os::fingerprint::Observation;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The record of one run. `FileSystem::reads` is `None` in the runs that keep no record.
#[derive(Default)]
pub(super) struct HostReads {
    /// The origin of each imported inode.
    pub(super) origins: BTreeMap<Ino, Origin>,
    /// Each observed path with its `Observation` as a number, which is how the cache stores it.
    seen: BTreeSet<(PathBuf, u8)>,
}

/// The host file from which an inode was imported.
pub(super) struct Origin {
    pub(super) path: PathBuf,
    /// Whether the inode has the file's real modification time, on which the run may then depend.
    pub(super) shows_time: bool,
}

impl FileSystem {
    /// Records an observation of a host path, which need not exist.
    pub(crate) fn observe_path(&mut self, path: &Path, kind: Observation) {
        if let Some(reads) = &mut self.reads {
            reads.seen.insert((path.to_owned(), kind as u8));
        }
    }

    /// Records an observation of an inode, if that stems from the host.
    pub(super) fn observe(&mut self, inode: Ino, kind: Observation) {
        let Some(HostReads { origins, seen }) = &mut self.reads else { return };
        let Some(origin) = origins.get(&inode) else { return };

        // Only a regular file has contents. Reading a directory is an `Observation::Listing`.
        if matches!(kind, Observation::Contents) && self.inodes[inode.0].file().is_err() {
            return;
        }

        seen.insert((origin.path.clone(), kind as u8));
        if origin.shows_time {
            seen.insert((origin.path.clone(), Observation::Modified as u8));
        }
    }

    /// Returns the observations so far, with those that taking the disks' images would make.
    pub(crate) fn host_reads(&mut self) -> Vec<(PathBuf, u8)> {
        if self.reads.is_none() {
            return Vec::new();
        }

        // Collecting a disk's changes can read further host files, on which the cached image then
        // depends. These calls are made only for the observations that they record.
        self.shared_changes();
        for index in 0..self.containers.all.len() {
            self.changes(self.containers.all[index].root);
        }

        self.reads.iter().flat_map(|reads| &reads.seen).cloned().collect()
    }
}
