//! Detects long forks from reads alone: two readers that saw two writes in different orders.

use super::txn::{RwHistory, RwOp};
use crate::verdict::refusal;
use crate::{Cite, Verdict, by_call};
use history::Outcome;
use std::collections::BTreeMap;
use std::fmt::Debug;

/// The keys that one transaction read, each with whether it had been written.
type Reading<'h, K> = BTreeMap<&'h K, bool>;

/// Checks for long forks among transactions on write-once registers.
///
/// Of two transactions that read the same keys, one must have seen every write that the other saw.
/// The writes may be absent from the history, as in Jepsen's long-fork test.
///
/// Returns `Unknown` if no two transactions read the same two keys, or if a key had two values.
pub fn long_fork<K: Ord + Debug, V: Ord + Debug>(history: &RwHistory<K, V>) -> Verdict {
    long_fork_citing(history, &by_call)
}

/// Like [`long_fork()`], but names operations with `cite`.
pub fn long_fork_citing<K: Ord + Debug, V: Ord + Debug>(
    history: &RwHistory<K, V>,
    cite: Cite<'_>,
) -> Verdict {
    if let Some(refusal) = refusal("long fork", history) {
        return refusal;
    }
    let mut values: BTreeMap<&K, &V> = BTreeMap::new();
    let mut groups: BTreeMap<Vec<&K>, Vec<(u32, Reading<'_, K>)>> = BTreeMap::new();
    let operations = history.operations();
    for operation in &operations {
        let Outcome::Ok(ret) = operation.outcome else { continue };
        let mut reading = Reading::new();
        for mop in ret {
            let (key, value) = match mop {
                RwOp::Read(key, value) => (key, value.as_ref()),
                RwOp::Write(key, value) => (key, Some(value)),
            };
            let known = value.map(|value| (value, *values.entry(key).or_insert(value)));
            if known.is_some_and(|(value, known)| value != known) {
                return Verdict::Unknown(format!(
                    "long fork: {key:?} had more than one value, expected one write per key"
                ));
            }
            if matches!(mop, RwOp::Read(..)) {
                reading.insert(key, value.is_some());
            }
        }
        if reading.len() > 1 {
            groups
                .entry(reading.keys().copied().collect())
                .or_default()
                .push((operation.id, reading));
        }
    }
    let mut compared = false;
    for readings in groups.values_mut() {
        // Without a fork, each reading in this order includes the previous one.
        readings.sort_by_key(|(id, reading)| (reading.values().filter(|seen| **seen).count(), *id));
        for [(a, first), (b, second)] in readings.array_windows() {
            compared = true;
            let missing = |x: &Reading<'_, K>, y: &Reading<'_, K>| {
                x.iter().find(|(key, seen)| **seen && !y[*key]).map(|(key, _)| format!("{key:?}"))
            };
            if let (Some(x), Some(y)) = (missing(first, second), missing(second, first)) {
                let [a, b] = [a, b].map(|id| &operations[*id as usize]);
                let [a, b] = [a, b].map(|reader| cite(reader.actor, reader.call));
                return Verdict::violated(
                    "isolation",
                    "long fork",
                    format!(
                        "{a} saw the write of {x} but not that of {y}, and {b} saw the write of \
                         {y} but not that of {x}"
                    ),
                );
            }
        }
    }
    if compared {
        return Verdict::Holds;
    }
    Verdict::Unknown("long fork: no two transactions read the same two keys".to_owned())
}
