//! Decides when a node with `Machine::restart_on_exit` has recovered.
//!
//! A system has a recovery phase for that. A Rust test has only `Trial::heal`, which therefore
//! waits until each such node is *stable*: its process has clearly outlived those that exited. A
//! node that never gets there is in a crash loop, which `exits` reports.

use super::readiness::ready_timeout;
use crate::execution::state::{SharedRun, State};
use node::NodeId;
use world::parts::nanos;

/// The time between two looks at a node that waits for its restart, in nanoseconds.
const POLL_INTERVAL: u64 = 100_000_000;

impl SharedRun {
    pub(crate) fn restart_on_exit(&self, node: NodeId) {
        self.state().driven.supervised.insert(node, None);
    }

    /// Waits until all nodes that have exited are stable.
    pub(in crate::execution) async fn await_stable(&self) {
        loop {
            let stable_at = self.state().stable_at();
            if stable_at <= kernel::now() {
                return;
            }
            self.recover_until(stable_at).await;
        }
    }
}

impl State {
    /// Returns whether a Rust test has called `restart_on_exit` for a node.
    pub(super) fn restarts_on_exit(&self, node: NodeId) -> bool {
        !self.options.client_kind.is_system() && self.driven.supervised.contains_key(&node)
    }

    /// Sets how long the successors of a process that has just exited must run to be stable.
    ///
    /// A `main` that gives up on its database after five seconds looks healthy for that long. So
    /// the next process must last twice as long, up to the limit of a wait for readiness.
    pub(super) fn raise_stable_time(&mut self, node: NodeId) {
        let machine = &mut self.machines[node.index()];
        let lifetime = kernel::now() - machine.started_at;
        let needed = (2 * lifetime)
            .max(nanos(self.options.time_to_start()))
            .min(nanos(ready_timeout(&self.options)));

        machine.stable_time = machine.stable_time.max(Some(needed));
    }

    /// Returns the earliest time at which all nodes that have exited can be stable.
    fn stable_at(&self) -> u64 {
        // A concurrent script may have begun another outage, in which exits prove nothing.
        if self.has_faults() {
            return 0;
        }

        let times = (0..).map(NodeId).zip(&self.machines).filter_map(|(node, machine)| {
            let stable_time = machine.stable_time.filter(|_| !self.is_gone(node))?;
            let stable_at = machine.started_at + stable_time;
            Some(if machine.up { stable_at } else { kernel::now() + POLL_INTERVAL })
        });
        times.max().unwrap_or(0)
    }
}
