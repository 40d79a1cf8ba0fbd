//! Type erasure for models: operations and results become event indices, and states are interned.
//! The searches are then compiled once for all models. [`check`](super::check) is monomorphized
//! instead, and is faster on long histories.

use super::explain::Words;
use super::options::{Budget, Options};
use super::subhistory::{Part, Span};
use super::{round_robin, told};
use crate::{Decision, Model, Verdict};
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
    fn show(&self, state: u32) -> String;
}

/// An object of a concrete model, with its interned states.
struct Typed<'a, M: Model> {
    part: Part<'a, M>,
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
    fn op(&self, line: u32) -> &'a M::Op {
        let What::Invoke(op) = &self.part.events[line as usize].what else {
            unreachable!("an operation is known by the line of its invocation");
        };
        op
    }

    fn ret(&self, line: Option<u32>) -> Option<&'a M::Ret> {
        match &self.part.events[line? as usize].what {
            What::Ok(ret) => Some(ret),
            _ => None,
        }
    }
}

impl<M: Model> Object for Typed<'_, M> {
    fn initial(&self) -> u32 {
        self.states.borrow_mut().number(self.part.initial())
    }

    fn step(&self, state: u32, op: u32, ret: Option<u32>) -> Option<u32> {
        let mut states = self.states.borrow_mut();
        let state = &states.met[state as usize];
        let after = self.part.model.step(state, self.op(op), self.ret(ret))?;
        Some(states.number(after))
    }

    fn observes(&self, op: u32, ret: Option<u32>) -> bool {
        self.part.model.observes(self.op(op), self.ret(ret))
    }

    fn overwrites(&self, op: u32, ret: Option<u32>) -> bool {
        self.part.model.overwrites(self.op(op), self.ret(ret))
    }

    fn alike(&self, a: u32, b: u32) -> bool {
        self.part.model.alike(self.op(a), self.op(b))
    }

    fn decide(&self, operations: usize) -> Option<Decision> {
        let part = Part { spans: &self.part.spans[..operations], ..self.part };
        part.model.decide(&part.spans[0].0, part.operations_until(usize::MAX))
    }

    fn show(&self, state: u32) -> String {
        self.part.model.show(&self.states.borrow().met[state as usize])
    }
}

/// An object of any model.
pub(super) struct Numbered<'a> {
    object: Box<dyn Object + 'a>,
    spans: Vec<((), Span)>,
}

impl<'a> Numbered<'a> {
    pub(super) fn new<M: Model>(part: Part<'a, M>) -> Self {
        let states = States { met: Vec::new(), numbers: FxHashMap::default() };
        let spans = part.spans.iter().map(|(_, span)| ((), *span)).collect();
        Self { object: Box::new(Typed { part, states: RefCell::new(states) }), spans }
    }
}

impl Model for Numbered<'_> {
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

    fn show(&self, state: &u32) -> String {
        self.object.show(*state)
    }
}

/// Returns the history's events, with each operation and result replaced by its event index.
pub(super) fn lines<Op, Ret>(history: &History<Op, Ret>) -> Vec<Event<u32, u32>> {
    let line = |(line, event): (u32, &Event<Op, Ret>)| {
        let Event { at, op, actor, process, call, .. } = *event;
        let what = match &event.what {
            What::Invoke(_) => What::Invoke(line),
            What::Ok(_) => What::Ok(line),
            What::Fail(_) | What::Info => What::Info,
        };
        Event { at, op, actor, process, call, what }
    };
    (0..).zip(&history.events).map(line).collect()
}

/// Checks all objects within `steps` steps in total.
pub(super) fn judge(
    objects: &[Numbered<'_>],
    events: &[Event<u32, u32>],
    steps: u64,
    words: Words<'_>,
) -> Verdict {
    let budget = Budget { steps: Some(steps), ..Budget::default() };
    let options = Options { budget, ..Options::default() };
    let parts: Vec<_> =
        objects.iter().map(|model| Part { model, events, spans: &model.spans }).collect();
    let mut verdict = Verdict::Holds;
    round_robin::each(&parts, steps, &options, |nth, judged| {
        let (found, _) = told(&parts[nth], judged.outcome, steps, &options, words);
        verdict = std::mem::replace(&mut verdict, Verdict::Holds).and(found);
    });
    verdict
}
