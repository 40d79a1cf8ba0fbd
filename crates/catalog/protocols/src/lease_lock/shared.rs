//! The lease lock: the types shared by its protocols, clients and checks.
//!
//! A cluster has one lock server, one store, and a few holders. A client asks a holder to
//! [`Op::Increment`] an object; the holder acquires the object's lock, reads the value, writes it
//! back plus one, and releases the lock. The other operations are the holder's own steps: it
//! records them with `invoke` and `complete`, and no client sends them.
//!
//! # Reconstructing holds from the steps
//!
//! | step | result | meaning |
//! |---|---|---|
//! | `Acquire(object)` | `Ok(Granted { fence, from, until })` | a hold with token `fence` begins |
//! | | `Fail` | the attempt was abandoned, so no hold begins |
//! | | `Info` (a crash) | no hold begins, since the step never completed |
//! | `Read { object, fence }` | `Ok(Value(v))` | the store registered `fence`, the object was `v` |
//! | | `Ok(Done(v))` | the request had been applied earlier, and wrote `v` |
//! | `Write { object, fence, value }` | `Ok(Done(v))` | applied, once; `v` is `value` |
//! | `Read` or `Write` | `Fail` | refused: a higher fence is known; it never takes effect |
//! | | `Info` | unknown: lease expiry or a crash came first; the write may still be applied |
//! | `Release { object, fence }` | `Ok(Released)`, `Info` | its *invocation* ends the hold |
//!
//! A *hold* is the half-open interval during which a holder has the lock. It begins at `from`. It
//! ends at `until`, or earlier if the holder invokes `Release` with the same fence. `from` and
//! `until` are readings of the holder's monotonic clock, which keeps running at its own rate
//! through pauses and crashes, so they must be converted to global time. The invocation of
//! `Release` is an event, so it already has a global time. This reconstructs every hold exactly:
//!
//! - **A pause** changes nothing: a paused holder's hold ends at `until`, not when it runs again.
//! - **A crash before the completion of `Acquire`** leaves the step unknown, and no hold: the
//!   completion is the first effect of the handler, so nothing that was done under the lock can
//!   have left the node.
//! - **A crash later** leaves a hold without `Release`: it ends at `until`. A restarted holder does
//!   not know the fence, never releases it, and requests a new lease.
//! - **A crash inside the release** is harmless: the invocation comes before the message leaves.
//! - `from` is the clock reading that the handler saw, not the time when the step was recorded, so
//!   a pause between the two does not change it. `from < until` always holds for a correct holder;
//!   a step with `from >= until` means that an expired lease was accepted, and counts as a hold at
//!   the single instant `from`.
//!
//! Holds of one object are disjoint, and a later hold has a higher fence. A holder has at most one
//! step open, and at most one hold.

use node::{Incarnation, NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

id! {
    /// The id of an object in the store, and of the lock that guards it.
    Object(u8), "x{}"
}

/// A client request (`Increment`), or a step that a holder records in the history.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// A client request: adds one to the object, exactly once even if the request is repeated.
    Increment(Object),
    /// A holder's step: acquires the object's lock.
    Acquire(Object),
    /// A holder's step: reads the object for update.
    Read {
        object: Object,
        /// The grant's fencing token.
        fence: u64,
    },
    /// A holder's step: writes the object's new value.
    Write {
        object: Object,
        /// The grant's fencing token.
        fence: u64,
        /// The new value.
        value: u64,
    },
    /// A holder's step: releases the lock. The hold ends when this step is invoked.
    Release {
        object: Object,
        /// The grant's fencing token.
        fence: u64,
    },
}

/// The response to a client (`Incremented`), or the result of a holder's step.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// To a client: the object's value after its increment.
    Incremented(u64),
    /// The result of `Acquire`: a hold begins.
    Granted {
        /// The grant's fencing token, which is higher than that of every earlier grant.
        fence: u64,
        /// When the grant was handled, on the holder's monotonic clock.
        from: Duration,
        /// When the lease expires, on the same clock.
        until: Duration,
    },
    /// The result of `Read`: the object's value.
    Value(u64),
    /// The result of `Write`, or of a `Read` that finds the request applied: the value written.
    Done(u64),
    /// The result of `Release`: the message has been sent.
    Released,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Grants leases.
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
    /// The lock server.
    pub server: NodeId,
    /// The store.
    pub store: NodeId,
    /// How long a lease lasts, on the lock server's monotonic clock.
    #[serde(with = "humantime_serde")]
    pub ttl: Duration,
    /// The drift bound ρ, in parts per million: every monotonic clock runs at a rate within 1 ± ρ.
    pub drift_ppm: u32,
    /// The retransmission interval.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// How long a holder works between its read and its write.
    #[serde(with = "humantime_serde")]
    pub work: Duration,
    /// How many requests for one object a holder may serve under one grant; at least one.
    pub batch: u32,
    /// The number of records that triggers a snapshot.
    pub compact: u32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            role: Role::Holder,
            server: NodeId(0),
            store: NodeId(1),
            ttl: Duration::from_secs(1),
            drift_ppm: 1_000,
            resend: Duration::from_millis(100),
            work: Duration::from_millis(20),
            batch: 2,
            compact: 64,
        }
    }
}

impl Config {
    /// Returns how long a holder may use a lease, counted from when it first sent `Acquire`. This
    /// assumes the worst case: a slow clock at the holder and a fast one at the server.
    pub fn validity(&self) -> Duration {
        let rho = u64::from(self.drift_ppm.min(1_000_000));
        let (slow, fast) = (u128::from(1_000_000 - rho), u128::from(1_000_000 + rho));
        let nanos = self.ttl.as_nanos() * slow / fast;
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }
}

/// A lease as the lock server sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Lease {
    pub object: Object,
    pub owner: NodeId,
    /// The fencing token.
    pub fence: u64,
}

/// A write that the store applied. A lost update is one whose `to` is not `from + 1`: it was
/// computed from a value that was no longer current.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Applied {
    /// The fencing token of the write.
    pub token: u64,
    /// The write's sequence number under that token.
    pub nth: u32,
    /// The client's request.
    pub request: RequestId,
    /// The object's value before.
    pub from: u64,
    /// The object's value after.
    pub to: u64,
}

/// An object's state in the store's log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Stored {
    pub value: u64,
    /// The highest fencing token of any read or write of the object.
    pub maxtoken: u64,
    /// The number of writes applied. Each write adds one to `value`, so the two are equal unless an
    /// update was lost.
    pub count: u64,
    /// The most recent writes, in order. At least 32 are kept, so that the checks miss none.
    pub writes: Vec<Applied>,
}

/// The state recorded in a node's log. Each role fills in its own fields.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Lock server: the leases that have not ended, sorted by object.
    pub leases: Vec<Lease>,
    /// Lock server: the highest fence ever granted.
    pub fence: u64,
    /// Store: every object that has been read or written.
    pub objects: BTreeMap<Object, Stored>,
}

/// A lock that a holder believes it holds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Hold {
    pub object: Object,
    /// The grant's fencing token.
    pub fence: u64,
    /// When the lease expires, on the holder's monotonic clock.
    pub until: Duration,
}

/// A request waiting for a lock.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Waiter {
    pub object: Object,
    pub owner: NodeId,
    /// The owner's incarnation and attempt number.
    pub attempt: (Incarnation, u32),
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum View {
    /// The lock server.
    LockServer {
        /// The active leases, sorted by object.
        leases: Vec<Lease>,
        /// The waiting requests, oldest first.
        line: Vec<Waiter>,
    },
    /// The store, whose state is all in its log.
    Store,
    /// A holder.
    Holder {
        /// Its current hold. Check `until`, since the lease may have expired unnoticed.
        hold: Option<Hold>,
        /// How many requests it has not answered yet.
        pending: usize,
    },
}
