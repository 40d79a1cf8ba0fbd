//! Attributes a run's system calls to the calls and faults that caused them, and matches each
//! receive with its send. Only stories and pages use this.
//!
//! The kernel cannot see a cause inside a process. So an event gets the cause of its machine's
//! previous event, if that was a moment ago. Otherwise a timer must have caused it.

use crate::execution::state::trace::{RunEvent, Transfer};
use crate::scenario::event::EventData;
use explorer::engine::Meaning;
use explorer::story::time;
use kernel::Message;
use node::NodeId;
use std::collections::BTreeMap;
use world::{Address, EventKind, Origin, TraceEvent};

/// The time within which a machine reacts to an event, in nanoseconds.
const REACTION_TIME: u64 = 2_000_000;

/// Gives each event of a node an origin, numbers the receives, and turns sends to clients into
/// replies. `delay` is how much longer than usual a reaction may take.
///
/// With `shows_clients`, this returns events for the clients' own sends and receives, each with the
/// index of the event that follows it.
pub(in crate::execution) fn attribute(
    events: &mut [RunEvent],
    transfers: &[Transfer],
    nodes: usize,
    delay: u64,
    shows_clients: bool,
) -> Vec<(usize, RunEvent)> {
    let (mut transfers, mut added) = (transfers.iter().peekable(), Vec::new());
    // For each machine, the cause and the time of its latest event.
    let mut causes: BTreeMap<NodeId, (Origin, u64)> = BTreeMap::new();
    let mut sent = Sent::default();
    for (index, RunEvent { trace: event, .. }) in events.iter_mut().enumerate() {
        let mut own = None;
        while let Some(transfer) = transfers.next_if(|transfer| transfer.index <= index) {
            let Transfer { at, message, text, address: Address { from, to, .. }, .. } = transfer;
            let cause = causes.get(from).map(|(call, _)| *call);
            if transfer.is_traced {
                own = Some(message);
            } else if shows_clients {
                let origin = cause.unwrap_or(Origin::Boot(from.0));
                let mut event = TraceEvent::new(*at, *from, EventKind::Send, text);
                (event.peer, event.origin) = (Some(*to), Some(origin));
                if transfer.is_send {
                    sent.send(message, (*from, *to, origin), text);
                } else {
                    event.what = EventKind::Receive;
                    sent.receive(message, &mut event);
                }
                added.push((
                    index,
                    RunEvent { trace: event, data: transfer.meaning.map(EventData::Story) },
                ));
            } else if let Some(call) = cause.filter(|_| transfer.is_send) {
                sent.ends.insert((message.stream, message.bytes.end), (call, 1, text));
            }
        }
        match (event.what, event.origin) {
            (EventKind::Invoke | EventKind::Boot, Some(origin)) => {
                causes.insert(event.node, (origin, event.at));
                continue;
            }
            (_, None) if event.node.index() < nodes && event.what != EventKind::Fault => {}
            _ => continue,
        }
        let is_recent =
            |at: u64| event.what == EventKind::Force || event.at <= at + REACTION_TIME + delay;
        let inherited = causes.get(&event.node).filter(|(_, at)| is_recent(*at));
        let origin = inherited.map_or(Origin::Boot(event.node.0), |(origin, _)| *origin);
        event.origin = Some(origin);
        match (own, event.peer) {
            (Some(message), Some(peer)) if event.what == EventKind::Send => {
                sent.send(message, (event.node, peer, origin), "");
                if peer.index() >= nodes {
                    event.what = EventKind::Reply;
                }
            }
            (Some(message), _) => sent.receive(message, event),
            _ => {}
        }
        causes.insert(event.node, (event.origin.unwrap_or(origin), event.at));
    }
    added
}

/// The sends so far.
#[derive(Default)]
struct Sent<'a> {
    /// For each stream and end offset, the origin, the number and any text of the send.
    ends: BTreeMap<(u64, u64), (Origin, u32, &'a str)>,
    counts: BTreeMap<(NodeId, NodeId, Origin), u32>,
}

impl<'a> Sent<'a> {
    fn send(&mut self, message: &Message, link: (NodeId, NodeId, Origin), text: &'a str) {
        let nth = self.counts.entry(link).or_default();
        *nth += 1;
        self.ends.insert((message.stream, message.bytes.end), (link.2, *nth, text));
    }

    /// Gives a receive the origin and the number of its send.
    fn receive(&self, Message { stream, bytes, .. }: &Message, event: &mut TraceEvent) {
        let mut sends = self.ends.range((*stream, bytes.end)..=(*stream, u64::MAX));
        let Some(((_, end), (cause, nth, whole))) = sends.next() else { return };
        // A message arrives with its last byte.
        (event.origin, event.nth) = (Some(*cause), if *end == bytes.end { *nth } else { 0 });
        if event.nth > 0 && !whole.is_empty() {
            event.text = (*whole).to_owned();
        }
    }
}

/// Marks the messages that their receiver read more than `usual` later, or never. A message from
/// after the time `until` may be unread only because the run has ended.
pub(in crate::execution) fn mark_late(
    events: &mut [RunEvent],
    transfers: &mut [Transfer],
    usual: u64,
    until: u64,
) {
    let receives = transfers.iter().rev().filter(|transfer| !transfer.is_send);
    let read: BTreeMap<_, _> = receives
        .map(|transfer| ((transfer.message.stream, transfer.message.bytes.end), transfer.at))
        .collect();
    for send in transfers.iter_mut().filter(|transfer| transfer.is_send) {
        let Message { stream, bytes, .. } = &send.message;
        let note = match read.range((*stream, bytes.start + 1)..=(*stream, u64::MAX)).next() {
            Some((_, at)) if *at > send.at + usual => format!("read only at {}", time(*at)),
            None if send.at < until => "never read".to_owned(),
            _ => continue,
        };
        let text = if send.is_traced { &mut events[send.index].text } else { &mut send.text };
        *text += &format!(" ✗ {note}");
        send.mean(events, Meaning::Late);
    }
}
