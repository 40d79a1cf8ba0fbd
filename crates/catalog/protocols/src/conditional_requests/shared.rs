//! What clients and judges share with every store of records behind HTTP: operations, results,
//! configuration, and what an invariant may look at.

use macros::Deserialize;
use node::{NodeId, RequestId};
use serde::Serialize;
use std::fmt;
use std::time::Duration;

id! {
    /// A patient's record.
    Patient(u8), "patient {}"
}

/// An entry of a record: by which request, and what it says.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// Whose.
    pub by: RequestId,
    /// What.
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
    /// What stands in the record?
    Look {
        /// Whose.
        patient: Patient,
    },
    /// Add this at its end.
    Add {
        /// Whose.
        patient: Patient,
        /// What.
        dose: u32,
    },
    /// Put this in place of all that is there, whatever that is.
    Overwrite {
        /// Whose.
        patient: Patient,
        /// What.
        dose: u32,
    },
}

impl Op {
    /// The record that it is about.
    pub fn patient(self) -> Patient {
        match self {
            Self::Look { patient }
            | Self::Add { patient, .. }
            | Self::Overwrite { patient, .. } => patient,
        }
    }
}

/// What clients are told.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// This stands there.
    Entries(Vec<u32>),
    /// It is the entry of this number, counted from 1.
    Added {
        /// Which.
        nth: u32,
    },
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The node with the records.
    pub origin: NodeId,
    /// How long an agent takes from a read to the write that comes of it.
    #[serde(with = "humantime_serde")]
    pub think: Duration,
    /// How long an agent waits for an answer, at first.
    #[serde(with = "humantime_serde")]
    pub patience: Duration,
    /// How long it pauses after a conflict, at first.
    #[serde(with = "humantime_serde")]
    pub backoff: Duration,
    /// After so many conflicts it gives up.
    pub attempts: u32,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Has the records: HTTP's origin server.
    Origin,
    /// Works with them for clients: HTTP's user agent.
    Agent,
}

/// A record, as the origin has written it: the whole of it, by whom.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Written {
    /// Whose.
    pub patient: Patient,
    /// What.
    pub entries: Vec<Entry>,
}

/// The state recorded in a node's log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// At the origin: what was written, in order.
    pub written: Vec<Written>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// At an agent: what it has begun and not ended.
    pub running: Vec<RequestId>,
}
