//! Pairs each received message with the event that sent it.

use std::collections::BTreeMap;
use world::{Happening, TraceEvent};

/// A message, by the numbers of its events.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Link {
    pub(super) from: usize,
    pub(super) to: usize,
    /// It does not arrive.
    pub(super) lost: bool,
}

/// Every message whose end is told, in the order of ends. It is known by its link, by what caused
/// it there, and by its number; a request has left its client when the call began, and an answer is
/// there when the call ends.
pub(super) fn links(events: &[TraceEvent]) -> Vec<Link> {
    let mut sent = BTreeMap::new();
    let mut count: BTreeMap<_, u32> = BTreeMap::new();
    let mut begun = BTreeMap::new();
    let mut answers = BTreeMap::new();
    let mut links = Vec::new();
    for (at, event) in events.iter().enumerate() {
        let TraceEvent { node, peer, origin, nth, what, .. } = *event;
        match (what, peer) {
            (Happening::Invoke, _) => drop(begun.insert((node, origin), at)),
            (Happening::Ok | Happening::Fail, _) => {
                let answer = answers.remove(&(node, origin));
                links.extend(answer.map(|from| Link { from, to: at, lost: false }));
            }
            (Happening::Send | Happening::Reply, Some(peer)) => {
                let times = count.entry((node, peer, origin)).or_default();
                *times += 1;
                sent.insert((node, peer, origin, *times), at);
                if what == Happening::Reply {
                    answers.insert((peer, origin), at);
                }
            }
            (Happening::Receive | Happening::Request | Happening::Drop, Some(peer)) => {
                let from = sent.get(&(peer, node, origin, nth)).or(begun.get(&(peer, origin)));
                let lost = what == Happening::Drop;
                links.extend(from.map(|from| Link { from: *from, to: at, lost }));
            }
            _ => {}
        }
    }
    links
}
