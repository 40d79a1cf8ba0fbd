//! The view that checks get of a run between two steps.

use super::sim::{ShellNode, Sim};
use history::History;
use node::{Node, NodeId};
use std::cell::OnceCell;
use std::sync::{MutexGuard, PoisonError};
use world::{Clock, ClusterView};

/// A view of the run. Each node is locked on first access; its task never runs during a check.
pub(super) struct View<'a, N: Node> {
    sim: &'a Sim<N>,
    changed: Option<NodeId>,
    nodes: Vec<OnceCell<MutexGuard<'a, N>>>,
}

impl<'a, N: Node> View<'a, N> {
    pub(super) fn new(sim: &'a Sim<N>, changed: Option<NodeId>) -> Self {
        let nodes = sim.machines.iter().map(|_| OnceCell::new()).collect();
        Self { sim, changed, nodes }
    }

    fn machine(&self, id: NodeId) -> Option<&'a ShellNode<N>> {
        self.sim.machines.get(id.index())
    }
}

impl<N: Node> ClusterView<N> for View<'_, N> {
    fn now(&self) -> u64 {
        self.sim.env.now
    }

    fn nodes(&self) -> usize {
        self.sim.machines.len()
    }

    fn state(&self, id: NodeId) -> Option<&N> {
        let node = self.machine(id)?.node.as_ref()?;
        let lock = || node.lock().unwrap_or_else(PoisonError::into_inner);
        Some(&**self.nodes.get(id.index())?.get_or_init(lock))
    }

    fn durable(&self, id: NodeId) -> &[N::Record] {
        self.machine(id).map_or(&[], |machine| &machine.log[..machine.synced])
    }

    fn rewrites(&self, id: NodeId) -> u32 {
        self.machine(id).map_or(0, |machine| machine.rewrites)
    }

    fn changed(&self) -> Option<NodeId> {
        self.changed
    }

    fn config(&self, id: NodeId) -> Option<&N::Config> {
        self.sim.configs.get(id.index())
    }

    fn clock(&self, id: NodeId) -> Option<&Clock> {
        self.machine(id).map(|machine| &machine.host.clock)
    }

    fn is_retired(&self, id: NodeId) -> bool {
        self.machine(id).is_some_and(|machine| machine.host.retired)
    }

    fn is_healed(&self) -> bool {
        self.sim.env.healed
    }

    fn history(&self) -> &History<N::Op, N::Ret> {
        self.sim.recorder.history()
    }
}
