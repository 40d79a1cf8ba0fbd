//! Narrows a long workload to the calls around its failure. Two binary searches do that in a few
//! runs, where removing chunks would take dozens of long ones.

use super::Shrinker;
use super::edit::drop_call;
use std::collections::BTreeSet;

/// Workloads with at most this many calls are left to the other passes.
const SHORT: usize = 32;

impl Shrinker<'_> {
    /// Removes the last and then the first calls of a long workload, if runs are costly.
    pub(super) fn narrow_calls(&mut self) {
        if self.best.calls.len() <= SHORT || !self.runner.has_costly_runs() {
            return;
        }
        self.edit(|case| case.calls.sort_by_key(|call| call.at));
        self.drop_last_calls();
        self.drop_first_calls();
    }

    /// Finds the shortest prefix of the calls that still fails.
    fn drop_last_calls(&mut self) {
        // The failure needs more than this many of the first calls.
        let mut too_few = 0;
        while too_few + 1 < self.best.calls.len() {
            let count = too_few.midpoint(self.best.calls.len());
            if !self.edit(|case| drop_call(case, count..case.calls.len())) {
                too_few = count;
            }
        }
    }

    /// Finds the shortest suffix that still fails, but keeps each client's first call.
    fn drop_first_calls(&mut self) {
        // The failure needs more than this many of the last calls.
        let mut too_few = 0;
        loop {
            // A client's first call may open the connection that its later calls use.
            let mut clients = BTreeSet::new();
            let mut later = Vec::new();
            for (index, call) in self.best.calls.iter().enumerate() {
                if !clients.insert(call.client) {
                    later.push(index);
                }
            }
            if too_few + 1 >= later.len() {
                return;
            }

            let count = too_few.midpoint(later.len());
            let early = later[..later.len() - count].iter().rev();
            if !self.edit(|case| early.for_each(|&index| drop_call(case, index..index + 1))) {
                too_few = count;
            }
        }
    }
}
