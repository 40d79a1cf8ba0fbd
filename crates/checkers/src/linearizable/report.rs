//! The options and the report of a linearizability check.

use super::judge::Judged;
use super::part::{OPEN, Part};
use crate::linearizable::explain::Explanation;
use crate::{Model, Verdict};
use serde::{Deserialize, Serialize};

/// The limits at which a check gives up and returns `Unknown`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Budget {
    /// The most model steps. The default is [`STEPS`](crate::STEPS), which says how they are
    /// counted.
    pub steps: Option<u64>,
    /// The most bytes per thread, not counting the history. States are measured with `size_of`. A
    /// method that needs more is skipped or stopped.
    pub memory: usize,
}

impl Default for Budget {
    fn default() -> Self {
        Self { steps: None, memory: 256 << 20 }
    }
}

/// The consistency model to check.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    /// It keeps real time: what completed before another began is before it.
    #[default]
    Linearizable,
    /// The order respects each process's own order, but not real time. All objects are checked
    /// together, because a history can be sequentially consistent on each object but not as a
    /// whole. There are no [`orders`](Report::orders) and no [`explanation`](Report::explanation).
    Sequential,
}

/// Options for [`check`](crate::check).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Options {
    /// Limits on steps and memory.
    pub budget: Budget,
    /// The consistency model to check.
    pub consistency: Consistency,
    /// How many threads judge objects, each one after the other; 0 is as good as 1. The report
    /// does not depend on it.
    pub threads: usize,
    /// Whether a history that holds comes with its [`orders`](Report::orders).
    pub orders: bool,
    /// Whether one that does not comes with an [`explanation`](Report::explanation).
    pub explain: bool,
    /// The one method to use, for comparisons; without it the cheapest that can judge.
    pub method: Option<Method>,
}

/// How an object's operations were judged.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    /// The model's own procedure, [`Model::decide`].
    Decision,
    /// Just-in-time linearization: tracks all possible states while it reads the history.
    JustInTime,
    /// Depth-first search for an order.
    DepthFirst,
}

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
