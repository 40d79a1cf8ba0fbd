//! Finds an order of transactions on registers whose written values are unique.
//!
//! Such a history is linearizable if it is strict-serializable, which the isolation checker shows
//! without copying a state of all registers at each step. Violations are left to the search.

use super::{OPEN, Span};
use crate::Decision;
use crate::isolation::{RwOp, rw_register};
use history::{Actor, Event, History, What};

/// Returns an order of transactions, which come in the order of invocation, if one is found in
/// linear time. Keys and values are numbered.
pub(crate) fn order(transactions: Vec<(Span, Vec<RwOp<u32, u32>>)>) -> Option<Decision> {
    let mut events = Vec::with_capacity(2 * transactions.len());
    for (Span { place, invoked, completed }, accesses) in transactions {
        let (op, actor) = (place, Actor::Client(0));
        let event = |at: u32, what| Event { at: at.into(), op, actor, process: op, call: op, what };
        if completed == OPEN {
            events.push(event(invoked, What::Invoke(accesses)));
        } else {
            events.push(event(invoked, What::Invoke(Vec::new())));
            events.push(event(completed, What::Ok(accesses)));
        }
    }
    events.sort_unstable_by_key(|event| event.at);
    rw_register(&History { events }).linearization().map(Decision::Order)
}
