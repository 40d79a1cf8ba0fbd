//! Work that a scenario expects to end soon. The heap engine measures how long it lasts.

use rustc_hash::FxHasher;
use std::hash::{Hash, Hasher};

/// An item of work that should end soon, such as a transaction in doubt or an orphaned lock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Pending {
    /// The metric that records its duration, such as `in_doubt`.
    pub metric: &'static str,
    /// A hash that distinguishes it from other items of the metric.
    id: u64,
}

impl Pending {
    /// Creates a pending item of this metric, identified by `what`.
    pub fn new(metric: &'static str, what: impl Hash) -> Self {
        let mut id = FxHasher::default();
        what.hash(&mut id);
        Self { metric, id: id.finish() }
    }
}
