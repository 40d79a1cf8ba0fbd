//! The claims that a run's invariants remember.

use node::NodeId;
use std::collections::BTreeMap;

/// One call of `agree` or `never_decreases`.
#[derive(Clone)]
pub(in crate::execution) struct Claimed {
    pub(in crate::execution) node: NodeId,
    pub(in crate::execution) incarnation: u32,
    pub(in crate::execution) at: u64,
    /// Its value, as a report shows it.
    pub(in crate::execution) value: String,
    /// Its file and line, or nothing.
    pub(in crate::execution) source: String,
}

/// The two claims that have broken an invariant.
pub(in crate::execution) struct Conflict {
    /// The invariant's name, with the key if it has one.
    pub(in crate::execution) subject: String,
    pub(in crate::execution) claims: [Claimed; 2],
}

#[derive(Default)]
pub(in crate::execution) struct Invariants {
    /// The first claim of `agree`, by its name and its key.
    pub(in crate::execution) agreed: BTreeMap<(String, String), Claimed>,
    /// The highest value of `never_decreases` and its first claim, by the machine and the name.
    pub(in crate::execution) highest: BTreeMap<(NodeId, String), (Vec<u64>, Claimed)>,
    /// The run's first conflict.
    pub(in crate::execution) conflict: Option<Conflict>,
}
