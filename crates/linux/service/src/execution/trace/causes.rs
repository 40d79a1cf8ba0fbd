//! Attributes a run's system calls to the calls and faults that caused them, and matches each
//! receive with its send. Only traces and pages use this.
//!
//! The kernel cannot see causes inside a process. So an event inherits the cause of its machine's
//! previous event, if that one is recent. Otherwise a timer is assumed to have caused it, and it is
//! attributed to the machine's boot. A receive inherits the cause of its send, which carries causes
//! across machines. The cause is stored as the event's `origin`.
//!
//! A [`Transfer`] is one send or receive. Those of the servers have events in the trace, and those
//! of the clients do not. All times are in nanoseconds.

use crate::execution::state::trace::{RunEvent, Transfer};
use crate::narration::Meaning;
use crate::scenario::event::EventData;
use explorer::trace::time;
use kernel::Message;
use node::NodeId;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use world::parts::Tag;
use world::{Address, EventKind, Origin, TraceEvent};

/// The time within which a machine reacts to an event, in nanoseconds.
const REACTION_TIME: u64 = 2_000_000;

/// The settings of [`attribute`].
pub(super) struct Attribution {
    /// The number of servers. Their ids come before those of the clients.
    pub(super) nodes: usize,
    /// How much longer than [`REACTION_TIME`] a reaction may take.
    pub(super) extra_delay_ns: u64,
    /// Whether the clients' own sends and receives get events.
    pub(super) shows_clients: bool,
    /// The tags of the clients' sends, by the indices of their transfers.
    pub(super) client_tags: BTreeMap<usize, Tag>,
}

/// An event for a client's send or receive, which is not in the trace yet.
pub(super) struct ClientEvent {
    /// The index of the event before which it belongs.
    pub(super) before: usize,
    pub(super) event: RunEvent,
}

/// Gives each event of a server an origin, numbers the receives, and turns sends to clients into
/// replies. Returns the events to add for the clients.
pub(super) fn attribute(
    events: &mut [RunEvent],
    transfers: &[Transfer],
    settings: Attribution,
) -> Vec<ClientEvent> {
    let mut tracker = Tracker { settings, causes: BTreeMap::new(), sent: Sent::default() };
    let mut transfers = transfers.iter().enumerate().peekable();
    let mut added = Vec::new();

    for (index, event) in events.iter_mut().enumerate() {
        // These are the clients' transfers since the previous event, and this event's own.
        let mut own_message = None;
        while let Some((number, transfer)) = transfers.next_if(|(_, next)| next.index <= index) {
            if transfer.is_traced {
                own_message = Some(&transfer.message);
            } else if let Some(mut event) = tracker.add_client_transfer(transfer) {
                event.tag = tracker.settings.client_tags.remove(&number);
                added.push(ClientEvent { before: index, event });
            }
        }
        tracker.add_event(&mut event.trace, own_message);
    }
    added
}

/// Follows causes through the events, in order.
struct Tracker<'a> {
    settings: Attribution,
    /// The cause of each machine's latest event.
    causes: BTreeMap<NodeId, Cause>,
    sent: Sent<'a>,
}

/// The origin of an event, and the event's time.
struct Cause {
    origin: Origin,
    at: u64,
}

impl<'a> Tracker<'a> {
    /// Records a transfer that has no event. Returns a new event for it, if clients are shown.
    fn add_client_transfer(&mut self, transfer: &'a Transfer) -> Option<RunEvent> {
        let Transfer { at, message, text, address: Address { from, to, .. }, .. } = transfer;
        let origin = self.causes.get(from).map(|cause| cause.origin);

        if !self.settings.shows_clients {
            // The server's receive still needs its cause, and shows the whole text.
            if transfer.is_send
                && let Some(origin) = origin
            {
                self.sent
                    .by_end
                    .insert(Offset::end_of(message), SentMessage { origin, nth: 1, text });
            }
            return None;
        }

        let origin = origin.unwrap_or(Origin::Boot(from.0));
        let mut event = TraceEvent::new(*at, *from, EventKind::Send, text);
        event.peer = Some(*to);
        event.origin = Some(origin);
        if transfer.is_send {
            self.sent.send(message, Route { from: *from, to: *to, origin }, text);
        } else {
            event.what = EventKind::Receive;
            self.sent.receive(message, &mut event);
        }
        Some(RunEvent { data: transfer.meaning.map(EventData::Meaning), ..event.into() })
    }

    /// Gives an event its origin, if it needs one. `message` is what it sends or receives.
    fn add_event(&mut self, event: &mut TraceEvent, message: Option<&Message>) {
        if let Some(origin) = event.origin {
            // A call or a boot is the cause of what its machine does next.
            if matches!(event.what, EventKind::Invoke | EventKind::Boot) {
                self.causes.insert(event.node, Cause { origin, at: event.at });
            }
            return;
        }
        if event.node.index() >= self.settings.nodes || event.what == EventKind::Fault {
            return;
        }

        let origin = self.inherited_origin(event);
        event.origin = Some(origin);
        match (message, event.peer) {
            (Some(message), Some(peer)) if event.what == EventKind::Send => {
                self.sent.send(message, Route { from: event.node, to: peer, origin }, "");
                if peer.index() >= self.settings.nodes {
                    event.what = EventKind::Reply;
                }
            }
            (Some(message), _) => self.sent.receive(message, event),
            (None, _) => {}
        }

        // A receive may have taken the origin of its send by now.
        let origin = event.origin.unwrap_or(origin);
        self.causes.insert(event.node, Cause { origin, at: event.at });
    }

    /// Returns the origin of the machine's previous event if that is recent, or else its boot.
    fn inherited_origin(&self, event: &TraceEvent) -> Origin {
        let window = REACTION_TIME + self.settings.extra_delay_ns;
        match self.causes.get(&event.node) {
            // A sync is recorded when it ends, which can be long after its cause.
            Some(cause) if event.what == EventKind::Force || event.at <= cause.at + window => {
                cause.origin
            }
            _ => Origin::Boot(event.node.0),
        }
    }
}

/// A position in one direction of a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Offset {
    stream: u64,
    byte: u64,
}

impl Offset {
    fn end_of(message: &Message) -> Self {
        Self { stream: message.stream, byte: message.bytes.end }
    }

    /// Returns the positions from this one to the end of its stream.
    fn onward(self) -> RangeInclusive<Self> {
        self..=Self { byte: u64::MAX, ..self }
    }
}

/// The sends with one sender, receiver and origin, which are numbered together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    from: NodeId,
    to: NodeId,
    origin: Origin,
}

/// The fields that a receive copies from its send.
struct SentMessage<'a> {
    origin: Origin,
    /// Its number on its route, from 1.
    nth: u32,
    /// A client's description of the whole message. Empty for a server's.
    text: &'a str,
}

/// The sends so far.
#[derive(Default)]
struct Sent<'a> {
    by_end: BTreeMap<Offset, SentMessage<'a>>,
    counts: BTreeMap<Route, u32>,
}

impl<'a> Sent<'a> {
    fn send(&mut self, message: &Message, route: Route, text: &'a str) {
        let origin = route.origin;
        let nth = self.counts.entry(route).or_default();
        *nth += 1;
        self.by_end.insert(Offset::end_of(message), SentMessage { origin, nth: *nth, text });
    }

    /// Gives a receive the origin and the number of the send that has its last byte.
    fn receive(&self, message: &Message, event: &mut TraceEvent) {
        let read_to = Offset::end_of(message);
        let Some((end, send)) = self.by_end.range(read_to.onward()).next() else { return };
        event.origin = Some(send.origin);

        // A message arrives with its last byte, so a receive of an earlier part has no number.
        let is_complete = *end == read_to;
        event.nth = if is_complete { send.nth } else { 0 };
        if is_complete && !send.text.is_empty() {
            event.text = send.text.to_owned();
        }
    }
}

/// Marks the messages that were read more than `usual` nanoseconds after their send, or never. An
/// unread message sent at or after `until` is not marked, since the run may just have ended first.
///
/// Returns the tags of the clients' sends, which have no events yet.
pub(super) fn mark_late(
    events: &mut [RunEvent],
    transfers: &mut [Transfer],
    usual: u64,
    until: u64,
) -> BTreeMap<usize, Tag> {
    // The time of the first receive that ends at each position.
    let mut read_at = BTreeMap::new();
    for receive in transfers.iter().filter(|transfer| !transfer.is_send) {
        read_at.entry(Offset::end_of(&receive.message)).or_insert(receive.at);
    }

    let mut client_tags = BTreeMap::new();
    for (number, send) in transfers.iter_mut().enumerate().filter(|(_, one)| one.is_send) {
        let Message { stream, bytes, .. } = &send.message;
        let after_first_byte = Offset { stream: *stream, byte: bytes.start + 1 };
        let note = match read_at.range(after_first_byte.onward()).next() {
            Some((_, at)) if *at > send.at + usual => format!("read only at {}", time(*at)),
            None if send.at < until => "never read".to_owned(),
            _ => continue,
        };

        let text = if send.is_traced { &mut events[send.index].text } else { &mut send.text };
        let tag = Tag::Late(text.clone());
        *text += &format!(" ✗ {note}");
        if send.is_traced {
            events[send.index].tag = Some(tag);
        } else {
            client_tags.insert(number, tag);
        }
        send.mean(events, Meaning::Late);
    }
    client_tags
}
