//! Keeps the [`Outline`] of a run, which the systematic search reads.

use super::state::World;
use crate::model::origin::OriginId;
use crate::trace::{Acted, Outline};
use node::{Effect, Node, NodeId};

impl<N: Node> World<N> {
    /// Keeps an [`Outline`] from now on. This does not change the digest.
    pub fn sketch(&mut self) {
        self.outline = Some(Outline::default());
    }

    /// Takes the outline, which is empty unless [`World::sketch`] was called.
    pub fn outline(&mut self) -> Outline {
        let Some(mut outline) = self.outline.take() else { return Outline::default() };
        outline.set_history(self.recorder.history());
        outline
    }

    #[cold]
    pub(super) fn sketch_effect(&mut self, node: NodeId, effect: &Effect<N>, origin: OriginId) {
        let Some(outline) = &mut self.outline else { return };
        let acted = Acted {
            at: self.env.now,
            node,
            origin: self.env.origins.get(origin),
            kind: effect.kind(),
            variant: outline.variant(effect),
        };
        outline.effects.push(acted);
    }
}
