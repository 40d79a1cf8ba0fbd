//! The view through which invariants and other checks inspect a cluster, on every engine.

use crate::model::clock::Clock;
use history::History;
use node::{Node, NodeId};

/// A read-only view of a cluster, during or after a run.
///
/// Every engine implements it, so a scenario's checks work on all of them.
pub trait ClusterView<N: Node> {
    /// Returns the nanoseconds since the start of the run, by the engine's clock.
    fn now(&self) -> u64;

    /// Returns the number of nodes, not counting clients.
    fn nodes(&self) -> usize;

    /// Iterates over the ids of all nodes.
    fn ids(&self) -> NodeIds {
        NodeIds(0..self.nodes() as u16)
    }

    /// Returns a node's state, or `None` if it is down. A paused node is not down.
    fn state(&self, id: NodeId) -> Option<&N>;

    /// Returns the records in a node's log that would survive a power loss.
    #[doc(alias = "synced")]
    fn durable(&self, id: NodeId) -> &[N::Record];

    /// Returns how many snapshots have replaced a node's log. While this stays the same, the
    /// durable log only grows, so a check can skip the records that it has already seen.
    fn rewrites(&self, id: NodeId) -> u32;

    /// Returns the node, if any, that changed its durable log in the last step by syncing or
    /// starting. If a crash or a failed sync makes records durable, the node is not reported until
    /// it restarts.
    fn changed(&self) -> Option<NodeId>;

    /// Returns a node's configuration.
    fn config(&self, id: NodeId) -> Option<&N::Config>;

    /// Returns a node's clocks, to convert between its time and the run's.
    fn clock(&self, id: NodeId) -> Option<&Clock>;

    /// Returns whether a node is permanently lost.
    fn is_retired(&self, id: NodeId) -> bool;

    /// Returns whether all faults have ended.
    fn is_healed(&self) -> bool;

    /// Returns the clients' history so far.
    fn history(&self) -> &History<N::Op, N::Ret>;
}

/// An iterator over the ids of a cluster's nodes.
#[derive(Clone, Debug)]
pub struct NodeIds(std::ops::Range<u16>);

impl Iterator for NodeIds {
    type Item = NodeId;

    #[inline]
    fn next(&mut self) -> Option<NodeId> {
        self.0.next().map(NodeId)
    }
}
