//! Which nodes are neighbors in the workload `broadcast`.

use serde::Deserialize;
use serde_json::Value;

/// The neighbors that the nodes of `broadcast` are told.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Topology {
    #[default]
    Grid,
    Line,
    Tree,
    Total,
}

impl Topology {
    pub(super) fn neighbors(self, nodes: &[String]) -> Value {
        let width = (nodes.len() - 1).isqrt() + 1;
        let are_linked = |low: usize, high: usize| match self {
            _ if low == high => false,
            Self::Grid => high == low + width || high == low + 1 && !high.is_multiple_of(width),
            Self::Line => high == low + 1,
            Self::Tree => (high - 1) / 2 == low,
            Self::Total => true,
        };
        let of = |a: usize| {
            let linked = (0..nodes.len()).filter(|b| are_linked(a.min(*b), a.max(*b)));
            (nodes[a].clone(), linked.map(|b| &*nodes[b]).collect::<Value>())
        };
        (0..nodes.len()).map(of).collect()
    }
}
