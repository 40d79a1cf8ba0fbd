//! Finds the connections that have ended with a request unanswered, and the requests that were sent
//! again after that. Only traces use this.
//!
//! No protocol is decoded here. A *request* is a send by the end that has connected, the client. It
//! is answered once the client has read all that the server has sent.

use super::cancellations::insert_mark;
use crate::execution::state::input::Input;
use crate::execution::state::topology::Topology;
use crate::execution::state::trace::{RunEvent, Trace, Transfer};
use crate::narration::Meaning;
use crate::scenario::event::EventData;
use kernel::Closing;
use std::collections::{BTreeMap, BTreeSet};
use world::{EventKind, TraceEvent};

/// The time within which a fault ends a process and so closes its sockets, in nanoseconds.
const KILL_TIME: u64 = 1_000_000;

/// Returns the number of a stream's connection. Connection `n` has the streams `2n` and `2n + 1`.
fn connection_of(stream: u64) -> u64 {
    stream / 2
}

/// Returns whether a stream goes from the client to the server.
fn carries_requests(stream: u64) -> bool {
    stream % 2 == 1
}

/// Returns the index in `transfers` of each connection's last request, unless that is answered.
fn unanswered(transfers: &[Transfer]) -> BTreeMap<u64, usize> {
    let mut requests = BTreeMap::new();
    let mut reply_ends = BTreeMap::new();
    let mut answered = BTreeSet::new();
    for (index, Transfer { message, is_send, .. }) in transfers.iter().enumerate() {
        let connection = connection_of(message.stream);
        if carries_requests(message.stream) {
            if *is_send {
                requests.insert(connection, index);
                answered.remove(&connection);
            }
        } else if *is_send {
            reply_ends.insert(connection, message.bytes.end);
        } else if reply_ends.get(&connection) == Some(&message.bytes.end) {
            answered.insert(connection);
        }
    }

    requests.retain(|connection, _| !answered.contains(connection));
    requests
}

/// Marks each unanswered request that its sender repeats on another connection within the same
/// operation, and that repetition.
pub(in crate::execution) fn mark_resent(events: &mut [RunEvent], transfers: &mut [Transfer]) {
    for first in unanswered(transfers).into_values() {
        if let Some(again) = find_repeat(events, transfers, first) {
            transfers[first].mean(events, Meaning::Resent);
            transfers[again].mean(events, Meaning::Resent);
        }
    }
}

/// Returns the index of the transfer that repeats the request with the index `first`.
fn find_repeat(events: &[RunEvent], transfers: &[Transfer], first: usize) -> Option<usize> {
    let request = &transfers[first];
    let sender = request.address.from;

    // An equal request in the sender's next operation is no retry.
    let is_next_call = |event: &&RunEvent| event.node == sender && event.what == EventKind::Invoke;
    let next_call = events.iter().skip(request.index).find(is_next_call);
    let end = next_call.map_or(u64::MAX, |event| event.at);

    let mut later = transfers[first..].iter().take_while(|transfer| transfer.at < end);
    let offset = later.position(|transfer| {
        transfer.is_send
            && transfer.address.from == sender
            && transfer.message.stream != request.message.stream
            && text_of(transfer, events) == text_of(request, events)
    })?;
    Some(first + offset)
}

/// Returns a transfer's description, which is in its event if it has one.
fn text_of<'a>(transfer: &'a Transfer, events: &'a [RunEvent]) -> &'a str {
    if transfer.is_traced { &events[transfer.index].text } else { &transfer.text }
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
        let connection = connection_of(stream);
        let was_waiting = waiting.remove(&connection).is_some();
        // A fault's error reply is an answer, and has its own line.
        if !was_waiting || trace.answers.contains_key(&(connection as usize)) {
            continue;
        }

        // A closing names the stream that its machine reads. The server reads the requests.
        let is_server = carries_requests(stream);
        let is_hang_up = !is_server && verb != "times out";
        if is_hang_up && !input.test.policy().trace.shows_hangups {
            continue;
        }
        let Some(node) = topology.column(machine) else { continue };

        // If a fault has just hit the machine, its line already explains the closing.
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
        let data = Some(EventData::Meaning(Meaning::Hangup));
        events.insert(index, RunEvent { data, ..trace.into() });
    }
}
