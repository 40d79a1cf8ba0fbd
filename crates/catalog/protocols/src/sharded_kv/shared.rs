//! What clients and judges share with a sharded key-value store: operations, results,
//! configuration, and what an invariant may look at.

use macros::Deserialize;
use node::{Map, NodeId, RequestId};
use serde::Serialize;
use std::time::Duration;

/// What a key holds before anyone writes. Workloads write unique values above it.
pub const INITIAL: u32 = 0;

/// How many keys a range has.
const WIDTH: u8 = 2;

/// Keys that live and move together, by their place in the order of keys.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, serde::Deserialize,
)]
#[serde(transparent)]
pub struct Range(pub u8);

impl Range {
    /// The range that a key is in.
    pub fn of(key: u8) -> Self {
        Self(key / WIDTH)
    }
}

/// What a client asks.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// What does the key hold?
    Read {
        /// The key.
        key: u8,
    },
    /// Let the key hold this.
    Write {
        /// The key.
        key: u8,
        /// What it is to hold.
        value: u32,
    },
    /// An operator's: let another server have a range.
    Move {
        /// The range.
        range: Range,
        /// Who is to have it.
        to: NodeId,
    },
}

impl Op {
    /// The range that it is about.
    pub fn range(self) -> Range {
        match self {
            Self::Read { key } | Self::Write { key, .. } => Range::of(key),
            Self::Move { range, .. } => range,
        }
    }
}

/// What a client is told.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The key held this: the answer to a read.
    Value(u32),
    /// The key has held what was asked: the answer to a write.
    Written,
    /// It is decided who gets the range: the answer to a move.
    Moves,
}

/// What a node is there for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Decides who has which range.
    Authority,
    /// Has ranges, and serves their keys.
    Server,
    /// Asks servers for clients, by a map that may be old.
    Router,
}

/// What an operator writes down; the same for every node of a cluster but for its role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    /// What the node is there for.
    pub role: Role,
    /// Who decides.
    pub authority: NodeId,
    /// Who has each range at first.
    pub owners: Vec<NodeId>,
    /// How long a node waits for an answer before it asks again.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
}

impl Config {
    /// Who has which range at first.
    pub fn ranges(&self) -> impl Iterator<Item = (Range, NodeId)> {
        (0..).map(Range).zip(self.owners.iter().copied())
    }
}

/// What a server has on record, in the order in which it happened.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// A key holds another value.
    Wrote {
        /// The key.
        key: u8,
        /// What it holds.
        value: u32,
    },
    /// It has stopped serving a range.
    Gave {
        /// The range.
        range: Range,
    },
    /// It serves a range.
    Took {
        /// The range.
        range: Range,
        /// What its keys hold, of those that were ever written.
        cells: Map<u8, u32>,
    },
}

/// What a running node believes.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Who has which range, as far as it knows. A server that names itself serves it.
    pub owners: Map<Range, NodeId>,
    /// As a router: what has no answer yet.
    pub running: Vec<RequestId>,
    /// As a server or the authority: ranges that are on their way.
    pub moving: Vec<Range>,
}
