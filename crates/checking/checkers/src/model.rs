//! Models: the sequential specifications that histories are checked against.

use crate::Decision;
use history::{Operation, Outcome};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// A sequential specification: the correct results when operations run one at a time.
///
/// The central method is [`Model::step`], which decides whether an operation and its observed
/// result are possible in a state, and returns the next state. Only `key`, `initial` and `step` are
/// required. [`linearizable`](crate::linearizable()) checks a history against the model.
///
/// # Examples
///
/// A semaphore with three permits, which reuses the operation and result types of its test:
///
/// ```
/// # mod tribunal { pub use checkers; }
/// use tribunal::checkers::{Model, linearizable};
/// # use history::{Actor, Event, History, What};
///
/// #[derive(Debug, PartialEq)]
/// enum Op { Acquire, Release }
/// #[derive(Debug, PartialEq)]
/// enum Ret { Done, NoneLeft }
///
/// struct Semaphore;
/// impl Model for Semaphore {
///     type Op = Op;
///     type Ret = Ret;
///     type State = u32;
///     type Key = ();
///     fn key(&self, _: &Op) {}
///     fn initial(&self, _: &()) -> u32 { 3 }
///     fn step(&self, free: &u32, op: &Op, ret: Option<&Ret>) -> Option<u32> {
///         match (op, ret) {
///             (Op::Acquire, Some(Ret::NoneLeft)) => (*free == 0).then_some(0),
///             (Op::Acquire, _) => free.checked_sub(1),
///             (Op::Release, _) => Some(free + 1),
///         }
///     }
/// }
///
/// # let actor = Actor::Client(1);
/// # let line = |op, what| Event { at: 0, op, actor, process: 0, call: op, what };
/// let history = History { events: vec![
///     line(0, What::Invoke(Op::Acquire)),
///     line(0, What::Ok(Ret::NoneLeft)),
/// ] };
/// assert_eq!(
///     linearizable(&Semaphore, &history).anomaly().unwrap().message,
///     "Acquire by client 1 (call 0) returned NoneLeft, \
///      but while it ran the state could only be 3",
/// );
/// ```
pub trait Model {
    /// The type of operations.
    type Op: Debug + 'static;
    /// The type of results.
    type Ret: Debug + 'static;
    /// The state. Keep it small: the search copies, compares and hashes it in its inner loop.
    type State: Clone + Eq + Hash + Debug;
    /// Identifies one of many independent objects; use `()` for a single object. Each object is
    /// checked separately, because a history is linearizable if every object's subhistory is.
    type Key: Ord;

    /// Returns the key of the object that `op` acts on.
    fn key(&self, op: &Self::Op) -> Self::Key;

    /// Returns the initial state of the object with this key.
    fn initial(&self, key: &Self::Key) -> Self::State;

    /// Returns the state after `op` takes effect in `state` and returns `ret`, or `None` if that
    /// result is impossible in `state`.
    ///
    /// If `ret` is `None`, the outcome is unknown: return the state after `op` takes effect,
    /// whatever its result. The checker itself considers the case that it never took effect.
    fn step(
        &self,
        state: &Self::State,
        op: &Self::Op,
        ret: Option<&Self::Ret>,
    ) -> Option<Self::State>;

    /// Returns `true` if `op` with this result leaves **every** state unchanged, as a read or a
    /// failed compare-and-set does.
    ///
    /// The search does not branch on such an operation, and skips it if its outcome is unknown,
    /// which is much faster. Returning `false` is always correct.
    fn observes(&self, _op: &Self::Op, _ret: Option<&Self::Ret>) -> bool {
        false
    }

    /// Returns `true` if `op` with this result is possible in **every** state and always produces
    /// the same state, as a blind write does.
    ///
    /// Such an operation can take effect unobserved just before another one, so the search need not
    /// try that order. Returning `false` is always correct.
    fn overwrites(&self, _op: &Self::Op, _ret: Option<&Self::Ret>) -> bool {
        false
    }

    /// Returns `true` if two operations with unknown outcomes have the same effect in **every**
    /// state, so that they are interchangeable. Returning `false` is always correct.
    fn alike(&self, _a: &Self::Op, _b: &Self::Op) -> bool {
        false
    }

    /// An optional polynomial-time check for special histories, such as those of a register whose
    /// written values all differ. Return `None` to leave a history to the search.
    ///
    /// `operations` yields one object's operations in order of invocation, without the failed ones.
    /// They are built lazily, so keep only what you need.
    ///
    /// For a long history, this method is first called with a short prefix. If it returns `None`
    /// for the prefix, it is called again only after a quick search has failed.
    fn decide<'a>(
        &self,
        _key: &Self::Key,
        _operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        None
    }

    /// Optionally returns a test for the states that none of one object's `operations` can have
    /// seen, such as a string that is not a prefix of any that was read. The search treats all of
    /// them as one. Returning `None` is always correct.
    ///
    /// Each of the operations that is possible in one such state must be possible in **every**
    /// state. Unless it [`overwrites`](Model::overwrites), it must lead from each such state to
    /// such a state.
    fn unseen<'a>(
        &'a self,
        _operations: impl Iterator<Item = Operation<'a, Self::Op, Self::Ret>>,
    ) -> Option<StateFilter<'a, Self::State>> {
        None
    }

    /// Formats a state for the message "the state could only be …".
    fn show(&self, state: &Self::State) -> String {
        format!("{state:?}")
    }
}

/// A predicate on states, as [`Model::unseen`] returns it.
pub type StateFilter<'a, State> = Box<dyn Fn(&State) -> bool + 'a>;

/// A collection of independent objects of model `M`. Each operation is a pair of a key `K` and an
/// operation of `M`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Keyed<K, M> {
    /// The model of each object.
    pub model: M,
    key: PhantomData<K>,
}

impl<K, M> Keyed<K, M> {
    /// Creates a collection of objects that follow `model`.
    pub fn new(model: M) -> Self {
        Self { model, key: PhantomData }
    }
}

impl<K: Ord + Clone + Debug + 'static, M: Model> Model for Keyed<K, M> {
    type Op = (K, M::Op);
    type Ret = M::Ret;
    type State = M::State;
    type Key = (K, M::Key);

    fn key(&self, (key, op): &Self::Op) -> Self::Key {
        (key.clone(), self.model.key(op))
    }

    fn initial(&self, (_, key): &Self::Key) -> M::State {
        self.model.initial(key)
    }

    fn step(&self, state: &M::State, op: &Self::Op, ret: Option<&M::Ret>) -> Option<M::State> {
        self.model.step(state, &op.1, ret)
    }

    fn observes(&self, op: &Self::Op, ret: Option<&M::Ret>) -> bool {
        self.model.observes(&op.1, ret)
    }

    fn overwrites(&self, op: &Self::Op, ret: Option<&Self::Ret>) -> bool {
        self.model.overwrites(&op.1, ret)
    }

    fn alike(&self, a: &Self::Op, b: &Self::Op) -> bool {
        self.model.alike(&a.1, &b.1)
    }

    fn decide<'a>(
        &self,
        (_, key): &Self::Key,
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        self.model.decide(key, operations.map(without_key))
    }

    fn unseen<'a>(
        &'a self,
        operations: impl Iterator<Item = Operation<'a, Self::Op, Self::Ret>>,
    ) -> Option<StateFilter<'a, M::State>> {
        self.model.unseen(operations.map(without_key))
    }

    fn show(&self, state: &M::State) -> String {
        self.model.show(state)
    }
}

/// Strips the key from an operation that has not failed.
fn without_key<'a, K, Op, Ret>(operation: Operation<'a, (K, Op), Ret>) -> Operation<'a, Op, Ret> {
    let Operation { id, actor, call, op, outcome, invoked, completed } = operation;
    let outcome = match outcome {
        Outcome::Ok(ret) => Outcome::Ok(ret),
        Outcome::Fail | Outcome::Info => Outcome::Info,
    };
    Operation { id, actor, call, op: &op.1, outcome, invoked, completed }
}
