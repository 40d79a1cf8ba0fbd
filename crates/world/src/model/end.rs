//! The ways in which a run can end.

use node::{NodeId, RequestId};
use std::fmt;

/// The number of steps after which a run counts as a livelock.
pub const STEP_LIMIT: u64 = 2_000_000;

/// The number of waiting events at which a run counts as a message storm.
pub const QUEUE_LIMIT: usize = 1 << 20;

/// How a run ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    /// The run has not ended.
    Running,
    /// No events are left.
    Quiet,
    /// The case's `end_at` was reached.
    Time,
    /// The limit on steps or waiting events was exceeded: a livelock or a message storm.
    Steps,
    /// A node answered a request that no client sent, or sent to a node that does not exist.
    Misuse(NodeId),
}

/// An invalid effect, which no real server could perform.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Misuse {
    /// The node sent a message to a node that does not exist.
    Send(NodeId),
    /// The node answered a request that no client has sent.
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
