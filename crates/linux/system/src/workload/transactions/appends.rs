//! Finds the committed appends that a final read lacks.
//!
//! Only isolation levels with real-time order forbid such a read. At any other level, the checker
//! can order the read before the append, so a database that forgets its commits would pass.

use crate::history::History;
use serde_json::Value;
use std::collections::BTreeMap;

/// An append of a transaction that has committed.
#[derive(Clone, Copy)]
pub(in crate::workload) struct Append {
    pub(in crate::workload) key: u64,
    pub(in crate::workload) value: u64,
    /// The call of its transaction.
    pub(in crate::workload) call: u32,
}

/// Returns the steps of one kind in a transaction's value, each as its key and its argument.
/// The history has a step as `["append", KEY, VALUE]` or `["r", KEY, LIST]`.
fn steps<'a>(value: &'a Value, kind: &'a str) -> impl Iterator<Item = (u64, &'a Value)> {
    let steps = value.as_array().into_iter().flatten().filter(move |step| step[0] == kind);
    steps.filter_map(|step| Some((step[1].as_u64()?, &step[2])))
}

/// Returns what the read at the end of a history lacks, of the lists that it has read.
pub(in crate::workload) fn lacking(history: &History) -> Vec<Append> {
    let Some((read, earlier)) = history.entries.split_last() else { return Vec::new() };
    let lists = BTreeMap::from_iter(steps(&read.fields["value"], "r"));
    let is_missing = |key: &u64, value: &Value| {
        lists.get(key).and_then(|list| list.as_array()).is_some_and(|list| !list.contains(value))
    };

    let mut lacking = Vec::new();
    for entry in earlier.iter().filter(|entry| entry.fields["type"] == "ok") {
        for (key, value) in steps(&entry.fields["value"], "append") {
            if is_missing(&key, value)
                && let Some(value) = value.as_u64()
            {
                lacking.push(Append { key, value, call: entry.call });
            }
        }
    }
    lacking
}
