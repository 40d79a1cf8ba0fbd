//! Redlock: the types shared by its protocol, clients and checks.
//!
//! A cluster has `n` lock servers, one store and a few holders. A client asks a holder to
//! [`Op::Increment`] an object. The holder sets the object's key on a majority, reads the value,
//! writes it plus one, and deletes the key. The other operations are the holder's own steps, which
//! it records in the history.
//!
//! # Reconstructing holds
//!
//! A *hold* is the period during which a holder has the lock. An `Acquire` or `Extend` that ends in
//! `Ok(Held { token, from, until })` means that the lock is held during `[from, until)` on the
//! holder's monotonic clock. A timely extension lengthens the hold, and the *invocation* of a
//! `Release` ends it early. A step that fails (`Fail`) or has an unknown outcome (`Info`) neither
//! starts nor lengthens a hold. So the hold of a paused or crashed holder ends at `until`.

pub use crate::lease_lock::Object;
use node::{Incarnation, NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A key's value, which identifies one attempt to acquire a lock. It stands in for Redlock's random
/// number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Token {
    pub holder: NodeId,
    /// The holder's incarnation.
    pub incarnation: Incarnation,
    /// The attempt's number in that incarnation, from 1.
    pub seq: u32,
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.holder, self.incarnation, self.seq)
    }
}

/// A client request (`Increment`), or a step that a holder records in the history.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Client request: increment the object exactly once, even if the request is duplicated.
    Increment(Object),
    /// Holder step: set the object's key on a majority.
    Acquire(Object),
    /// Holder step: extend the lock's TTL.
    Extend { object: Object, token: Token },
    /// Holder step: delete the key on all servers. The lock counts as released as soon as this step
    /// is invoked.
    Release { object: Object, token: Token },
}

/// The response to a client (`Incremented`), or the result of a holder's step.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// To a client: the object's value after the increment.
    Incremented(u64),
    /// The result of `Acquire` or `Extend`: a majority has the key.
    Held {
        token: Token,
        /// When the holder saw the majority, on its monotonic clock.
        from: Duration,
        /// When the lock's validity runs out, on the same clock.
        until: Duration,
    },
    /// The result of `Release`: the messages have been sent.
    Released,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Stores expiring keys.
    LockServer,
    /// Stores the objects.
    Store,
    /// Acquires locks and updates objects for clients.
    Holder,
}

/// A node's configuration. All fields but `role` should be the same on every node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The number of lock servers. They are nodes 0 to `servers` − 1, and the store is node
    /// `servers`.
    pub servers: u16,
    /// How long a key lasts, on its server's *wall* clock.
    #[serde(with = "humantime_serde")]
    pub ttl: Duration,
    /// The share of the TTL that a holder allows for clock drift, in parts per million.
    pub drift_ppm: u32,
    /// How long a lock server stays silent after a restart.
    #[serde(with = "humantime_serde")]
    pub silence: Duration,
    /// How long a holder waits for a majority of lock servers to answer, or for the store to
    /// respond.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// The maximum backoff after the first failed attempt. It doubles with further failures.
    #[serde(with = "humantime_serde")]
    pub back_off: Duration,
    /// How long a holder works between its read and its write.
    #[serde(with = "humantime_serde")]
    pub work: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            role: Role::Holder,
            servers: 3,
            ttl: Duration::from_secs(1),
            drift_ppm: 10_000,
            silence: Duration::from_secs(1),
            patience: Duration::from_millis(100),
            back_off: Duration::from_millis(200),
            work: Duration::from_millis(20),
        }
    }
}

/// A write that the store applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Applied {
    /// The token that the writer held.
    pub token: Token,
    /// The client's request.
    pub request: RequestId,
    /// The object's value before the write.
    pub from: u64,
    /// The object's value after the write. It differs from `from + 1` if the writer's read was
    /// stale.
    pub to: u64,
}

/// The state recorded in the store's log. Other nodes log nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Each object's writes, in the order in which they were applied.
    pub objects: BTreeMap<Object, Vec<Applied>>,
}

/// A key stored on a lock server.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Key {
    pub object: Object,
    /// The token of its holder.
    pub token: Token,
    /// When the key expires, on the server's wall clock.
    pub expires: Duration,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum View {
    /// A lock server's keys, which may include expired ones.
    LockServer(Vec<Key>),
    /// The store, whose state is all in its log.
    Store,
    /// A holder's number of unanswered requests.
    Holder(usize),
}
