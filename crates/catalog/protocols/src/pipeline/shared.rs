//! What clients and judges share with a pipeline over a partitioned log: operations, results,
//! configuration, and what stands in a partition.

use macros::Deserialize;
use node::NodeId;
use serde::Serialize;
use std::fmt;
use std::time::Duration;

/// Keeps the transactions' log.
pub const COORDINATOR: NodeId = NodeId(0);

/// How many partitions outputs have, and inputs at most.
pub const PARTITIONS: u8 = 2;

/// What a partition is there for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Topic {
    /// What clients add.
    Input,
    /// What the pipeline makes of it.
    Output,
    /// How far inputs are processed: `__consumer_offsets`.
    Offsets,
}

/// A log of its own, in which order is kept.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Partition {
    /// What it is there for.
    pub topic: Topic,
    /// Its number in the topic.
    pub index: u8,
}

impl fmt::Debug for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}-{}", self.topic, self.index)
    }
}

/// A client request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Let this be processed.
    Add {
        /// The partition of the inputs.
        partition: u8,
        /// The input; no other one has this value.
        value: u32,
    },
    /// What is in a partition of the outputs? Read committed.
    Read {
        /// The partition.
        partition: u8,
    },
}

impl Op {
    /// The partition that it is about.
    pub fn partition(self) -> Partition {
        match self {
            Self::Add { partition, .. } => Partition { topic: Topic::Input, index: partition },
            Self::Read { partition } => Partition { topic: Topic::Output, index: partition },
        }
    }
}

/// What clients are told.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The input is in the log.
    Added,
    /// What is committed, from the partition's beginning on.
    Outputs(Vec<u32>),
}

/// What the pipeline makes of an input: the partition of the output, and its value. It doubles the
/// values that clients add, and no two inputs have the same output.
pub fn transform(input: u32) -> (Partition, u32) {
    let index = (input % u32::from(PARTITIONS)) as u8;
    (Partition { topic: Topic::Output, index }, input.rotate_left(1))
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Decides how transactions end.
    Coordinator,
    /// Has partitions.
    Broker,
    /// Consumes a partition of the inputs, transforms and produces. Its transactional id is the
    /// partition's number, which other workers may have, too.
    Worker {
        /// The partition.
        partition: u8,
    },
}

/// Where a worker writes how far it has come.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Offsets {
    /// In the transaction that has the outputs.
    Inside,
    /// Behind it: an exhibit.
    Apart,
}

/// A node's configuration. All fields but `role` are the same on every node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// How many brokers share the partitions. They have the numbers behind the coordinator's.
    pub brokers: u16,
    /// How many inputs go into a transaction.
    pub batch: u8,
    /// Of a hundred transactions, a worker aborts so many itself.
    pub trouble: u8,
    /// How long a node waits for an answer before it asks again.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// How long a transaction may be open before the coordinator aborts it.
    #[serde(with = "humantime_serde")]
    pub timeout: Duration,
    /// How long a fenced worker waits for a sign of life before it takes over.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// Whether old epochs are refused. Without it, this is an exhibit.
    pub fencing: bool,
    /// Where workers write how far they have come.
    pub offsets: Offsets,
}

impl Config {
    /// The broker that has a partition.
    pub fn leader(&self, partition: Partition) -> NodeId {
        let place = partition.topic as u16 + u16::from(partition.index);
        NodeId(1 + place % self.brokers.max(1))
    }
}

/// What stands in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Entry {
    /// A record outside of transactions.
    Plain {
        /// Who sent it.
        producer: NodeId,
        /// Grows from one record of a producer to the next.
        sequence: u32,
        /// What it says.
        value: u32,
    },
    /// A record of a transaction: it counts when the transaction is committed.
    Data {
        /// The transactional id.
        id: u8,
        /// Each transaction has an epoch of its own.
        epoch: u32,
        /// Its place among the records of this transaction in this partition.
        sequence: u32,
        /// What it says.
        value: u32,
    },
    /// The transaction ends here.
    Marker {
        /// The transactional id.
        id: u8,
        /// The epoch of the transaction.
        epoch: u32,
        /// Whether it counts.
        commit: bool,
    },
}

/// What a log holds for judges.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Appended {
    /// Where.
    pub partition: Partition,
    /// What.
    pub entry: Entry,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// As the coordinator: transactional ids of which a transaction is open.
    pub open: Vec<u8>,
    /// As a worker: the newest epoch that it knows.
    pub epoch: u32,
}
