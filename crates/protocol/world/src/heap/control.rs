//! The interface through which a scheduler decides, while a case runs, what happens next.
//!
//! The run starts from a case in which the calls and the heal (the end of all faults) are set far
//! in the future. Every decision is written into that case as a call time or an explicit fault, so
//! the case replays without the scheduler and gives the same digest. Events with equal times could
//! replay in a different order, so each action is given the first time, at or after the requested
//! one, that no other event has.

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

    /// Removes and returns the oldest entry from the queue of handler summaries.
    fn activity(&mut self) -> Option<Activity>;

    /// Returns the message that the next step delivers, if any. A message that was held back and
    /// then released is not returned again.
    fn arrival(&self) -> Option<Arrival>;

    /// Drops the arriving message.
    fn lose(&mut self);

    /// Holds the arriving message back, and returns its handle. A stream must stay in order, so the
    /// caller must also hold later messages on the same link until this one is delivered.
    fn hold(&mut self) -> usize;

    /// Holds a duplicate of the arriving message, and returns its handle. Datagrams only.
    fn duplicate(&mut self) -> usize;

    /// Delivers a held message, and returns the time of the delivery.
    fn release(&mut self, held: usize, at: u64) -> u64;

    /// Injects a fault, and returns its handle.
    fn inject(&mut self, kind: Kind, at: u64) -> usize;

    /// Arranges a fault in the middle of the next broadcast by any node listed in `kinds`, which
    /// pairs each node with the fault to inject. Nodes that have restarted are skipped. `choice`
    /// selects how many messages are sent before the fault.
    fn interrupt(&mut self, kinds: Vec<(NodeId, Kind)>, choice: u64);

    /// Ends a partition, crash or pause early.
    fn lift(&mut self, fault: usize, at: u64);

    /// Makes an idle client send the case's next unused call to node `to` at time `at`. The case
    /// must have such a call left.
    fn call(&mut self, client: u16, to: NodeId, at: u64);

    /// Returns whether a client has a call that is open or about to start.
    fn is_calling(&self, client: u16) -> bool;

    /// Injects a client fault into a client's open call, if it has one. `kind` builds the fault
    /// from the time between the start of the call and the injection.
    fn disturb(&mut self, client: u16, kind: fn(Duration) -> Kind, at: u64);

    /// Returns whether a node's process exists.
    fn is_up(&self, node: NodeId) -> bool;

    /// Returns whether a power loss could lose one of a node's writes.
    fn is_dirty(&self, node: NodeId) -> bool;

    /// Schedules the heal, which ends all faults, and lets the run continue for `deadline` after
    /// it. Returns the time of the heal.
    fn heal(&mut self, at: u64, deadline: Duration) -> u64;
}

/// A summary of one run of a handler.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Activity {
    /// The node that ran it.
    pub node: NodeId,
    /// A hash of the types of the handler's writes, messages and replies. Never 0.
    pub signature: u64,
    /// Whether it wrote to the log.
    pub writes: bool,
    /// Whether it answered a call, other than by redirecting it.
    pub answers: bool,
    /// The number of messages that it sent to other nodes.
    pub sends: u16,
    /// Whether the fault requested by [`Control::interrupt`] was placed on one of the handler's
    /// sends.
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
    /// A hash of the message's type, which is identified by the first two enum discriminants in the
    /// message.
    pub variant: u64,
    /// False for the request of a call that has ended. A replay counts a duplicate from the time at
    /// which it was sent, which could change that call's outcome.
    pub can_duplicate: bool,
}

/// The decisions of a scheduler.
#[derive(Clone, Debug, Default)]
pub struct Decisions {
    pub(super) faults: Vec<Fault>,
    /// The start time, client and target node of each call that was started.
    pub(super) calls: Vec<(u64, u16, NodeId)>,
    /// The times at which all faults end and at which the run ends. Set by `Control::heal`.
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
