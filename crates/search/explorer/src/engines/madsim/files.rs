//! A machine's files as bytes, and what a power loss or a failing disk does to them.

use node::Rng;
use std::collections::BTreeMap;
use std::io;
use world::SyncFailure;

/// The unit of damage in a torn write, in bytes.
const SECTOR: usize = 16;

#[derive(Clone, Default)]
pub(super) struct Inode {
    pub(super) bytes: Vec<u8>,
    /// The length of the synced prefix.
    synced: usize,
    /// The file's length when it became the node's log. The log's header records these bytes as
    /// synced.
    base: usize,
    /// The length that the log itself proves to be synced. Each record stores how many bytes were
    /// synced when it was appended, and this is the value in the last record.
    proven: usize,
    /// The offset from which data stays volatile, even after a successful sync.
    vanishing: Option<usize>,
}

impl Inode {
    fn safe(&self) -> usize {
        self.vanishing.map_or(self.synced, |from| from.min(self.synced))
    }

    /// Resets `proven` to `base`, because the last record may have been lost.
    fn forget_proof(&mut self) {
        self.proven = self.base;
    }
}

type Names = BTreeMap<String, u32>;

/// The files of a machine. They outlive every process.
#[derive(Default)]
pub(super) struct Files {
    inodes: BTreeMap<u32, Inode>,
    names: Names,
    /// Earlier states of the directory since its last sync, oldest first.
    older: Vec<Names>,
    created: u32,
    /// A planted bug.
    pub(super) bug: Option<DiskBug>,
}

/// A deliberate bug in the disk, for tests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DiskBug {
    /// Syncs succeed without syncing.
    Sync,
    /// Reads return wrong bytes.
    Read,
}

impl Files {
    pub(super) fn inode(&mut self, name: &str) -> io::Result<&mut Inode> {
        let inode = self.names.get(name).and_then(|inode| self.inodes.get_mut(inode));
        inode.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn change_names(&mut self, change: impl FnOnce(&mut Names)) {
        self.older.push(self.names.clone());
        change(&mut self.names);
    }

    pub(super) fn create(&mut self, name: &str) {
        self.created += 1;
        let inode = self.created;
        self.inodes.insert(inode, Inode::default());
        self.change_names(|names| {
            names.insert(name.to_owned(), inode);
        });
    }

    pub(super) fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let inode = self.inode(name)?;
        inode.proven = inode.synced;
        inode.bytes.extend_from_slice(bytes);
        Ok(())
    }

    /// Appends a partial record, and fails because the disk is full.
    pub(super) fn append_part(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.append(name, bytes)?;
        self.inode(name)?.forget_proof();
        Err(io::ErrorKind::StorageFull.into())
    }

    pub(super) fn sync(&mut self, name: &str) -> io::Result<()> {
        if self.bug == Some(DiskBug::Sync) {
            return Ok(());
        }
        let inode = self.inode(name)?;
        inode.synced = inode.bytes.len();
        Ok(())
    }

    /// Simulates a failed sync.
    pub(super) fn fail_sync(&mut self, name: &str, leaves: SyncFailure) -> io::Result<()> {
        let inode = self.inode(name)?;
        match leaves {
            SyncFailure::Lost => {
                inode.bytes.truncate(inode.synced);
                inode.forget_proof();
            }
            SyncFailure::Kept => inode.synced = inode.bytes.len(),
            SyncFailure::Vanishing => {
                inode.vanishing.get_or_insert(inode.synced);
                inode.synced = inode.bytes.len();
            }
        }
        Err(io::Error::other("the sync failed"))
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let inode = self.inode(from)?;
        (inode.base, inode.proven) = (inode.synced, inode.synced);
        let number = self.names[from];
        self.change_names(|names| {
            names.remove(from);
            names.insert(to.to_owned(), number);
        });
        Ok(())
    }

    pub(super) fn sync_names(&mut self) {
        self.older.clear();
        let names = &self.names;
        self.inodes.retain(|inode, _| names.values().any(|named| named == inode));
    }

    /// Simulates a power loss, which keeps any prefix of the unsynced data. If `torn`, that prefix
    /// may be garbled. Returns whether anything was lost or damaged.
    pub(super) fn lose_power(&mut self, torn: bool, rng: &mut Rng) -> bool {
        let mut harmed = false;
        let kept = rng.below(self.older.len() as u64 + 1) as usize;
        if kept < self.older.len() {
            self.names = self.older.swap_remove(kept);
            harmed = true;
        }
        self.sync_names();
        for inode in self.inodes.values_mut() {
            let safe = inode.safe();
            let unsynced = (inode.bytes.len() - safe) as u64;
            // Favor losing everything: it is the most common outcome, and finds the most bugs.
            let lost = rng.below(unsynced + 1);
            let lost = if !torn && rng.below(2) == 0 { unsynced } else { lost };
            harmed |= lost > 0;
            inode.bytes.truncate(inode.bytes.len() - lost as usize);
            if torn {
                for sector in inode.bytes[safe..].chunks_mut(SECTOR) {
                    match rng.below(3) {
                        0 => continue,
                        1 => sector.fill(0),
                        _ => sector.iter_mut().for_each(|byte| *byte = rng.bits() as u8),
                    }
                    harmed = true;
                }
            }
            (inode.synced, inode.vanishing) = (inode.bytes.len(), None);
            inode.forget_proof();
        }
        harmed
    }

    /// Flips one bit within the prefix that the log records as synced, and returns its position.
    pub(super) fn rot(&mut self, name: &str, rng: &mut Rng) -> Option<usize> {
        let inode = self.inode(name).ok()?;
        let bit = rng.below(inode.proven as u64 * 8) as usize;
        let byte = inode.bytes.get_mut(bit / 8)?;
        *byte ^= 1 << (bit % 8);
        Some(bit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use node_runtime::log::LOG;

    /// A log of these synced and unsynced bytes, as the shell would have written it.
    fn log(synced: &[u8], unsynced: &[u8]) -> Files {
        let mut files = Files::default();
        files.create("log.new");
        files.append("log.new", synced).expect("a file");
        files.sync("log.new").expect("a sync");
        files.rename("log.new", LOG).expect("a file");
        files.sync_names();
        files.append(LOG, unsynced).expect("a file");
        files
    }

    fn bytes(files: &mut Files) -> Vec<u8> {
        files.inode(LOG).expect("a log").bytes.clone()
    }

    #[test]
    fn a_power_loss_takes_any_of_what_was_not_synced_and_nothing_else() {
        let mut left = [false; 4];
        for key in 0..200 {
            let mut files = log(&[1, 2], &[3, 4, 5]);
            let harmed = files.lose_power(false, &mut Rng::new(key));
            let found = bytes(&mut files);
            assert!(found.len() >= 2 && [1, 2, 3, 4, 5].starts_with(&found), "{found:?}");
            assert_eq!(harmed, found.len() < 5);
            left[found.len() - 2] = true;
        }
        assert_eq!(left, [true; 4]);
    }

    #[test]
    fn a_torn_write_leaves_garbage_and_never_in_what_was_synced() {
        let mut garbled = 0;
        for key in 0..100 {
            let mut files = log(&[7; 40], &[8; 40]);
            files.lose_power(true, &mut Rng::new(key));
            let found = bytes(&mut files);
            assert_eq!(found[..40], [7; 40]);
            garbled += u32::from(found[40..].iter().any(|byte| *byte != 8));
        }
        assert!(garbled > 50, "{garbled}");
        assert!(!log(&[1], &[]).lose_power(true, &mut Rng::new(1)), "nothing to tear");
    }

    #[test]
    fn names_that_were_not_synced_may_be_as_before() {
        let mut old = 0;
        for key in 0..100 {
            let mut files = log(&[1], &[]);
            files.create("log.new");
            files.append("log.new", &[2]).expect("a file");
            files.sync("log.new").expect("a sync");
            files.rename("log.new", LOG).expect("a file");
            files.lose_power(false, &mut Rng::new(key));
            let found = bytes(&mut files);
            assert!(found == [1] || found == [2], "wholly old or wholly new: {found:?}");
            old += u32::from(found == [1]);
        }
        assert!((20..80).contains(&old), "{old}");
    }

    #[test]
    fn what_a_failed_sync_leaves_vanishes_only_where_its_kind_says_so() {
        for (leaves, now, later) in
            [(SyncFailure::Lost, 1, 1), (SyncFailure::Kept, 2, 2), (SyncFailure::Vanishing, 2, 1)]
        {
            let mut files = log(&[1], &[2]);
            files.fail_sync(LOG, leaves).expect_err("it fails");
            assert_eq!(bytes(&mut files).len(), now, "{leaves:?}");
            files.sync(LOG).expect("a second sync says that all is well");
            for key in 0..20 {
                files.lose_power(false, &mut Rng::new(key));
            }
            assert_eq!(bytes(&mut files).len(), later, "{leaves:?}");
        }
    }

    #[test]
    fn only_what_the_log_can_prove_rots() {
        for key in 0..50 {
            let mut files = log(&[0; 8], &[0; 8]);
            files.sync(LOG).expect("a sync");
            files.rot(LOG, &mut Rng::new(key)).expect("the log's first records");
            let found = bytes(&mut files);
            assert!(found[..8].iter().any(|byte| *byte != 0) && found[8..] == [0; 8]);
            // Only a later record proves that these bytes were synced, so losing it loses the
            // proof.
            let mut files = log(&[0; 8], &[0; 8]);
            files.sync(LOG).expect("a sync");
            files.append(LOG, &[0; 8]).expect("a file");
            assert_eq!(files.inode(LOG).expect("a log").proven, 16);
            files.lose_power(false, &mut Rng::new(key));
            assert_eq!(files.inode(LOG).expect("a log").proven, 8);
        }
    }
}
