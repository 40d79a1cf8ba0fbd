//! Read access to a [`World`]: its [`ClusterView`], and the results of its run.

use super::state::World;
use crate::cluster_view::ClusterView;
use crate::fault::{Fault, Faults};
use crate::model::clock::{Clock, MONOTONIC, WALL};
use crate::model::end::{End, Misuse};
use crate::model::environment::Uses;
use crate::model::network::Drawn;
use crate::trace::TraceEvent;
use history::History;
use node::{Node, NodeId};

impl<N: Node> ClusterView<N> for World<N> {
    fn now(&self) -> u64 {
        self.env.now
    }

    fn nodes(&self) -> usize {
        self.machines.len()
    }

    fn state(&self, id: NodeId) -> Option<&N> {
        self.machines.get(id.index())?.node.as_ref()
    }

    fn durable(&self, id: NodeId) -> &[N::Record] {
        self.machines.get(id.index()).map_or(&[], |machine| machine.disk.durable())
    }

    fn rewrites(&self, id: NodeId) -> u32 {
        self.machines.get(id.index()).map_or(0, |machine| machine.disk.rewrites)
    }

    fn changed(&self) -> Option<NodeId> {
        self.changed
    }

    fn config(&self, id: NodeId) -> Option<&N::Config> {
        self.configs.get(id.index())
    }

    fn clock(&self, id: NodeId) -> Option<&Clock> {
        self.machines.get(id.index()).map(|machine| &machine.host.clock)
    }

    fn is_retired(&self, id: NodeId) -> bool {
        self.machines.get(id.index()).is_some_and(|machine| machine.host.retired)
    }

    fn is_healed(&self) -> bool {
        self.env.healed
    }

    fn history(&self) -> &History<N::Op, N::Ret> {
        self.recorder.history()
    }
}

impl<N: Node> World<N> {
    /// Returns how the run ended.
    pub fn end(&self) -> End {
        self.end
    }

    /// Returns the invalid effect, if the run ended with [`End::Misuse`].
    pub fn misused(&self) -> Option<Misuse> {
        self.misuse
    }

    /// Returns the recorded events. Empty unless [`World::record`] was called.
    pub fn events(&self) -> &[TraceEvent] {
        self.env.trace.events.as_deref().unwrap_or_default()
    }

    /// Returns the message faults so far. Empty unless [`World::record`] was called.
    pub fn drawn(&self) -> &[Drawn] {
        self.env.drawn.as_deref().unwrap_or_default()
    }

    /// Returns the coverage marks that nodes reached, with how often each was reached.
    pub fn marks(&self) -> &[(&'static str, u32)] {
        &self.env.marks
    }

    /// Returns the kinds of faults that had an effect.
    pub fn effective(&self) -> Faults {
        self.env.plan.effects()
    }

    /// Returns the faults that the case lists but that were never injected.
    pub fn missed(&self) -> Vec<Fault> {
        self.env.plan.missed().cloned().collect()
    }

    /// Returns the resources that nodes used.
    pub fn uses(&self) -> Uses {
        self.env.uses
    }

    /// Returns the number of events processed.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Returns the number of messages that reached a machine.
    pub fn deliveries(&self) -> u64 {
        self.env.deliveries
    }

    /// After a panic in a handler, returns the node that was running it.
    pub fn running(&self) -> Option<NodeId> {
        self.running
    }

    /// Returns the digest of the run so far.
    pub fn digest(&self) -> u64 {
        self.env.trace.digest.value()
    }

    /// Returns the clock faults among [`World::effective`]. A clock fault is effective only if a
    /// node used the affected clock.
    pub fn clock_effects(&self) -> Faults {
        self.env.plan.effects().only(WALL.and(MONOTONIC))
    }
}
