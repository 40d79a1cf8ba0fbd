//! The pipeline: the types shared by its protocol, clients and checks.

use node::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The transaction coordinator.
pub const COORDINATOR: NodeId = NodeId(0);

/// The number of output partitions, and the maximum number of input partitions.
pub const PARTITIONS: u8 = 2;

/// The topic that a partition belongs to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Topic {
    /// The inputs that clients add.
    Input,
    /// The pipeline's outputs.
    Output,
    /// The consumers' committed offsets: `__consumer_offsets`.
    Offsets,
}

/// Identifies a partition: one ordered log of a topic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Partition {
    pub topic: Topic,
    /// The partition's index within its topic.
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
    /// Adds an input.
    Add {
        /// The input partition to append to.
        partition: u8,
        /// The input value, which is unique.
        value: u32,
    },
    /// Reads the committed records of an output partition.
    Read { partition: u8 },
}

impl Op {
    /// Returns the partition that the operation accesses.
    pub fn partition(self) -> Partition {
        match self {
            Self::Add { partition, .. } => Partition { topic: Topic::Input, index: partition },
            Self::Read { partition } => Partition { topic: Topic::Output, index: partition },
        }
    }
}

/// The response to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The input is in the log.
    Added,
    /// The partition's committed records, from the beginning.
    Outputs(Vec<u32>),
}

/// Returns the output for `input`: the partition that it goes to, and its value. The value is twice
/// the input, so distinct inputs have distinct outputs.
pub fn transform(input: u32) -> (Partition, u32) {
    let index = (input % u32::from(PARTITIONS)) as u8;
    (Partition { topic: Topic::Output, index }, input.rotate_left(1))
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Decides how transactions end.
    Coordinator,
    /// Stores partitions.
    Broker,
    /// Consumes one input partition, transforms its records and produces the outputs. The partition
    /// number is also the transactional id, which several workers may share.
    Worker { partition: u8 },
}

/// Where a worker commits its consumer offset.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Offsets {
    /// In the same transaction as the outputs.
    Inside,
    /// In a separate write after the transaction. This is a deliberate bug: a crash between the two
    /// makes the worker process the same inputs again.
    Apart,
}

/// A node's configuration. All fields but `role` are the same on every node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The number of brokers, whose node ids follow the coordinator's.
    pub brokers: u16,
    /// How many inputs go into a transaction.
    pub batch: u8,
    /// The percentage of transactions that a worker voluntarily aborts.
    pub trouble: u8,
    /// How long a node waits for an answer before it asks again.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// How long a transaction may be open before the coordinator aborts it.
    #[serde(with = "humantime_serde")]
    pub timeout: Duration,
    /// How long a fenced worker waits for the active one to make progress before taking over.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// Whether requests from old epochs are rejected. Turning this off is a deliberate bug.
    pub fencing: bool,
    /// Where workers commit their offsets.
    pub offsets: Offsets,
}

impl Config {
    /// Returns the broker that stores `partition`.
    pub fn leader(&self, partition: Partition) -> NodeId {
        let place = partition.topic as u16 + u16::from(partition.index);
        NodeId(1 + place % self.brokers.max(1))
    }
}

/// An entry in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Entry {
    /// A non-transactional record.
    Plain {
        producer: NodeId,
        /// The producer's sequence number, which increases with each record.
        sequence: u32,
        value: u32,
    },
    /// A transactional record, which is visible once its transaction commits.
    Data {
        /// The transactional id.
        id: u8,
        /// The transaction's epoch. Each transaction has its own.
        epoch: u32,
        /// The record's sequence number within this transaction and partition.
        sequence: u32,
        value: u32,
    },
    /// A marker that ends a transaction in this partition.
    Marker {
        /// The transactional id.
        id: u8,
        /// The epoch of the transaction.
        epoch: u32,
        /// Whether the transaction committed.
        commit: bool,
    },
}

/// An entry in a broker's log, as seen by the checks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Appended {
    pub partition: Partition,
    pub entry: Entry,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Coordinator: the transactional ids with an open transaction.
    pub open: Vec<u8>,
    /// Worker: the newest known epoch.
    pub epoch: u32,
}
