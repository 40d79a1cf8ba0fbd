//! Several registers that one operation reads and writes atomically.

use crate::isolation::RwOp;
use crate::polynomial::{Span, Values, answer, transactions};
use crate::{Decision, Model};
use history::Operation;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;

/// Keyed registers with the given initial values. A read returns the last value written. A key
/// without an initial value cannot be read before it is written.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MultiRegister<K = u64, V = u64>(pub BTreeMap<K, V>);

/// One access of an operation. An operation's accesses take effect atomically and in order.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Access<K = u64, V = u64> {
    /// Reads the value of a key.
    Read(K),
    /// Writes a value to a key.
    Write(K, V),
}

/// The value that each access read, in order. It is `None` for a write, and for a read whose value
/// was not recorded.
pub type Accessed<V = u64> = Vec<Option<V>>;

impl<K, V> Model for MultiRegister<K, V>
where
    K: Ord + Clone + Hash + Debug + 'static,
    V: Clone + Eq + Hash + Debug + 'static,
{
    type Op = Vec<Access<K, V>>;
    type Ret = Accessed<V>;
    type State = BTreeMap<K, V>;
    type Key = ();

    fn key(&self, _: &Vec<Access<K, V>>) {}

    fn initial(&self, (): &()) -> BTreeMap<K, V> {
        self.0.clone()
    }

    fn step(
        &self,
        registers: &BTreeMap<K, V>,
        op: &Vec<Access<K, V>>,
        ret: Option<&Accessed<V>>,
    ) -> Option<BTreeMap<K, V>> {
        if ret.is_some_and(|read| read.len() != op.len()) {
            return None;
        }
        let mut after = registers.clone();
        for (nth, access) in op.iter().enumerate() {
            let read = ret.and_then(|read| read[nth].as_ref());
            match access {
                Access::Write(_, _) if read.is_some() => return None,
                Access::Write(key, value) => {
                    after.insert(key.clone(), value.clone());
                }
                Access::Read(key) if read.is_some() && after.get(key) != read => return None,
                Access::Read(_) => {}
            }
        }
        Some(after)
    }

    fn observes(&self, op: &Vec<Access<K, V>>, _: Option<&Accessed<V>>) -> bool {
        op.iter().all(|access| matches!(access, Access::Read(_)))
    }

    fn alike(&self, a: &Vec<Access<K, V>>, b: &Vec<Access<K, V>>) -> bool {
        a == b
    }

    /// Decides histories where each value that is read was written once, or is the initial one.
    fn decide<'a>(
        &self,
        (): &(),
        operations: impl ExactSizeIterator<Item = Operation<'a, Self::Op, Self::Ret>> + Clone,
    ) -> Option<Decision> {
        let (mut keys, mut values) = (Values::with_capacity(0), Values::with_capacity(0));
        let mut all = Vec::with_capacity(operations.len());
        for (place, operation) in operations.enumerate() {
            let results = answer(&operation);
            if results.is_some_and(|results| results.len() != operation.op.len()) {
                return None;
            }
            let mut accesses = Vec::with_capacity(operation.op.len());
            for (nth, access) in operation.op.iter().enumerate() {
                // The initial value has no number.
                let mut number =
                    |key, value| (self.0.get(key) != Some(value)).then(|| values.number(value));
                let access = match (access, results.and_then(|results| results[nth].as_ref())) {
                    (Access::Read(_), None) => continue,
                    (Access::Read(key), Some(read)) => {
                        RwOp::Read(keys.number(key), number(key, read))
                    }
                    (Access::Write(key, value), None) => {
                        RwOp::Write(keys.number(key), number(key, value)?)
                    }
                    (Access::Write(..), Some(_)) => return None,
                };
                // Writing the same value again changes nothing, but would hide who wrote it.
                let last_write = |key| {
                    accesses
                        .iter()
                        .rfind(|access| matches!(access, RwOp::Write(to, _) if to == key))
                };
                if !matches!(&access, RwOp::Write(key, _) if last_write(key) == Some(&access)) {
                    accesses.push(access);
                }
            }
            all.push((Span::of(place, &operation)?, accesses));
        }
        transactions::decide(all)
    }
}
