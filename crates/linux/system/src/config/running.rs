//! The few facts about a system that change while it runs.
//!
//! A process has only one run, or several forked runs with the same values of `[vary]`, so one copy
//! of this state is enough. The values are atomics, because the thread that prints the progress
//! reads them from outside the simulation, and must not share a lock with it.

use super::file::File;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU16, AtomicUsize};

/// The state of this process's run.
pub(crate) struct Running {
    /// For each group, how many of its machines have been ready.
    ready: BTreeMap<String, AtomicU16>,
    /// For each variable of `[vary]`, the index of this run's value.
    chosen: BTreeMap<String, AtomicUsize>,
}

impl Running {
    /// Returns the initial state: no machine is ready, and each variable has its first value.
    pub(super) fn new(file: &File) -> Self {
        let groups = file.machines.keys().map(|name| name.get_ref().clone());
        let variables = file.vary.keys().map(|name| name.get_ref().clone());
        Self {
            ready: groups.map(|name| (name, AtomicU16::new(0))).collect(),
            chosen: variables.map(|name| (name, AtomicUsize::new(0))).collect(),
        }
    }

    /// Counts a machine of a group that is ready for the first time.
    pub(crate) fn add_ready(&self, group: &str) {
        self.ready[group].fetch_add(1, Relaxed);
    }

    pub(crate) fn ready_count(&self, group: &str) -> u16 {
        self.ready[group].load(Relaxed)
    }

    pub(super) fn choose(&self, variable: &str, index: usize) {
        self.chosen[variable].store(index, Relaxed);
    }

    pub(super) fn chosen(&self, variable: &str) -> usize {
        self.chosen[variable].load(Relaxed)
    }
}
