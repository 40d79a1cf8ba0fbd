//! What the HTML page of a run shows of each node after a step.

use node::NodeId;
use std::ops::Range;

/// A node's state and log after a step that changed them.
#[doc(alias = "snapshot")]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Seen {
    /// The indices of the step's events in the trace.
    pub events: Range<usize>,
    /// The node.
    pub node: NodeId,
    /// The node's state, if it is running and the scenario implements
    /// [`Scenario::shown`](crate::Scenario::shown).
    pub state: Option<String>,
    /// Whether the node is running.
    pub is_up: bool,
    /// How many records at the start of the log are unchanged since the node's previous entry.
    pub kept: usize,
    /// The records that became durable in this step.
    pub added: Vec<String>,
}
