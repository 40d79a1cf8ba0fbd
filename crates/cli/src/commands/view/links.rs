//! Pairs each received message with the event that sent it.

use std::collections::BTreeMap;
use world::{EventKind, TraceEvent};

/// A message, as the indices of the events that send it and receive or drop it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Link {
    pub(super) from: usize,
    pub(super) to: usize,
    /// Whether the message was dropped.
    pub(super) lost: bool,
}

/// Returns the messages that were received or dropped, ordered by when that happened.
///
/// A message is identified by its sender, receiver, origin and sequence number. Clients have no
/// send or receive events, so their ends of a link are the call's invocation and completion.
pub(super) fn links(events: &[TraceEvent]) -> Vec<Link> {
    let mut sent = BTreeMap::new();
    let mut count: BTreeMap<_, u32> = BTreeMap::new();
    let mut invoked = BTreeMap::new();
    let mut answers = BTreeMap::new();
    let mut links = Vec::new();
    for (at, event) in events.iter().enumerate() {
        let TraceEvent { node, peer, origin, nth, what, .. } = *event;
        match (what, peer) {
            (EventKind::Invoke, _) => drop(invoked.insert((node, origin), at)),
            (EventKind::Ok | EventKind::Fail, _) => {
                let answer = answers.remove(&(node, origin));
                links.extend(answer.map(|from| Link { from, to: at, lost: false }));
            }
            (EventKind::Send | EventKind::Reply, Some(peer)) => {
                let times = count.entry((node, peer, origin)).or_default();
                *times += 1;
                sent.insert((node, peer, origin, *times), at);
                if what == EventKind::Reply {
                    answers.insert((peer, origin), at);
                }
            }
            (EventKind::Receive | EventKind::Request | EventKind::Drop, Some(peer)) => {
                let from = sent.get(&(peer, node, origin, nth)).or(invoked.get(&(peer, origin)));
                let lost = what == EventKind::Drop;
                links.extend(from.map(|from| Link { from: *from, to: at, lost }));
            }
            _ => {}
        }
    }
    links
}
