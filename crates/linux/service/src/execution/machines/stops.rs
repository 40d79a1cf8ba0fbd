//! Decides how a fault stops a service, and what it means if a service ends by itself.
//!
//! A *planned stop* is like `docker stop`: the service gets a signal, and a grace period in which
//! to exit. A *kill* gives no warning. Both happen in production, and they expose different bugs.
//!
//! A *one-off task*, such as a migration, is meant to exit with status 0. A worker that gives up
//! after losing its connection can look the same. Only a run without faults tells them apart, so
//! this file records the exit, and `evidence::recovery` judges it.
//!
//! A *case* is a run's generated input. Those of the *sweep* try a fault at each step of a request
//! in turn. An *eager* case starts services without waiting until their dependencies are ready,
//! unless Docker would wait too.

use crate::evidence::Fact;
use crate::evidence::recovery::FinishedTask;
use crate::execution::state::State;
use crate::lifecycle::STOP_GRACE;
use crate::scenario::sweep;
use checkers::Anomaly;
use kernel::control;
use node::{NodeId, mix};
use std::time::Duration;
use world::{EventKind, Faults, Origin};

/// If a service gets both kinds of stops, one in this many is planned.
const PLANNED_ONE_IN: u64 = 3;

impl State {
    /// Returns the grace period that a machine gets when a fault stops it, or `None` for a kill.
    pub(in crate::execution) fn grace(&self, node: NodeId, cause: Origin) -> Option<Duration> {
        let machine = &self.machines[node.index()];
        let mixes_stops = machine.life.as_ref().is_some_and(|life| life.rules.mixes_stops);

        // A script's explicit `stop` or `kill` comes first. Otherwise, a Compose service gets both
        // kinds, unless the test sets its `stop_grace`.
        match machine.is_stop_planned {
            Some(true) => machine.grace.or(Some(STOP_GRACE)),
            Some(false) => None,
            None if mixes_stops && self.chooses_kill(cause) => None,
            None => machine.grace,
        }
    }

    /// Returns whether a fault kills a service that gets both kinds of stops.
    fn chooses_kill(&self, cause: Origin) -> bool {
        let Some(case) = &self.case else { return false };
        let Origin::Fault(id) = cause else { return false };

        // The sweep aims at one step of a request, and a grace period would let the request finish.
        // Other cases choose by the fault's id, so that removing one fault changes no other.
        sweep::has(case) || !mix(case.seed.0, id.into()).is_multiple_of(PLANNED_ONE_IN)
    }

    /// Records that a service has exited with status 0, and keeps it down. If a fault came first,
    /// `failure` is kept, to be reported unless the service also ends in a run without faults.
    pub(in crate::execution) fn finish(&mut self, node: NodeId, failure: Anomaly) {
        let name = self.name(node);
        let group_name = self.names[node.index()].0.clone();
        self.note(EventKind::Mark, node, None, &(), || "exits with status 0".to_owned());

        // Without its code, the machine never starts again.
        self.set_down(node);
        self.machines[node.index()].code = None;
        control::crash(self.machines[node.index()].id);

        // Faults would be wasted on a task that is over before the workload begins.
        if self.is_starting {
            for group in self.groups.iter_mut().filter(|group| group.name == group_name) {
                group.limit(Faults::NONE);
            }
        }

        // An eager start counts as a fault: the service may have quit because its database was not
        // ready yet.
        let effective_faults = self.service.injected.and(self.faults.plan.effects());
        let has_faults = !effective_faults.is_empty() || self.settings().eager;

        let task = FinishedTask { group: group_name, failure: has_faults.then_some(failure) };
        self.recovery.observed.finished.push(task);
        self.collector.add(Fact::Note(format!("{name} exits with 0, as a one-off task does")));
        self.notify();
    }
}
