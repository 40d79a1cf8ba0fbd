//! Orders under a lock: one worker at a time processes an order, and each step happens once.
//!
//! Clients call any *worker*. The worker takes the order's lease from the lock server of
//! [`LeaseLock`](crate::LeaseLock), then runs the steps at *stock*, *payment* and *shipping*. The
//! shipping service also stores the order's state. A lease can expire mid-order without its holder
//! knowing, so every service checks the lease's *fence* (fencing token), and stores each step's id
//! with the step's effect.
//!
//! # Worker
//!
//! A worker handles one order at a time, and replies to all requests for that order when it ends.
//!
//! - On a request: `Acquire` the order's lease, then `Read` its state.
//! - If the order has been placed but has no state yet: write `Started`.
//! - From `Started`: reserve, charge and write `Paid`. Then sell and write `Completed`, which ships
//!   the order.
//! - If reserving is refused: write `Compensated`. If charging is refused, undo the reservation
//!   first.
//! - On a cancellation before `Paid`: undo the charge, whether or not it happened, then the
//!   reservation, then write `Compensated`.
//! - Each call is resent until it is answered, before the next is made.
//! - **5.7** When the lease ends or a service reports a higher fence: stop, and requeue the order.
//!   The next holder finishes it.
//!
//! # Services
//!
//! - **5.8** A call with a fence below the order's highest is rejected. The fence is stored in the
//!   same record as the effect.
//! - **5.9** A call that changes nothing still forces (logs and syncs) its fence. Such a call is a
//!   read, a repeated step, or **an undo with nothing to undo**. This stops an old holder's delayed
//!   step from running afterwards.
//! - A step's id, the pair (order, step), is stored with its effect. A duplicate gets the same
//!   answer, and a refused or undone step never runs.
//! - An order's state only advances: from `Started` either to `Paid` and then `Completed`, or to
//!   `Compensated`.
//! - An idle unfinished order is handed to a worker, since its holder may have died.
//!
//! # Costs
//!
//! A completed order takes 17 messages and 8 forces: an acquire, a read, three writes, three steps
//! and a release.
//!
//! # Deviations
//!
//! - The lock server queues one request per owner, so a worker requests one lock at a time.
//! - An order whose number has been seen before counts as a duplicate, whatever its contents.
//! - The outcomes of steps and the fences are kept forever, since a duplicate can arrive at any
//!   time.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash, power loss and **lease expiry**: every
//! client sees the same outcome. A completed order is paid, sold and shipped once, and a
//! compensated one holds no stock or coins. Once faults heal, every order ends if a lease is long
//! enough for all its steps.
//!
//! The protocol does not isolate concurrent orders from each other, and cannot proceed while the
//! lock server or a service is down.

mod book;
mod service;
#[cfg(test)]
mod tests;
mod worker;

use super::orders::{Cause, Config, Durable, End, Locks, Move, Op, Order, Ret, Role, Step, View};
use crate::{LeaseLock, lease_lock};
use book::Book;
use node::{Cx, Effect, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use service::Service;
use worker::Worker;

type LockMsg = <LeaseLock as Node>::Msg;
type LockRecord = <LeaseLock as Node>::Record;
type LockTimer = <LeaseLock as Node>::Timer;

/// An order's progress.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Stage {
    /// The steps up to and including the charge may have run.
    Started,
    /// The order is paid and will complete.
    Paid,
    /// The order has been shipped.
    Completed,
    /// Every step has been undone.
    Compensated { cause: Cause },
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// A message to or from the lock server.
    Lock(LockMsg),
    /// Worker to shipping: reads the order's stage.
    Read { number: u32, fence: u64 },
    /// Worker to shipping: advance the order to this stage.
    Write { order: Order, stage: Stage, fence: u64 },
    /// Shipping to worker: the order's current stage.
    State { number: u32, fence: u64, state: Option<(Order, Stage)> },
    /// Worker to service: run this step.
    Do { step: Step, order: Order, fence: u64 },
    /// Service to worker: the step is done, or permanently refused.
    Did { step: Step, number: u32, fence: u64, done: bool },
    /// Worker to service: undo this step.
    Undo { step: Step, order: Order, fence: u64 },
    /// Service to worker: the step is undone or never ran, and no call with a lower fence can run
    /// it.
    Undone { step: Step, number: u32, fence: u64 },
    /// Service to worker: rejected, because a higher fence has been seen.
    Stale { number: u32, fence: u64 },
    /// Shipping to worker: this order is idle; finish it.
    Left { number: u32 },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// A record of the lock server.
    Lock(LockRecord),
    /// Any service: an order's highest fence, logged if a call raises it but changes no data.
    Token { number: u32, fence: u64 },
    /// Service: a step was applied if `done`, and otherwise refused.
    Did { step: Step, order: Order, fence: u64, done: bool },
    /// Service: an applied step was undone.
    Undid { step: Step, order: Order, fence: u64 },
    /// Shipping: an order has reached this stage.
    Wrote { order: Order, stage: Stage, fence: u64 },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// A timer of the lock server.
    Lock(LockTimer),
    /// Worker: a call of this attempt has timed out.
    Resend(u32),
    /// Worker: the lease of this attempt has ended.
    Bound(u32),
    /// Shipping: this order has been idle for too long.
    Left(u32),
}

/// One node of an order service.
#[derive(Debug)]
pub enum OrdersLock {
    /// Grants leases.
    LockServer(LeaseLock),
    /// Processes orders for clients.
    Worker(Worker),
    /// The stock or payment service.
    Service(Service),
    /// The shipping service, which also stores each order's state.
    Book(Book),
}

type Context = Cx<OrdersLock>;

/// Runs a handler of the embedded lock server, and translates its effects.
fn embedded(cx: &mut Context, run: impl FnOnce(&mut Cx<LeaseLock>)) {
    let mut inner = Cx::new(cx.context.clone());
    run(&mut inner);
    let wrap = |effect| match effect {
        Effect::Persist(one) => Some(Effect::Persist(Record::Lock(one))),
        Effect::Force(one) => Some(Effect::Force(Record::Lock(one))),
        Effect::Snapshot(all) => {
            Some(Effect::Snapshot(all.into_iter().map(Record::Lock).collect()))
        }
        Effect::Send(to, one) => Some(Effect::Send(to, Msg::Lock(one))),
        Effect::SetTimer { after, timer, background } => {
            Some(Effect::SetTimer { after, timer: Timer::Lock(timer), background })
        }
        Effect::CancelTimer(one) => Some(Effect::CancelTimer(Timer::Lock(one))),
        Effect::Mark(label) => Some(Effect::Mark(label)),
        // A lock server has no clients.
        Effect::Reply(..) | Effect::Invoke(..) | Effect::Complete(..) => None,
    };
    let effects = inner.buffer().drain(..);
    let effects = effects.filter_map(|(effect, place)| wrap(effect).map(|effect| (effect, place)));
    cx.buffer().extend(effects);
    cx.context = inner.context;
}

/// Returns the lease lock configuration for the lock server and its holders.
fn lease_config(locks: &Locks) -> lease_lock::Config {
    lease_lock::Config {
        role: lease_lock::Role::LockServer,
        server: locks.server,
        ttl: locks.ttl,
        drift_ppm: locks.drift_ppm,
        ..lease_lock::Config::default()
    }
}

impl Node for OrdersLock {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(me: NodeId, config: &Config) -> Self {
        match (config.role, &config.locks) {
            (Role::LockServer, Some(locks)) => {
                Self::LockServer(LeaseLock::new(me, &lease_config(locks)))
            }
            (Role::Worker, Some(locks)) => Self::Worker(Worker::new(config, locks)),
            (Role::Shipping, Some(locks)) => Self::Book(Book::new(config, locks)),
            (_, _) => Self::Service(Service::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::LockServer(server) => {
                let own = |record: &Record| match record {
                    Record::Lock(record) => Some(record.clone()),
                    _ => None,
                };
                let log: Vec<LockRecord> = log.iter().filter_map(own).collect();
                embedded(cx, |cx| server.on_start(&log, cx));
            }
            Self::Worker(_) => {} // all it knows is volatile
            Self::Service(service) => service.on_start(log),
            Self::Book(book) => book.on_start(log, cx),
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Worker(worker) => worker.on_request(request, op, cx),
            _ => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::LockServer(server), Msg::Lock(msg)) => {
                embedded(cx, |cx| server.on_message(from, msg, cx));
            }
            (Self::Service(service), msg) => service.on_message(from, msg, cx),
            (Self::Book(book), msg) => book.on_message(from, msg, cx),
            (Self::Worker(worker), msg) => worker.on_message(msg, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::LockServer(server), Timer::Lock(timer)) => {
                embedded(cx, |cx| server.on_timer(timer, cx));
            }
            (Self::Worker(worker), Timer::Resend(attempt)) => worker.on_resend(attempt, cx),
            (Self::Worker(worker), Timer::Bound(attempt)) => worker.on_bound(attempt, cx),
            (Self::Book(book), Timer::Left(number)) => book.on_left(number, cx),
            (_, _) => {} // a role receives only its own timers
        }
    }
}

impl Observe for OrdersLock {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = Durable::default();
        for record in log {
            match *record {
                Record::Did { step, order, done: true, .. } => {
                    durable.moves.push(Move { step, back: false, order });
                }
                Record::Undid { step, order, .. } => {
                    durable.moves.push(Move { step, back: true, order });
                }
                Record::Wrote { order, stage: Stage::Completed, .. } => {
                    durable.moves.push(Move { step: Step::Ship, back: false, order });
                    durable.ends.push((order.number, End::Completed));
                }
                Record::Wrote { order, stage: Stage::Compensated { .. }, .. } => {
                    durable.ends.push((order.number, End::Compensated));
                }
                _ => {}
            }
        }
        durable
    }

    fn view(&self) -> View {
        match self {
            Self::LockServer(_) => View::default(),
            Self::Worker(worker) => worker.view(),
            Self::Service(service) => service.view(),
            Self::Book(book) => book.view(),
        }
    }
}
