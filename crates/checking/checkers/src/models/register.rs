//! A register with compare-and-set: a read returns the last value written.

use crate::polynomial::register::{self, Access};
use crate::polynomial::{Span, Values, answer};
use crate::{Decision, Model};
use history::Operation;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::hash::Hash;

/// A register with the given initial value. Use [`Keyed`](crate::Keyed) for many registers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Register<V = u64>(pub V);

/// An operation on a register.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum RegisterOp<V = u64> {
    /// Reads the value.
    Read,
    /// Writes a value.
    Write(V),
    /// Writes the second value if the register holds the first.
    CompareAndSet(V, V),
}

/// The result of a register operation.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum RegisterRet<V = u64> {
    /// The value that a read returned.
    Value(V),
    /// The write or compare-and-set succeeded.
    Done,
    /// The compare-and-set found a different value.
    Refused,
}

impl<V: Clone + Eq + Hash + Debug + 'static> Model for Register<V> {
    type Op = RegisterOp<V>;
    type Ret = RegisterRet<V>;
    type State = V;
    type Key = ();

    fn key(&self, _: &RegisterOp<V>) {}

    fn initial(&self, (): &()) -> V {
        self.0.clone()
    }

    fn step(&self, value: &V, op: &RegisterOp<V>, ret: Option<&RegisterRet<V>>) -> Option<V> {
        use {RegisterOp::*, RegisterRet::*};
        match (op, ret) {
            (Read, None) => Some(value.clone()),
            (Read, Some(Value(read))) => (read == value).then(|| value.clone()),
            (Write(new), None | Some(Done)) => Some(new.clone()),
            (CompareAndSet(old, new), None | Some(Done)) => (old == value).then(|| new.clone()),
            (CompareAndSet(old, _), Some(Refused)) => (old != value).then(|| value.clone()),
            (Read, Some(Done | Refused)) => None,
            (Write(_), Some(Value(_) | Refused)) => None,
            (CompareAndSet(..), Some(Value(_))) => None,
        }
    }

    fn observes(&self, op: &RegisterOp<V>, ret: Option<&RegisterRet<V>>) -> bool {
        matches!(op, RegisterOp::Read) || matches!(ret, Some(RegisterRet::Refused))
    }

    fn alike(&self, a: &RegisterOp<V>, b: &RegisterOp<V>) -> bool {
        a == b
    }

    fn overwrites(&self, op: &RegisterOp<V>, ret: Option<&RegisterRet<V>>) -> bool {
        matches!(op, RegisterOp::Write(_)) && matches!(ret, None | Some(RegisterRet::Done))
    }

    /// Decides histories in which all written values are distinct and differ from the initial one.
    /// Refused compare-and-sets are placed where that is easy.
    fn decide<'a>(
        &self,
        (): &(),
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        use {RegisterOp::*, RegisterRet::*};
        let mut values = Values::with_capacity(operations.len() / 2);
        values.number(&self.0);
        let mut accesses = Vec::with_capacity(operations.len());
        for (place, operation) in operations.enumerate() {
            let access = match (operation.op, answer(&operation)) {
                (Read, None) => continue,
                (Read, Some(Value(value))) => Access::Read(values.number(value)),
                (Write(new), None | Some(Done)) => Access::Write(values.number(new)),
                (CompareAndSet(old, new), None) if old == new => continue,
                (CompareAndSet(old, new), Some(Done)) if old == new => {
                    Access::Read(values.number(old))
                }
                (CompareAndSet(old, new), None | Some(Done)) => {
                    Access::Swap(values.number(old), values.number(new))
                }
                (CompareAndSet(old, _), Some(Refused)) => Access::Refused(values.number(old)),
                // The search reports a result of the wrong kind.
                _ => return None,
            };
            accesses.push((Span::of(place, &operation)?, access));
        }
        register::decide(&accesses, values.len(), |value| format!("{:?}", values.get(value)))
    }
}
