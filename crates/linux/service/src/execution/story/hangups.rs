//! Finds the connections that have ended with a request unanswered, and the requests that were sent
//! again after that. Only stories use this.

use super::cancellations::insert_mark;
use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::{RunEvent, Trace, Transfer};
use crate::scenario::event::EventData;
use explorer::engine::Meaning;
use kernel::Closing;
use std::collections::{BTreeMap, BTreeSet};
use world::{EventKind, TraceEvent};

/// The time within which a fault ends a process and so closes its sockets, in nanoseconds.
const KILL_TIME: u64 = 1_000_000;

/// Returns the number of a stream's connection, and whether the connecting end sends on it.
fn connection(stream: u64) -> (u64, bool) {
    (stream / 2, stream % 2 == 1)
}

/// Returns the index of each connection's last request, unless its whole reply was read.
fn unanswered(transfers: &[Transfer]) -> BTreeMap<u64, usize> {
    let mut requests = BTreeMap::new();
    let mut reply_ends = BTreeMap::new();
    let mut answered = BTreeSet::new();
    for (index, Transfer { message, is_send, .. }) in transfers.iter().enumerate() {
        let (number, is_request) = connection(message.stream);
        match (is_request, is_send) {
            (true, true) => _ = (requests.insert(number, index), answered.remove(&number)),
            (false, true) => _ = reply_ends.insert(number, message.bytes.end),
            (false, false) if reply_ends.get(&number) == Some(&message.bytes.end) => {
                answered.insert(number);
            }
            _ => {}
        }
    }
    requests.retain(|number, _| !answered.contains(number));
    requests
}

/// Marks each unanswered request that its sender repeats on another connection within the same
/// operation, and that repetition.
pub(in crate::execution) fn mark_resent(events: &mut [RunEvent], transfers: &mut [Transfer]) {
    for first in unanswered(transfers).into_values() {
        let text = |transfer: &Transfer| {
            if transfer.is_traced {
                events[transfer.index].text.clone()
            } else {
                transfer.text.clone()
            }
        };
        let request = &transfers[first];
        let is_next = |event: &&RunEvent| {
            event.node == request.address.from && event.what == EventKind::Invoke
        };
        let end =
            events.iter().skip(request.index).find(is_next).map_or(u64::MAX, |event| event.at);
        let mut later = transfers[first..].iter().take_while(|transfer| transfer.at < end);
        let again = later.position(|transfer| {
            transfer.is_send
                && transfer.address.from == request.address.from
                && transfer.message.stream != request.message.stream
                && text(transfer) == text(request)
        });
        for index in again.into_iter().flat_map(|offset| [first, first + offset]) {
            transfers[index].mean(events, Meaning::Resent);
        }
    }
}

/// Adds an event for each connection that ends while a request is unanswered.
pub(in crate::execution) fn add_hangups(
    trace: &Trace,
    topology: &Topology,
    input: &Input,
    events: &mut Vec<RunEvent>,
) {
    let mut waiting = unanswered(&trace.transfers);
    for &Closing { at, machine, peer, stream, verb } in &trace.closings {
        let (number, is_server) = connection(stream);
        // A fault's error reply is an answer, and has its own line.
        let is_unanswered =
            waiting.remove(&number).is_some() && !trace.answers.contains_key(&(number as usize));
        // A system's trace shows the end of the client's command instead.
        let is_hang_up = !is_server && verb != "times out";
        let is_shown = is_unanswered && !(is_hang_up && input.is_system());
        let Some(node) = topology.column(machine).filter(|_| is_shown) else { continue };
        let index = events.partition_point(|event| event.at <= at);
        let mut recent =
            events[..index].iter().rev().take_while(|event| event.at + KILL_TIME >= at);
        if recent.any(|event| event.node == node && event.what == EventKind::Fault) {
            continue;
        }
        if is_hang_up {
            insert_mark(events, at, node, format!("hangs up on {}", topology.peer_name(peer)));
            continue;
        }

        let text = format!("{verb} its connection with {}", topology.peer_name(peer));
        let mut trace = TraceEvent::new(at, node, EventKind::Mark, text);
        let own = events[..index].iter().rfind(|event| event.node == node);
        trace.incarnation = own.map_or(0, |own| own.incarnation);
        events.insert(index, RunEvent { trace, data: Some(EventData::Story(Meaning::Hangup)) });
    }
}
