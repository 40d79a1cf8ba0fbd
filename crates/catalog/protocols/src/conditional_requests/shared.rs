//! Records over HTTP: the types shared by their protocols, clients and checks.

use node::{NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

id! {
    /// The id of a patient's record.
    Patient(u8), "patient {}"
}

/// An entry in a patient's record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The request that added it.
    pub by: RequestId,
    pub dose: u32,
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} by {:?}", self.dose, self.by)
    }
}

/// A client request.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op {
    /// Reads a record.
    Look { patient: Patient },
    /// Appends an entry.
    Add { patient: Patient, dose: u32 },
    /// Replaces the record unconditionally.
    Overwrite { patient: Patient, dose: u32 },
}

impl Op {
    /// Returns the record that the operation accesses.
    pub fn patient(self) -> Patient {
        match self {
            Self::Look { patient }
            | Self::Add { patient, .. }
            | Self::Overwrite { patient, .. } => patient,
        }
    }
}

/// The response to a client.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The dose of each entry in the record, in order.
    Entries(Vec<u32>),
    /// The entry was appended.
    Added {
        /// Its position in the record, from 1.
        nth: u32,
    },
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The origin server, which stores the records.
    pub origin: NodeId,
    /// The time between an agent's read and its write.
    #[serde(with = "humantime_serde")]
    pub think: Duration,
    /// An agent's initial response timeout.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// An agent's initial backoff after a conflict.
    #[serde(with = "humantime_serde")]
    pub backoff: Duration,
    /// The number of conflicts after which an operation fails.
    pub attempts: u32,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Role {
    /// The origin server, which stores the records.
    Origin,
    /// A user agent, which reads and updates records for clients.
    Agent,
}

/// A logged write of a whole record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Written {
    pub patient: Patient,
    pub entries: Vec<Entry>,
}

/// The state recorded in a node's log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Origin: the logged writes, in order.
    pub written: Vec<Written>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// Agent: the operations in progress.
    pub running: Vec<RequestId>,
}
