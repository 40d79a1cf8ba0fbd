//! A node's identity. Logs and connections must match it before their data is used.

use node::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The scenario, cluster and ID of a node.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Identity {
    /// The scenario or service. Nodes of different scenarios use incompatible protocols.
    pub scenario: String,
    /// The cluster ID, which keeps apart two clusters of one scenario on the same machine.
    pub cluster: u64,
    /// The node's ID.
    pub node: NodeId,
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of cluster {:#x} of {}", self.node, self.cluster, self.scenario)
    }
}
