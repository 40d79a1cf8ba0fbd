//! Jepsen's `monotonic`: each transaction inserts a value greater than all existing ones, together
//! with a timestamp from the database.

use super::anomaly;
use crate::verdict::refusal;
use crate::{Cite, Verdict, by_call};
use history::{History, Outcome};
use std::collections::BTreeMap;
use std::fmt::Debug;

/// An operation of the `monotonic` workload.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum MonotonicOp {
    /// Inserts a value greater than all existing ones.
    Add,
    /// Reads all rows.
    Read,
}

/// The result of a `monotonic` operation, with values `V` and timestamps `T`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum MonotonicRet<V, T> {
    /// The value that an addition inserted.
    Added(V),
    /// The values and timestamps that a read returned, in any order.
    Rows(Vec<(V, T)>),
}

/// Checks the read that completed last, in O(n log n) time.
///
/// Its values must be distinct, increase with their timestamps, and include every value that was
/// added before the read began. Returns `Unknown` if no read completed, or if the last one has
/// fewer than two values.
pub fn monotonic<V: Ord + Debug, T: Ord + Debug>(
    history: &History<MonotonicOp, MonotonicRet<V, T>>,
) -> Verdict {
    monotonic_citing(history, &by_call)
}

/// Like [`monotonic()`], but names operations with `cite`.
pub fn monotonic_citing<V: Ord + Debug, T: Ord + Debug>(
    history: &History<MonotonicOp, MonotonicRet<V, T>>,
    cite: Cite<'_>,
) -> Verdict {
    if let Some(refusal) = refusal("delivery", history) {
        return refusal;
    }
    let operations = history.operations();
    let reads = operations.iter().filter_map(|operation| match &operation.outcome {
        Outcome::Ok(MonotonicRet::Rows(rows)) => Some((operation, rows)),
        _ => None,
    });
    let Some((read, rows)) = reads.max_by_key(|(read, _)| read.completed) else {
        return Verdict::Unknown("delivery: no read completed".into());
    };
    let mut sorted: Vec<&(V, T)> = rows.iter().collect();
    // Rows with equal timestamps are unordered, so break ties by value.
    sorted.sort_by_key(|(value, time)| (time, value));
    let mut values: BTreeMap<&V, &T> = BTreeMap::new();
    for (value, time) in sorted.iter().copied() {
        if let Some(first) = values.insert(value, time) {
            let message = format!("{value:?} was added twice, at {first:?} and at {time:?}");
            return Verdict::Violated(*anomaly("duplicate", message));
        }
    }
    for &[(a, early), (b, late)] in sorted.array_windows() {
        if a > b {
            let message = format!("{b:?} was added at {late:?}, after {a:?} at {early:?}");
            return Verdict::Violated(*anomaly("reordered", message));
        }
    }
    for add in operations.iter().filter(|add| add.completed < read.invoked) {
        let Outcome::Ok(MonotonicRet::Added(value)) = &add.outcome else { continue };
        if !values.contains_key(value) {
            let message = format!(
                "{value:?} was added by {}, and is not in the last read, by {}",
                cite(add.actor, add.call),
                cite(read.actor, read.call)
            );
            return Verdict::Violated(*anomaly("lost", message));
        }
    }
    match sorted.len() {
        0 | 1 => Verdict::Unknown("delivery: fewer than two values to compare".into()),
        _ => Verdict::Holds,
    }
}
