//! The interface through which a search strategy steers a run: it can add a fault, hold back a
//! message or start a call earlier.
//!
//! Each action is written into the case, as an explicit fault or a new call time, so the case
//! replays identically without the strategy.

use super::lane::Lane;
use crate::case::Case;
use crate::fault::{Address, Fault, Kind};
use crate::trace::Acted;
use node::{EffectKind, NodeId};
use std::time::Duration;

/// A run between two steps, as a search strategy controls it.
#[deprecated(note = "the search does not use this: choose an `explorer::Strategy`")]
pub trait Stage {
    /// Returns the virtual time, in nanoseconds.
    fn now(&self) -> u64;

    /// Returns whether all faults have ended. No fault can be injected after that.
    fn is_healed(&self) -> bool;

    /// Returns the nodes' effects so far.
    fn effects(&self) -> &[Acted];

    /// Returns the messages that were held back so far.
    fn kept(&self) -> &[Kept];

    /// Returns the target and earliest start of a client's next call, if it has one.
    fn next_call(&self, client: u16) -> Option<(NodeId, u64)>;

    /// Returns whether a client is waiting for an answer, which delays its next call.
    fn is_busy(&self, client: u16) -> bool;

    /// Schedules a fault at a future time, and returns its index.
    fn strike(&mut self, at: u64, kind: Kind) -> usize;

    /// Holds back the future message that `order` describes. This does nothing on stream links.
    fn keep(&mut self, order: Order);

    /// Adds a lane: a rule that applies a fault to future messages that match its filter.
    fn lane(&mut self, lane: Lane);

    /// Cancels all pending orders to hold back messages.
    fn keep_no_more(&mut self);

    /// Ends a fault early, at the future time `at`. If the fault represents a held message, the
    /// message is released at that time.
    fn end(&mut self, fault: usize, at: u64);

    /// Makes a client's next call start earlier, at time `at`, and sends it to node `to`. Does
    /// nothing if the call is due by then anyway.
    fn call(&mut self, client: u16, at: u64, to: NodeId);
}

/// An instruction to hold back a future message.
#[derive(Clone, Debug)]
#[deprecated(note = "the search does not use this: choose an `explorer::Strategy`")]
pub struct Order {
    /// The kind and variant of the effect that sends the message.
    pub effect: (EffectKind, u64),
    /// Which of the matching messages to hold: 1 for the next one, and so on.
    pub nth: u32,
    /// [`Kind::Delay`] to hold the message, or [`Kind::Duplicate`] to hold a copy. The fault's
    /// duration limits how long the hold can last.
    pub kind: Kind,
}

/// A message that is or was held back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[deprecated(note = "the search does not use this: choose an `explorer::Strategy`")]
pub struct Kept {
    /// The index of the fault that represents the hold.
    pub fault: usize,
    /// The message's address.
    pub address: Address,
}

/// The changes that a strategy made to a case while steering its run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[deprecated(note = "the search does not use this: choose an `explorer::Strategy`")]
pub struct Went {
    pub(super) faults: Vec<Fault>,
    pub(super) calls: Vec<Duration>,
    /// The index and new target node of each call that was started early.
    pub(super) sent: Vec<(u32, NodeId)>,
}

impl<Op, Config> Case<Op, Config> {
    /// Applies a strategy's changes, so that the case replays without the strategy.
    pub fn take_in(&mut self, went: &Went) {
        self.faults.clone_from(&went.faults);
        for (call, at) in self.calls.iter_mut().zip(&went.calls) {
            call.at = *at;
        }
        for (call, to) in &went.sent {
            self.calls[*call as usize].to = *to;
        }
    }
}
