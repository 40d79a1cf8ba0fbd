//! Kafka-style replication of one partition, with a set of in-sync replicas (ISR).
//!
//! Node 0 is the controller, which stores the ISR and elects a leader from it. The other nodes are
//! brokers. Followers fetch from the leader, and an entry is committed when the whole ISR has it.
//! Unlike Kafka, brokers sync every append, so an ISR of one broker loses no data.

mod broker;
mod controller;

use crate::store::{Command, Op};
use crate::subject::{Config, Protocol};
use broker::Broker;
use controller::Controller;
use std::collections::BTreeSet;
use tribunal::prelude::*;

const CONTROLLER: NodeId = NodeId(0);

/// A planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Bug {
    /// A follower truncates to the offset in the leader's first answer, although the leader does
    /// not know the follower's last epoch. Modeled on KIP-279 (KAFKA-6361).
    SingleTruncation,
    /// A follower joins the ISR when it reaches the leader's high watermark, even if that is below
    /// the start of the leader's epoch. Modeled on KAFKA-7128.
    LaggingWatermark,
}

/// The controller's metadata.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Partition {
    /// Increases with every change.
    version: u64,
    /// Increases with every election.
    epoch: u64,
    leader: NodeId,
    /// The incarnation of the leader that was elected. A restarted leader needs a new epoch.
    incarnation: u32,
    isr: BTreeSet<NodeId>,
}

/// A command and the epoch in which a leader appended it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Entry {
    epoch: u64,
    command: Command,
}

/// A message between nodes. `epoch` is always the sender's current leader epoch.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Msg {
    Heartbeat {
        incarnation: u32,
        version: u64,
    },
    Metadata(Partition),
    AlterIsr {
        version: u64,
        isr: BTreeSet<NodeId>,
    },
    /// Asks where the leader's entries of epochs up to `last` end.
    FindEnd {
        epoch: u64,
        last: u64,
    },
    /// Answers `FindEnd`: those entries end at `offset`, and the last one has the epoch `found`.
    End {
        epoch: u64,
        last: u64,
        found: u64,
        offset: usize,
    },
    Fetch {
        epoch: u64,
        offset: usize,
    },
    Entries {
        epoch: u64,
        offset: usize,
        entries: Vec<Entry>,
        watermark: usize,
    },
}

/// A record on a node's disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Record {
    Metadata(Partition),
    Append(Vec<Entry>),
    Truncate(usize),
}

/// The controller or a broker.
pub enum Server {
    Controller(Controller),
    Broker(Broker),
}

impl Node for Server {
    type Config = Config<Bug>;
    type Op = Op;
    type Ret = u64;
    type Msg = Msg;
    type Record = Record;
    type Timer = ();

    fn new(me: NodeId, config: &Config<Bug>) -> Self {
        let isr = (1..config.nodes).map(NodeId).collect();
        // No broker has incarnation 0, so the first heartbeat of broker 1 starts the first epoch.
        let partition = Partition { version: 0, epoch: 0, leader: NodeId(1), incarnation: 0, isr };
        match me {
            CONTROLLER => Self::Controller(Controller::new(*config, partition)),
            _ => Self::Broker(Broker::new(*config, partition)),
        }
    }

    fn on_start(&mut self, records: &[Record], cx: &mut Cx<Self>) {
        match self {
            Self::Controller(controller) => controller.recover(records, cx),
            Self::Broker(broker) => broker.recover(records),
        }
        self.on_timer((), cx);
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match self {
            Self::Controller(controller) => cx.retry(request, Some(controller.leader())),
            Self::Broker(broker) => broker.on_request(Command { request, op }, cx),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match self {
            Self::Controller(controller) => controller.on_message(from, msg, cx),
            Self::Broker(broker) => broker.on_message(from, msg, cx),
        }
    }

    fn on_timer(&mut self, (): (), cx: &mut Cx<Self>) {
        match self {
            Self::Controller(controller) => controller.on_tick(cx),
            Self::Broker(broker) => broker.on_tick(cx),
        }
    }
}

impl Protocol for Server {
    type Bug = Bug;

    const NAME: &str = "isr";
    const BUGS: &[(Bug, &str)] = &[
        (Bug::SingleTruncation, "single_truncation"),
        (Bug::LaggingWatermark, "lagging_watermark"),
    ];

    fn shape() -> Shape {
        // A controller and three brokers, which talk over TCP as in Kafka.
        Shape { nodes: 4, ordered: true, ..Shape::default() }
    }
}
