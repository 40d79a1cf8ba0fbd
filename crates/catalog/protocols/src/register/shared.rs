//! Quorum registers: the types shared by their protocols, clients and checks.

use node::{NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A register's initial value. Workloads write unique values greater than this.
pub const INITIAL: u32 = 0;

/// A client request. Each key is an independent register.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Reads a register.
    Read { key: u8 },
    /// Writes a register.
    Write { key: u8, value: u32 },
}

impl Op {
    /// Returns the register that the operation accesses.
    pub fn key(self) -> u8 {
        match self {
            Self::Read { key } | Self::Write { key, .. } => key,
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
}

/// A node's configuration, which is the same on all of them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    /// The replicas, without duplicates. Other nodes are only front ends.
    pub replicas: Vec<NodeId>,
    /// How long a front end waits for a majority before it asks the silent replicas again.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// The heartbeat interval, or zero for none. Heartbeats only add realistic background traffic.
    #[serde(with = "humantime_serde")]
    pub heartbeat: Duration,
    /// The number of records that triggers compaction, or 0 for never.
    pub compact_after: u32,
}

/// A write's timestamp. Timestamps are totally ordered: by counter, then by writer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ts {
    /// One more than the highest counter that the writer knew of.
    pub counter: u64,
    /// The front end that chose it.
    pub writer: NodeId,
}

impl Ts {
    /// The timestamp of [`INITIAL`], below every chosen one.
    pub const ZERO: Self = Self { counter: 0, writer: NodeId(0) };
}

impl fmt::Debug for Ts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.counter, self.writer)
    }
}

/// A replica's value and timestamp for one key.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Cell {
    pub ts: Ts,
    pub value: u32,
}

impl Cell {
    /// The cell of a key that has never been written.
    pub const INITIAL: Self = Self { ts: Ts::ZERO, value: INITIAL };
}

/// A write that its front end logged before sending it to the replicas.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Recorded {
    pub request: RequestId,
    pub key: u8,
    /// The write's timestamp, which retries reuse.
    pub ts: Ts,
    pub value: u32,
}

/// The state recorded in a node's log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Replica: the cell of each key that has been stored here.
    pub cells: BTreeMap<u8, Cell>,
    /// Front end: the last recorded write of each client.
    pub recorded: BTreeMap<NodeId, Recorded>,
}

impl Durable {
    /// Returns this replica's cell for `key`.
    pub fn cell(&self, key: u8) -> Cell {
        self.cells.get(&key).copied().unwrap_or(Cell::INITIAL)
    }
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Front end: the operations in progress, at most one per client.
    pub running: Vec<RequestId>,
}
