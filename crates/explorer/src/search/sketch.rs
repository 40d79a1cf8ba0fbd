//! The summary of a finished run, from which strategies place faults where something happens.

use crate::case::erased::AnyCase;
use crate::generate::{Choices, SeededChoices};
use node::{EffectKind, Map, mix};
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;
use world::fault::EffectPattern;
use world::parts::nanos;
use world::{Acted, Edge, Outline, Place, Sent};

/// A case, and the outline of its run.
pub(super) struct Run {
    pub(super) case: AnyCase,
    pub(super) outline: Outline,
}

/// A run, and the effects of it at which faults are to be placed.
pub(super) struct Sketch {
    run: Rc<Run>,
    /// The indices of those effects, grouped by type.
    alike: Vec<Vec<u32>>,
}

impl Deref for Sketch {
    type Target = Run;

    fn deref(&self) -> &Run {
        &self.run
    }
}

/// Returns a hash of an effect's type.
pub(super) fn what(acted: &Acted) -> u64 {
    mix(acted.variant, acted.kind as u64)
}

/// Returns the fault place for the effect with this index.
pub(super) fn place(outline: &Outline, index: usize, edge: Edge) -> Place {
    let node = outline.effects[index].node;
    let nth = outline.effects[..=index].iter().filter(|acted| acted.node == node).count() as u32;
    Place::Effect { edge, node, effect: EffectPattern::default(), origin: None, nth }
}

impl Sketch {
    /// Sketches a whole run. Returns `None` if it has no effects or no messages.
    pub(super) fn new(run: &Rc<Run>) -> Option<Self> {
        Self::of(run, 0..usize::MAX)
    }

    /// Sketches the effects with these ascending indices.
    pub(super) fn of(run: &Rc<Run>, steps: impl Iterator<Item = usize>) -> Option<Self> {
        let mut alike: Map<u64, Vec<u32>> = Map::new();
        for (at, acted) in steps.map_while(|at| Some((at, run.outline.effects.get(at)?))) {
            if !matches!(acted.kind, EffectKind::SetTimer | EffectKind::CancelTimer) {
                alike.entry(what(acted)).or_default().push(at as u32);
            }
        }
        let alike: Vec<Vec<u32>> = alike.into_values().collect();
        let silent = alike.is_empty() || run.outline.messages.is_empty();
        (!silent).then(|| Self { run: Rc::clone(run), alike })
    }

    /// Sketches another run from the point where it diverges from this one.
    pub(super) fn recovery(&self, other: &Rc<Run>) -> Option<Self> {
        let told = |acted: &Acted| (acted.at, acted.node, acted.incarnation, acted.variant);
        let both = self.outline.effects.iter().zip(&other.outline.effects);
        let same = both.take_while(|(one, other)| told(one) == told(other)).count();
        Self::of(other, same..usize::MAX)
    }

    /// Returns the effect that sent a message, or `None` if a client sent it.
    pub(super) fn sender(&self, sent: &Sent) -> Option<&Acted> {
        self.outline.effects[..sent.effects].last().filter(|acted| acted.node == sent.address.from)
    }

    /// Picks the duration of one of the protocol's timers.
    pub(super) fn timer(&self, c: &mut SeededChoices) -> u64 {
        let (before, after) = self.outline.effects.split_at(self.index(c));
        let mut near = after.iter().chain(before.iter().rev()).map(|acted| acted.after);
        near.find(|after| *after > 0).map_or(10_000_000, |after| after.min(nanos(self.case.end_at)))
    }

    /// Picks an effect. Rare types are as likely as common ones.
    pub(super) fn effect(&self, c: &mut SeededChoices) -> &Acted {
        &self.outline.effects[self.index(c)]
    }

    pub(super) fn index(&self, c: &mut SeededChoices) -> usize {
        let alike = &self.alike[c.below(self.alike.len() as u64) as usize];
        let at = match c.below(4) {
            0 => 0,
            1 => alike.len() - 1,
            _ => c.below(alike.len() as u64) as usize,
        };
        alike[at] as usize
    }

    /// Picks a message that was sent at or soon after a picked effect.
    pub(super) fn message(&self, c: &mut SeededChoices) -> &Sent {
        let index = self.index(c);
        let messages = &self.outline.messages;
        let at = messages.partition_point(|sent| sent.effects <= index);
        &messages[at.min(messages.len() - 1)]
    }

    /// Picks a place before, during or after a picked effect.
    pub(super) fn place(&self, c: &mut SeededChoices) -> (Place, Acted) {
        let index = self.index(c);
        (
            place(&self.outline, index, c.pick(&[Edge::Before, Edge::During, Edge::After])),
            self.outline.effects[index],
        )
    }

    /// Picks a duration: roughly the time from `from` until another event, or a small multiple of
    /// one of the protocol's timers.
    pub(super) fn until(&self, from: u64, c: &mut SeededChoices) -> Duration {
        let effects = &self.outline.effects;
        let first = effects.partition_point(|acted| acted.at <= from);
        let nanos = if first < effects.len() && c.below(2) == 0 {
            let far = ((effects.len() - first) as u64 >> c.below(8)).max(1);
            let then = effects[first + c.below(far) as usize].at;
            then - from + c.below(2_000_000)
        } else {
            self.timer(c) / 2 * c.pick(&[1, 2, 3, 4, 8]) + c.below(2_000_000)
        };
        Duration::from_nanos(nanos.max(1000))
    }
}
