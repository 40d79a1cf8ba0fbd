//! Records the crash points of one machine's disk: its states after each change. A crash at each of
//! them can then be examined after the run.

use crate::disk::{Mark, Snapshot};
use crate::id::Id;
use world::parts::Syscall;

/// The moment after a system call that has changed a disk.
#[derive(Clone)]
pub struct CrashPoint {
    /// Nanoseconds since the simulation started.
    pub at: u64,
    /// A description of the change, such as `log · 9 bytes at 0`.
    pub label: String,
    /// The number of the change, for [`call_site`](crate::call_site).
    pub change: u64,
    /// The kind of change.
    pub kind: DiskChange,
    /// The disk afterwards.
    pub disk: Snapshot,
}

/// What a system call has done to a disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskChange {
    /// It has created a file or a directory.
    Create,
    /// It has removed, replaced or shortened a file, or punched a hole in it.
    Free,
    /// It has overwritten data that is neither in a file's header nor in its last page.
    Overwrite,
    /// It has synced.
    Sync,
    /// Any other change.
    Other,
}

/// What a machine has done to its disk.
#[derive(Clone, Default)]
pub struct DiskHistory {
    /// The crash points, in order.
    pub points: Vec<CrashPoint>,
    /// The calls at which a fault can be placed, in order.
    pub calls: Vec<Syscall>,
    /// The injected I/O error, if any. The tuple holds its description, its change number for
    /// [`call_site`](crate::call_site), and the number of crash points before it.
    pub error: Option<(String, u64, usize)>,
}

#[derive(Default)]
pub(crate) struct Watch {
    pub(crate) machine: Option<Id>,
    pub(crate) history: DiskHistory,
    /// The latest change that has no crash point yet.
    pub(crate) latest: Option<(String, Mark, DiskChange)>,
}

impl Watch {
    /// Notes a change that a machine has made to its own disk.
    pub(crate) fn note_change(
        &mut self,
        machine: Id,
        mark: Mark,
        kind: DiskChange,
        label: impl FnOnce() -> String,
    ) {
        if self.machine == Some(machine) {
            self.latest = Some((label(), mark, kind));
        }
    }
}
