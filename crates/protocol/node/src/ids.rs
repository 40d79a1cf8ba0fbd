//! Identifiers of nodes, incarnations, requests and steps.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The ID of a machine in the cluster. Servers are numbered first, then client machines.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeId(pub u16);

impl NodeId {
    /// Returns the ID as an index.
    #[inline]
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// A node's incarnation number: 1 at first boot, incremented at every restart. The engine stores
/// it, and syncs it to disk before the node produces any output.
pub type Incarnation = u32;

/// The ID of a client's operation. Retries and duplicates share it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The client's machine, which receives the reply.
    pub client: NodeId,
    /// The operation's sequence number, which increases for each client.
    pub call: u32,
}

impl fmt::Debug for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.client, self.call)
    }
}

/// The ID of an operation that a node began itself with [`Cx::invoke`](crate::Cx::invoke).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct StepId {
    /// The incarnation that began the operation.
    pub incarnation: Incarnation,
    /// The operation's sequence number within that incarnation.
    pub nth: u32,
}
