//! A run that is over, as the next cases want to know it: what happened when, so that faults can be
//! placed where something does.

use crate::case::erased::AnyCase;
use crate::generate::{Choices, SeededChoices};
use node::{EffectKind, Map, mix};
use std::ops::Deref;
use std::rc::Rc;
use std::time::Duration;
use world::fault::EffectPattern;
use world::parts::nanos;
use world::{Acted, Edge, Outline, Place, Sent};

/// A case, and what its run did.
pub(super) struct Run {
    pub(super) case: AnyCase,
    pub(super) outline: Outline,
}

/// A run, and the effects of it at which faults are to be placed.
pub(super) struct Sketch {
    run: Rc<Run>,
    /// Those effects, by what they are.
    alike: Vec<Vec<u32>>,
}

impl Deref for Sketch {
    type Target = Run;

    fn deref(&self) -> &Run {
        &self.run
    }
}

/// An effect, as others are like it.
pub(super) fn what(acted: &Acted) -> u64 {
    mix(acted.variant, acted.kind as u64)
}

/// The place at the effect of this index.
pub(super) fn place(outline: &Outline, index: usize, edge: Edge) -> Place {
    let node = outline.effects[index].node;
    let nth = outline.effects[..=index].iter().filter(|acted| acted.node == node).count() as u32;
    Place::Effect { edge, node, effect: EffectPattern::default(), origin: None, nth }
}

impl Sketch {
    /// Of a whole run; nothing if nobody did or sent anything in it.
    pub(super) fn new(run: &Rc<Run>) -> Option<Self> {
        Self::of(run, 0..usize::MAX)
    }

    /// Of the effects with these indices, which grow.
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

    /// Of another run from where it leaves this one.
    pub(super) fn recovery(&self, other: &Rc<Run>) -> Option<Self> {
        let told = |acted: &Acted| (acted.at, acted.node, acted.incarnation, acted.variant);
        let both = self.outline.effects.iter().zip(&other.outline.effects);
        let same = both.take_while(|(one, other)| told(one) == told(other)).count();
        Self::of(other, same..usize::MAX)
    }

    /// The effect that sent a message; nothing if a client did.
    pub(super) fn sender(&self, sent: &Sent) -> Option<&Acted> {
        self.outline.effects[..sent.effects].last().filter(|acted| acted.node == sent.address.from)
    }

    /// For how long a timer of the protocol is set.
    pub(super) fn timer(&self, c: &mut SeededChoices) -> u64 {
        let (before, after) = self.outline.effects.split_at(self.index(c));
        let mut near = after.iter().chain(before.iter().rev()).map(|acted| acted.after);
        near.find(|after| *after > 0).map_or(10_000_000, |after| after.min(nanos(self.case.end_at)))
    }

    /// An effect of the run: a rare one is as likely as a common one.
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

    /// A message that was sent at such an effect, or soon after.
    pub(super) fn message(&self, c: &mut SeededChoices) -> &Sent {
        let index = self.index(c);
        let messages = &self.outline.messages;
        let at = messages.partition_point(|sent| sent.effects <= index);
        &messages[at.min(messages.len() - 1)]
    }

    /// Before, during or after such an effect.
    pub(super) fn place(&self, c: &mut SeededChoices) -> (Place, Acted) {
        let index = self.index(c);
        (
            place(&self.outline, index, c.pick(&[Edge::Before, Edge::During, Edge::After])),
            self.outline.effects[index],
        )
    }

    /// How long it takes from a moment until something else happens, give or take a little; or as
    /// long as a timer of the protocol, or a few times that.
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
