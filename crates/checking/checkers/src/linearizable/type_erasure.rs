//! Type erasure for models: operations and results become event indices, and states are interned.
//! The searches are then compiled once for all models. [`check`](super::check) is monomorphized
//! instead, and is faster on long histories.

use super::explain::Wording;
use super::options::{Budget, Options};
use super::subhistory::{Span, Subhistory};
use super::{round_robin, to_verdict};
use crate::{Decision, Model, StateFilter, Verdict};
use history::{Event, History, Operation, What};
use rustc_hash::FxHashMap;
use std::cell::RefCell;
use std::hash::Hash;

/// A type-erased [`Model`] of one object.
trait Object {
    fn initial(&self) -> u32;
    fn step(&self, state: u32, op: u32, ret: Option<u32>) -> Option<u32>;
    fn observes(&self, op: u32, ret: Option<u32>) -> bool;
    fn overwrites(&self, op: u32, ret: Option<u32>) -> bool;
    fn alike(&self, a: u32, b: u32) -> bool;
    /// Runs the model's decision procedure on a prefix of this length.
    fn decide(&self, operations: usize) -> Option<Decision>;
    fn unseen(&self) -> Option<StateFilter<'_, u32>>;
    fn show(&self, state: u32) -> String;
}

/// An object of a concrete model, with its interned states.
struct Typed<'a, M: Model> {
    subhistory: Subhistory<'a, M>,
    states: RefCell<States<M::State>>,
}

struct States<S> {
    met: Vec<S>,
    numbers: FxHashMap<S, u32>,
}

impl<S: Clone + Eq + Hash> States<S> {
    fn number(&mut self, state: S) -> u32 {
        let next = self.met.len() as u32;
        *self.numbers.entry(state).or_insert_with_key(|state| {
            self.met.push(state.clone());
            next
        })
    }
}

impl<'a, M: Model> Typed<'a, M> {
    fn op(&self, index: u32) -> &'a M::Op {
        let What::Invoke(op) = &self.subhistory.events[index as usize].what else {
            unreachable!("an operation is known by the index of its invocation");
        };
        op
    }

    fn ret(&self, index: Option<u32>) -> Option<&'a M::Ret> {
        match &self.subhistory.events[index? as usize].what {
            What::Ok(ret) => Some(ret),
            _ => None,
        }
    }
}

impl<M: Model> Object for Typed<'_, M> {
    fn initial(&self) -> u32 {
        self.states.borrow_mut().number(self.subhistory.initial())
    }

    fn step(&self, state: u32, op: u32, ret: Option<u32>) -> Option<u32> {
        let mut states = self.states.borrow_mut();
        let state = &states.met[state as usize];
        let after = self.subhistory.model.step(state, self.op(op), self.ret(ret))?;
        Some(states.number(after))
    }

    fn observes(&self, op: u32, ret: Option<u32>) -> bool {
        self.subhistory.model.observes(self.op(op), self.ret(ret))
    }

    fn overwrites(&self, op: u32, ret: Option<u32>) -> bool {
        self.subhistory.model.overwrites(self.op(op), self.ret(ret))
    }

    fn alike(&self, a: u32, b: u32) -> bool {
        self.subhistory.model.alike(self.op(a), self.op(b))
    }

    fn decide(&self, operations: usize) -> Option<Decision> {
        let subhistory =
            Subhistory { spans: &self.subhistory.spans[..operations], ..self.subhistory };
        subhistory.model.decide(&subhistory.spans[0].0, subhistory.operations_until(usize::MAX))
    }

    fn unseen(&self) -> Option<StateFilter<'_, u32>> {
        let operations = self.subhistory.operations_until(usize::MAX);
        let is_unseen = self.subhistory.model.unseen(operations)?;
        Some(Box::new(move |state| is_unseen(&self.states.borrow().met[*state as usize])))
    }

    fn show(&self, state: u32) -> String {
        self.subhistory.model.show(&self.states.borrow().met[state as usize])
    }
}

/// An object of any model.
pub(super) struct ErasedModel<'a> {
    object: Box<dyn Object + 'a>,
    spans: Vec<((), Span)>,
}

impl<'a> ErasedModel<'a> {
    pub(super) fn new<M: Model>(subhistory: Subhistory<'a, M>) -> Self {
        let states = States { met: Vec::new(), numbers: FxHashMap::default() };
        let spans = subhistory.spans.iter().map(|(_, span)| ((), *span)).collect();
        Self { object: Box::new(Typed { subhistory, states: RefCell::new(states) }), spans }
    }
}

impl Model for ErasedModel<'_> {
    type Op = u32;
    type Ret = u32;
    type State = u32;
    type Key = ();

    fn key(&self, _: &u32) {}

    fn initial(&self, (): &()) -> u32 {
        self.object.initial()
    }

    fn step(&self, state: &u32, op: &u32, ret: Option<&u32>) -> Option<u32> {
        self.object.step(*state, *op, ret.copied())
    }

    fn observes(&self, op: &u32, ret: Option<&u32>) -> bool {
        self.object.observes(*op, ret.copied())
    }

    fn overwrites(&self, op: &u32, ret: Option<&u32>) -> bool {
        self.object.overwrites(*op, ret.copied())
    }

    fn alike(&self, a: &u32, b: &u32) -> bool {
        self.object.alike(*a, *b)
    }

    fn decide<'a>(
        &self,
        (): &(),
        operations: impl ExactSizeIterator<Item = Operation<'a, u32, u32>> + Clone,
    ) -> Option<Decision> {
        self.object.decide(operations.len())
    }

    fn unseen<'a>(
        &'a self,
        _: impl Iterator<Item = Operation<'a, u32, u32>>,
    ) -> Option<StateFilter<'a, u32>> {
        self.object.unseen()
    }

    fn show(&self, state: &u32) -> String {
        self.object.show(*state)
    }
}

/// Returns the history's events, with each operation and result replaced by its event index.
pub(super) fn erase_events<Op, Ret>(history: &History<Op, Ret>) -> Vec<Event<u32, u32>> {
    let erase = |(index, event): (u32, &Event<Op, Ret>)| {
        let Event { at, op, actor, process, call, .. } = *event;
        let what = match &event.what {
            What::Invoke(_) => What::Invoke(index),
            What::Ok(_) => What::Ok(index),
            What::Fail(_) | What::Info => What::Info,
        };
        Event { at, op, actor, process, call, what }
    };
    (0..).zip(&history.events).map(erase).collect()
}

/// The verdict of a check, and the steps that it has taken.
pub(super) struct Checked {
    pub verdict: Verdict,
    pub steps: u64,
}

/// Checks all objects within `steps` steps in total.
pub(super) fn check_all(
    objects: &[ErasedModel<'_>],
    events: &[Event<u32, u32>],
    steps: u64,
    wording: Wording<'_>,
) -> Checked {
    let budget = Budget { steps: Some(steps), ..Budget::default() };
    let options = Options { budget, ..Options::default() };
    let subhistories: Vec<_> =
        objects.iter().map(|model| Subhistory { model, events, spans: &model.spans }).collect();
    let mut verdict = Verdict::Holds;
    let mut spent = 0;
    round_robin::check_all(&subhistories, steps, &options, |nth, result| {
        spent += result.steps;
        let (found, _) = to_verdict(&subhistories[nth], result.outcome, steps, &options, wording);
        verdict = std::mem::replace(&mut verdict, Verdict::Holds).and(found);
    });
    Checked { verdict, steps: spent }
}
