//! A node's log on a simulated disk, which can lose unsynced records, tear a write or fail a sync.

use crate::fault::SyncFailure;
use node::Rng;
use std::time::Duration;

/// How long a node stays down after a write fails on a full disk.
pub const DOWN_WHEN_FULL: Duration = Duration::from_millis(50);

/// How long a starting node waits before it retries a failed read.
pub const READ_AGAIN: Duration = Duration::from_millis(10);

/// Predicts how many of `unsynced` records a power loss with this RNG discards, or a torn write if
/// `is_torn` is set. Returns `None` if a pending snapshot replaces the log instead.
pub fn records_lost(
    rng: &mut Rng,
    unsynced: usize,
    has_snapshot: bool,
    is_torn: bool,
) -> Option<usize> {
    let (log, snapshot) = (vec![(); unsynced], has_snapshot.then(Vec::new));
    let mut disk = Disk { log, snapshot, ..Disk::new() };
    let lost = if is_torn { disk.tear(rng) } else { disk.lose_power(rng) };
    (disk.rewrites == 0).then_some(lost.len())
}

/// A log with a synced prefix, and a suffix that a power loss may discard.
pub(crate) struct Disk<R> {
    log: Vec<R>,
    synced: usize,
    /// A snapshot that has been written but has not replaced the log yet.
    snapshot: Option<Vec<R>>,
    /// The number of snapshots that have replaced the log.
    pub(crate) rewrites: u32,
}

impl<R> Disk<R> {
    pub(crate) fn new() -> Self {
        Self { log: Vec::new(), synced: 0, snapshot: None, rewrites: 0 }
    }

    /// Returns the synced records.
    pub(crate) fn durable(&self) -> &[R] {
        &self.log[..self.synced]
    }

    pub(crate) fn written(&self) -> &[R] {
        &self.log
    }

    pub(crate) fn write(&mut self, record: R) {
        self.log.push(record);
    }

    pub(crate) fn replace(&mut self, records: Vec<R>) {
        self.snapshot = Some(records);
    }

    pub(crate) fn sync(&mut self) {
        if let Some(records) = self.snapshot.take() {
            self.log = records;
            self.rewrites += 1;
        }
        self.synced = self.log.len();
    }

    /// Simulates a process crash. Written records are kept. If a snapshot is pending, `rng`
    /// decides whether it replaces the log.
    pub(crate) fn crash(&mut self, rng: &mut Rng) {
        if let Some(records) = self.snapshot.take()
            && rng.below(2) == 0
        {
            self.log = records;
            self.rewrites += 1;
            self.synced = self.log.len();
        }
    }

    /// Simulates a power loss. Removes and returns a suffix of the unsynced records.
    pub(crate) fn lose_power(&mut self, rng: &mut Rng) -> Vec<R> {
        self.crash(rng);
        let unsynced = self.log.len() - self.synced;
        let lost = rng.below(unsynced as u64 + 1) as usize;
        // Favor losing everything: it is the most common outcome, and finds the most bugs.
        let lost = if rng.below(2) == 0 { unsynced } else { lost };
        self.log.split_off(self.log.len() - lost)
    }

    /// Simulates a power loss during a write. One unsynced record is torn, so its checksum fails
    /// and recovery stops reading there. Removes and returns that record and all later ones.
    pub(crate) fn tear(&mut self, rng: &mut Rng) -> Vec<R> {
        self.crash(rng);
        let unsynced = (self.log.len() - self.synced) as u64;
        let kept = self.synced + rng.below(unsynced) as usize;
        self.log.split_off(kept)
    }

    /// Simulates a failed sync, and returns the lost records.
    pub(crate) fn fail(&mut self, leaves: SyncFailure) -> Vec<R> {
        match leaves {
            SyncFailure::Lost => {
                self.snapshot = None;
                self.log.split_off(self.synced)
            }
            // The next boot rewrites the records that it reads, so none of them vanishes.
            SyncFailure::Kept | SyncFailure::Vanishing => {
                self.sync();
                Vec::new()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(synced: &[u8], unsynced: &[u8]) -> Disk<u8> {
        let mut disk = Disk::new();
        synced.iter().for_each(|r| disk.write(*r));
        disk.sync();
        unsynced.iter().for_each(|r| disk.write(*r));
        disk
    }

    #[test]
    fn a_crash_keeps_what_was_written_and_a_power_loss_only_a_prefix_beyond_the_sync() {
        let mut lost = [false; 3];
        for key in 0..100 {
            let mut disk = log(&[1, 2], &[3, 4]);
            disk.crash(&mut Rng::new(key));
            assert_eq!(disk.written(), [1, 2, 3, 4]);
            let lost_records = disk.lose_power(&mut Rng::new(key));
            assert_eq!([disk.written(), &lost_records].concat(), [1, 2, 3, 4]);
            assert!(disk.written().len() >= 2);
            lost[4 - disk.written().len()] = true;
        }
        assert_eq!(lost, [true; 3]);
    }

    #[test]
    fn a_torn_write_never_leaves_the_whole_suffix() {
        for key in 0..50 {
            let mut disk = log(&[1], &[2, 3]);
            let lost_records = disk.tear(&mut Rng::new(key));
            assert!(!lost_records.is_empty());
            assert_eq!([disk.written(), &lost_records].concat(), [1, 2, 3]);
            let mut disk = log(&[1], &[]);
            assert!(disk.tear(&mut Rng::new(key)).is_empty());
            assert_eq!(disk.written(), [1]);
        }
    }

    #[test]
    fn a_snapshot_is_wholly_there_or_not_at_all() {
        let mut seen = [false; 2];
        for key in 0..50 {
            let mut disk = log(&[1, 2], &[3]);
            disk.replace(vec![9]);
            assert_eq!(disk.durable(), [1, 2]);
            disk.lose_power(&mut Rng::new(key));
            let new = disk.written() == [9];
            assert!(new || [1, 2, 3].starts_with(disk.written()));
            seen[usize::from(new)] = true;
        }
        assert_eq!(seen, [true; 2]);
    }

    #[test]
    fn a_failed_sync_leaves_what_its_kind_says() {
        let mut disk = log(&[1], &[2]);
        assert_eq!(disk.fail(SyncFailure::Lost), [2]);
        assert_eq!(disk.written(), [1]);
        let mut disk = log(&[1], &[2]);
        assert!(disk.fail(SyncFailure::Kept).is_empty());
        assert_eq!(disk.durable(), [1, 2]);
    }
}
