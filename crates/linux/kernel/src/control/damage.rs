//! The controls for a failing drive: stalled syncs and silent corruption of files.

use super::disks::with_disk;
use crate::host::with_kernel;
use crate::id::Id;
use crate::scheduler::Channel;
use node::Rng;

/// Blocks a machine's syncs until [`resume_syncs`] is called.
pub fn stall_syncs(machine: Id) {
    with_disk(machine, |disk| disk.stalls_syncs = true);
}

/// Lets a machine's syncs complete again. Returns whether any sync was blocked.
pub fn resume_syncs(machine: Id) -> bool {
    let has_stalled = with_disk(machine, |disk| {
        disk.stalls_syncs = false;
        std::mem::take(&mut disk.has_stalled)
    });
    with_kernel(|kernel| kernel.wake_all(Channel::StalledSync(machine)));
    has_stalled
}

/// Flips a bit in a file that a stopped machine has written, or cuts the file short. Only paths
/// that contain `filter` are chosen. Returns what has changed, or `None` if there is no such file.
pub fn rot(machine: Id, filter: &str, seed: u64) -> Option<String> {
    with_kernel(|kernel| kernel.rot(machine, filter, &mut Rng::new(seed)))
}
