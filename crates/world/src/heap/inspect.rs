//! Read access to a [`World`]: its [`Scene`], and the results of its run.

use super::state::World;
use crate::fault::{Fault, Faults};
use crate::model::clock::{Clock, MONOTONIC, WALL};
use crate::model::end::{End, Misuse};
use crate::model::environment::Uses;
use crate::model::network::Drawn;
use crate::scene::Scene;
use crate::trace::TraceEvent;
use history::History;
use node::{Node, NodeId};

impl<N: Node> Scene<N> for World<N> {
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
    /// How the run ended.
    pub fn end(&self) -> End {
        self.end
    }

    /// What the node did, if the run ended with [`End::Misuse`].
    pub fn misused(&self) -> Option<Misuse> {
        self.misuse
    }

    /// The recorded events; none unless [`World::record`] was called.
    pub fn events(&self) -> &[TraceEvent] {
        self.env.trace.events.as_deref().unwrap_or_default()
    }

    /// The fates drawn so far, as placed faults; none unless [`World::record`] was called.
    pub fn drawn(&self) -> &[Drawn] {
        self.env.drawn.as_deref().unwrap_or_default()
    }

    /// The marks that were reached, with their counts.
    pub fn marks(&self) -> &[(&'static str, u32)] {
        &self.env.marks
    }

    /// The kinds of faults that changed what happened.
    pub fn effective(&self) -> Faults {
        self.env.plan.effects()
    }

    /// The placed faults that found nothing to strike.
    pub fn missed(&self) -> Vec<Fault> {
        self.env.plan.missed().cloned().collect()
    }

    /// What nodes made use of.
    pub fn uses(&self) -> Uses {
        self.env.uses
    }

    /// Steps taken.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Messages that reached a machine.
    pub fn deliveries(&self) -> u64 {
        self.env.deliveries
    }

    /// The node in whose handler the run is, after a panic in it.
    pub fn running(&self) -> Option<NodeId> {
        self.running
    }

    /// The digest of everything so far.
    pub fn digest(&self) -> u64 {
        self.env.trace.digest.value()
    }

    /// The kinds of clock faults that changed what happened: a node read the clock that they made
    /// wrong. They are among the effective ones.
    pub fn clock_effects(&self) -> Faults {
        self.env.plan.effects().only(WALL.and(MONOTONIC))
    }
}
