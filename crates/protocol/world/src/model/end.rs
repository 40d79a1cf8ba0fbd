//! The ways in which a run can end.

use node::{NodeId, RequestId};
use std::fmt;

/// The number of steps after which a run is stopped.
pub const STEP_LIMIT: u64 = 2_000_000;

/// The number of queued events at which a run is stopped as a message storm.
pub const QUEUE_LIMIT: usize = 1 << 20;

/// The number of steps without any advance of virtual time that is taken as proof of a livelock.
const STALL_LIMIT: u64 = 100_000;

/// Distinguishes a livelock from a long run, by counting the steps since virtual time last
/// advanced.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stall {
    now: u64,
    steps: u64,
}

impl Stall {
    /// Counts a step at time `now`.
    #[inline]
    pub fn step(&mut self, now: u64) {
        self.steps = if now == self.now { self.steps + 1 } else { 0 };
        self.now = now;
    }

    /// Returns whether a run that was stopped after `steps` steps was livelocked. It was if virtual
    /// time stood still, or if `steps` is below the step limit `limit`, which means that a message
    /// storm filled the event queue.
    pub fn is_livelock(&self, steps: u64, limit: u64) -> bool {
        steps < limit || self.steps >= (limit / 2).clamp(1_000, STALL_LIMIT)
    }
}

/// How a run ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    /// The run has not ended.
    Running,
    /// No events are left.
    Quiet,
    /// The case's `end_at` was reached.
    Time,
    /// The run reached the limit on steps or on queued events. The cause is a livelock, a message
    /// storm, or just a very long run; see [`World::is_livelocked`](crate::World::is_livelocked).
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
