//! Waits until the machines have recovered from their faults, as `Trial::heal` does.
//!
//! The faults must have ended, each machine must have had its time to start, and no packet may be
//! left in the network.
//!
//! A node with `Machine::restart_on_exit` must also be *stable*: its current process has run well
//! beyond the uptime at which earlier ones exited. A node that never becomes stable is in a crash
//! loop, which `restarts` reports. A system checks this in its recovery phase instead.

use super::readiness::ready_timeout;
use crate::execution::state::faults::Adversary;
use crate::execution::state::machine::Machine;
use crate::execution::state::topology::Topology;
use crate::execution::state::{SharedRun, State};
use crate::protocol::Patience;
use crate::scenario::timing::{recovery_time, shortest_recovery_time};
use crate::test::{Recovery, Test};
use kernel::control;
use node::NodeId;
use std::time::Duration;
use world::parts::nanos;

/// The interval at which a node that awaits its restart is polled, in nanoseconds.
const POLL_INTERVAL: u64 = 100_000_000;

impl SharedRun {
    pub(crate) fn restart_on_exit(&self, node: NodeId) {
        self.state().topology[node].supervisor.get_or_insert_default().statuses = None;
    }

    pub(crate) async fn healed(&self) {
        let awaits_backoff = true;
        self.await_recovery(awaits_backoff).await;
    }

    /// Waits until the faults have ended and the machines have started. With `awaits_backoff`, also
    /// waits for the retries that long faults have delayed.
    pub(in crate::execution) async fn await_recovery(&self, awaits_backoff: bool) {
        self.end_scripted_faults();

        // The first run has no heal of its own.
        let is_first_run = self.state().input.is_first_run();
        if is_first_run && self.state().clients.script.is_some() {
            self.state().faults.note_heal();
        } else if is_first_run {
            self.heal_without_clients().await;
        }
        self.until(|state| is_calm(&state.faults, &state.topology)).await;

        let ready_at = {
            let mut state = self.state();
            let retried_at = if awaits_backoff { state.end_of_backoff() } else { None };
            let started_at = state.topology.machines().map(|machine| machine.ready_at).max();
            retried_at.map(nanos).max(started_at)
        };
        self.recover_until(ready_at.unwrap_or(0)).await;

        while let Some(at) = control::network_backlog() {
            self.recover_until(at.max(kernel::now() + 1)).await;
        }
        self.await_stable().await;
    }

    /// Sleeps until `at`. The wait does not count against the body's time limit.
    pub(in crate::execution) async fn recover_until(&self, at: u64) {
        let left = at.saturating_sub(kernel::now());
        if left > 0 {
            self.state().faults.recovered_at = at;
            tokio::time::sleep(Duration::from_nanos(left)).await;
        }
    }

    /// Waits until all nodes that have exited are stable.
    async fn await_stable(&self) {
        // A concurrent script may have begun another outage, in which exits prove nothing.
        while !self.state().has_faults() {
            let stable_at = stable_at(&self.state().topology);
            if stable_at <= kernel::now() {
                return;
            }
            self.recover_until(stable_at).await;
        }
    }
}

impl State {
    /// Returns the time by which the retries that the case's faults have delayed should have come.
    ///
    /// After many short outages, that wait would cost as much as the rest of the run, and only
    /// serves to excuse a failure. So a Rust test first waits less, and runs again if it fails.
    fn end_of_backoff(&mut self) -> Option<Duration> {
        let case = self.input.case_as_run(&self.faults.plan)?;
        let full = recovery_time(&case, &self.input.test);
        let may_rerun = self.input.test.policy().recovery == Recovery::FinalChecks;
        if !may_rerun || self.binding.patience() != Patience::None {
            return Some(case.heal_at + full);
        }

        let shortest = shortest_recovery_time(&case);
        self.binding.has_hurried |= shortest < full;
        Some(case.heal_at + shortest)
    }
}

/// Returns whether the faults and their aftermath are over, and the machines have started.
fn is_calm(faults: &Adversary, topology: &Topology) -> bool {
    let is_changing = faults.rollout.is_in_progress() || topology.membership.is_changing();
    // `await_stable` waits for the nodes that have exited.
    let is_started = |node| {
        topology[node].is_started()
            || topology[node].stable_time.is_some()
            || topology.is_gone(node)
    };
    faults.is_healed() && !is_changing && topology.nodes().all(is_started)
}

/// Sets how long the successors of a process that has just exited must run to be stable.
///
/// A `main` that gives up on its database after five seconds looks healthy for that long. So the
/// next process must last twice as long, up to the limit of a wait for readiness.
pub(super) fn raise_stable_time(machine: &mut Machine, test: &Test) {
    let needed =
        (2 * machine.uptime()).max(nanos(test.time_to_start())).min(nanos(ready_timeout(test)));
    machine.stable_time = machine.stable_time.max(Some(needed));
}

/// Returns the earliest time at which all nodes that have exited can be stable, or 0 if none has.
fn stable_at(topology: &Topology) -> u64 {
    let times = topology.nodes().filter_map(|node| {
        let machine = &topology[node];
        let stable_time = machine.stable_time?;
        if topology.is_gone(node) {
            return None;
        }
        Some(if machine.up {
            machine.started_at + stable_time
        } else {
            kernel::now() + POLL_INTERVAL
        })
    });
    times.max().unwrap_or(0)
}
