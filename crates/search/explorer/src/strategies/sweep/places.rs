//! The points in a run at which a deviation can be placed, and their order. The points are effects,
//! messages, and the ends of handlers that have no effect.

use super::limits::{MOST_EFFECTS, REPEATS};
use node::{EffectKind, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use world::fault::EffectPattern;
use world::{Acted, Edge, Handled, Origin, Outline, Place, Sent};

/// A point in a run. A deviation changes nothing before its own position, so that position refers
/// to the same point in every schedule that adds later deviations. The default position is before
/// the start of the run.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Position {
    /// The slot number. Each effect has four consecutive slots: one for the client requests and the
    /// silent handlers before it, and one each for its start, the message that it sends, and its
    /// end.
    slot: usize,
    /// The time of a request or a silent handler, which orders those within a slot. Otherwise 0.
    at: u64,
    /// The message's number, counted from 1, or 0 if this position is not a message.
    message: usize,
}

impl Position {
    pub(super) fn before(effect: usize) -> Self {
        Self { slot: 4 * effect + 1, ..Self::default() }
    }

    pub(super) fn after(effect: usize) -> Self {
        Self { slot: 4 * effect + 3, ..Self::default() }
    }

    /// Returns the position of the message with this index, in a cluster of `nodes` nodes.
    pub(super) fn of_message(index: usize, sent: &Sent, nodes: usize) -> Self {
        match sent.address.from.index() >= nodes {
            true => Self { slot: 4 * sent.effects, at: sent.at, message: index + 1 },
            false => Self { slot: 4 * sent.effects - 2, at: 0, message: index + 1 },
        }
    }

    /// Returns the position just after a handler, if the handler has no effect.
    pub(super) fn after_silent(input: &Handled) -> Self {
        Self { slot: 4 * input.effects, at: input.at + 1, message: 0 }
    }
}

/// An effect at which a run can deviate.
pub(super) struct Site {
    /// The index of the effect in the outline.
    pub(super) index: usize,
    pub(super) node: NodeId,
    pub(super) kind: EffectKind,
    /// The effect's number among those of its node, from 1.
    nth: u32,
    /// Whether this is the first site in the handler invocation that performs the effect.
    pub(super) is_first: bool,
    /// The number of unsynced records before the effect.
    unsynced: usize,
}

impl Site {
    pub(super) fn place(&self, edge: Edge) -> Place {
        let (node, nth) = (self.node, self.nth);
        Place::Effect { edge, node, effect: EffectPattern::default(), origin: None, nth }
    }

    pub(super) fn is_sync(&self) -> bool {
        matches!(self.kind, EffectKind::Force | EffectKind::Snapshot)
    }

    /// Returns whether the effect outlives a crash: in the log, the network or the history.
    pub(super) fn is_visible(&self) -> bool {
        !matches!(self.kind, EffectKind::SetTimer | EffectKind::CancelTimer | EffectKind::Mark)
    }

    /// Returns the number of the node's unsynced records at an edge of the effect.
    pub(super) fn unsynced(&self, edge: Edge) -> usize {
        match (edge, self.kind) {
            (Edge::After, _) if self.is_sync() => 0,
            (Edge::During | Edge::After, EffectKind::Persist | EffectKind::Force) => {
                self.unsynced + 1
            }
            _ => self.unsynced,
        }
    }
}

/// The end of a handler that has no effect. It may still have changed the node's memory, which a
/// crash loses.
pub(super) struct Silent {
    pub(super) position: Position,
    pub(super) node: NodeId,
    /// The number of the node's unsynced records.
    pub(super) unsynced: usize,
}

impl Silent {
    pub(super) fn place(&self) -> Place {
        Place::At(Duration::from_nanos(self.position.at))
    }
}

/// The points of a run at which a node can be hit, in order.
#[derive(Default)]
pub(super) struct Places {
    pub(super) sites: Vec<Site>,
    pub(super) silent: Vec<Silent>,
    /// The number of effects up to the last site, if [`MOST_EFFECTS`] cut the list short.
    end: Option<usize>,
}

impl Places {
    /// Lists the places in a cluster of `nodes` nodes. A background event, such as a heartbeat, is
    /// included only the first [`REPEATS`] times that it occurs. That count restarts with each new
    /// call.
    pub(super) fn of(outline: &Outline, nodes: usize) -> Self {
        let (mut counts, mut is_first) = (vec![0; nodes], vec![true; nodes]);
        let (mut unsynced, mut visible) = (vec![0; nodes], 0);
        let mut calls = BTreeSet::new();
        let mut repeats = BTreeMap::new();
        let mut is_repeated = |origin, event| {
            if let Origin::Call(call) = origin {
                if calls.insert(call) {
                    repeats.clear();
                }
                return false;
            }
            let times: &mut u32 = repeats.entry((origin, event)).or_default();
            *times += 1;
            *times > REPEATS
        };
        let (mut inputs, mut places) = (outline.inputs.iter().peekable(), Self::default());
        for index in 0..=outline.effects.len() {
            let acted = outline.effects.get(index);
            while let Some(input) = inputs.next_if(|input| input.effects <= index) {
                let node = input.node;
                is_first[node.index()] = true;
                let is_silent = acted.is_none_or(|acted| acted.node != node)
                    || inputs.peek().is_some_and(|next| next.effects == index);
                if input.is_start {
                    // A node's log is synced when it starts.
                    unsynced[node.index()] = 0;
                } else if is_silent && !is_repeated(input.origin, (node, input.from, None)) {
                    let position = Position::after_silent(input);
                    places.silent.push(Silent { position, node, unsynced: unsynced[node.index()] });
                }
            }
            let Some(&Acted { node, origin, kind, variant, .. }) = acted else { break };
            let at = node.index();
            counts[at] += 1;
            let (nth, before) = (counts[at], unsynced[at]);
            let site = Site { index, node, kind, nth, is_first: is_first[at], unsynced: before };
            unsynced[at] = site.unsynced(Edge::After);
            let event = (node, receiver(outline, index), Some((kind, variant)));
            let is_background_reply =
                kind == EffectKind::Reply && !matches!(origin, Origin::Call(_));
            if !is_background_reply && is_repeated(origin, event) {
                continue;
            }
            is_first[at] = false;
            visible += usize::from(site.is_visible());
            places.sites.push(site);
            if visible == MOST_EFFECTS {
                places.end = Some(index + 1);
                break;
            }
        }
        places
    }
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
    Places { sites, end, .. }: &'a Places,
    nodes: usize,
) -> impl Iterator<Item = (Position, &'a Sent, Option<&'a Site>)> {
    let end = end.unwrap_or(usize::MAX);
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
