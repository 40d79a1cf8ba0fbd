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

/// A run between two steps, as an observer controls it.
pub trait Stage {
    /// Virtual nanoseconds.
    fn now(&self) -> u64;

    /// Whether all faults have ended: nothing strikes any more.
    fn is_healed(&self) -> bool;

    /// What nodes have done so far.
    fn effects(&self) -> &[Acted];

    /// The messages that were kept back so far.
    fn kept(&self) -> &[Kept];

    /// Whom a client asks next and when at the earliest, if it has anything left to ask.
    fn next_call(&self, client: u16) -> Option<(NodeId, u64)>;

    /// Whether a client waits for an answer: its next call begins no sooner than it has that.
    fn is_busy(&self, client: u16) -> bool;

    /// Schedules a fault at a future time, and returns its index.
    fn strike(&mut self, at: u64, kind: Kind) -> usize;

    /// Holds back a future message. This does nothing on streams.
    fn keep(&mut self, order: Order);

    /// Messages to come meet the fate of this lane.
    fn lane(&mut self, lane: Lane);

    /// No message to come will be kept back.
    fn keep_no_more(&mut self);

    /// Ends a lasting fault, or releases a held message, at a future time.
    fn end(&mut self, fault: usize, at: u64);

    /// A client's next call begins then and asks that node, if it would begin later.
    fn call(&mut self, client: u16, at: u64, to: NodeId);
}

/// A message that shall be kept back.
#[derive(Clone, Debug)]
pub struct Order {
    /// The kind and variant of the effects that send such messages.
    pub effect: (EffectKind, u64),
    /// Which of them, from 1 and from now on.
    pub nth: u32,
    /// [`Kind::Delay`], or [`Kind::Duplicate`] where only a copy is kept back; for so long at most.
    pub kind: Kind,
}

/// A message that is kept back, or was.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Kept {
    /// The fault that it became.
    pub fault: usize,
    /// Which one.
    pub address: Address,
}

/// The changes that an observer made to a case.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Went {
    pub(super) faults: Vec<Fault>,
    pub(super) calls: Vec<Duration>,
    /// Calls that ask another node first, by their indices.
    pub(super) sent: Vec<(u32, NodeId)>,
}

impl<Op, Config> Case<Op, Config> {
    /// Applies an observer's changes, so that the case replays without the observer.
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
