//! Jepsen's `monotonic`: each transaction adds a value greater than all there are, with the time
//! that the database gives it.

use super::anomaly;
use crate::{Cite, Verdict, by_call};
use history::{History, Outcome};
use std::collections::BTreeMap;
use std::fmt::Debug;

/// What clients ask.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum MonotonicOp {
    /// Add a value greater than all there are.
    Add,
    /// What is there?
    Read,
}

/// What is answered, where `T` is a time.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum MonotonicRet<V, T> {
    /// To an addition: the value that was added.
    Added(V),
    /// To a read: all values, in any order, each with its time.
    Rows(Vec<(V, T)>),
}

/// Judges the read that completed last, in O(n log n): sorted by time, the values grow; none is
/// there twice, and none is missing that had been added before that read began. `Unknown` if no
/// read completed, or it has fewer than two values.
pub fn monotonic<V: Ord + Debug, T: Ord + Debug>(
    history: &History<MonotonicOp, MonotonicRet<V, T>>,
) -> Verdict {
    monotonic_citing(history, &by_call)
}

/// Like [`monotonic()`], with your own way to name operations.
pub fn monotonic_citing<V: Ord + Debug, T: Ord + Debug>(
    history: &History<MonotonicOp, MonotonicRet<V, T>>,
    cite: Cite<'_>,
) -> Verdict {
    let operations = history.operations();
    let reads = operations.iter().filter_map(|operation| match &operation.outcome {
        Outcome::Ok(MonotonicRet::Rows(rows)) => Some((operation, rows)),
        _ => None,
    });
    let Some((read, rows)) = reads.max_by_key(|(read, _)| read.completed) else {
        return Verdict::Unknown("delivery: no read completed".into());
    };
    let mut sorted: Vec<&(V, T)> = rows.iter().collect();
    // Rows with equal times have no order, so put them in the one that is right.
    sorted.sort_by_key(|(value, time)| (time, value));
    let mut values: BTreeMap<&V, &T> = BTreeMap::new();
    for (value, time) in sorted.iter().copied() {
        if let Some(first) = values.insert(value, time) {
            let message = format!("{value:?} was added twice, at {first:?} and at {time:?}");
            return Verdict::Violated(*anomaly("duplicate", message));
        }
    }
    for pair in sorted.windows(2) {
        let [(a, early), (b, late)] = [pair[0], pair[1]];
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
