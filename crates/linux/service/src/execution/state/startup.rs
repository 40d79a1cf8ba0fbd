//! Tracks the start of a run's machines, and the preparation of their disks.
//!
//! A *step* prepares a machine's disk before its code runs, such as by a setup command. Only the
//! first run performs the steps. It keeps an *image* of the disk after each, for all cases.

use super::input::Input;
use crate::scenario::starts;
use kernel::{Image, control};
use node::NodeId;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::UNIX_EPOCH;

/// The start of a run.
///
/// The start ends at most once, and never begins again. Each `end_wait` must follow a `begin_wait`.
pub(in crate::execution) struct Startup {
    is_starting: bool,
    /// The number of unfinished waits for a machine to get ready.
    readiness_waits: u32,
    pub(in crate::execution) setups: Setups,
}

impl Startup {
    pub(super) fn new(input: &Input) -> Self {
        let has_shared_start = input.case().and_then(starts::of).is_some();
        Self {
            is_starting: has_shared_start || input.test.awaits_startup(),
            readiness_waits: 0,
            setups: Setups::default(),
        }
    }

    /// Returns whether a system or a shared start is still starting, so that faults have to wait.
    pub(in crate::execution) fn is_starting(&self) -> bool {
        self.is_starting
    }

    /// Ends the start. Returns whether it was still going on.
    pub(in crate::execution) fn end(&mut self) -> bool {
        std::mem::take(&mut self.is_starting)
    }

    /// Returns whether a task waits for a machine to get ready.
    pub(in crate::execution) fn awaits_readiness(&self) -> bool {
        self.readiness_waits > 0
    }

    pub(in crate::execution) fn begin_wait(&mut self) {
        self.readiness_waits += 1;
    }

    pub(in crate::execution) fn end_wait(&mut self) {
        debug_assert!(self.awaits_readiness(), "a wait ends only once");
        self.readiness_waits -= 1;
    }
}

/// The steps that the first run has performed to prepare the disks.
///
/// Steps on several machines may overlap. Their total [time](Self::time) counts an overlap once.
#[derive(Default)]
pub(in crate::execution) struct Setups {
    /// The images, by the names of their steps.
    pub(in crate::execution) images: BTreeMap<String, Image>,
    /// See [`FirstRun`](crate::scenario::FirstRun).
    pub(in crate::execution) host_reads: Vec<(OsString, u8)>,
    pub(in crate::execution) date: Option<u64>,
    /// A description of each step that is running.
    pub(in crate::execution) running: BTreeMap<NodeId, String>,
    time: u64,
    /// When the latest step ended.
    until: u64,
    /// For each machine with a running step, the state of the volumes that disk images leave out.
    omitted: BTreeMap<kernel::Id, Vec<(String, u64)>>,
}

impl Setups {
    /// Returns the time during which a step ran, in nanoseconds. Cases do not spend it.
    pub(in crate::execution) fn time(&self) -> u64 {
        self.time
    }

    /// Adds the time of a step that ends now.
    pub(in crate::execution) fn add_time(&mut self, began: u64) {
        self.time += kernel::now() - began.max(self.until);
        self.until = kernel::now();
    }

    /// Makes later runs resume at the current date. It is rounded up, so that no prepared file or
    /// certificate is from their future.
    pub(in crate::execution) fn note_date(&mut self) {
        self.date = UNIX_EPOCH.elapsed().ok().map(|time| time.as_secs() + 1);
    }

    /// Remembers the volumes that a machine's next step must not change, because no image has them.
    pub(in crate::execution) fn watch_volumes(&mut self, machine: kernel::Id) {
        self.omitted.insert(machine, control::omitted_volumes(machine));
    }

    /// Stops watching those volumes, and returns the path of one that has changed.
    pub(in crate::execution) fn changed_volume(&mut self, machine: kernel::Id) -> Option<String> {
        let before = self.omitted.remove(&machine).unwrap_or_default();
        let mut after = control::omitted_volumes(machine).into_iter();
        after.find(|volume| !before.contains(volume)).map(|(path, _)| path)
    }
}
