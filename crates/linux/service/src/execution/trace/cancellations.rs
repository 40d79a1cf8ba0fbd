//! Adds two common causes of async bugs to a Rust test's printed trace: a message that arrives in
//! parts, and a future that is dropped before it completes.

use crate::execution::state::topology::Topology;
use crate::execution::state::trace::{RunEvent, Trace, Transfer};
use kernel::DroppedFuture;
use node::NodeId;
use std::collections::BTreeMap;
use world::{EventKind, TraceEvent};

/// Adds an event for each message of which a read returned only the first part.
pub(in crate::execution) fn add_partial_reads(
    trace: &Trace,
    topology: &Topology,
    events: &mut Vec<RunEvent>,
) {
    // The start offset of each send not yet reported, keyed by its stream and its end offset.
    let mut sends = BTreeMap::new();
    for Transfer { at, is_send, message, address, .. } in &trace.transfers {
        let read_to = message.bytes.end;
        if *is_send {
            sends.insert((message.stream, read_to), message.bytes.start);
            continue;
        }

        let send = sends.range((message.stream, read_to)..(message.stream, u64::MAX)).next();
        let Some((&(_, end), &start)) = send else { continue };
        if message.is_all_that_arrived && start < read_to && read_to < end {
            sends.remove(&(message.stream, end));
            let peer = topology.name(address.to);
            let text =
                format!("gets {} of {} bytes from {peer} at first", read_to - start, end - start);
            insert_mark(events, *at, address.from, text);
        }
    }
}

/// Adds an event for each unfinished future that a node has dropped.
pub(in crate::execution) fn add_dropped_futures(
    trace: &Trace,
    topology: &Topology,
    events: &mut Vec<RunEvent>,
) {
    for DroppedFuture { machine, at, awaits, dropper, .. } in &trace.dropped {
        let node = topology.column(*machine).filter(|node| topology.is_node(*node));
        let Some((node, chain)) = node.zip(awaits.first()) else { continue };

        // A trace cuts long lines, so the callers in between are left out.
        let mut text = match &chain[..] {
            [innermost, .., own] => format!("drops a future at {innermost}, from {own}"),
            only => format!("drops a future at {}", only.concat()),
        };
        if let Some(dropper) = dropper {
            text += &format!(" · {dropper}");
        }
        insert_mark(events, *at, node, text);
    }
}

/// Inserts a `Mark` event at the time `at`, attributed to the last call invoked by then.
pub(super) fn insert_mark(events: &mut Vec<RunEvent>, at: u64, node: NodeId, text: String) {
    let index = events.partition_point(|event| event.at <= at);
    let earlier = || events[..index].iter().rev();

    let mut event = TraceEvent::new(at, node, EventKind::Mark, text);
    event.incarnation = earlier().find(|own| own.node == node).map_or(0, |own| own.incarnation);
    event.origin =
        earlier().find(|call| call.what == EventKind::Invoke).and_then(|call| call.origin);
    events.insert(index, event.into());
}
