//! Models that accept operations with an unknown argument. The unknown value stays symbolic in the
//! state until another operation observes it, and is fixed from then on. One unknown argument can
//! therefore account for only one otherwise unexplained change.

use checkers::Model;
use checkers::models::{Access, Accessed, MultiRegister, Register, RegisterOp, RegisterRet};
use checkers::models::{Counter, CounterOp, CounterRet, FetchAndAdd, FetchAndAddOp, Fetched};
use checkers::models::{KeyValue, KeyValueOp, KeyValueRet, Log, LogOp, LogRet, LogState};
use checkers::models::{Queue, QueueOp, QueueRet, QueueState};
use checkers::models::{Stack, StackOp, StackRet, StackState};
use history::value::Scalar;
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::sync::Arc;

/// An operation whose argument may be unknown.
#[derive(Clone, PartialEq)]
pub(super) enum Arg<Op> {
    Known(Op),
    /// An operation whose argument is only a placeholder. Its function and key are real.
    Unknown(Op),
}

impl<Op> Arg<Op> {
    pub(super) fn op(&self) -> &Op {
        let (Self::Known(op) | Self::Unknown(op)) = self;
        op
    }
}

impl<Op: Debug> Debug for Arg<Op> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(op) => op.fmt(f),
            Self::Unknown(_) => f.write_str("a change with an unknown argument"),
        }
    }
}

/// A model that can also apply operations with an unknown argument, by keeping unknown values in
/// its state.
pub(super) trait Symbolic: Model<Op: PartialEq> {
    /// A state in which some values may be unknown.
    type Partial: Clone + Eq + Hash + Debug;

    /// Returns the initial state. `initial` is for models that have no initial value of their own.
    fn start(&self, initial: &Scalar) -> Self::Partial;

    /// Applies an operation with an unknown argument.
    fn unknown(&self, state: &Self::Partial, op: &Self::Op) -> Self::Partial;

    /// Like [`Model::step`]. An unknown value becomes whatever the operation observed.
    fn known(
        &self,
        state: &Self::Partial,
        op: &Self::Op,
        ret: Option<&Self::Ret>,
    ) -> Option<Self::Partial>;

    /// Returns an operation to stand in for one with an unknown argument. Only needed by models
    /// that cannot parse the usual placeholder argument, 0.
    fn any_operation() -> Option<Self::Op> {
        None
    }

    fn describe(state: &Self::Partial) -> String {
        format!("{state:?}")
    }
}

/// Adapts a symbolic model to `Model`. The second field is the initial value for
/// [`Symbolic::start`].
pub(super) struct Open<M>(pub(super) M, pub(super) Scalar);

impl<M: Symbolic> Model for Open<M> {
    type Op = Arg<M::Op>;
    type Ret = M::Ret;
    type State = M::Partial;
    type Key = M::Key;

    fn key(&self, op: &Self::Op) -> M::Key {
        self.0.key(op.op())
    }

    fn initial(&self, _: &M::Key) -> M::Partial {
        self.0.start(&self.1)
    }

    fn step(&self, state: &M::Partial, op: &Self::Op, ret: Option<&M::Ret>) -> Option<M::Partial> {
        match op {
            Arg::Known(op) => self.0.known(state, op, ret),
            Arg::Unknown(op) => Some(self.0.unknown(state, op)),
        }
    }

    /// A read with a result can bind an unknown value, so only a read without a result is sure to
    /// leave the state unchanged.
    fn observes(&self, op: &Self::Op, ret: Option<&M::Ret>) -> bool {
        ret.is_none() && matches!(op, Arg::Known(op) if self.0.observes(op, None))
    }

    fn overwrites(&self, op: &Self::Op, ret: Option<&M::Ret>) -> bool {
        self.0.overwrites(op.op(), ret)
    }

    fn alike(&self, a: &Self::Op, b: &Self::Op) -> bool {
        a == b
    }

    fn show(&self, state: &M::Partial) -> String {
        M::describe(state)
    }
}

/// A value that may be unknown.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Slot {
    Is(Scalar),
    /// Any value except these, which are sorted.
    Not(Arc<[Scalar]>),
}

impl Slot {
    fn any() -> Self {
        Self::Not(Arc::default())
    }

    fn allows(&self, value: &Scalar) -> bool {
        match self {
            Self::Is(known) => known == value,
            Self::Not(excluded) => !excluded.contains(value),
        }
    }
}

impl Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Is(value) => value.fmt(f),
            Self::Not(excluded) if excluded.is_empty() => f.write_str("any value"),
            Self::Not(excluded) => write!(f, "any value but {excluded:?}"),
        }
    }
}

impl Symbolic for Register<Scalar> {
    type Partial = Slot;

    fn start(&self, _: &Scalar) -> Slot {
        Slot::Is(self.0.clone())
    }

    fn unknown(&self, _: &Slot, _: &Self::Op) -> Slot {
        Slot::any()
    }

    fn known(&self, state: &Slot, op: &Self::Op, ret: Option<&Self::Ret>) -> Option<Slot> {
        let before = match (state, op, ret) {
            (Slot::Is(value), ..) => value,
            (_, RegisterOp::Read, Some(RegisterRet::Value(seen))) => seen,
            (_, RegisterOp::Read, _) => return Some(state.clone()),
            (_, RegisterOp::Write(value), _) => return Some(Slot::Is(value.clone())),
            (
                Slot::Not(excluded),
                RegisterOp::CompareAndSet(old, _),
                Some(RegisterRet::Refused),
            ) => {
                let mut excluded = excluded.to_vec();
                if let Err(at) = excluded.binary_search(old) {
                    excluded.insert(at, old.clone());
                }
                return Some(Slot::Not(excluded.into()));
            }
            (_, RegisterOp::CompareAndSet(old, _), _) => old,
        };
        self.step(before, op, ret).filter(|_| state.allows(before)).map(Slot::Is)
    }
}

impl Symbolic for MultiRegister<Scalar, Scalar> {
    /// The registers whose values are known.
    type Partial = BTreeMap<Scalar, Scalar>;

    fn start(&self, _: &Scalar) -> Self::Partial {
        self.0.clone()
    }

    fn unknown(&self, _: &Self::Partial, _: &Self::Op) -> Self::Partial {
        BTreeMap::new()
    }

    fn any_operation() -> Option<Self::Op> {
        Some(Vec::new())
    }

    fn known(
        &self,
        state: &Self::Partial,
        op: &Self::Op,
        ret: Option<&Accessed<Scalar>>,
    ) -> Option<Self::Partial> {
        let mut state = state.clone();
        for (access, seen) in op.iter().zip(ret.into_iter().flatten()) {
            if let (Access::Read(key), Some(seen)) = (access, seen) {
                state.entry(key.clone()).or_insert_with(|| seen.clone());
            }
        }
        let mut state = self.step(&state, op, ret)?;
        for access in op.iter().filter(|_| ret.is_none()) {
            // The client may not have recorded what it wrote.
            if let Access::Write(key, Scalar::Nil) = access
                && state.get(key) == Some(&Scalar::Nil)
            {
                state.remove(key);
            }
        }
        Some(state)
    }
}

impl Symbolic for KeyValue {
    /// The known substrings of the value, in order. Unknown text lies between each one and the
    /// next.
    type Partial = Vec<Arc<str>>;

    fn start(&self, initial: &Scalar) -> Self::Partial {
        vec![super::registers::text(initial).into()]
    }

    fn unknown(&self, state: &Self::Partial, op: &KeyValueOp) -> Self::Partial {
        let mut pieces = if let KeyValueOp::Put(..) = op { vec!["".into()] } else { state.clone() };
        pieces.push("".into());
        pieces
    }

    fn known(
        &self,
        state: &Self::Partial,
        op: &KeyValueOp,
        ret: Option<&KeyValueRet>,
    ) -> Option<Self::Partial> {
        let (last, others) = state.split_last()?;
        match (op, ret, others.split_first()) {
            (KeyValueOp::Get(_), Some(KeyValueRet::Value(seen)), Some((first, middle))) => {
                let rest = seen.strip_circumfix(&**first, &**last)?;
                middle.iter().try_fold(rest, |rest, piece| Some(rest.split_once(&**piece)?.1))?;
                Some(vec![seen.as_str().into()])
            }
            (KeyValueOp::Put(..), ..) => Some(vec![self.step(last, op, ret)?]),
            _ => Some([others, &[self.step(last, op, ret)?]].concat()),
        }
    }

    fn describe(state: &Self::Partial) -> String {
        format!("{:?}", state.join("…"))
    }
}

fn describe_total(total: Option<i64>) -> String {
    total.map_or_else(|| "any total".to_owned(), |total| total.to_string())
}

impl Symbolic for Counter {
    type Partial = Option<i64>;

    fn start(&self, _: &Scalar) -> Option<i64> {
        Some(self.0)
    }

    fn unknown(&self, _: &Option<i64>, _: &CounterOp) -> Option<i64> {
        None
    }

    fn known(
        &self,
        state: &Option<i64>,
        op: &CounterOp,
        ret: Option<&CounterRet>,
    ) -> Option<Option<i64>> {
        match (state, ret) {
            (Some(total), _) => self.step(total, op, ret).map(Some),
            (None, Some(CounterRet::Total(seen))) => Some(Some(*seen)),
            (None, _) => Some(None),
        }
    }

    fn describe(state: &Option<i64>) -> String {
        describe_total(*state)
    }
}

impl Symbolic for FetchAndAdd {
    type Partial = Option<i64>;

    fn start(&self, _: &Scalar) -> Option<i64> {
        Some(self.0)
    }

    fn unknown(&self, _: &Option<i64>, _: &FetchAndAddOp) -> Option<i64> {
        None
    }

    fn known(
        &self,
        state: &Option<i64>,
        op: &FetchAndAddOp,
        ret: Option<&Fetched>,
    ) -> Option<Option<i64>> {
        match state.or(ret.map(|Fetched(seen)| *seen)) {
            Some(total) => self.step(&total, op, ret).map(Some),
            None => Some(None),
        }
    }

    fn describe(state: &Option<i64>) -> String {
        describe_total(*state)
    }
}

/// Implements [`Symbolic`] for a queue or a stack, in which an unknown element matches any value.
macro_rules! container {
    ($Model:ident, $State:ident, $Op:ident::{$Put:ident, $Take:ident}, $Ret:ident) => {
        impl Symbolic for $Model<Scalar> {
            type Partial = $State<Slot>;

            fn start(&self, _: &Scalar) -> Self::Partial {
                $Model::new().initial(&())
            }

            fn unknown(&self, state: &Self::Partial, _: &Self::Op) -> Self::Partial {
                let after = $Model::new().step(state, &$Op::$Put(Slot::any()), None);
                after.unwrap_or_else(|| state.clone())
            }

            fn known(
                &self,
                state: &Self::Partial,
                op: &Self::Op,
                ret: Option<&Self::Ret>,
            ) -> Option<Self::Partial> {
                let take = |ret| $Model::new().step(state, &$Op::$Take, Option::as_ref(&ret));
                match (op, ret) {
                    ($Op::$Put(value), _) => {
                        $Model::new().step(state, &$Op::$Put(Slot::Is(value.clone())), None)
                    }
                    (_, Some($Ret::Value(value))) => {
                        take(Some($Ret::Value(Slot::Is(value.clone()))))
                            .or_else(|| take(Some($Ret::Value(Slot::any()))))
                    }
                    (_, ret) => take(ret.map(|_| $Ret::Empty)),
                }
            }

            fn describe(state: &Self::Partial) -> String {
                $Model::new().show(state)
            }
        }
    };
}

container!(Queue, QueueState, QueueOp::{Enqueue, Dequeue}, QueueRet);
container!(Stack, StackState, StackOp::{Push, Pop}, StackRet);

impl Symbolic for Log<Scalar> {
    /// The log, and the values that reads returned for its unknown entries, by offset.
    type Partial = (LogState<Slot>, Arc<BTreeMap<u64, Scalar>>);

    fn start(&self, _: &Scalar) -> Self::Partial {
        (Log::new().initial(&()), Arc::default())
    }

    fn unknown(&self, (log, bound): &Self::Partial, _: &Self::Op) -> Self::Partial {
        let after = Log::new().step(log, &LogOp::Append(Slot::any()), None);
        (after.unwrap_or_else(|| log.clone()), bound.clone())
    }

    fn known(
        &self,
        (log, bound): &Self::Partial,
        op: &Self::Op,
        ret: Option<&Self::Ret>,
    ) -> Option<Self::Partial> {
        let lifted = match op {
            LogOp::Append(value) => LogOp::Append(Slot::Is(value.clone())),
            LogOp::Read(offset) => LogOp::Read(*offset),
        };
        let step = |ret: Option<LogRet<Slot>>| Log::new().step(log, &lifted, ret.as_ref());
        let exact = step(ret.map(|ret| match ret {
            LogRet::Offset(offset) => LogRet::Offset(*offset),
            LogRet::Value(value) => LogRet::Value(Slot::Is(value.clone())),
            LogRet::End => LogRet::End,
        }));
        let mut bound = bound.clone();
        let (None, LogOp::Read(offset), Some(LogRet::Value(seen))) = (&exact, op, ret) else {
            return Some((exact?, bound));
        };
        let log = step(Some(LogRet::Value(Slot::any())))?;
        let value = Arc::make_mut(&mut bound).entry(*offset).or_insert_with(|| seen.clone());
        (value == seen).then_some((log, bound))
    }

    fn describe((log, bound): &Self::Partial) -> String {
        let log = Log::new().show(log);
        if bound.is_empty() { log } else { format!("{log}, read as {bound:?}") }
    }
}
