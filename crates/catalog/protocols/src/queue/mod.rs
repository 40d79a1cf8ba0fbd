//! A durable queue: each accepted job is done exactly once, in order per account.
//!
//! Clients call *front ends*, which publish jobs to the *broker*. *Workers* take jobs from it and
//! run each as one transaction at the *store*. Replies return through one queue per front end. Only
//! the broker and the store have durable state. The rules come from AMQP 0-9-1 (confirms and
//! acknowledgements), Kafka's idempotent producer (KIP-98) and the transactional outbox.
//!
//! The store's *inbox* records finished jobs, so that duplicates are recognized. Its *outbox* holds
//! replies until its *relay* has published them. To *force* a record is to write it to the log and
//! sync it.
//!
//! # Producer (a front end, or the store's relay)
//!
//! - **7.1** Each message has a *stamp*: producer, epoch and a gapless sequence number. On
//!   `Publish` the broker forces the message, then answers `Published`. It confirms a duplicate
//!   again, and ignores a message after a gap or from an older epoch.
//! - Each message is resent until it is confirmed.
//!
//! # Broker
//!
//! - **7.2** On `Take`: lease the oldest deliverable message, with a *receipt*. A message is
//!   deliverable if it is not leased and no older one for its account is queued. An expired lease
//!   makes it deliverable again, with a lease twice as long. `Ack` drops the message only if its
//!   receipt is current.
//! - **7.3** `Nack` ends the lease at once.
//!
//! # Worker
//!
//! - On a job: run it and `Commit` at the store. On `Committed`: `Ack`. If the job fails: `Nack`.
//! - **7.3** After too many attempts a job is dead-lettered by the same transaction, so it is
//!   either done or dead, never both.
//!
//! # Store
//!
//! - **7.2** On `Commit`: write the effect, the *inbox* row keyed by the request id, and the
//!   *outbox* row with the reply as one record. If the inbox row exists, skip the effect, but reply
//!   again to a republished job, since the front end may have restarted.
//! - **7.5** The relay publishes an outbox row, **then** marks it as published.
//! - **7.6** The relay publishes rows in commit order, not in the order of ids assigned before the
//!   commit.
//! - Inbox rows are deleted after the retention time.
//!
//! # Front end
//!
//! - On a request: publish the job with the request id as its correlation id. A client that does
//!   not wait gets `Accepted` on `Published`.
//! - **7.4** A reply goes only to the client whose request id it carries, if that client is still
//!   waiting. The reply is acknowledged to the broker either way.
//!
//! # Costs
//!
//! Publishing takes 2 messages and 1 force, consuming 3 messages, and the transaction 2 messages
//! and 1 force: 7 messages and 2 forces per job. A reply adds 5 messages and 1 force.
//!
//! # Deviations
//!
//! - Leases and delivery counts are volatile. A receipt includes the broker's incarnation, so
//!   receipts from before a restart never match.
//! - `Acked` and `Marked` are not forced. Losing them causes duplicates, which are recognized.
//! - Gaps are rejected, so the broker remembers only each producer's last stamp.
//! - The retention time restarts when the store does.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: an accepted job is done
//! once, or is dead-lettered and never done. One account's jobs are done in the broker's order.
//! Each client gets the reply to its own request. Once faults heal, the queues drain.
//!
//! The queue cannot deliver exactly once (only the effect happens once), protect an effect outside
//! the store, recognize a duplicate after the retention time, or serve while the broker or the
//! store is down.

mod broker;
mod front;
mod producer;
pub mod shared;
mod store;
#[cfg(test)]
mod tests;
mod worker;

pub use shared::*;

use broker::Broker;
use front::Front;
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use store::Store;
use worker::Worker;

/// A queued message. Its `id` is the same in every duplicate of a job. The store uses the id to
/// detect duplicates, and the front end uses it to match a reply to its request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Letter {
    /// A job for any worker. `wait` is set if the client wants the result.
    Job { id: RequestId, job: Job, wait: bool },
    /// A job's reply, addressed to a front end. `reply_to` is the stamp with which that front end
    /// published the job.
    Reply { id: RequestId, reply_to: Stamp, ret: Ret },
}

/// One of the broker's queues.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Queue {
    /// The queue that workers consume.
    Jobs,
    /// The reply queue of one front end.
    Replies(NodeId),
}

impl Letter {
    fn id(&self) -> RequestId {
        match self {
            Self::Job { id, .. } | Self::Reply { id, .. } => *id,
        }
    }

    fn queue(&self) -> Queue {
        match self {
            Self::Job { .. } => Queue::Jobs,
            Self::Reply { reply_to, .. } => Queue::Replies(reply_to.producer),
        }
    }

    /// Returns the ordering key: a job's account, or `None` for a reply.
    fn account(&self) -> Option<u16> {
        match self {
            Self::Job { job, .. } => Some(job.account),
            Self::Reply { .. } => None,
        }
    }
}

/// The producer id, epoch and sequence number that deduplicate a published message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Stamp {
    pub producer: NodeId,
    /// The producer's incarnation.
    pub epoch: Incarnation,
    /// The sequence number within the epoch, from 1.
    pub seq: u32,
}

/// Identifies one delivery of a message, and so one lease on it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Receipt {
    /// The broker's incarnation.
    pub life: Incarnation,
    /// The message's position in that incarnation.
    pub at: u32,
    /// The delivery count in that incarnation, from 1.
    pub nth: u32,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Producer to broker: enqueue this message.
    Publish { stamp: Stamp, letter: Letter },
    /// Broker to producer: the message is durable.
    Published { stamp: Stamp },
    /// Consumer to broker: deliver one message when available.
    Take { queue: Queue },
    /// Broker to consumer: a leased message, with the stamp that it was published with.
    Deliver { receipt: Receipt, stamp: Stamp, letter: Letter },
    /// Consumer to broker: the message is processed.
    Ack { receipt: Receipt },
    /// Consumer to broker: processing failed, so redeliver the message.
    Nack { receipt: Receipt },
    /// Worker to store: commit this job, or dead-letter it if `dead` is set. `reply_to` is set if a
    /// reply is wanted.
    Commit { receipt: Receipt, id: RequestId, job: Job, reply_to: Option<Stamp>, dead: bool },
    /// Store to worker: the job is durably committed.
    Committed { receipt: Receipt },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Broker: a published message.
    Published { stamp: Stamp, letter: Letter },
    /// Broker: the message is acknowledged.
    Acked { stamp: Stamp },
    /// Broker, in a snapshot: a producer's last stamp.
    Last { stamp: Stamp },
    /// Store: a job's effect, its inbox row and its outbox row, in one atomic record.
    Committed { id: RequestId, job: Job, reply_to: Option<Stamp>, ret: Ret },
    /// Store: an outbox row that repeats an earlier reply.
    Again { id: RequestId, reply_to: Stamp, ret: Ret },
    /// Store: the relay has published this row of the outbox.
    Marked { reply_to: Stamp },
    /// Store, in a snapshot: a completed or dead-lettered job whose inbox row has been deleted.
    Kept { id: RequestId, job: Job, ret: Ret },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Producer: no answer to `Publish` yet.
    Publish(Stamp),
    /// Broker: a lease has expired.
    Lease(Receipt),
    /// Consumer: poll the broker again.
    Poll,
    /// Worker: no answer to `Commit` yet.
    Commit(Receipt),
    /// Store: delete inbox rows whose retention time has expired.
    Sweep,
}

/// A node of the queue service.
#[derive(Debug)]
pub enum DurableQueue {
    Broker(Broker),
    Store(Store),
    Front(Front),
    Worker(Worker),
}

type Context = Cx<DurableQueue>;

impl Node for DurableQueue {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Broker => Self::Broker(Broker::new(config)),
            Role::Store => Self::Store(Store::new(config)),
            Role::Front => Self::Front(Front::new(config)),
            Role::Worker => Self::Worker(Worker::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::Broker(broker) => broker.on_start(log, cx),
            Self::Store(store) => store.on_start(log, cx),
            Self::Front(front) => front.take(cx),
            Self::Worker(worker) => worker.take(cx),
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Front(front) => front.on_request(request, op, cx),
            _ => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Broker(broker), Msg::Publish { stamp, letter }) => {
                broker.on_publish(from, stamp, letter, cx);
            }
            (Self::Broker(broker), Msg::Take { queue }) => broker.on_take(from, queue, cx),
            (Self::Broker(broker), Msg::Ack { receipt }) => broker.on_ack(receipt, cx),
            (Self::Broker(broker), Msg::Nack { receipt }) => broker.on_nack(receipt, cx),
            (Self::Store(store), Msg::Commit { receipt, id, job, reply_to, dead }) => {
                store.on_commit(id, job, reply_to, dead, cx);
                cx.send(from, Msg::Committed { receipt });
            }
            (Self::Store(store), Msg::Published { stamp }) => store.on_published(stamp, cx),
            (Self::Front(front), Msg::Published { stamp }) => front.on_published(stamp, cx),
            (Self::Front(front), Msg::Deliver { receipt, letter, .. }) => {
                front.on_deliver(receipt, letter, cx);
            }
            (Self::Worker(worker), Msg::Deliver { receipt, stamp, letter }) => {
                worker.on_deliver(receipt, stamp, letter, cx);
            }
            (Self::Worker(worker), Msg::Committed { receipt }) => worker.on_committed(receipt, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Broker(broker), Timer::Lease(receipt)) => broker.on_lease(receipt, cx),
            (Self::Store(store), Timer::Publish(stamp)) => store.relay.send(stamp, cx),
            (Self::Store(store), Timer::Sweep) => store.on_sweep(cx),
            (Self::Front(front), Timer::Publish(stamp)) => front.producer.send(stamp, cx),
            (Self::Front(front), Timer::Poll) => front.take(cx),
            (Self::Worker(worker), Timer::Poll) => worker.take(cx),
            (Self::Worker(worker), Timer::Commit(receipt)) => worker.commit(receipt, cx),
            (_, _) => {} // no other role sets it
        }
    }
}

impl Observe for DurableQueue {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = Durable::default();
        for record in log {
            match record {
                Record::Published { letter: Letter::Job { id, job, .. }, .. } => {
                    durable.queued.push((*id, *job));
                }
                Record::Committed { id, job, ret, .. } | Record::Kept { id, job, ret } => match ret
                {
                    Ret::Dead => durable.dead.push(*id),
                    _ => durable.done.entry(job.account).or_default().push((*id, job.amount)),
                },
                _ => {}
            }
        }
        durable
    }

    fn view(&self) -> View {
        match self {
            Self::Broker(broker) => broker.view(),
            Self::Store(store) => store.view(),
            Self::Front(front) => front.view(),
            Self::Worker(worker) => worker.view(),
        }
    }
}
