//! The points in a run at which a deviation can be placed, which are effects and messages, and the
//! order of those points.

use node::{EffectKind, Map, NodeId, Set};
use world::fault::EffectPattern;
use world::{Acted, Edge, Origin, Outline, Place, Sent};

/// The maximum number of effects in a run at which deviations are placed.
pub(super) const MOST_EFFECTS: usize = 256;

/// The number of repetitions of a background event at which deviations are placed. Without this
/// limit, heartbeats would yield an endless number of deviations.
pub(super) const REPEATS: u32 = 2;

/// A point in a run. A deviation changes nothing before its own position, so that position refers
/// to the same point in every schedule that adds later deviations. The default position is before
/// the start of the run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Position {
    /// The slot number. Each effect has four consecutive slots: one for the client requests sent
    /// before it, and one each for its start, the message that it sends, and its end.
    slot: usize,
    /// The message's number, counted from 1, or 0 if this position is not a message.
    message: usize,
}

impl Position {
    pub(super) fn before(effect: usize) -> Self {
        Self { slot: 4 * effect + 1, message: 0 }
    }

    pub(super) fn after(effect: usize) -> Self {
        Self { slot: 4 * effect + 3, message: 0 }
    }

    /// Returns the position of the message with this index, in a cluster of `nodes` nodes.
    pub(super) fn of_message(index: usize, sent: &Sent, nodes: usize) -> Self {
        let is_request = sent.address.from.index() >= nodes;
        Self { slot: 4 * sent.effects - if is_request { 0 } else { 2 }, message: index + 1 }
    }
}

/// An effect at which a run can deviate: a write, a send or a reply.
pub(super) struct Site {
    /// The index of the effect in the outline.
    pub(super) index: usize,
    pub(super) node: NodeId,
    pub(super) kind: EffectKind,
    /// The effect's number among those of its node, from 1.
    nth: u32,
    /// Whether this is the first site in the handler invocation that performs the effect.
    pub(super) is_first: bool,
    /// Whether the node has unsynced records before the effect.
    pub(super) is_dirty: bool,
}

impl Site {
    pub(super) fn place(&self, edge: Edge) -> Place {
        let (node, nth) = (self.node, self.nth);
        Place::Effect { edge, node, effect: EffectPattern::default(), origin: None, nth }
    }
}

/// Returns the effects at which a run can deviate, in a cluster of `nodes` nodes. A background
/// effect, such as a heartbeat, is included only the first [`REPEATS`] times that it occurs. That
/// count restarts with each new call.
pub(super) fn sites(outline: &Outline, nodes: usize) -> Vec<Site> {
    use EffectKind::{Force, Persist, Reply, Send, Snapshot};
    let (mut counts, mut is_first) = (vec![0; nodes], vec![true; nodes]);
    // For each node, the incarnation that has unsynced records, if any. A new incarnation has none,
    // because a node's log is synced when it starts.
    let mut dirty = vec![None; nodes];
    let (mut calls, mut repeats) = (Set::new(), Map::new());
    let (mut inputs, mut sites) = (outline.inputs.iter().peekable(), Vec::new());
    for (index, acted) in outline.effects.iter().enumerate() {
        let Acted { node, incarnation, origin, kind, variant, .. } = *acted;
        while let Some(input) = inputs.next_if(|input| input.effects <= index) {
            is_first[input.node.index()] = true;
        }
        counts[node.index()] += 1;
        let is_dirty = dirty[node.index()] == Some(incarnation);
        match kind {
            Persist => dirty[node.index()] = Some(incarnation),
            Force | Snapshot => dirty[node.index()] = None,
            Send | Reply => {}
            _ => continue,
        }
        if let Origin::Call(call) = origin {
            if calls.insert(call) {
                repeats.clear();
            }
        } else if kind != Reply {
            let key = (node, receiver(outline, index), origin, kind as u8, variant);
            let times: &mut u32 = repeats.entry(key).or_default();
            *times += 1;
            if *times > REPEATS {
                continue;
            }
        }
        let is_first = std::mem::take(&mut is_first[node.index()]);
        sites.push(Site { index, node, kind, nth: counts[node.index()], is_first, is_dirty });
        if sites.len() == MOST_EFFECTS {
            break;
        }
    }
    sites
}

/// Returns the other machine to which an effect sends a message, if any.
fn receiver(outline: &Outline, effect: usize) -> Option<NodeId> {
    let next = outline.messages.partition_point(|sent| sent.effects <= effect);
    let sent = outline.messages.get(next).filter(|sent| sent.effects == effect + 1)?;
    (sent.address.from == outline.effects[effect].node).then_some(sent.address.to)
}

/// Returns the messages that can deviate: those sent at a site, and the clients' requests. Each
/// comes with its position, and with its site if it has one.
pub(super) fn messages<'a>(
    outline: &'a Outline,
    sites: &'a [Site],
    nodes: usize,
) -> impl Iterator<Item = (Position, &'a Sent, Option<&'a Site>)> {
    let end = sites.get(MOST_EFFECTS - 1).map_or(usize::MAX, |last| last.index + 1);
    let messages = outline.messages.iter().take_while(move |sent| sent.effects <= end);
    messages.enumerate().filter_map(move |(index, sent)| {
        let position = Position::of_message(index, sent, nodes);
        // A client's request has no site, and neither has a send that a pause has delayed.
        let last = outline.effects[..sent.effects].last();
        if last.is_none_or(|last| last.node != sent.address.from) {
            return Some((position, sent, None));
        }
        let site = sites.binary_search_by_key(&sent.effects, |site| site.index + 1).ok()?;
        Some((position, sent, Some(&sites[site])))
    })
}
