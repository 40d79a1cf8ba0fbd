//! Idempotency keys: a payment is made once, however often and wherever it is requested.
//!
//! This follows Stripe and the IETF's draft-ietf-httpapi-idempotency-key-header. Clients call
//! stateless *workers*. The *store* holds the accounts and one row per key. The *provider* is an
//! external system that charges cards.
//!
//! # Store
//!
//! - **8.1** A row is keyed by (tenant, key), and holds the request's fingerprint, its state and
//!   eventually its reply.
//! - **8.2** On `Begin`: insert or read the row atomically.
//! - **8.3** Answer `Mismatch` to a different fingerprint, `InProgress` while the row is running,
//!   and the stored reply once it is done.
//! - **8.4** For a local payment (one without a card), the credit, the `Done` state and the reply
//!   are written in one record.
//! - **8.5** A card payment has an external effect, so it is logged in two steps: `Started` is
//!   forced (logged and synced) before a worker may charge the card, and `Done` afterwards. When a
//!   row's lease expires, another worker takes over with a higher *fence* (fencing token) and a
//!   lease twice as long. `Finish` with an older fence is ignored.
//! - **8.7** A finished row is deleted after its TTL, along with its tenant's finished rows with
//!   lower key numbers. The highest deleted number remains as a *watermark*: requests for keys up
//!   to the watermark get `Expired`, though payments already running still finish.
//!
//! # Worker
//!
//! - On a request: send `Begin` to the store, and relay its answer.
//! - On `Started`: charge the card under a key derived only from the *intent* (the payment that the
//!   client means to make), so that the provider deduplicates charges across workers. Then send
//!   `Finish`.
//! - **8.6** Only a final outcome is reported to the store. An unavailable provider is retried.
//!
//! Messages to the store and provider are resent until answered. **8.8** Clients use one key per
//! intent.
//!
//! # Provider
//!
//! On `Charge` with a key already charged: repeat the answer. Otherwise decline amounts over the
//! limit, or force the charge and answer.
//!
//! # Costs
//!
//! A local payment takes 1 force and 2 messages. A card payment takes 3 forces (`Started`,
//! `Charged`, `Done`) and 6 messages.
//!
//! # Deviations
//!
//! - The fingerprint is the request itself.
//! - Each tenant's key numbers increase, so that a watermark can stand for all deleted keys. With
//!   random keys, a retry after the TTL would unavoidably pay twice.
//! - When the store restarts, every lease starts again from its full duration.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: an intent gets at most one
//! credit and one charge, of the amount first requested. `Paid` is returned only after both are
//! durable, always with the same receipt. Every started payment finishes.
//!
//! The protocol cannot protect an effect in a system that takes no key, report the outcome of an
//! expired key, or serve while the store is down.

mod provider;
pub mod shared;
mod store;
#[cfg(test)]
mod tests;
mod worker;

pub use shared::*;

use node::{Cx, Node, NodeId, Observe, RequestId};
use provider::Provider;
use serde::{Deserialize, Serialize};
use store::Store;
use worker::Worker;

/// The final outcome of a charge.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Outcome {
    /// The card is charged.
    Charged,
    /// The card is not charged, and never will be.
    Declined,
}

/// A message between nodes. `fence` increases each time another worker takes over a row.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Worker to store: a client's request.
    Begin { request: RequestId, op: Op },
    /// Store to worker: the response for the client.
    Answer { request: RequestId, ret: Ret },
    /// Store to worker: carry out this payment.
    Started { op: Op, fence: u32 },
    /// Worker to store: the outcome of the charge.
    Finish { key: Key, fence: u32, outcome: Outcome },
    /// Store to worker: the payment has finished, with this stored reply.
    Finished { op: Op, ret: Ret },
    /// Store to worker: another worker has taken over.
    Superseded { key: Key, fence: u32 },
    /// Worker to provider: charge, under a key that is the same for every attempt at this payment.
    Charge { derived: Key, amount: u32 },
    /// Provider to worker.
    Settled { derived: Key, outcome: Outcome },
    /// Provider to worker: temporarily unavailable; retry.
    Unavailable,
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Store: a payment was started, or taken over by another worker.
    Started { op: Op, fence: u32 },
    /// Store: a payment has finished. This one record holds its key, its credit and its reply.
    Done { op: Op, ret: Ret },
    /// Store: the tenant's keys up to and including `through` have expired.
    Expired { through: Key },
    /// Store, in a snapshot: a credit to an account, from a payment whose row has been deleted.
    Credited { key: Key, amount: u32 },
    /// Provider: a card was charged.
    Charged { derived: Key, amount: u32 },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Store: a worker's lease on this key's row has expired.
    Lease(Key),
    /// Store: delete the finished rows whose TTL has expired.
    Sweep,
    /// Worker: no answer to `Begin` yet.
    Begin(RequestId),
    /// Worker: no answer to `Charge` or `Finish` yet.
    Task(Key),
}

/// One node of a payment service.
#[derive(Debug)]
pub enum IdempotencyKey {
    Store(Store),
    Provider(Provider),
    Worker(Worker),
}

type Context = Cx<IdempotencyKey>;

impl Node for IdempotencyKey {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Store => Self::Store(Store::new(config)),
            Role::Provider => Self::Provider(Provider::new(config)),
            Role::Worker => Self::Worker(Worker::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::Store(store) => store.on_start(log, cx),
            Self::Provider(provider) => provider.on_start(log),
            Self::Worker(_) => {} // all it knows is volatile
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Worker(worker) => worker.on_request(request, op, cx),
            Self::Store(_) | Self::Provider(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Store(store), Msg::Begin { request, op }) => {
                store.on_begin(from, request, op, cx);
            }
            (Self::Store(store), Msg::Finish { key, fence, outcome }) => {
                store.on_finish(from, key, fence, outcome, cx);
            }
            (Self::Provider(provider), Msg::Charge { derived, amount }) => {
                provider.on_charge(from, derived, amount, cx);
            }
            (Self::Worker(worker), Msg::Answer { request, ret }) => {
                worker.on_answer(request, ret, cx);
            }
            (Self::Worker(worker), Msg::Started { op, fence }) => worker.on_started(op, fence, cx),
            (Self::Worker(worker), Msg::Settled { derived, outcome }) => {
                worker.on_settled(derived, outcome, cx);
            }
            (Self::Worker(worker), Msg::Finished { op, ret }) => worker.on_finished(op, ret, cx),
            (Self::Worker(worker), Msg::Superseded { key, fence }) => {
                worker.on_superseded(key, fence, cx);
            }
            (Self::Worker(_), Msg::Unavailable) => {} // the worker retries (rule 8.6)
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Store(store), Timer::Lease(key)) => store.on_lease(key, cx),
            (Self::Store(store), Timer::Sweep) => store.on_sweep(cx),
            (Self::Worker(worker), Timer::Begin(request)) => worker.begin(request, cx),
            (Self::Worker(worker), Timer::Task(key)) => worker.work(key, cx),
            (_, _) => {} // no other role sets it
        }
    }
}

impl Observe for IdempotencyKey {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = Durable::default();
        for record in log {
            match record {
                Record::Done { op, ret: Ret::Paid { .. } } => {
                    durable.credits.entry(op.key).or_default().push(op.body.amount);
                }
                Record::Credited { key, amount } => {
                    durable.credits.entry(*key).or_default().push(*amount);
                }
                Record::Charged { derived, amount } => {
                    durable.charges.entry(*derived).or_default().push(*amount);
                }
                Record::Started { .. } | Record::Done { .. } | Record::Expired { .. } => {}
            }
        }
        durable
    }

    fn view(&self) -> View {
        match self {
            Self::Store(store) => store.view(),
            Self::Provider(_) => View::default(),
            Self::Worker(worker) => worker.view(),
        }
    }
}
