//! A lease lock with fencing tokens, the resource that it guards, and the holders that use it.
//!
//! # Lock server
//!
//! - **5.1** On `Acquire`: answer `Granted{fence}`, or queue the request while the lock is held.
//! - **5.2** `fence` is a durable counter, and the whole grant is forced (logged and synced) before
//!   `Granted` is sent.
//! - **5.3** A duplicate `Acquire` gets the same grant while its lease lasts, and otherwise no
//!   answer. Request ids are `(incarnation, seq)`, and the server remembers each owner's highest.
//! - **5.4** On `Release`: if the owner and the fence match, end the lease without forcing the
//!   record.
//! - **5.5** Leases expire on the server's monotonic clock.
//! - **5.6** After a restart, every lease gets a full TTL.
//!
//! # Holder
//!
//! On `Increment(object)` from a client: acquire, read, work, write, release, reply.
//!
//! - **5.7** A lease is valid for `ttl · (1 − ρ)/(1 + ρ)` after the holder first sent the request,
//!   on its own monotonic clock, where ρ bounds the clock drift. Resending does not extend this
//!   bound, and a grant that arrives after it is not used. At the bound the holder stops, releases,
//!   and starts over with a new request id.
//!
//! # Store
//!
//! - **5.8** The store keeps each object's highest token (the `fence` of a grant) in the same
//!   record as the data, and rejects lower ones. Writes under one token are numbered, so a
//!   duplicate is not applied again.
//! - **5.9** A read for update also raises the object's highest token, which is forced before the
//!   response.
//!
//! Messages are resent until answered, except `Release`: an unreleased lease simply expires.
//!
//! # Client retries
//!
//! A request is applied at most once, even if it is retried at another holder or after a restart.
//! The store keeps each client's last request id and written value with the data, and a holder
//! reads them under its fence before writing. A retry of an applied request gets the same value, or
//! no response if a later request from that client has been applied.
//!
//! The holder replies after the store has acknowledged the write. It never fails a request: after a
//! rejection or an expiry it retries under a new lease.
//!
//! # Costs
//!
//! Acquire, read and write each take 2 messages and 1 force. Release takes 1 message and 1 unforced
//! record.
//!
//! # Deviations
//!
//! - There are no renewals, so work that takes longer than a lease never finishes. Waiting also
//!   uses up the lease, so holders can livelock unless the lease is long enough for every holder to
//!   spend `work` plus six message delays.
//! - A holder serves up to `batch` requests for one object under one grant.
//! - A holder releases a grant that it no longer needs only if it requested the grant in its
//!   current incarnation. A grant from before a restart is left to expire, since the earlier
//!   incarnation may have used it and then counts as holding the lock until the lease ends.
//! - A queued request that is not repeated within its TTL is dropped.
//!
//! # Guarantees
//!
//! With clock rates within 1 ± ρ, no two holders hold the same object's lock at once. Fences
//! increase, and no update is lost or repeated, under any loss, duplication, reordering, pause,
//! crash and power loss.
//!
//! The protocol cannot stop a paused holder from sending a late write (the store rejects it), or
//! serve while the lock server or the store is down.

mod holder;
mod server;
pub mod shared;
mod store;
#[cfg(test)]
mod tests;

pub use shared::*;

use holder::Holder;
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId, Step, StepId};
use serde::{Deserialize, Serialize};
use server::LockServer;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;
use store::{Cell, Store};

/// Identifies one attempt to acquire a lock. Resent copies of `Acquire` share it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReqId {
    incarnation: Incarnation,
    seq: u32,
}

impl fmt::Debug for ReqId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.incarnation, self.seq)
    }
}

/// A granted lease.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Grant {
    object: Object,
    owner: NodeId,
    req: ReqId,
    fence: u64,
    ttl: Duration,
}

/// A message between nodes. `token` is the fencing token (`fence`) of a grant, and `nth` numbers
/// the read-write pairs made under that grant.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Holder to lock server.
    Acquire { object: Object, req: ReqId, ttl: Duration },
    /// Lock server to holder.
    Granted { object: Object, req: ReqId, fence: u64 },
    /// Holder to lock server.
    Release { object: Object, fence: u64 },
    /// Holder to store: a read for update.
    Read { object: Object, token: u64, nth: u32, request: RequestId },
    /// Store to holder: the object's value; the request has not been applied.
    Value { token: u64, nth: u32, value: u64 },
    /// Holder to store.
    Write { object: Object, token: u64, nth: u32, request: RequestId, value: u64 },
    /// Store to holder: the request has been applied and wrote `value`. As a response to `Write`,
    /// it means that this very write applied the request.
    Done { token: u64, nth: u32, value: u64 },
    /// Store to holder: rejected, because a higher token has been seen. The operation never takes
    /// effect.
    Refused { token: u64, nth: u32 },
    /// Store to holder: a later request from the same client has already been applied.
    Stale { token: u64, nth: u32 },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Lock server: a lease begins.
    Grant(Grant),
    /// Lock server: a lease was released or expired.
    Ended { object: Object, fence: u64 },
    /// Store: a read raised the object's highest token.
    Token { object: Object, token: u64 },
    /// Store: a write. The value, its token and the client's request id are logged atomically.
    Write { object: Object, token: u64, nth: u32, request: RequestId, value: u64 },
    /// Store, in a snapshot: an object's complete state.
    Object(Object, Cell),
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Lock server: the lease has expired.
    Expire { object: Object, fence: u64 },
    /// Holder: no answer yet.
    Resend(ReqId),
    /// Holder: the lease has expired by the holder's own clock.
    Bound(ReqId),
    /// Holder: the work between the read and the write is done.
    Work(ReqId),
}

/// One node of a lease lock's cluster.
#[derive(Debug)]
pub enum LeaseLock {
    LockServer(LockServer),
    Store(Store),
    Holder(Holder),
}

type Context = Cx<LeaseLock>;

/// Helpers for other protocols that embed this lock server.
impl LeaseLock {
    /// Returns the `Acquire` message for an attempt.
    pub fn acquire(object: Object, attempt: (Incarnation, u32), ttl: Duration) -> Msg {
        let (incarnation, seq) = attempt;
        Msg::Acquire { object, req: ReqId { incarnation, seq }, ttl }
    }

    /// Returns the object, attempt and fence if `msg` is a grant.
    pub fn granted(msg: &Msg) -> Option<(Object, (Incarnation, u32), u64)> {
        match *msg {
            Msg::Granted { object, req, fence } => {
                Some((object, (req.incarnation, req.seq), fence))
            }
            _ => None,
        }
    }

    /// Returns the `Release` message for a grant.
    pub fn release(object: Object, fence: u64) -> Msg {
        Msg::Release { object, fence }
    }
}

impl Node for LeaseLock {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::LockServer => Self::LockServer(LockServer::new(config)),
            Role::Store => Self::Store(Store::new(config)),
            Role::Holder => Self::Holder(Holder::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::LockServer(server) => server.on_start(log, cx),
            Self::Store(store) => store.on_start(log),
            Self::Holder(_) => {} // all it knows is volatile
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match (self, op) {
            (Self::Holder(holder), Op::Increment(object)) => {
                holder.on_increment(request, object, cx)
            }
            (Self::Holder(_), _) => cx.fail(request, "a step of the workflow, not a request"),
            (_, _) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::LockServer(server), Msg::Acquire { object, req, ttl }) => {
                server.on_acquire(from, object, req, ttl, cx);
            }
            (Self::LockServer(server), Msg::Release { object, fence }) => {
                server.on_release(from, object, fence, cx);
            }
            (Self::Store(store), Msg::Read { object, token, nth, request }) => {
                store.on_read(from, object, token, nth, request, cx);
            }
            (Self::Store(store), Msg::Write { object, token, nth, request, value }) => {
                store.on_write(from, Record::Write { object, token, nth, request, value }, cx);
            }
            (Self::Holder(holder), Msg::Granted { object, req, fence }) => {
                holder.on_granted(object, req, fence, cx);
            }
            (Self::Holder(holder), Msg::Value { token, nth, value }) => {
                holder.on_value(token, nth, value, cx);
            }
            (Self::Holder(holder), Msg::Done { token, nth, value }) => {
                holder.on_done(token, nth, value, cx);
            }
            (Self::Holder(holder), Msg::Refused { token, nth }) => {
                holder.on_refused(token, nth, cx);
            }
            (Self::Holder(holder), Msg::Stale { token, nth }) => holder.on_stale(token, nth, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::LockServer(server), Timer::Expire { object, fence }) => {
                server.on_expire(object, fence, cx);
            }
            (Self::Holder(holder), Timer::Resend(req)) => holder.on_resend(req, cx),
            (Self::Holder(holder), Timer::Bound(req)) => holder.on_bound(req, cx),
            (Self::Holder(holder), Timer::Work(req)) => holder.on_work(req, cx),
            (_, _) => {} // no other role sets it
        }
    }
}

impl Observe for LeaseLock {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let (leases, fence) = LockServer::durable(log);
        Durable { leases, fence, objects: Store::durable(log) }
    }

    fn view(&self) -> View {
        match self {
            Self::LockServer(server) => server.view(),
            Self::Store(_) => View::Store,
            Self::Holder(holder) => holder.view(),
        }
    }
}
