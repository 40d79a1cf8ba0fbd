//! A key-value store of strings, with get, put and append.

use crate::polynomial::texts::{self, Change};
use crate::polynomial::{Span, answer};
use crate::{Decision, Model, StateFilter};
use history::Operation;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A key-value store in which every key initially holds the empty string.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct KeyValue;

/// An operation on a key-value store.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum KeyValueOp {
    /// Reads the value of a key.
    Get(String),
    /// Sets a key (the first string) to a value (the second).
    Put(String, String),
    /// Appends the second string to the value of a key.
    Append(String, String),
}

/// The result of a key-value operation.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum KeyValueRet {
    /// The whole value that a get returned.
    Value(String),
    /// The put or append succeeded.
    Done,
}

impl Model for KeyValue {
    type Op = KeyValueOp;
    type Ret = KeyValueRet;
    type State = Arc<str>;
    type Key = String;

    fn key(&self, op: &KeyValueOp) -> String {
        let (KeyValueOp::Get(key) | KeyValueOp::Put(key, _) | KeyValueOp::Append(key, _)) = op;
        key.clone()
    }

    fn initial(&self, _: &String) -> Arc<str> {
        Arc::default()
    }

    fn step(
        &self,
        held: &Arc<str>,
        op: &KeyValueOp,
        ret: Option<&KeyValueRet>,
    ) -> Option<Arc<str>> {
        use {KeyValueOp::*, KeyValueRet::*};
        match (op, ret) {
            (Get(_), None) => Some(held.clone()),
            (Get(_), Some(Value(seen))) => (**held == **seen).then(|| held.clone()),
            (Put(_, new), None | Some(Done)) => Some(new.as_str().into()),
            (Append(_, more), None | Some(Done)) => Some([held, more.as_str()].concat().into()),
            (Get(_), Some(Done)) | (Put(..) | Append(..), Some(Value(_))) => None,
        }
    }

    fn observes(&self, op: &KeyValueOp, _: Option<&KeyValueRet>) -> bool {
        matches!(op, KeyValueOp::Get(_))
    }

    fn overwrites(&self, op: &KeyValueOp, ret: Option<&KeyValueRet>) -> bool {
        matches!(op, KeyValueOp::Put(..)) && matches!(ret, None | Some(KeyValueRet::Done))
    }

    fn alike(&self, a: &KeyValueOp, b: &KeyValueOp) -> bool {
        a == b
    }

    /// Recognizes a string that no appends can turn into one that was read.
    fn unseen<'a>(
        &'a self,
        operations: impl Iterator<Item = Operation<'a, KeyValueOp, KeyValueRet>>,
    ) -> Option<StateFilter<'a, Arc<str>>> {
        let mut reads: Vec<&str> = Vec::new();
        for operation in operations {
            if let Some(KeyValueRet::Value(text)) = answer(&operation) {
                reads.push(text);
            }
        }
        reads.sort_unstable();

        Some(Box::new(move |held| {
            // The strings that start with `held` sort directly after it.
            let next = reads.partition_point(|read| *read < &**held);
            !reads.get(next).is_some_and(|read| read.starts_with(&**held))
        }))
    }

    /// Finds an order if the written strings can be identified in the values read.
    fn decide<'a>(
        &self,
        _: &String,
        operations: impl ExactSizeIterator<Item = Operation<'a, KeyValueOp, KeyValueRet>> + Clone,
    ) -> Option<Decision> {
        use {KeyValueOp::*, KeyValueRet::*};
        let mut changes = Vec::with_capacity(operations.len());
        for (place, operation) in operations.enumerate() {
            let change = match (operation.op, answer(&operation)) {
                (Get(_), None) => continue,
                (Get(_), Some(Value(seen))) => Change::Read(seen),
                (Put(_, text), None | Some(Done)) => Change::Put(text),
                (Append(_, text), None | Some(Done)) => Change::Append(text),
                // The search reports a result of the wrong kind.
                _ => return None,
            };
            changes.push((Span::of(place, &operation)?, change));
        }
        texts::decide(&changes)
    }
}
