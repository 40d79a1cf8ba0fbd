//! Jepsen's `causal-reverse`: a read that sees a write must see all writes that completed before
//! that write began.

use super::anomaly;
use super::{SetOp, SetRet};
use crate::Verdict;
use history::{History, Operation, Outcome};
use std::collections::BTreeSet;
use std::fmt::Debug;

/// Judges reads of a set that only grows: one that has an element must have every other whose
/// addition had completed when that of the first began. That is less than [`Set`](super::Set) asks
/// of the last read, and can fail where each read alone is merely old. O(n) for each read.
/// `Unknown` if no read saw anything.
pub fn causal_reverse<V: Ord + Debug>(history: &History<SetOp<V>, SetRet<V>>) -> Verdict {
    let operations = history.operations();
    let additions: Vec<(&V, &Operation<'_, _, _>)> = operations
        .iter()
        .filter_map(|operation| match operation.op {
            SetOp::Add(element) => Some((element, operation)),
            SetOp::Read => None,
        })
        .collect();
    let mut saw = false;
    for read in &operations {
        let Outcome::Ok(SetRet::Elements(elements)) = &read.outcome else { continue };
        let elements: BTreeSet<&V> = elements.iter().collect();
        let (seen, unseen): (Vec<_>, Vec<_>) =
            additions.iter().partition(|(element, _)| elements.contains(element));
        let Some((late, last)) = seen.into_iter().max_by_key(|(_, add)| add.invoked) else {
            continue;
        };
        saw = true;
        let earlier = unseen
            .into_iter()
            .find(|(_, add)| matches!(add.outcome, Outcome::Ok(_)) && add.completed < last.invoked);
        if let Some((early, first)) = earlier {
            let message = format!(
                "{early:?} was added by {} (call {}) before {} (call {}) began to add {late:?}, \
                 and the read by {} (call {}) has only the latter",
                first.actor, first.call, last.actor, last.call, read.actor, read.call
            );
            return Verdict::Violated(*anomaly("causal reverse", message));
        }
    }
    if saw { Verdict::Holds } else { Verdict::Unknown("delivery: no read saw an addition".into()) }
}
