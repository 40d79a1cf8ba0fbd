//! Merges the states that no result of a history shows, so that the searches visit only one.
//!
//! Ten appends of unknown outcome can build ten million strings. Only the prefixes of the strings
//! that were read matter: no read fits any other string until it is overwritten. Such a state is
//! *unseen*, and [`Model::unseen`] recognizes it. Two rules follow:
//!
//! - All unseen states allow the same continuations, so one stands for them all.
//! - Every other state allows those continuations too. So an operation of unknown outcome that
//!   leads to an unseen state can be left out of any order.
//!
//! Explanations list real states, so they use the model itself.

use super::subhistory::Subhistory;
use crate::{Decision, Model, StateFilter};
use history::Operation;
use std::cell::OnceCell;

/// A model that has the same verdict as `M` on one subhistory, with fewer states.
pub(super) struct MergeUnseen<'a, M: Model> {
    model: &'a M,
    is_unseen: Option<StateFilter<'a, M::State>>,
    /// The first unseen state that was reached, which stands for all of them.
    representative: OnceCell<M::State>,
}

impl<'a, M: Model> MergeUnseen<'a, M> {
    pub fn new(subhistory: &Subhistory<'a, M>) -> Self {
        let model = subhistory.model;
        let is_unseen = model.unseen(subhistory.operations_until(usize::MAX));
        Self { model, is_unseen, representative: OnceCell::new() }
    }
}

impl<M: Model> Model for MergeUnseen<'_, M> {
    type Op = M::Op;
    type Ret = M::Ret;
    type State = M::State;
    type Key = M::Key;

    fn key(&self, op: &M::Op) -> M::Key {
        self.model.key(op)
    }

    fn initial(&self, key: &M::Key) -> M::State {
        self.model.initial(key)
    }

    fn step(&self, state: &M::State, op: &M::Op, ret: Option<&M::Ret>) -> Option<M::State> {
        let next = self.model.step(state, op, ret)?;
        match &self.is_unseen {
            Some(is_unseen) if is_unseen(&next) => {
                ret.is_some().then(|| self.representative.get_or_init(|| next).clone())
            }
            _ => Some(next),
        }
    }

    fn observes(&self, op: &M::Op, ret: Option<&M::Ret>) -> bool {
        self.model.observes(op, ret)
    }

    /// `step` may still refuse a write of unknown outcome, but then does so in every state.
    fn overwrites(&self, op: &M::Op, ret: Option<&M::Ret>) -> bool {
        self.model.overwrites(op, ret)
    }

    fn alike(&self, a: &M::Op, b: &M::Op) -> bool {
        self.model.alike(a, b)
    }

    fn decide<'a>(
        &self,
        key: &M::Key,
        operations: impl ExactSizeIterator<Item = Operation<'a, M::Op, M::Ret>> + Clone,
    ) -> Option<Decision> {
        self.model.decide(key, operations)
    }
}
