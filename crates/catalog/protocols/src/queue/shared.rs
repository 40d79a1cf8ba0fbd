//! Queues: the types shared by their protocols, clients and checks.

use node::{NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A job: one line to add to an account's statement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Job {
    /// The account to credit. An account's jobs run in queue order.
    pub account: u16,
    /// The amount to credit.
    pub amount: u32,
    /// Whether the job fails on every attempt.
    pub poison: bool,
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let poison = if self.poison { " poison" } else { "" };
        write!(f, "{} to a{}{poison}", self.amount, self.account)
    }
}

/// A request to run a job exactly once.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Op {
    pub job: Job,
    /// Whether the client waits for the result, rather than just for the job to be queued.
    pub wait: bool,
}

/// The response to a client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Ret {
    /// The job is queued, and will be either done or dead-lettered.
    Accepted,
    /// The job is done.
    Done {
        account: u16,
        /// The job's line in the account's statement, from 1.
        line: u32,
    },
    /// The job is dead-lettered and will never be done.
    Dead,
}

/// A node's configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    pub role: Role,
    /// The node that stores the queues.
    pub broker: NodeId,
    /// The node that stores the accounts.
    pub store: NodeId,
    /// The lease for a message's first delivery (the visibility timeout).
    #[serde(with = "humantime_serde")]
    pub lease: Duration,
    /// How long a node waits for an answer before it asks again.
    #[serde(with = "humantime_serde")]
    pub resend: Duration,
    /// How long a consumer waits for a message before it asks again.
    #[serde(with = "humantime_serde")]
    pub poll: Duration,
    /// The number of deliveries before a message is dead-lettered.
    pub tries: u32,
    /// The percentage of attempts in which a worker fails.
    pub trouble: u8,
    /// How long the store keeps inbox rows. This exceeds the delay of any duplicate.
    #[serde(with = "humantime_serde")]
    pub retention: Duration,
    /// The number of acknowledged messages that triggers the broker's compaction.
    pub compact_after: u32,
}

/// A node's role.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Role {
    /// Stores the queues.
    Broker,
    /// Stores the accounts.
    Store,
    /// Publishes clients' requests, and returns the replies.
    Front,
    /// Runs the jobs.
    Worker,
}

/// The state recorded in a node's log. Each job's effect is listed separately, so that the checks
/// can detect a job that was done twice.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// Broker: the queued jobs, oldest first.
    pub queued: Vec<(RequestId, Job)>,
    /// Store: each account's statement, in the order of its lines.
    pub done: BTreeMap<u16, Vec<(RequestId, u32)>>,
    /// Store: the dead letters.
    pub dead: Vec<RequestId>,
}

/// The volatile state of a running node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct View {
    /// The unfinished requests: queued messages, unpublished replies or waiting clients.
    pub open: Vec<RequestId>,
    /// Broker: the queued messages that have been delivered more than once.
    pub again: Vec<RequestId>,
}
