//! Maelstrom's workloads: their operations, and their checkers.

use proptest::collection::vec;
use proptest::prelude::{BoxedStrategy, Just, Strategy, any, prop_oneof};
use serde::{Deserialize, Serialize};
use service::sequence;

/// The number of registers, lists or logs.
pub(super) const KEYS: u32 = 3;
/// The most steps of a transaction.
const STEPS: u32 = 4;

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    GCounter,
    PnCounter,
    Kafka,
    LinKv,
    TxnListAppend,
    TxnRwRegister,
}

/// An operation, as a case stores it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Op {
    Echo(u32),
    Generate,
    Broadcast(u32),
    ReadMessages,
    Insert(u32),
    Add(i32),
    Read,
    FinalRead,
    Get(u32),
    Write(u32, u32),
    Cas(u32, u32, u32),
    Txn(Vec<Step>),
    Send(u32, u32),
    Poll,
    /// Polls all logs from their start to their end.
    PollAll,
}

/// A step of a transaction: a key, and a value unless it reads.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Step {
    Read(u32),
    Append(u32, u32),
    Write(u32, u32),
}

impl Kind {
    /// Returns the flags of `tribunal check` for its history.
    pub(super) fn flags(self) -> &'static str {
        match self {
            Self::Echo => "--checker echo",
            Self::UniqueIds => "--checker unique-ids",
            Self::Broadcast => "--checker broadcast",
            Self::GSet => "--checker g-set",
            Self::GCounter => "--checker g-counter",
            Self::PnCounter => "--checker pn-counter",
            Self::Kafka => "--checker kafka",
            Self::LinKv => "--model cas-register --initial nil",
            Self::TxnListAppend => "--txn list-append",
            Self::TxnRwRegister => "--txn rw-register",
        }
    }

    pub(super) fn ops(self) -> BoxedStrategy<Op> {
        let unique = |add: fn(u32) -> Op, read: Op| {
            sequence(move |n| prop_oneof![2 => Just(add(n)), 1 => Just(read.clone())]).boxed()
        };
        let transactions = |write: fn(u32, u32) -> Step| {
            let step =
                move |(n, (writes, key))| if writes { write(key, n) } else { Step::Read(key) };
            let steps = || vec((any::<bool>(), 0..KEYS), 1..=STEPS as usize);
            let nth = move |n| {
                steps().prop_map(move |drawn| {
                    Op::Txn((n * STEPS + 1..).zip(drawn).map(step).collect())
                })
            };
            sequence(nth).boxed()
        };
        let value = || 0..5_u32;
        match self {
            Self::Echo => (0..128_u32).prop_map(Op::Echo).boxed(),
            Self::UniqueIds => Just(Op::Generate).boxed(),
            Self::Broadcast => unique(Op::Broadcast, Op::ReadMessages),
            Self::GSet => unique(Op::Insert, Op::Read),
            Self::GCounter => prop_oneof![(0..5).prop_map(Op::Add), Just(Op::Read)].boxed(),
            Self::PnCounter => prop_oneof![(-5..5).prop_map(Op::Add), Just(Op::Read)].boxed(),
            Self::Kafka => {
                let send = |n| (0..KEYS).prop_map(move |key| Op::Send(key, n));
                sequence(move |n| prop_oneof![2 => send(n), 1 => Just(Op::Poll)]).boxed()
            }
            Self::LinKv => prop_oneof![
                (0..KEYS).prop_map(Op::Get),
                (0..KEYS, value()).prop_map(|(key, value)| Op::Write(key, value)),
                (0..KEYS, value(), value()).prop_map(|(key, from, to)| Op::Cas(key, from, to)),
            ]
            .boxed(),
            Self::TxnListAppend => transactions(Step::Append),
            Self::TxnRwRegister => transactions(Step::Write),
        }
    }

    /// Returns whether it promises only that the nodes agree in the end.
    pub(super) fn converges(self) -> bool {
        matches!(
            self,
            Self::Broadcast | Self::GSet | Self::GCounter | Self::PnCounter | Self::Kafka
        )
    }

    /// Returns the operation that each node gets after the faults.
    pub(super) fn final_op(self) -> Option<Op> {
        match self {
            Self::Echo | Self::UniqueIds | Self::LinKv => None,
            Self::Broadcast => Some(Op::ReadMessages),
            Self::GSet | Self::GCounter | Self::PnCounter => Some(Op::FinalRead),
            Self::Kafka => Some(Op::PollAll),
            Self::TxnListAppend | Self::TxnRwRegister => {
                Some(Op::Txn((0..KEYS).map(Step::Read).collect()))
            }
        }
    }
}
