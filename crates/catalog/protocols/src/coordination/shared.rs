//! What clients and judges share with a coordination service and those who use it: operations,
//! results, configuration, and what an invariant may look at.

use crate::commit::Outcome;
use crate::replicated;
use macros::Deserialize;
use node::{Map, NodeId, RequestId, Set};
use serde::Serialize;
use std::time::Duration;

/// What an item holds before anyone writes. Workloads write unique values above it.
pub const INITIAL: u32 = 0;

/// The number of a change of the service's state; each is greater than those before it. It names
/// a session by its begin and a lock node by its creation, and so is the node's fence.
pub type Zxid = u64;

/// What a client asks a worker.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Under the item's lock, read it at the store and let it hold this.
    Swap {
        /// The item.
        item: u8,
        value: u32,
    },
    /// Let this be the transaction's outcome, if it has none yet.
    Decide {
        /// The transaction.
        transaction: u8,
        /// What its coordinator proposes.
        outcome: Outcome,
    },
    /// What has been decided?
    Inquire {
        /// The transaction.
        transaction: u8,
    },
}

/// The response to a client.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// It is done, and the item held this before.
    Swapped {
        /// What.
        before: u32,
    },
    /// This is the outcome, for ever.
    Decided(Outcome),
    /// There is none yet.
    Undecided,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// One of the coordination service.
    Server,
    /// Keeps the items, and refuses old fences.
    Store,
    /// Does what clients ask, with the service's help.
    Worker,
}

/// A node's configuration. All fields but `role` are the same on every node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// Who keeps the items.
    pub store: NodeId,
    /// How long the service may hear nothing of a session before it ends it.
    #[serde(with = "humantime_serde")]
    pub session: Duration,
    /// How long a worker waits for an answer before it asks again.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// How long a worker has an item before it writes it.
    #[serde(with = "humantime_serde")]
    pub work: Duration,
    /// Whether lock nodes are ephemeral: they go with the session that made them.
    pub ephemeral: bool,
    /// Whether a worker has its server catch up with the leader before it reads a decision.
    pub sync: bool,
    /// How the servers, its members, replicate their state.
    pub ensemble: replicated::Config,
}

/// A read or a write at the store, which has both on record.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Access {
    /// The item.
    pub item: u8,
    /// Under which fence it was read or written.
    pub fence: Zxid,
    /// What was written.
    pub write: Option<Write>,
}

/// A write of an item.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Write {
    /// For whom.
    pub request: RequestId,
    /// What its worker has read before.
    pub before: u32,
    /// What the item holds now.
    pub value: u32,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum View {
    /// A server.
    Server {
        /// The latest change that it knows.
        zxid: Zxid,
        /// The sessions that have not ended.
        sessions: Set<Zxid>,
        /// The lock nodes.
        locks: Map<Zxid, LockNode>,
    },
    /// The store: what it knows is in its log.
    Store,
    /// A worker.
    Worker {
        /// How many requests it has not seen to the end.
        open: usize,
        /// The latest change that it knows of.
        seen: Zxid,
        /// Its lock node, if it has one.
        node: Option<Zxid>,
        /// What it does about that.
        lock: Lock,
    },
}

/// A place in the line for an item.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct LockNode {
    /// The item.
    pub item: u8,
    /// Whose place it is.
    pub session: Zxid,
}

/// How far a worker is with a lock.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Lock {
    /// It looks into it, or wants none.
    Open,
    /// It waits until this node is gone.
    Behind(Zxid),
    /// It holds it.
    Held,
}
