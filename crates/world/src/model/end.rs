//! The ways in which a run can end.

use node::{NodeId, RequestId};
use std::fmt;

/// Steps after which a run counts as a livelock.
pub const STEP_LIMIT: u64 = 2_000_000;

/// The number of waiting events at which a run counts as a message storm.
pub const QUEUE_LIMIT: usize = 1 << 20;

/// How a run ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    /// Not yet.
    Running,
    /// Nothing more can happen.
    Quiet,
    /// The case's end was reached.
    Time,
    /// The limit on steps or waiting events was exceeded: a livelock or a message storm.
    Steps,
    /// A node answered a request that no client sent, or sent to a node that does not exist.
    Misuse(NodeId),
}

/// An effect that no real server could carry out.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Misuse {
    /// It sent a message to a node that does not exist.
    Send(NodeId),
    /// It answered a request that no client has sent.
    Reply(RequestId),
}

impl fmt::Display for Misuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Send(to) => write!(f, "sends a message to {to}, a node that does not exist"),
            Self::Reply(request) => write!(f, "answers {request:?}, which no client has sent"),
        }
    }
}
