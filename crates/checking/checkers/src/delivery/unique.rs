//! Jepsen's `unique-ids`: no identifier is issued twice.

use super::of_value;
use crate::verdict::refusal;
use crate::{Cite, Verdict, by_call};
use history::{History, Outcome};
use std::collections::BTreeMap;
use std::fmt::Debug;

/// Checks that every successful operation returned a distinct identifier, in O(n log n) time.
/// Returns `Unknown` if no operation completed.
pub fn unique_ids<Op, V: Ord + Debug>(history: &History<Op, V>) -> Verdict {
    unique_ids_citing(history, &by_call)
}

/// Like [`unique_ids()`], but names operations with `cite`.
pub fn unique_ids_citing<Op, V: Ord + Debug>(history: &History<Op, V>, cite: Cite<'_>) -> Verdict {
    if let Some(refusal) = refusal("delivery", history) {
        return refusal;
    }
    let mut given = BTreeMap::new();
    for operation in history.operations() {
        let Outcome::Ok(id) = operation.outcome else { continue };
        let (actor, call) = (operation.actor, operation.call);
        if let Some((first, earlier)) = given.insert(id, (actor, call)) {
            let message =
                format!("was given to {} and to {}", cite(first, earlier), cite(actor, call));
            return Verdict::Violated(*of_value("duplicate", id, message));
        }
    }
    if given.is_empty() {
        return Verdict::Unknown("delivery: no identifier was given".into());
    }
    Verdict::Holds
}
