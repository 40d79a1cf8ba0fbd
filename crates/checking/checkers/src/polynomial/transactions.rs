//! Decides transactions on registers whose written values are unique.
//!
//! Such a history is linearizable if it is strict-serializable, which the isolation checker decides
//! without copying a state of all registers at each step. The violations of a short history are
//! left to the search, which explains them by the states.

use super::{OPEN, Span, conflict};
use crate::Decision;
use crate::isolation::{RwOp, rw_register};
use history::{Actor, Event, History, What};

/// The most transactions of a short history.
const SHORT: usize = 256;

/// Decides transactions given in invocation order, if that takes linear time. Keys and values are
/// numbered.
pub(crate) fn decide(transactions: Vec<(Span, Vec<RwOp<u32, u32>>)>) -> Option<Decision> {
    let is_long = transactions.len() > SHORT;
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
    events.sort_by_key(|event| event.at);
    let history = History { events };
    let analysis = rw_register(&history);
    analysis.linearization().map(Decision::Order).or_else(|| {
        let witness = is_long.then(|| analysis.refutation())??;
        let reason = format!("the transactions have the anomaly `{}`", witness.phenomenon);
        Some(conflict(witness.transactions.iter().map(|named| named.op), reason))
    })
}
