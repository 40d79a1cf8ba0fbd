//! Tracks the replacement of a cluster's member, and holds the test's `leave` and `join` closures.
//!
//! The *operator*, in `faults::operator`, removes the member and adds it again.

use crate::workload::{Change, ChangeKind};
use node::NodeId;
use std::collections::BTreeMap;

/// The steps of a replacement, in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(in crate::execution) enum Stage {
    /// Its fault has struck, and the operator checks the health of the others.
    Due,
    /// `leave` is being tried, so the member may already be out of the cluster.
    Leaving,
    /// It has left, and is stopped.
    Away,
    /// Its time away is over, and `join` is being tried.
    Joining,
    /// It has started on its initial disk.
    Joined,
}

/// The replacement of one member.
#[derive(Clone, Copy)]
pub(in crate::execution) struct Replacement {
    pub(in crate::execution) node: NodeId,
    /// The id of its fault.
    pub(in crate::execution) fault: u32,
    pub(in crate::execution) stage: Stage,
    /// When the member has left.
    pub(in crate::execution) left_at: Option<u64>,
    /// Whether the operator is done with it, at whatever stage.
    pub(in crate::execution) is_over: bool,
}

/// The changes of membership in a run.
///
/// A run has at most one replacement, so that two members are never away together.
#[derive(Default)]
pub(in crate::execution) struct Membership {
    replacement: Option<Replacement>,
    /// The closures of a Rust test, by the name of their group.
    pub(in crate::execution) changes: BTreeMap<(String, ChangeKind), Change>,
}

impl Membership {
    /// Orders the replacement of a node, for the fault with this id. Returns `false` instead if the
    /// run has had one.
    pub(in crate::execution) fn order(&mut self, node: NodeId, fault: u32) -> bool {
        let is_first = self.replacement.is_none();
        let stage = Stage::Due;
        self.replacement.get_or_insert(Replacement {
            node,
            fault,
            stage,
            left_at: None,
            is_over: false,
        });
        is_first
    }

    pub(in crate::execution) fn replacement(&self) -> Option<Replacement> {
        self.replacement
    }

    /// Returns the replacement, which must have been ordered.
    pub(in crate::execution) fn ordered(&mut self) -> &mut Replacement {
        self.replacement.as_mut().expect("a replacement has been ordered")
    }

    /// Returns how far a node's replacement has come, if it has one.
    pub(in crate::execution) fn stage(&self, node: NodeId) -> Option<Stage> {
        self.replacement.filter(|own| own.node == node).map(|own| own.stage)
    }

    /// Returns whether a node is leaving or has left its cluster, so that nothing is expected of
    /// it.
    pub(in crate::execution) fn is_absent(&self, node: NodeId) -> bool {
        self.stage(node) == Some(Stage::Leaving) || self.is_stopped(node)
    }

    /// Returns whether a node has left, and must not start.
    pub(in crate::execution) fn is_stopped(&self, node: NodeId) -> bool {
        matches!(self.stage(node), Some(Stage::Away | Stage::Joining))
    }

    /// Returns whether the operator is still at work.
    pub(in crate::execution) fn is_changing(&self) -> bool {
        self.replacement.is_some_and(|replacement| !replacement.is_over)
    }
}
