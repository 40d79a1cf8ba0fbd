//! Data synchronization: the types shared by its protocols, clients and checks.

use clocks::{Clock, Hybrid};
use node::{Incarnation, NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A hybrid logical clock timestamp: a time, a counter and a node number.
pub type Stamp = <Hybrid as Clock>::Stamp;

id! {
    /// The key of a replicated record.
    Key(u8), "record {}"
}

/// The id of a write: a replica and its write counter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Dot {
    /// The replica that accepted the write.
    pub node: NodeId,
    /// The counter, from 1.
    pub nth: u64,
}

impl fmt::Debug for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.node, self.nth)
    }
}

/// A version vector: the highest write counter seen from each replica.
#[derive(Clone, PartialEq, Eq, Hash, Default, Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct Seen(pub BTreeMap<NodeId, u64>);

impl Seen {
    /// Returns the highest counter seen from `node`.
    pub fn of(&self, node: NodeId) -> u64 {
        self.0.get(&node).copied().unwrap_or(0)
    }

    /// Returns whether the vector includes `dot`.
    pub fn has(&self, dot: Dot) -> bool {
        dot.nth <= self.of(dot.node)
    }

    /// Returns whether the vector includes all of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        other.0.iter().all(|(node, nth)| *nth <= self.of(*node))
    }

    /// Merges `other` into this vector.
    pub fn join(&mut self, other: &Self) {
        for (&node, &nth) in &other.0 {
            self.add(Dot { node, nth });
        }
    }

    /// Adds a write, and all earlier writes of the same replica.
    pub fn add(&mut self, dot: Dot) {
        let nth = self.0.entry(dot.node).or_insert(0);
        *nth = dot.nth.max(*nth);
    }
}

impl fmt::Debug for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dots = self.0.iter().map(|(&node, &nth)| Dot { node, nth });
        f.debug_set().entries(dots).finish()
    }
}

/// One of a record's concurrently written values.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Sibling {
    /// The write that produced it.
    pub dot: Dot,
    pub value: u32,
}

/// A client request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Reads a record's siblings.
    Read { key: Key },
    /// A blind write, which adds a sibling.
    Write { key: Key, value: u32 },
    /// Reads a record, and after a delay replaces what was read.
    Edit { key: Key, value: u32 },
}

impl Op {
    /// Returns the record that the operation accesses.
    pub fn key(self) -> Key {
        match self {
            Self::Read { key } | Self::Write { key, .. } | Self::Edit { key, .. } => key,
        }
    }
}

/// The response to a client.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The record's siblings, oldest first.
    Siblings(Vec<Sibling>),
    /// The id of the write.
    Written(Dot),
}

/// A replica's configuration, which is the same on all of them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    /// The number of replicas.
    pub replicas: u16,
    /// The timestamp resolution. Another replica's clock may be up to 500 units ahead, and
    /// timestamps are reserved 100 units at a time.
    #[serde(with = "humantime_serde")]
    pub unit: Duration,
    /// The interval between anti-entropy rounds.
    #[serde(with = "humantime_serde")]
    pub interval: Duration,
    /// The time between an edit's read and its write.
    #[serde(with = "humantime_serde")]
    pub thought: Duration,
}

impl Config {
    /// Converts a wall-clock reading to timestamp units.
    pub fn units(&self, wall: Duration) -> u64 {
        u64::try_from(wall.as_nanos() / self.unit.as_nanos().max(1)).unwrap_or(u64::MAX)
    }
}

/// A write in the log of the replica that accepted it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Written {
    /// The request that caused it.
    pub operation: RequestId,
    pub key: Key,
    /// The write's id and value.
    pub sibling: Sibling,
    /// The siblings that the writer read, and may replace.
    pub read: Vec<Dot>,
}

/// The state recorded in a replica's log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// The client writes that this replica accepted, in order.
    pub writes: Vec<Written>,
    /// The siblings of each record.
    pub siblings: BTreeMap<Key, Vec<Sibling>>,
    /// Each merge of another replica's writes: the time on the local monotonic clock, and that
    /// replica's version vector.
    pub merged: Vec<(Duration, Seen)>,
}

/// A timestamped event at a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stamped {
    pub stamp: Stamp,
    /// For a receive event, the message's timestamp.
    pub cause: Option<Stamp>,
}

/// A replica's state before its latest handler call. All of it is durable, and other replicas may
/// have seen it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    pub life: Incarnation,
    /// The version vector.
    pub seen: Seen,
    /// The number of timestamps issued in this incarnation.
    pub stamps: u64,
    /// The most recent timestamps.
    pub recent: Vec<Stamped>,
    /// When it last dropped a message stamped too far ahead, by the local monotonic clock.
    pub refused: Option<Duration>,
    /// Edits that are not saved yet.
    pub editing: Vec<RequestId>,
}
