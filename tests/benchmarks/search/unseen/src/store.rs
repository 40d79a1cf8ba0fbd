//! The key-value store that every protocol replicates, and its sequential specification.

use std::collections::BTreeMap;
use tribunal::prelude::*;

/// A client's operation. Each returns the value that its key has afterwards.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Op {
    Get { key: u8 },
    Put { key: u8, value: u64 },
    Add { key: u8, amount: u64 },
}

impl Op {
    /// Generates operations on two keys.
    pub fn strategy() -> impl Strategy<Value = Self> {
        let key = || 0..2u8;
        prop_oneof![
            key().prop_map(|key| Self::Get { key }),
            (key(), 1..100u64).prop_map(|(key, value)| Self::Put { key, value }),
            (key(), 1..10u64).prop_map(|(key, amount)| Self::Add { key, amount }),
        ]
    }

    /// Returns the key that the operation acts on.
    pub fn key(self) -> u8 {
        let (Self::Get { key } | Self::Put { key, .. } | Self::Add { key, .. }) = self;
        key
    }

    fn value_after(self, before: u64) -> u64 {
        match self {
            Self::Get { .. } => before,
            Self::Put { value, .. } => value,
            Self::Add { amount, .. } => before + amount,
        }
    }
}

/// An operation and the request that carried it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Command {
    pub request: RequestId,
    pub op: Op,
}

/// The replicated state machine. Every key starts at 0.
#[derive(Default, Debug)]
pub struct Store {
    values: BTreeMap<u8, u64>,
    results: BTreeMap<RequestId, u64>,
}

impl Store {
    /// Returns the value of a key.
    pub fn get(&self, key: u8) -> u64 {
        self.values.get(&key).copied().unwrap_or(0)
    }

    /// Returns the result of a request that has been applied.
    pub fn result(&self, request: RequestId) -> Option<u64> {
        self.results.get(&request).copied()
    }

    /// Applies a command unless it has been applied before, and returns its result.
    pub fn apply(&mut self, Command { request, op }: Command) -> u64 {
        *self.results.entry(request).or_insert_with(|| {
            let value = self.values.entry(op.key()).or_default();
            *value = op.value_after(*value);
            *value
        })
    }
}

/// The sequential specification of [`Store`].
pub struct Specification;

impl Model for Specification {
    type Op = Op;
    type Ret = u64;
    type State = u64;
    type Key = u8;

    fn key(&self, op: &Op) -> u8 {
        op.key()
    }

    fn initial(&self, _: &u8) -> u64 {
        0
    }

    fn step(&self, state: &u64, op: &Op, ret: Option<&u64>) -> Option<u64> {
        let after = op.value_after(*state);
        ret.is_none_or(|ret| *ret == after).then_some(after)
    }

    fn observes(&self, op: &Op, _: Option<&u64>) -> bool {
        matches!(op, Op::Get { .. })
    }
}
