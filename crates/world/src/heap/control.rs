//! The interface through which a scheduler decides, while a case runs, what happens next.
//!
//! The run starts from a case whose calls and heal lie in the far future. Every decision is written
//! into that case as a call time or a placed fault, so it replays without the scheduler, with the
//! same digest. To keep ties from reordering events, each action gets a time that no other event
//! has: the first free one at or after the requested time.

use crate::case::Case;
use crate::fault::{Fault, Kind, Origin};
use node::NodeId;
use std::time::Duration;

/// A run between two steps, as a scheduler controls it. Times are virtual nanoseconds.
pub trait Control {
    /// Returns the time of the last step.
    fn now(&self) -> u64;

    /// Returns the time of the next step.
    fn next_at(&self) -> u64;

    /// Removes and returns the oldest handler run that has not been returned yet.
    fn activity(&mut self) -> Option<Activity>;

    /// Returns the message that the next step delivers, unless it has already been held back.
    fn arrival(&self) -> Option<Arrival>;

    /// Drops the arriving message.
    fn lose(&mut self);

    /// Holds the arriving message back, and returns its handle. On a stream, later messages of its
    /// link must be held too until it is delivered.
    fn hold(&mut self) -> usize;

    /// Holds a duplicate of the arriving message, and returns its handle. Datagrams only.
    fn duplicate(&mut self) -> usize;

    /// Delivers a held message, and returns the time of the delivery.
    fn release(&mut self, held: usize, at: u64) -> u64;

    /// Injects a fault, and returns its handle.
    fn inject(&mut self, kind: Kind, at: u64) -> usize;

    /// Arranges a fault in the middle of the next broadcast by one of these nodes, unless that node
    /// has restarted. `choice` selects how many messages are sent before the fault.
    fn interrupt(&mut self, kinds: Vec<(NodeId, Kind)>, choice: u64);

    /// Ends a partition, crash or pause early.
    fn lift(&mut self, fault: usize, at: u64);

    /// Lets an idle client start the case's next call, which must exist.
    fn call(&mut self, client: u16, to: NodeId, at: u64);

    /// Returns whether a client has a call that is open or about to start.
    fn is_calling(&self, client: u16) -> bool;

    /// Injects a client fault into a client's open call, if it has one. `kind` gets the time since
    /// the call started.
    fn disturb(&mut self, client: u16, kind: fn(Duration) -> Kind, at: u64);

    /// Returns whether a node's process exists.
    fn is_up(&self, node: NodeId) -> bool;

    /// Returns whether a power loss could lose one of a node's writes.
    fn is_dirty(&self, node: NodeId) -> bool;

    /// Ends all faults, and lets the run continue for `deadline` after that. Returns the time of
    /// the heal.
    fn heal(&mut self, at: u64, deadline: Duration) -> u64;
}

/// A summary of one run of a handler.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Activity {
    /// The node that ran it.
    pub node: NodeId,
    /// A hash of the types of its writes, messages and replies. Never 0.
    pub signature: u64,
    /// Whether it wrote to the log.
    pub writes: bool,
    /// Whether it answered a call, other than by redirecting it.
    pub answers: bool,
    /// The number of messages that it sent to other nodes.
    pub sends: u16,
    /// Whether [`Control::interrupt`] has placed its fault on one of those sends.
    pub is_interrupted: bool,
}

/// A message that is about to arrive.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Arrival {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// Its root cause.
    pub origin: Origin,
    /// A hash of its type: the first two enum variants in it.
    pub variant: u64,
}

/// The decisions of a scheduler.
#[derive(Clone, Debug, Default)]
pub struct Decisions {
    pub(super) faults: Vec<Fault>,
    /// The start, client and target of each call that was started.
    pub(super) calls: Vec<(u64, u16, NodeId)>,
    /// The time of the heal and of the end, once the heal is scheduled.
    pub(super) ends: Option<(u64, u64)>,
}

impl Decisions {
    /// Writes the decisions into the case that the run started from.
    pub fn apply<Op, Config>(&self, case: &mut Case<Op, Config>) {
        case.faults.clone_from(&self.faults);
        case.calls.truncate(self.calls.len());
        for (call, &(at, client, to)) in case.calls.iter_mut().zip(&self.calls) {
            (call.at, call.client, call.to) = (Duration::from_nanos(at), client, to);
        }
        if let Some((heal_at, end_at)) = self.ends {
            case.heal_at = Duration::from_nanos(heal_at);
            case.end_at = Duration::from_nanos(end_at);
        }
    }
}
