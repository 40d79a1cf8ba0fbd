//! An append-only log: each value gets the next offset and keeps it.

use super::chain::Chain;
use crate::polynomial::log::{self, Entry};
use crate::polynomial::{Span, Values, answer};
use crate::{Decision, Model};
use history::Operation;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

/// An initially empty log, with offsets from 0. Use [`Keyed`](crate::Keyed) for many logs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Log<V = u64>(PhantomData<V>);

/// An operation on a log.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum LogOp<V = u64> {
    /// Appends a value.
    Append(V),
    /// Reads the value at an offset.
    Read(u64),
}

/// The result of a log operation.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum LogRet<V = u64> {
    /// The offset that an append was assigned.
    Offset(u64),
    /// The value that a read returned.
    Value(V),
    /// The read's offset is past the end of the log.
    End,
}

/// The contents of a log.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct LogState<V>(Chain<V>);

impl<V> Log<V> {
    /// Creates the model of an empty log.
    pub fn new() -> Self {
        Self(PhantomData)
    }
}

impl<V: Clone + Eq + Hash + Debug + 'static> Model for Log<V> {
    type Op = LogOp<V>;
    type Ret = LogRet<V>;
    type State = LogState<V>;
    type Key = ();

    fn key(&self, _: &LogOp<V>) {}

    fn initial(&self, (): &()) -> LogState<V> {
        LogState(Chain::new())
    }

    fn step(
        &self,
        LogState(log): &LogState<V>,
        op: &LogOp<V>,
        ret: Option<&LogRet<V>>,
    ) -> Option<LogState<V>> {
        use {LogOp::*, LogRet::*};
        let end = log.len() as u64;
        // Converts an offset to a distance from the newest entry.
        let back = |offset: &u64| end.checked_sub(*offset)?.checked_sub(1);
        let fits = match (op, ret) {
            (_, None) => true,
            (Append(_), Some(Offset(offset))) => *offset == end,
            (Read(offset), Some(Value(seen))) => {
                back(offset).and_then(|nth| log.get(nth as usize)) == Some(seen)
            }
            (Read(offset), Some(End)) => *offset >= end,
            (Append(_), Some(Value(_) | End)) | (Read(_), Some(Offset(_))) => false,
        };
        fits.then(|| match op {
            Append(value) => LogState(log.push_indexed(value.clone())),
            Read(_) => LogState(log.clone()),
        })
    }

    fn observes(&self, op: &LogOp<V>, _: Option<&LogRet<V>>) -> bool {
        matches!(op, LogOp::Read(_))
    }

    fn show(&self, LogState(log): &LogState<V>) -> String {
        format!("{log:?}")
    }

    /// Decides every history.
    fn decide<'a>(
        &self,
        (): &(),
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        use {LogOp::*, LogRet::*};
        let mut values = Values::with_capacity(operations.len() / 2);
        let mut entries = Vec::with_capacity(operations.len());
        for (place, operation) in operations.enumerate() {
            let entry = match (operation.op, answer(&operation)) {
                (Read(_), None) => continue,
                (Append(value), None) => Entry::Append(None, values.number(value)),
                (Append(value), Some(Offset(at))) => Entry::Append(Some(*at), values.number(value)),
                (Read(at), Some(Value(value))) => Entry::Read(*at, values.number(value)),
                (Read(at), Some(End)) => Entry::End(*at),
                // The search reports a result of the wrong kind.
                _ => return None,
            };
            entries.push((Span::of(place, &operation)?, entry));
        }
        Some(log::decide(&entries, |value| format!("{:?}", values.get(value))))
    }
}
