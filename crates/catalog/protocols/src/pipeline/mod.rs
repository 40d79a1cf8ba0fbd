//! Transactions over a partitioned log, as Kafka has them: consume, transform, produce, and each
//! input counts once.
//!
//! *Brokers* have partitions, which are logs. A *worker* reads inputs and writes outputs, and how
//! far it has come, in one transaction over several partitions. The *coordinator* decides how a
//! transaction ends, and has *markers* written into its partitions that say so. Workers with the
//! same *transactional id* stand in for each other: an *epoch* tells the one of today from
//! *zombies*, which have not heard that they are replaced.
//!
//! # Coordinator
//!
//! - **7.7** Upon `InitProducerId`: raise the epoch and abort the transaction that is open, both in
//!   one forced record. Say `Ready` only when the markers of the one before are written: what it
//!   has committed would not be seen otherwise.
//! - **7.8** Upon `AddPartitions`: force them, **then** answer. No partition has a record of a
//!   transaction that the coordinator does not know of.
//! - **7.9** Upon `EndTxn`: force the decision, **then** write the markers, again until each
//!   partition has its own; only then the next transaction begins.
//! - **7.11** Each transaction has an epoch of its own, so whatever comes late from one does not
//!   hit the next. A request with an old epoch is `Fenced`.
//! - A transaction that is open for too long is aborted, and its epoch is over.
//!
//! # Broker
//!
//! - **7.1** Upon `Produce`: refuse epochs before the newest, pass over a gap in the sequence, and
//!   say `Produced` of a record that is there already. Force others, **then** answer.
//! - **7.12** A marker that comes again is acknowledged again.
//! - **7.10** Consumers read up to the *last stable offset*, where the first open transaction
//!   begins, and aborted records are left out.
//!
//! # Worker
//!
//! - Upon a start: `InitProducerId` behind the newest epoch, whoever has it. Upon `Fenced`: stand
//!   by, and take over if the epoch stays what it is for longer than a transaction should take.
//!   While its own transaction ends, a broker's `Fenced` is about a late copy of its own record.
//! - Upon `Ready`: read on from the committed offset.
//! - After an abort: process the same inputs again.
//!
//! # Costs
//!
//! A transaction over p partitions with r records takes 4 + 2r + 2p messages and 2 + r + p forces.
//!
//! # Deviations
//!
//! - A partition has one broker, with a forced log, and the coordinator is one node: replicas are
//!   another subject.
//! - `InitProducerId` names the epoch that it follows, so a late copy of one raises nothing.
//! - Producers' epochs and sequence numbers are never forgotten, so there is nothing to verify when
//!   a partition has the first record of a transaction.
//! - Partitions are assigned to workers by configuration and not by a group's coordinator.
//!
//! # Promises
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: each input has its output
//! once, in the order of its partition; nobody reads what is aborted or still open; offsets are
//! never ahead of outputs. When faults have ended, every transaction ends, also that of a worker
//! that is lost for good, and every input is processed of which a worker is left.
//!
//! **Cannot**: process an input once. Only its output counts once, and whatever a worker does
//! besides happens again. Show a consumer anything behind a transaction that is open.

mod broker;
mod coordinator;
mod log;
pub mod shared;
#[cfg(test)]
mod tests;
mod worker;

pub use shared::*;

use broker::Broker;
use coordinator::{Coordinator, Txn};
use macros::Deserialize;
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId, Set};
use serde::Serialize;
use worker::Worker;

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Worker to coordinator: let me have the epoch behind this one.
    InitProducerId { id: u8, after: u32, life: Incarnation },
    /// Coordinator to worker: the transaction before has ended, and this epoch is yours.
    Ready { epoch: u32, life: Incarnation },
    /// To a worker: your epoch is old. This one is known.
    Fenced { epoch: u32 },
    /// Worker to coordinator: the transaction of this epoch will write there.
    AddPartitions { id: u8, epoch: u32, partitions: Set<Partition> },
    /// Coordinator to worker: I know.
    Added { epoch: u32 },
    /// Worker to broker: append this.
    Produce { partition: Partition, entry: Entry },
    /// Broker to worker: it is there.
    Produced { partition: Partition, entry: Entry },
    /// Worker to coordinator: the transaction is over.
    EndTxn { id: u8, epoch: u32, commit: bool },
    /// Coordinator to broker: this is how it ended.
    WriteMarker { partition: Partition, id: u8, epoch: u32, commit: bool },
    /// Broker to coordinator: the partition says so.
    Marked { partition: Partition, id: u8, epoch: u32 },
    /// Worker to broker: how far are this partition's inputs processed?
    FetchOffset { partition: Partition, epoch: u32 },
    /// Broker to worker: up to here.
    Offset { epoch: u32, offset: u32 },
    /// Worker to broker: what comes next?
    Fetch { partition: Partition, from: u32 },
    /// Broker to worker: these, each with its offset.
    Fetched { from: u32, records: Vec<(u32, u32)> },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Coordinator: where a transactional id stands.
    Transaction { id: u8, txn: Txn },
    /// Broker: the next entry of a partition.
    Appended { partition: Partition, entry: Entry },
}

/// A resend timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Coordinator: all markers of this transactional id.
    Markers(u8),
    /// Coordinator: the worker to end its transaction.
    Timeout(u8),
    /// Worker: the next answer, or its turn.
    Next,
}

/// One node of the pipeline.
#[derive(Debug)]
pub enum PartitionedLog {
    /// Decides how transactions end.
    Coordinator(Coordinator),
    /// Has partitions.
    Broker(Broker),
    /// Consumes, transforms, produces.
    Worker(Worker),
}

type Context = Cx<PartitionedLog>;

impl Node for PartitionedLog {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(id: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Coordinator => Self::Coordinator(Coordinator::new(config)),
            Role::Broker => Self::Broker(Broker::new(id, config)),
            Role::Worker { partition } => Self::Worker(Worker::new(id, partition, config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_start(log, cx),
            Self::Broker(broker) => broker.on_start(log),
            Self::Worker(worker) => worker.ask(cx), // it has no log
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Broker(broker) => broker.on_request(request, op, cx),
            Self::Coordinator(_) | Self::Worker(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match self {
            Self::Coordinator(coordinator) => match msg {
                Msg::InitProducerId { id, after, life } => {
                    coordinator.on_init(from, id, after, life, cx);
                }
                Msg::AddPartitions { id, epoch, partitions } => {
                    coordinator.on_add(from, id, epoch, partitions, cx);
                }
                Msg::EndTxn { id, epoch, commit } => {
                    coordinator.on_end(from, id, epoch, commit, cx)
                }
                Msg::Marked { partition, id, epoch } => {
                    coordinator.on_marked(partition, id, epoch, cx);
                }
                _ => {} // for another role: the cluster is set up wrong
            },
            Self::Broker(broker) => match msg {
                Msg::Produce { partition, entry } => broker.on_produce(from, partition, entry, cx),
                Msg::WriteMarker { partition, id, epoch, commit } => {
                    broker.on_marker(from, partition, Entry::Marker { id, epoch, commit }, cx);
                }
                Msg::FetchOffset { partition, epoch } => {
                    let offset = broker.offset(partition);
                    cx.send(from, Msg::Offset { epoch, offset });
                }
                Msg::Fetch { partition, from: first } => {
                    let records = broker.fetch(partition, first);
                    cx.send(from, Msg::Fetched { from: first, records });
                }
                _ => {}
            },
            Self::Worker(worker) => match msg {
                Msg::Ready { epoch, life } => worker.on_ready(epoch, life, cx),
                Msg::Fenced { epoch } => worker.on_fenced(from, epoch, cx),
                Msg::Offset { epoch, offset } => worker.on_offset(epoch, offset, cx),
                Msg::Fetched { from: first, records } => worker.on_fetched(first, &records, cx),
                Msg::Added { epoch } => worker.on_added(epoch, cx),
                Msg::Produced { partition, entry } => worker.on_produced(partition, entry, cx),
                _ => {}
            },
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Coordinator(coordinator), Timer::Markers(id)) => coordinator.tell(id, cx),
            (Self::Coordinator(coordinator), Timer::Timeout(id)) => coordinator.on_timeout(id, cx),
            (Self::Worker(worker), Timer::Next) => worker.on_timer(cx),
            (_, _) => {} // another role's
        }
    }
}

impl Observe for PartitionedLog {
    type Durable = Vec<Appended>;
    type View = View;

    fn durable(log: &[Record]) -> Vec<Appended> {
        let appended = |record: &Record| match *record {
            Record::Appended { partition, entry } => Some(Appended { partition, entry }),
            Record::Transaction { .. } => None,
        };
        log.iter().filter_map(appended).collect()
    }

    fn view(&self) -> View {
        match self {
            Self::Coordinator(coordinator) => coordinator.view(),
            Self::Broker(_) => View::default(),
            Self::Worker(worker) => worker.view(),
        }
    }
}
