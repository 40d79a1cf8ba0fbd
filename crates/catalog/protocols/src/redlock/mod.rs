//! Redlock: a lock is a key on a majority of independent servers, each of which expires it by its
//! wall clock. See S. Sanfilippo, "Distributed locks with Redis", and the critique in M. Kleppmann,
//! "How to do distributed locking".
//!
//! *Holders* take locks on behalf of clients and update objects in a *store*. A *hold* is the
//! period during which a holder believes that it has the lock. To *force* a record is to write it
//! to the log and sync it.
//!
//! # Lock server
//!
//! - **R1** On `Set` (`SET name token NX PX ttl`): refuse if an unexpired key exists. Otherwise set
//!   it to expire one TTL later **on the wall clock**.
//! - **R2** On `Release`: compare the token, then delete.
//! - **R3** On `Extend`: compare the token, then reset the TTL. An expired key is refused.
//! - **R4** Keys are volatile. After a restart the server stays silent for one TTL on its monotonic
//!   clock, until the forgotten keys have expired ("delayed restart").
//!
//! # Holder
//!
//! On `Increment(object)` from a client: acquire, read, work, write, release, reply.
//!
//! - **R5** To acquire, `Set` a fresh token on all N servers. A majority of distinct servers gives
//!   a hold until `ttl − drift` after the first `Set` was sent, on the holder's monotonic clock. A
//!   majority that arrives after this deadline, the hold's *bound*, does not count.
//! - **R6** On a timeout, or once a majority is impossible: `Release` on **all** servers, and retry
//!   with random exponential backoff, capped at four timeouts.
//! - **R7** Extend when half of the remaining time has passed. A majority **before the old bound**
//!   moves the bound to `ttl − drift` after this round began. Otherwise the old bound and the keys
//!   stay.
//! - **R8** At the bound, stop working, release and start over.
//! - **R9** `Release` goes to all servers once, unacknowledged, and stops extensions.
//!
//! # Store
//!
//! The store applies each request once, durably. It cannot check tokens, because Redlock's are not
//! ordered.
//!
//! # Costs
//!
//! Acquiring and extending take 2N messages and no force, and releasing N. A read takes 2 messages,
//! and a write 2 and a force.
//!
//! Delayed restart is used instead of forcing every grant. It is free in normal operation and
//! survives a lost disk, but if a majority restarts at once, nothing is granted for one TTL.
//!
//! # Deviations
//!
//! - All servers are asked in parallel, as the paper recommends, rather than in sequence.
//! - A token is `(holder, incarnation, seq)` rather than random.
//! - `drift` is a configured share of the TTL rather than 1 % + 2 ms. It must be at least `1 − (1 −
//!   ρ)/(1 + δ)`, for monotonic clocks within 1 ± ρ, wall clocks within 1 ± δ, and ρ ≤ δ.
//! - The store's log is never compacted.
//!
//! # Guarantees
//!
//! **If no wall clock jumps and all rates are within `drift`**, holds of one object are disjoint
//! under any loss, duplication, reordering, delay, pause, crash, power loss and clock offset. With
//! a majority of servers up, a free lock is granted.
//!
//! Redlock does not survive a clock jump (`naive::redlock_clock_jump`) or an immediate restart
//! (`naive::redlock_amnesiac`). Without fencing, a paused holder or a late message can lose an
//! update (`naive::redlock_unfenced`). It is a lock for efficiency, not for correctness.

mod holder;
mod server;
pub mod shared;
mod store;
#[cfg(test)]
mod tests;

pub use shared::*;

use holder::Holder;
use node::{Cx, Node, NodeId, Observe, RequestId, Step, StepId};
use serde::{Deserialize, Serialize};
use server::LockServer;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use store::Store;

/// A message between nodes. A response repeats its request's `token`. Round 0 is the `Set`, and
/// later rounds are extensions.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Holder to lock server: set the key if it is absent.
    Set { object: Object, token: Token },
    /// Holder to lock server: reset the key's TTL if it has this token.
    Extend { object: Object, token: Token, round: u32 },
    /// Lock server to holder: whether the request succeeded.
    Answer { token: Token, round: u32, done: bool },
    /// Holder to lock server: delete the key if it has this token.
    Release { object: Object, token: Token },
    /// Holder to store: read the object.
    Read { object: Object, token: Token, request: RequestId },
    /// Store to holder: the object's value. Sent only if the client's request has not been applied
    /// yet.
    Value { token: Token, value: u64 },
    /// Holder to store: write the object.
    Write { object: Object, token: Token, request: RequestId, value: u64 },
    /// Store to holder: the request has been applied, and wrote `value`.
    Done { token: Token, value: u64 },
}

/// A record in the store's log.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// A request has been applied.
    Write { object: Object, token: Token, request: RequestId, value: u64 },
}

/// A holder's timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// The timeout for this round to reach a majority.
    Round(Token, u32),
    /// The store has not responded yet.
    Resend(Token),
    /// Half of the lock's remaining validity has passed, so it is time to extend it.
    Extend(Token),
    /// The lock's validity has run out, according to the holder's clock.
    Bound(Token),
    /// The work between the read and the write is done.
    Work(Token),
    /// The backoff has ended.
    Again,
}

/// A node of a Redlock cluster.
#[derive(Debug)]
pub enum Redlock {
    LockServer(LockServer),
    Store(Store),
    Holder(Holder),
}

type Context = Cx<Redlock>;

impl Node for Redlock {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::LockServer => Self::LockServer(LockServer::new(config)),
            Role::Store => Self::Store(Store::default()),
            Role::Holder => Self::Holder(Holder::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::LockServer(server) => server.on_start(cx),
            Self::Store(store) => store.on_start(log),
            Self::Holder(_) => {} // holders have no log
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match (self, op) {
            (Self::Holder(holder), Op::Increment(object)) => {
                holder.on_increment(request, object, cx);
            }
            (Self::Holder(_), _) => cx.fail(request, "a step of the workflow, not a request"),
            (_, _) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::LockServer(server), Msg::Set { object, token }) => {
                server.on_set(from, object, token, cx);
            }
            (Self::LockServer(server), Msg::Extend { object, token, round }) => {
                server.on_extend(from, object, token, round, cx);
            }
            (Self::LockServer(server), Msg::Release { object, token }) => {
                server.on_release(object, token, cx);
            }
            (Self::Store(store), Msg::Read { object, token, request }) => {
                store.on_read(from, object, token, request, cx);
            }
            (Self::Store(store), Msg::Write { object, token, request, value }) => {
                store.on_write(from, Record::Write { object, token, request, value }, cx);
            }
            (Self::Holder(holder), Msg::Answer { token, round, done }) => {
                holder.on_answer(from, token, round, done, cx);
            }
            (Self::Holder(holder), Msg::Value { token, value }) => {
                holder.on_value(token, value, cx);
            }
            (Self::Holder(holder), Msg::Done { token, value }) => holder.on_done(token, value, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        let Self::Holder(holder) = self else { return }; // no other role sets one
        match timer {
            Timer::Round(token, round) => holder.on_silence(token, round, cx),
            Timer::Resend(token) => holder.on_resend(token, cx),
            Timer::Extend(token) => holder.on_extend(token, cx),
            Timer::Bound(token) => holder.on_bound(token, cx),
            Timer::Work(token) => holder.on_work(token, cx),
            Timer::Again => holder.acquire(cx),
        }
    }
}

impl Observe for Redlock {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        Store::durable(log)
    }

    fn view(&self) -> View {
        match self {
            Self::LockServer(server) => server.view(),
            Self::Store(_) => View::Store,
            Self::Holder(holder) => holder.view(),
        }
    }
}
