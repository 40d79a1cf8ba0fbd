//! The controls of machines' disks: their files, their guarantees and their faults.

use crate::disk::{DiskFaults, Image, Loss, Snapshot, Unsynced};
use crate::fs::lookups::Lookup;
use crate::host::{settle, with_kernel};
use crate::id::Id;
use crate::watch::DiskHistory;
use std::path::PathBuf;
use world::Faults;
use world::parts::DiskModel;

/// Gives a machine an empty disk, and returns its mount point.
pub fn disk(machine: Id) -> PathBuf {
    with_kernel(|kernel| kernel.add_disk(machine))
}

/// Makes all changes to a machine's disk durable.
pub fn flush(machine: Id) {
    with_kernel(|kernel| kernel.flush_disk(machine));
}

/// Cuts a machine's power until its next process starts, and returns the fate of each unsynced
/// write. The machine's network peers are not notified.
pub fn lose_power(machine: Id, loss: &Loss) -> Vec<Unsynced> {
    settle(machine);
    with_kernel(|kernel| kernel.lose_power(machine, loss))
}

/// Takes the recorded file lookups: for each machine and file, the first lookup after each power
/// loss. They are recorded only with [`Config::backtraces`](crate::Config::backtraces).
pub fn lookups() -> Vec<Lookup> {
    with_kernel(|kernel| std::mem::take(&mut kernel.fs.lookups.list))
}

/// Runs `action` on the faults of a machine's disk. Without a disk, this returns the default.
pub(super) fn with_disk<T: Default>(machine: Id, action: impl FnOnce(&mut DiskFaults) -> T) -> T {
    with_kernel(|kernel| kernel.fs.faults(machine).map(action).unwrap_or_default())
}

/// Sets whether a machine's disk is full.
pub fn fill(machine: Id, full: bool) {
    with_disk(machine, |disk| disk.full = full);
}

/// Makes a machine's next sync fail. The data that the sync covers never reaches the disk.
pub fn fail_sync(machine: Id) {
    with_disk(machine, |disk| disk.fail_next_sync = true);
}

/// Sets whether the pages of a machine's failed syncs leave the cache at once, as they may when
/// memory is short. Reads then return what is on the disk.
pub fn evict_failed_pages(machine: Id, evicts: bool) {
    with_disk(machine, |disk| disk.evicts = evicts);
}

/// Stops a disk's ongoing injected I/O errors, and cancels a [`fail_sync`] that is still pending.
pub fn repair_disk(machine: Id) {
    with_disk(machine, |disk| {
        disk.fail_next_sync = false;
        disk.failing_calls = 0;
        disk.failing_writes = 0;
    });
}

/// Returns which of the faults [`fill`] and [`slow_sync`] have affected a machine's calls.
pub fn disk_effects(machine: Id) -> Faults {
    with_disk(machine, |disk| disk.effects)
}

/// Sets the guarantees of a machine's disk.
pub fn set_disk_model(machine: Id, model: DiskModel) {
    with_kernel(|kernel| kernel.fs.set_disk_model(machine, model));
}

/// Returns the files on a machine's disk, synced or not.
pub fn image(machine: Id) -> Image {
    with_kernel(|kernel| kernel.image(machine).unwrap_or_default())
}

/// Returns the paths of those volumes of a machine that [`image`] omits, each with a number that
/// changes whenever its files do.
pub fn omitted_volumes(machine: Id) -> Vec<(String, u64)> {
    with_kernel(|kernel| kernel.fs.omitted_volumes(machine))
}

/// Replaces the contents of a machine's disk with an image. All of it is durable.
pub fn restore(machine: Id, image: &Image) {
    with_kernel(|kernel| kernel.restore(machine, image));
}

/// Fills a machine's empty disk with an image, and starts to record the disk's history.
pub fn restore_and_watch(machine: Id, image: &Image) {
    with_kernel(|kernel| {
        kernel.restore(machine, image);
        kernel.watch.machine = Some(machine);
    });
}

/// Takes the history recorded since the last call for the disk given to `restore_and_watch`.
/// Returns that history and a snapshot of the disk as it is now, or `None` if no disk is watched.
pub fn disk_history() -> Option<(DiskHistory, Snapshot)> {
    with_kernel(|kernel| {
        let machine = kernel.watch.machine?;
        kernel.collect_disk_stores(machine);
        kernel.add_crash_point();
        Some((std::mem::take(&mut kernel.watch.history), kernel.fs.snapshot(machine)?))
    })
}

/// Returns whether `fail_sync` has made a machine's sync fail since this was last called.
pub fn has_failed(machine: Id) -> bool {
    with_disk(machine, |disk| std::mem::take(&mut disk.sync_failed))
}

/// Returns whether `fail_sync` has ever hit a machine's sync of contents, whose pages it drops.
pub fn has_dropped_pages(machine: Id) -> bool {
    with_disk(machine, |disk| disk.has_dropped_pages)
}

/// Returns whether a machine's current or last process was given an injected disk error.
pub fn was_refused(machine: Id) -> bool {
    with_disk(machine, |disk| disk.returned_error)
}

/// Sets the extra time that a machine's syncs take.
pub fn slow_sync(machine: Id, nanos: u64) {
    with_disk(machine, |disk| disk.sync_delay = nanos);
}
