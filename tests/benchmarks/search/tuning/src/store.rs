//! The key-value service that every protocol implements, and its sequential model.

use std::collections::BTreeMap;
use tribunal::prelude::*;

pub type Key = u8;

/// The value of a key, which is also the result of an operation: the value before it.
pub type Value = Option<u16>;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Op {
    Get(Key),
    Put(Key, u16),
}

impl Op {
    pub fn key(self) -> Key {
        let (Op::Get(key) | Op::Put(key, _)) = self;
        key
    }
}

/// A client's request, as stored in a replicated log.
pub type Command = (RequestId, Op);

/// A state machine that applies each write once.
#[derive(Clone, Default, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Store {
    values: BTreeMap<Key, u16>,
    results: BTreeMap<RequestId, Value>,
}

impl Store {
    pub fn apply(&mut self, (request, op): Command) -> Value {
        match op {
            Op::Get(key) => self.values.get(&key).copied(),
            Op::Put(key, value) => {
                *self.results.entry(request).or_insert_with(|| self.values.insert(key, value))
            }
        }
    }
}

/// The sequential specification: one register per key.
pub struct Registers;

impl Model for Registers {
    type Op = Op;
    type Ret = Value;
    type State = Value;
    type Key = Key;

    fn key(&self, op: &Op) -> Key {
        op.key()
    }

    fn initial(&self, _: &Key) -> Value {
        None
    }

    fn step(&self, state: &Value, op: &Op, ret: Option<&Value>) -> Option<Value> {
        ret.is_none_or(|ret| ret == state).then_some(match *op {
            Op::Get(_) => *state,
            Op::Put(_, value) => Some(value),
        })
    }
}
