//! Finds nearby effects that can trigger a fault, so that it need not fire at a fixed time.

use crate::run::outcome::injection_event;
use node::EffectKind;
use world::{Edge, EffectPattern, EventKind, Fault, Origin, Place, TraceEvent};

/// Returns alternative places for a fault, at the node's effects just before and just after the
/// fault was injected.
pub(super) fn adjacent_places(events: &[TraceEvent], fault: &Fault) -> Vec<Place> {
    let Some(at) = injection_event(events, fault) else { return Vec::new() };
    let node = events[at].node;
    let effect = |event: &TraceEvent| -> Option<EffectKind> {
        if event.node != node {
            return None;
        }
        match event.what {
            EventKind::Force => Some(EffectKind::Force),
            EventKind::Send => Some(EffectKind::Send),
            EventKind::Persist => Some(EffectKind::Persist),
            EventKind::Reply => Some(EffectKind::Reply),
            _ => None,
        }
    };
    let name = |event: &TraceEvent| -> String {
        event.text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
    };
    let place = |index: usize, edge: Edge| -> Option<Place> {
        let kind = effect(&events[index])?;
        let variant = name(&events[index]);
        // Count only the effects that the same call caused, so that removing other calls does not
        // move the place.
        let origin = events[index].origin.filter(|origin| matches!(origin, Origin::Call(_)));
        let same = events[..=index]
            .iter()
            .filter(|e| effect(e) == Some(kind) && name(e) == variant)
            .filter(|e| origin.is_none() || e.origin == origin)
            .count();
        let effect = EffectPattern { kind: Some(kind), variant: Some(variant) };
        Some(Place::Effect { edge, node, effect, origin, nth: same as u32 })
    };
    let before = (0..at).rev().find(|i| effect(&events[*i]).is_some());
    let after = (at + 1..events.len()).find(|i| effect(&events[*i]).is_some());
    let places = [(before, Edge::After), (before, Edge::During), (after, Edge::Before)];
    places.into_iter().filter_map(|(index, edge)| place(index?, edge)).collect()
}
