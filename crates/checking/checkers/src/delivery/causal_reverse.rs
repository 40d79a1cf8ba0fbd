//! Jepsen's `causal-reverse`: a read that sees a write must see all writes that completed before
//! that write began.

use super::anomaly;
use super::{SetOp, SetRet};
use crate::verdict::refusal;
use crate::{Cite, Verdict, by_call};
use history::{History, Operation, Outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// Checks the reads of a grow-only set, in O(n log n) time.
///
/// A read that contains an element must also contain every element whose addition completed before
/// that element's addition began. This is weaker than what [`Set`](super::Set) requires of the last
/// read, but it can fail where each read alone is merely stale. Returns `Unknown` if no read saw an
/// added element.
pub fn causal_reverse<V: Ord + Debug>(history: &History<SetOp<V>, SetRet<V>>) -> Verdict {
    causal_reverse_citing(history, &by_call)
}

/// Like [`causal_reverse()`], but names operations with `cite`.
pub fn causal_reverse_citing<V: Ord + Debug>(
    history: &History<SetOp<V>, SetRet<V>>,
    cite: Cite<'_>,
) -> Verdict {
    if let Some(refusal) = refusal("delivery", history) {
        return refusal;
    }
    let operations = history.operations();
    // For each element, its first invocation and its first acknowledgement.
    let mut begun: BTreeMap<&V, &Operation<'_, _, _>> = BTreeMap::new();
    let mut acknowledged = Vec::new();
    for operation in &operations {
        let SetOp::Add(element) = operation.op else { continue };
        begun.entry(element).or_insert(operation);
        if let Outcome::Ok(_) = operation.outcome {
            acknowledged.push((element, operation));
        }
    }
    acknowledged.sort_by_key(|(_, add)| add.completed);
    let mut distinct = BTreeSet::new();
    acknowledged.retain(|(element, _)| distinct.insert(*element));
    let mut saw = false;
    for read in &operations {
        let Outcome::Ok(SetRet::Elements(elements)) = &read.outcome else { continue };
        let elements: BTreeSet<&V> = elements.iter().collect();
        let seen = elements.iter().filter_map(|element| begun.get_key_value(element));
        let Some((late, last)) = seen.max_by_key(|(_, add)| add.invoked) else { continue };
        saw = true;
        let mut earlier = acknowledged.iter().take_while(|(_, add)| add.completed < last.invoked);
        if let Some((early, first)) = earlier.find(|(element, _)| !elements.contains(element)) {
            let [first, last, read] =
                [first, last, read].map(|operation| cite(operation.actor, operation.call));
            let message = format!(
                "{early:?} was added by {first} before {last} began to add {late:?}, and the read \
                 by {read} has only the latter"
            );
            return Verdict::Violated(*anomaly("causal reverse", message));
        }
    }
    if saw { Verdict::Holds } else { Verdict::Unknown("delivery: no read saw an addition".into()) }
}
