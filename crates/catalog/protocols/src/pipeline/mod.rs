//! Kafka-style transactions over a partitioned log: consume, transform and produce, exactly once.
//!
//! *Brokers* store partitions. A *worker* reads inputs, and writes outputs and its offset in one
//! transaction. The *coordinator* decides each transaction and has *markers* written to its
//! partitions. Workers with the same *transactional id* replace each other, and an *epoch* fences
//! off the *zombies* that have been replaced. To *force* a record is to write it to the log and
//! sync it.
//!
//! # Coordinator
//!
//! - **7.7** On `InitProducerId`: raise the epoch and abort any open transaction, in one forced
//!   record. Answer `Ready` only once the previous markers are written, so that earlier commits
//!   are visible.
//! - **7.8** On `AddPartitions`: force the list of partitions, **then** answer.
//! - **7.9** On `EndTxn`: force the decision, **then** resend the markers until every partition has
//!   one. Only then may the next transaction begin.
//! - **7.11** Each transaction has its own epoch, so late messages cannot affect the next one. An
//!   old epoch is `Fenced`.
//! - A transaction that stays open too long is aborted, which ends its epoch.
//!
//! # Broker
//!
//! - **7.1** On `Produce`: reject old epochs, ignore a sequence gap, and acknowledge a duplicate.
//!   Force any other record, **then** answer.
//! - **7.12** A duplicate marker is acknowledged again.
//! - **7.10** Consumers read up to the *last stable offset*, where the first open transaction
//!   begins, and skip aborted records.
//!
//! # Worker
//!
//! - On start: `InitProducerId` for the next epoch. On `Fenced`: stand by, and take over if the
//!   other worker's epoch stops advancing. While ending its own transaction, it ignores a broker's
//!   `Fenced`, which may be the response to a late duplicate.
//! - On `Ready`: resume from the committed offset.
//! - After an abort: process the same inputs again.
//!
//! # Costs
//!
//! A transaction over p partitions with r records takes 4 + 2r + 2p messages and 2 + r + p forces.
//!
//! # Deviations
//!
//! - Partitions and the coordinator are not replicated.
//! - `InitProducerId` names the epoch that it follows, so a late duplicate has no effect.
//! - Producer state never expires, so a transaction's first record needs no verification.
//! - Partitions are assigned by configuration, not by a consumer group.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: each input has one output,
//! in partition order. Aborted and open records are never read, and offsets are never ahead of
//! outputs. Once faults heal, every transaction ends, and every input with a surviving worker is
//! processed.
//!
//! Only the output is exactly-once: a worker's other side effects may repeat. An open transaction
//! hides all later records from consumers.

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
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use worker::Worker;

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Worker to coordinator: grant the epoch that follows `after`.
    InitProducerId { id: u8, after: u32, life: Incarnation },
    /// Coordinator to worker: grants this epoch. The previous transaction has ended.
    Ready { epoch: u32, life: Incarnation },
    /// To a worker: its epoch is stale. `epoch` is the newest that the sender knows.
    Fenced { epoch: u32 },
    /// Worker to coordinator: this epoch's transaction will write to these partitions.
    AddPartitions { id: u8, epoch: u32, partitions: BTreeSet<Partition> },
    /// Coordinator to worker: the partitions are logged.
    Added { epoch: u32 },
    /// Worker to broker: append this entry.
    Produce { partition: Partition, entry: Entry },
    /// Broker to worker: the entry is durable.
    Produced { partition: Partition, entry: Entry },
    /// Worker to coordinator: commit or abort the transaction.
    EndTxn { id: u8, epoch: u32, commit: bool },
    /// Coordinator to broker: write the transaction's outcome.
    WriteMarker { partition: Partition, id: u8, epoch: u32, commit: bool },
    /// Broker to coordinator: the marker is durable.
    Marked { partition: Partition, id: u8, epoch: u32 },
    /// Worker to broker: fetch the committed consumer offset.
    FetchOffset { partition: Partition, epoch: u32 },
    /// Broker to worker: the committed offset.
    Offset { epoch: u32, offset: u32 },
    /// Worker to broker: fetch records from this offset.
    Fetch { partition: Partition, from: u32 },
    /// Broker to worker: the records, with their offsets.
    Fetched { from: u32, records: Vec<(u32, u32)> },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Coordinator: the state of a transactional id.
    Transaction { id: u8, txn: Txn },
    /// Broker: the next entry of a partition.
    Appended { partition: Partition, entry: Entry },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Coordinator: resend the markers of this transactional id.
    Markers(u8),
    /// Coordinator: the transaction timeout.
    Timeout(u8),
    /// Worker: resend a request, poll for inputs, or take over from another worker, depending on
    /// the phase.
    Next,
}

/// One node of the pipeline.
#[derive(Debug)]
pub enum PartitionedLog {
    Coordinator(Coordinator),
    Broker(Broker),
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
            Self::Worker(worker) => worker.ask(cx), // workers have no log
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
                _ => {} // for another role: the cluster is misconfigured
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
            (_, _) => {} // another role's timer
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
