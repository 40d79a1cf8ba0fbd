//! The view of a cluster that invariants and checks get, on every engine.

use crate::model::clock::Clock;
use history::History;
use node::{Node, NodeId};

/// A cluster as invariants and checks see it, while it runs and when it has ended. The heap
/// engine's [`World`] is one; other engines show what they have in the same shape, so that one
/// scenario judges them all.
pub trait Scene<N: Node> {
    /// Nanoseconds since the start of the run, by the engine's own clock.
    fn now(&self) -> u64;

    /// How many nodes there are, clients apart.
    fn nodes(&self) -> usize;

    /// Every node's id.
    fn ids(&self) -> NodeIds {
        NodeIds(0..self.nodes() as u16)
    }

    /// The node's state, or `None` if it is down. A paused node is not down.
    fn state(&self, id: NodeId) -> Option<&N>;

    /// The records that no power loss can take.
    fn durable(&self, id: NodeId) -> &[N::Record];

    /// How many snapshots have replaced the node's log. While the number stays, its durable log
    /// only grows, and what has been looked at need not be looked at again.
    fn rewrites(&self, id: NodeId) -> u32;

    /// The node whose durable log the last step has changed by a sync or a start, if any. What a
    /// crash or a failed sync makes durable is named when the node starts again.
    fn changed(&self) -> Option<NodeId>;

    /// The node's configuration.
    fn config(&self, id: NodeId) -> Option<&N::Config>;

    /// The node's clocks, to map between its time and the run's.
    fn clock(&self, id: NodeId) -> Option<&Clock>;

    /// Whether a node is lost for good.
    fn is_retired(&self, id: NodeId) -> bool;

    /// Whether all faults have ended.
    fn is_healed(&self) -> bool;

    /// What clients saw so far.
    fn history(&self) -> &History<N::Op, N::Ret>;
}

/// The ids of a cluster's nodes, in order.
#[derive(Clone, Debug)]
pub struct NodeIds(std::ops::Range<u16>);

impl Iterator for NodeIds {
    type Item = NodeId;

    #[inline]
    fn next(&mut self) -> Option<NodeId> {
        self.0.next().map(NodeId)
    }
}
