//! The report of a linearizability check.

use super::explain::Explanation;
use super::judge::Judged;
use super::options::Method;
use super::part::{OPEN, Part};
use crate::{Model, Verdict};
use serde::{Deserialize, Serialize};

/// How one object was judged.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PartReport {
    /// The number in the history of the first operation on it.
    pub first: u32,
    /// How many operations it has that did not fail.
    pub operations: usize,
    /// How many of them have an unknown outcome.
    pub unknown: usize,
    /// What was tried, in this order; the last one gave the verdict.
    pub methods: Vec<Method>,
    /// How many steps of the model that took.
    pub steps: u64,
    /// How many configurations or dead ends were remembered at most.
    pub peak: usize,
}

/// The result of a check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Report {
    /// Whether there is an order.
    pub verdict: Verdict,
    /// How each object was judged, in the order of their keys. If one is violated, those are left
    /// out that were not judged before it was found.
    pub parts: Vec<PartReport>,
    /// For each object that holds, if wanted, an order that proves it: numbers of operations in
    /// the history. [`validate`](crate::validate) replays them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub orders: Vec<Vec<u32>>,
    /// Why no order exists, if an explanation was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
}

impl Default for Report {
    fn default() -> Self {
        let (parts, orders) = (Vec::new(), Vec::new());
        Self { verdict: Verdict::Holds, parts, orders, explanation: None }
    }
}

impl Report {
    pub(super) fn add<M: Model>(&mut self, part: &Part<'_, M>, judged: &Judged) {
        self.parts.push(PartReport {
            first: part.id(0),
            operations: part.len(),
            unknown: part.spans.iter().filter(|(_, span)| span.completed == OPEN).count(),
            methods: judged.methods.to_vec(),
            steps: judged.steps,
            peak: judged.peak,
        });
        if let Some(order) = &judged.order {
            self.orders.push(order.clone());
        }
    }
}
