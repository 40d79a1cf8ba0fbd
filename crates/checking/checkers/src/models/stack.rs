//! A stack: last in, first out.

use super::chain::Chain;
use crate::polynomial::items::Move;
use crate::polynomial::{Span, Values, answer, stack};
use crate::{Decision, Model};
use history::Operation;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// An initially empty LIFO stack. Use [`Keyed`](crate::Keyed) for many stacks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Stack<V = u64>(PhantomData<V>);

/// An operation on a stack.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum StackOp<V = u64> {
    /// Pushes a value.
    Push(V),
    /// Removes the top value.
    Pop,
}

/// The result of a stack operation.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum StackRet<V = u64> {
    /// The push succeeded.
    Done,
    /// The value that a pop removed.
    Value(V),
    /// The pop found the stack empty.
    Empty,
}

/// The contents of a stack.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct StackState<V>(Chain<V>);

impl<V> Stack<V> {
    /// Creates the model of an empty stack.
    pub fn new() -> Self {
        Self(PhantomData)
    }
}

impl<V: Clone + Eq + Hash + Debug + 'static> Model for Stack<V> {
    type Op = StackOp<V>;
    type Ret = StackRet<V>;
    type State = StackState<V>;
    type Key = ();

    fn key(&self, _: &StackOp<V>) {}

    fn initial(&self, (): &()) -> StackState<V> {
        StackState(Chain::new())
    }

    fn step(
        &self,
        StackState(stack): &StackState<V>,
        op: &StackOp<V>,
        ret: Option<&StackRet<V>>,
    ) -> Option<StackState<V>> {
        use {StackOp::*, StackRet::*};
        let after = match (op, ret) {
            (Push(value), None | Some(Done)) => stack.push(value.clone()),
            (Pop, None) => stack.rest(),
            (Pop, Some(Value(taken))) => (stack.newest()? == taken).then(|| stack.rest())?,
            (Pop, Some(Empty)) => stack.newest().is_none().then(|| stack.clone())?,
            (Push(_), Some(Value(_) | Empty)) | (Pop, Some(Done)) => return None,
        };
        Some(StackState(after))
    }

    fn observes(&self, _: &StackOp<V>, ret: Option<&StackRet<V>>) -> bool {
        matches!(ret, Some(StackRet::Empty))
    }

    fn show(&self, StackState(stack): &StackState<V>) -> String {
        format!("{stack:?}, the last on top")
    }

    /// Decides histories in which no value is pushed twice.
    fn decide<'a>(
        &self,
        (): &(),
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        use {StackOp::*, StackRet::*};
        let mut values = Values::with_capacity(operations.len() / 2);
        let mut moves = Vec::with_capacity(operations.len());
        for (place, operation) in operations.enumerate() {
            let what = match (operation.op, answer(&operation)) {
                (Push(value), None | Some(Done)) => Move::In(values.number(value)),
                (Pop, Some(Value(value))) => Move::Out(values.number(value)),
                (Pop, Some(Empty)) => Move::Empty,
                (Pop, None) => Move::Lost,
                // The search reports a result of the wrong kind.
                _ => return None,
            };
            moves.push((Span::of(place, &operation)?, what));
        }
        stack::decide(&moves, values.len(), |value| format!("{:?}", values.get(value)))
    }
}
