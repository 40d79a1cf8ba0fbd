//! Coordination: the types shared by its protocol, clients and checks.

use crate::commit::Outcome;
use crate::replicated;
use node::{NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// An item's initial value. Workloads write unique values greater than this.
pub const INITIAL: u32 = 0;

/// The sequence number of a change to the tree. Sessions and lock znodes are identified by the zxid
/// that created them, which is also a lock's fencing token.
pub type Zxid = u64;

/// A client request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Locks the item, reads its value from the store and writes a new value.
    Swap { item: u8, value: u32 },
    /// Proposes a transaction's outcome. The first proposal wins.
    Decide {
        transaction: u8,
        /// The proposed outcome.
        outcome: Outcome,
    },
    /// Reads a transaction's outcome.
    Inquire { transaction: u8 },
}

/// The response to a client.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The swap is done.
    Swapped {
        /// The item's previous value.
        before: u32,
    },
    /// The transaction's final outcome.
    Decided(Outcome),
    /// The transaction has no outcome yet.
    Undecided,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// A server of the coordination service.
    Server,
    /// Stores the items, and rejects stale fencing tokens.
    Store,
    /// Executes clients' requests, using the service.
    Worker,
}

/// A node's configuration. All fields but `role` are the same on every node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The node that stores the items.
    pub store: NodeId,
    /// The session timeout.
    #[serde(with = "humantime_serde")]
    pub session: Duration,
    /// How long a worker waits for a response before it resends.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// How long a worker waits, while holding the lock, between reading an item and writing it.
    #[serde(with = "humantime_serde")]
    pub work: Duration,
    /// Whether lock znodes are ephemeral, that is, deleted when their session ends.
    pub ephemeral: bool,
    /// Whether a worker waits for its server to catch up with the leader before reading a decision.
    pub sync: bool,
    /// The Raft configuration of the servers.
    pub ensemble: replicated::Config,
}

/// A read or write at the store. Both are logged.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Access {
    pub item: u8,
    /// The fencing token of the read or write.
    pub fence: Zxid,
    /// The write, or `None` for a read.
    pub write: Option<Write>,
}

/// A write of an item.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Write {
    /// The client request being served.
    pub request: RequestId,
    /// The value that the worker read.
    pub before: u32,
    /// The new value.
    pub value: u32,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum View {
    /// A server.
    Server {
        /// The zxid of the latest change that it has applied.
        zxid: Zxid,
        /// The sessions that have not ended.
        sessions: BTreeSet<Zxid>,
        /// The lock znodes.
        locks: BTreeMap<Zxid, LockNode>,
    },
    /// The store, whose state is all in its log.
    Store,
    /// A worker.
    Worker {
        /// The number of unfinished requests.
        open: usize,
        /// The highest zxid that it has seen.
        seen: Zxid,
        /// Its lock znode, if it has one.
        node: Option<Zxid>,
        /// The state of its lock.
        lock: Lock,
    },
}

/// A lock znode: one place in the queue for an item.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct LockNode {
    pub item: u8,
    /// The session that created it.
    pub session: Zxid,
}

/// A worker's progress in acquiring a lock.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Lock {
    /// The worker wants no lock, or does not know its position yet.
    Open,
    /// The worker waits for this znode to be deleted.
    Behind(Zxid),
    /// The worker holds the lock.
    Held,
}
