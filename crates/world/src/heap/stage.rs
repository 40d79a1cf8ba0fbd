//! The interface through which a search strategy steers a run: it can add a fault, hold back a
//! message or start a call earlier.
//!
//! Each action is written into the case, as a placed fault or a new call time, so the case replays
//! identically without the strategy.

use super::lane::Lane;
use crate::case::Case;
use crate::fault::{Address, Fault, Kind};
use crate::trace::Acted;
use node::{EffectKind, NodeId};
use std::time::Duration;

/// A run between two steps, as a search strategy controls it.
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

    /// Holds back a future message. This does nothing on streams.
    fn keep(&mut self, order: Order);

    /// Applies a lane to future messages.
    fn lane(&mut self, lane: Lane);

    /// Cancels all pending orders to hold back messages.
    fn keep_no_more(&mut self);

    /// Ends a lasting fault, or releases a held message, at a future time.
    fn end(&mut self, fault: usize, at: u64);

    /// Moves a client's next call forward to `at`, and sends it to `to`. Does nothing if the call
    /// would start by then anyway.
    fn call(&mut self, client: u16, at: u64, to: NodeId);
}

/// An order to hold back a future message.
#[derive(Clone, Debug)]
pub struct Order {
    /// The kind and variant of the effect that sends the message.
    pub effect: (EffectKind, u64),
    /// Its position among the matching messages from now on, from 1.
    pub nth: u32,
    /// [`Kind::Delay`] to hold the message, or [`Kind::Duplicate`] to hold a copy. Its duration is
    /// the longest hold.
    pub kind: Kind,
}

/// A message that is or was held back.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Kept {
    /// The index of the fault that represents the hold.
    pub fault: usize,
    /// The message's address.
    pub address: Address,
}

/// The changes that a strategy made to a case while steering its run.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Went {
    pub(super) faults: Vec<Fault>,
    pub(super) calls: Vec<Duration>,
    /// The index and new target of each redirected call.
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
