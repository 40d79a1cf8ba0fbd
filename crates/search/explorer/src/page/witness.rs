//! Converts the transactions and the dependency cycle of an isolation anomaly for the page.

use super::cut::Cut;
use checkers::Details;
use serde_json::{Value, json};
use world::{EventKind, Origin, TraceEvent};

/// Returns the index of the event that invokes each transaction, if a client ran it.
pub(super) fn invocations(details: &Details, events: &[TraceEvent]) -> Vec<Option<usize>> {
    // A node's own operation has the origin of the call that caused it, but comes later.
    let find = |call: &Option<u32>| {
        let invocation = (EventKind::Invoke, Some(Origin::Call((*call)?)));
        events.iter().position(|event| (event.what, event.origin) == invocation)
    };
    details.calls.iter().map(find).collect()
}

/// Returns the page's `Phenomena`, if the anomaly has a witness.
pub(super) fn to_json(
    details: &Details,
    invocations: &[Option<usize>],
    cut: &Cut,
) -> Option<Value> {
    let witness = details.witness.as_ref()?;
    let transactions = witness.transactions.iter().zip(invocations).map(|(named, event)| {
        let event = event.map_or(-1, |event| cut.place(event) as i64);
        json!({ "name": named.name, "by": named.by, "did": [named.did, event] })
    });
    Some(json!({
        "kind": "phenomena",
        "found": [{
            "name": witness.phenomenon.to_string(),
            "message": witness.message,
            "transactions": transactions.collect::<Vec<_>>(),
            "steps": witness.steps,
        }],
        "standing": [],
    }))
}

#[test]
fn a_transaction_links_to_its_clients_invocation() {
    use checkers::isolation::{ListOp, list_append};
    use history::{Actor, Event, History, What};
    use node::NodeId;

    // Each of the first two transactions misses the other's append. The third reads both.
    let read = |key: u8, list: &[u8]| ListOp::Read(key, Some(list.to_vec()));
    let transaction = |op: u32, actor, ops: Vec<_>| {
        let event = |what| Event { at: 0, op, actor, process: op as _, call: 7, what };
        [What::Invoke(ops.clone()), What::Ok(ops)].map(event)
    };
    let events = [
        transaction(0, Actor::Client(0), vec![read(0, &[]), ListOp::Append(1, 1)]),
        transaction(1, Actor::Role(0), vec![read(1, &[]), ListOp::Append(0, 2)]),
        transaction(2, Actor::Client(2), vec![read(0, &[2]), read(1, &[1])]),
    ]
    .concat();
    let verdict = list_append(&History { events }).check("serializable".parse().expect("a level"));
    let details = verdict.anomaly().and_then(Details::of).expect("a witness");

    let event = |(node, call, what)| TraceEvent {
        origin: Some(Origin::Call(call)),
        ..TraceEvent::new(0, NodeId(node), what, "")
    };
    let invoke = EventKind::Invoke;
    let events = [(1, 6, invoke), (1, 7, EventKind::Timer), (1, 7, invoke), (0, 7, invoke)];
    let found = invocations(details, &events.map(event));
    assert!(found == [Some(2), None] || found == [None, Some(2)], "{found:?}");

    let page = to_json(details, &found, &Cut::new(4, [], &[])).expect("a witness");
    assert_eq!(page["found"][0]["name"], "G2-item");
    assert_eq!(page["found"][0]["steps"][0]["dependency"], "rw");
}
