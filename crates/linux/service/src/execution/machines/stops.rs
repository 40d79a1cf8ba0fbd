//! Decides how a fault stops a service, and what it means if a service ends by itself.
//!
//! A *planned stop* is like `docker stop`: the service gets a signal, and a grace period in which
//! to exit. A *kill* gives no warning. Both happen in production, and they expose different bugs.
//!
//! A *one-off task*, such as a migration, is meant to exit with status 0. A worker that gives up
//! after losing its connection can look the same. Only a run without faults tells them apart, so
//! this file records the exit, and `evidence::recovery` judges it.
//!
//! The cases of the systematic search try a fault at each step of a request in turn. An *eager*
//! case starts services without waiting until their dependencies are ready, unless Docker would
//! wait too.

use crate::evidence::Fact;
use crate::evidence::recovery::FinishedTask;
use crate::execution::state::State;
use crate::execution::state::input::Input;
use crate::execution::state::machine::Machine;
use crate::lifecycle::STOP_GRACE;
use crate::scenario::sweep;
use checkers::Anomaly;
use kernel::control;
use node::{NodeId, mix};
use std::time::Duration;
use world::{EventKind, Faults, Origin};

/// If a service gets both kinds of stops, one in this many is planned.
const PLANNED_ONE_IN: u64 = 3;

/// Returns the grace period that a machine gets when a fault stops it, or `None` for a kill.
pub(in crate::execution) fn grace(
    machine: &Machine,
    input: &Input,
    cause: Origin,
) -> Option<Duration> {
    let mixes_stops = machine.life.as_ref().is_some_and(|life| life.rules.mixes_stops);

    // A script's explicit `stop` or `kill` comes first. Otherwise, a Compose service gets both
    // kinds, unless the test sets its `stop_grace`.
    match machine.is_stop_planned {
        Some(true) => machine.grace.or(Some(STOP_GRACE)),
        Some(false) => None,
        None if mixes_stops && chooses_kill(input, cause) => None,
        None => machine.grace,
    }
}

/// Returns whether a fault kills a service that gets both kinds of stops.
fn chooses_kill(input: &Input, cause: Origin) -> bool {
    let Some(case) = input.case() else { return false };
    let Origin::Fault(id) = cause else { return false };

    // The sweep always kills: it aims at one step of a request, and a grace period would let the
    // request finish. Other cases hash the fault's id, so that removing one fault does not change
    // how the others stop.
    sweep::has(case) || !mix(case.seed.0, id.into()).is_multiple_of(PLANNED_ONE_IN)
}

impl State {
    /// Records that a service has exited with status 0, and keeps it down. If a fault came first,
    /// `failure` is kept, to be reported unless the service also ends in a run without faults.
    pub(in crate::execution) fn finish(&mut self, node: NodeId, failure: Anomaly) {
        let name = self.topology.name(node);
        let group_name = self.topology.group_name(node).to_owned();
        self.note(EventKind::Mark, node, None, &(), || "exits with status 0".to_owned());

        // Without its code, the machine never starts again.
        self.set_down(node);
        self.topology[node].code = None;
        control::crash(self.topology[node].id);

        // Faults would be wasted on a task that is over before the workload begins.
        if self.startup.is_starting() {
            self.topology.update_group(node, |group| group.limit(Faults::NONE));
        }

        // An eager start counts as a fault: the service may have quit because its database was not
        // ready yet.
        let effective_faults = self.faults.kinds_so_far();
        let has_faults = !effective_faults.is_empty() || self.input.settings().eager;

        let task = FinishedTask { group: group_name, failure: has_faults.then_some(failure) };
        self.driven.recovery.observed.finished.push(task);
        self.findings.add(Fact::Note(format!("{name} exits with 0, as a one-off task does")));
        self.notify();
    }
}
