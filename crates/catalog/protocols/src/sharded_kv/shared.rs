//! The sharded key-value store: the types shared by its protocols, clients and checks.

use node::{NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// A key's initial value. Workloads write unique values greater than this.
pub const INITIAL: u32 = 0;

/// The number of keys in a range.
const WIDTH: u8 = 2;

/// A range of adjacent keys that move together, identified by its index.
#[derive(
    Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, serde::Deserialize,
)]
#[serde(transparent)]
pub struct Range(pub u8);

impl Range {
    /// Returns the range that contains `key`.
    pub fn of(key: u8) -> Self {
        Self(key / WIDTH)
    }
}

/// A client request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Reads a key.
    Read { key: u8 },
    /// Writes a key.
    Write { key: u8, value: u32 },
    /// Moves a range to another server.
    Move {
        range: Range,
        /// The new owner.
        to: NodeId,
    },
}

impl Op {
    /// Returns the range that the operation accesses.
    pub fn range(self) -> Range {
        match self {
            Self::Read { key } | Self::Write { key, .. } => Range::of(key),
            Self::Move { range, .. } => range,
        }
    }
}

/// The response to a client.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The response to a read.
    Value(u32),
    /// The response to a write.
    Written,
    /// The response to a move: it is decided, but may still be in progress.
    Moves,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Assigns ranges to servers.
    Authority,
    /// Owns ranges, and serves their keys.
    Server,
    /// Forwards client requests, using a map that may be stale.
    Router,
}

/// A node's configuration. All fields but `role` are the same on every node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The node that assigns ranges.
    pub authority: NodeId,
    /// The initial owner of each range.
    pub owners: Vec<NodeId>,
    /// How long a node waits for an answer before it asks again.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
}

impl Config {
    /// Returns each range with its initial owner.
    pub fn ranges(&self) -> impl Iterator<Item = (Range, NodeId)> {
        (0..).map(Range).zip(self.owners.iter().copied())
    }
}

/// An event in a server's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// A key was written.
    Wrote { key: u8, value: u32 },
    /// The server stopped serving a range.
    Gave { range: Range },
    /// The server started serving a range.
    Took {
        range: Range,
        /// The values of its keys that have been written.
        cells: BTreeMap<u8, u32>,
    },
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Each range's owner, as far as this node knows. A server serves the ranges mapped to itself.
    pub owners: BTreeMap<Range, NodeId>,
    /// Router: the unanswered requests.
    pub running: Vec<RequestId>,
    /// Server or authority: the ranges in transit.
    pub moving: Vec<Range>,
}
