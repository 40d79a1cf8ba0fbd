//! Redlock: the types shared by its protocol, clients and checks.
//!
//! A cluster has `n` lock servers, one store and a few holders. A client asks a holder to
//! [`Op::Increment`] an object. The holder sets the object's key on a majority, reads the value,
//! writes it plus one, and deletes the key. The other operations are the holder's own steps, which
//! it records in the history.
//!
//! # Reconstructing holds
//!
//! An `Acquire` or `Extend` that ends in `Ok(Held { token, from, until })` means that the lock is
//! held during `[from, until)` on the holder's monotonic clock. A timely extension lengthens the
//! hold, and the *invocation* of a `Release` ends it early. `Fail` and `Info` add nothing. So the
//! hold of a paused or crashed holder ends at its bound.

pub use crate::lease_lock::Object;
use macros::Deserialize;
use node::{Incarnation, Map, NodeId, RequestId};
use serde::Serialize;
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
    /// A client: add one to the object, once, however often this request arrives.
    Increment(Object),
    /// A step: set the object's key on a majority.
    Acquire(Object),
    /// A step: extend the lock's TTL.
    Extend { object: Object, token: Token },
    /// A step: delete the key everywhere. Its invocation ends the hold.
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
        /// When the majority was handled, on the holder's monotonic clock.
        from: Duration,
        /// When the hold ends at the latest, on the same clock.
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
    /// Keeps the objects.
    Store,
    /// Acquires locks and updates objects for clients.
    Holder,
}

/// A node's configuration. All fields but `role` should be the same on every node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// How many lock servers there are: nodes 0 to `servers` − 1. Then comes the store.
    pub servers: u16,
    /// How long a key lasts, on its server's *wall* clock.
    #[serde(with = "humantime_serde")]
    pub ttl: Duration,
    /// The share of the TTL that a holder allows for clock drift, in parts per million.
    pub drift_ppm: u32,
    /// How long a lock server stays silent after a restart.
    #[serde(with = "humantime_serde")]
    pub silence: Duration,
    /// A holder's timeout for a majority, and for the store's response.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// The longest time before a holder without a majority tries again.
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
    /// The object's value before.
    pub from: u64,
    /// The object's value after: not `from + 1` where the writer had read another value.
    pub to: u64,
}

/// The state recorded in the store's log. Other nodes log nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// In the order in which they were applied.
    pub objects: Map<Object, Vec<Applied>>,
}

/// A key that a lock server has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Key {
    pub object: Object,
    /// The token of its holder.
    pub token: Token,
    /// When it runs out, on the server's wall clock.
    pub expires: Duration,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum View {
    /// The keys of a lock server; some may have run out.
    LockServer(Vec<Key>),
    /// The store: what it knows is in its log.
    Store,
    /// A holder: how many requests it has not answered yet.
    Holder(usize),
}
