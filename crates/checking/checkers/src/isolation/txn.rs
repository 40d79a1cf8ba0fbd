//! Transactions as clients observed them: list-append and read-write register micro-operations.

use history::History;
use serde::{Deserialize, Serialize};

/// A micro-operation on a keyed list.
///
/// Lists are the most informative objects, because a read reveals every earlier append in order.
/// The elements of one list must be distinct.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ListOp<K, V> {
    /// Appends an element.
    Append(K, V),
    /// Reads the whole list. In a completed transaction, `None` is the empty list (Jepsen's `nil`);
    /// in an invocation, it means that the result is not known yet.
    Read(K, Option<Vec<V>>),
}

/// A micro-operation on a keyed register. The values written to one register must be distinct, and
/// must differ from the initial value.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RwOp<K, V> {
    /// Writes a value.
    Write(K, V),
    /// Reads the value. In a completed transaction, `None` is the initial value (Jepsen's `nil`);
    /// in an invocation, it means that the result is not known yet.
    Read(K, Option<V>),
}

/// A list-append history. An `Ok` event repeats the whole transaction, with its reads filled in.
pub type ListHistory<K, V> = History<Vec<ListOp<K, V>>, Vec<ListOp<K, V>>>;

/// A register history. An `Ok` event repeats the whole transaction, with its reads filled in.
pub type RwHistory<K, V> = History<Vec<RwOp<K, V>>, Vec<RwOp<K, V>>>;

/// What a micro-operation does to its key.
#[derive(Debug)]
pub(super) enum Access<'h, V> {
    Write(&'h V),
    ReadList(&'h [V]),
    ReadValue(Option<&'h V>),
}

// A derive would require `V: Copy`.
impl<V> Clone for Access<'_, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for Access<'_, V> {}

/// The common interface of list and register micro-operations.
pub(super) trait MicroOp {
    type Key;
    type Value;
    /// The word for a write in messages.
    const WRITE: &'static str;
    fn parts(&self) -> (&Self::Key, Access<'_, Self::Value>);
}

impl<K, V> MicroOp for ListOp<K, V> {
    type Key = K;
    type Value = V;
    const WRITE: &'static str = "append";
    fn parts(&self) -> (&K, Access<'_, V>) {
        match self {
            Self::Append(key, value) => (key, Access::Write(value)),
            Self::Read(key, list) => (key, Access::ReadList(list.as_deref().unwrap_or_default())),
        }
    }
}

impl<K, V> MicroOp for RwOp<K, V> {
    type Key = K;
    type Value = V;
    const WRITE: &'static str = "write";
    fn parts(&self) -> (&K, Access<'_, V>) {
        match self {
            Self::Write(key, value) => (key, Access::Write(value)),
            Self::Read(key, value) => (key, Access::ReadValue(value.as_ref())),
        }
    }
}
