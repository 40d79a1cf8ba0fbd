//! Records the crash points of one machine's disk: its states after each change. A crash at each of
//! them can then be examined after the run.

use crate::fs::{Mark, Snapshot};
use crate::machine::Id;
use crate::state::Kernel;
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
    /// Whether the change was a sync.
    pub is_sync: bool,
    /// The disk afterwards.
    pub disk: Snapshot,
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
    latest: Option<(String, Mark, bool)>,
}

impl Watch {
    /// Notes a change that a machine has made to its own disk.
    pub(crate) fn note_change(
        &mut self,
        machine: Id,
        mark: Mark,
        is_sync: bool,
        label: impl FnOnce() -> String,
    ) {
        if self.machine == Some(machine) {
            self.latest = Some((label(), mark, is_sync));
        }
    }
}

impl Kernel {
    /// Adds a crash point if the watched disk has changed. Otherwise this does not allocate.
    pub(crate) fn add_crash_point(&mut self) {
        let Some((machine, (label, mark, is_sync))) =
            self.watch.machine.zip(self.watch.latest.take())
        else {
            return;
        };
        // Stores through maps can be written back at any time.
        self.collect_disk_stores(machine);
        self.watch.latest = None;
        let (at, change) = (self.now, mark.0);
        let point =
            self.fs.snapshot(machine).map(|disk| CrashPoint { at, label, change, is_sync, disk });
        self.watch.history.points.extend(point);
    }
}
