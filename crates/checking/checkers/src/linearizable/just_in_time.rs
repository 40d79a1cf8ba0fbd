//! Searches for a linearization in one pass over an object's events: Lowe's just-in-time algorithm.
//!
//! It keeps every *configuration* that the events so far allow: a state of the object, and which of
//! the open operations have taken effect. This module feeds it a finished history.
//!
//! | module | job |
//! |---|---|
//! | [`frontier`] | the algorithm: updates the configurations at each event |
//! | [`configurations`] | stores them without redundant ones |
//! | [`unknown_multisets`] | counts the operations of unknown outcome that each has used |
//! | [`prefix_tree`] | remembers the order that led to each |
//! | [`full_order`] | turns such an order into a linearization of all operations |

mod configurations;
pub(super) mod frontier;
pub(super) mod full_order;
mod prefix_tree;
mod unknown_multisets;

use super::subhistory::{OPEN, Subhistory};
use crate::Model;
use derive_where::derive_where;
use frontier::{Frontier, Stop};
use prefix_tree::{LinearizationPoint, PrefixTree};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::iter::Peekable;

/// The approximate cost in steps of copying all configurations.
const COPY: u64 = 64;

/// An event of a subhistory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ObjectEvent {
    /// The subhistory's operation of this number is invoked, and completes later.
    Invoke(usize),
    /// The same, but its outcome is unknown.
    Unknown(usize),
    /// The subhistory's operation of this number completes, as this event of the history.
    Complete(usize, u32),
}

/// An iterator over a subhistory's events. Its memory is proportional to the open operations.
#[derive_where(Clone)]
pub(super) struct ObjectEvents<'a, M: Model> {
    subhistory: Subhistory<'a, M>,
    next: usize,
    open: BinaryHeap<Reverse<(u32, u32)>>,
}

impl<'a, M: Model> ObjectEvents<'a, M> {
    pub fn new(subhistory: Subhistory<'a, M>) -> Self {
        Self { subhistory, next: 0, open: BinaryHeap::new() }
    }
}

impl<M: Model> Iterator for ObjectEvents<'_, M> {
    type Item = ObjectEvent;

    fn next(&mut self) -> Option<ObjectEvent> {
        let begins = self.subhistory.spans.get(self.next).map(|(_, span)| *span);
        let ends = self.open.peek().map(|Reverse((at, _))| *at);
        if ends.is_some_and(|at| begins.is_none_or(|span| at < span.invoked)) {
            let Reverse((at, nth)) = self.open.pop()?;
            return Some(ObjectEvent::Complete(nth as usize, at));
        }
        let span = begins?;
        let nth = self.next;
        self.next += 1;
        if span.completed == OPEN {
            return Some(ObjectEvent::Unknown(nth));
        }
        self.open.push(Reverse((span.completed, nth as u32)));
        Some(ObjectEvent::Invoke(nth))
    }
}

/// A just-in-time search of a subhistory.
#[derive_where(Clone)]
pub(super) struct JustInTime<'a, M: Model> {
    subhistory: Subhistory<'a, M>,
    events: Peekable<ObjectEvents<'a, M>>,
    pub frontier: Frontier<M, &'a M::Op, &'a M::Ret>,
    /// The slots of the operations that are open.
    slots: Vec<(usize, usize)>,
    /// The index of an operation, and which operations from there on are treated as having an
    /// unknown outcome.
    pub weak: (usize, Vec<bool>),
}

impl<'a, M: Model> JustInTime<'a, M> {
    pub fn new(subhistory: Subhistory<'a, M>, steps: u64, most: usize) -> Self {
        let frontier = Frontier::new(subhistory.initial(), steps, most);
        let events = ObjectEvents::new(subhistory).peekable();
        Self { subhistory, events, frontier, slots: Vec::new(), weak: (0, Vec::new()) }
    }

    /// Remembers the order in which operations take effect.
    pub fn with_order(mut self) -> Self {
        self.frontier.prefixes = Some(PrefixTree::new());
        self
    }

    /// Returns the next event without processing it.
    pub fn peek(&mut self) -> Option<ObjectEvent> {
        self.events.peek().copied()
    }

    /// Processes and returns the next event, or `None` at the end.
    pub fn advance(&mut self) -> Option<(ObjectEvent, Result<(), Stop>)> {
        let event = self.events.next()?;
        let Subhistory { model, .. } = self.subhistory;
        let (first, weak) = &self.weak;
        let weak = |nth: usize| nth.checked_sub(*first).and_then(|at| weak.get(at)) == Some(&true);
        let outcome = match event {
            ObjectEvent::Invoke(nth) if weak(nth) => {
                self.frontier.invoke_unknown(model, nth as u32, self.subhistory.call(nth).op);
                Ok(())
            }
            ObjectEvent::Complete(nth, _) if weak(nth) => Ok(()),
            ObjectEvent::Invoke(nth) => {
                let call = self.subhistory.call(nth);
                let ret = call.ret.expect("an operation that completes has an answer");
                match self.frontier.invoke(model, nth as u32, call.op, ret) {
                    Ok(slot) => {
                        self.slots.push((nth, slot));
                        Ok(())
                    }
                    Err(stop) => Err(stop),
                }
            }
            ObjectEvent::Unknown(nth) => {
                self.frontier.invoke_unknown(model, nth as u32, self.subhistory.call(nth).op);
                Ok(())
            }
            ObjectEvent::Complete(nth, at) => {
                let place = self.slots.iter().position(|(open, _)| *open == nth);
                let (_, slot) = self.slots.swap_remove(place.expect("what completes was invoked"));
                self.frontier.complete(model, slot, at)
            }
        };
        Some((event, outcome))
    }

    /// Whether this operation is open and has taken effect in some order.
    pub fn has_taken_effect(&self, nth: usize) -> bool {
        let begun = self.slots.iter().find(|(open, _)| *open == nth);
        begun.is_some_and(|(_, slot)| self.frontier.has_taken_effect(*slot))
    }

    /// Whether this operation could complete now, even if it has not been invoked yet. Returns
    /// `None` if that is undecided within `steps`.
    pub fn could_complete(&self, nth: usize, steps: &mut u64) -> Option<bool> {
        let Subhistory { model, .. } = self.subhistory;
        let mut frontier = self.frontier.clone();
        frontier.steps = steps.saturating_sub(COPY);
        let begun = self.slots.iter().find(|(open, _)| *open == nth);
        let call = self.subhistory.call(nth);
        let slot = match (begun, call.ret) {
            (Some((_, slot)), _) => Ok(*slot),
            (None, Some(ret)) => frontier.invoke(model, nth as u32, call.op, ret),
            (None, None) => return None,
        };
        let done = slot.and_then(|slot| frontier.complete(model, slot, u32::MAX));
        *steps = frontier.steps;
        match done {
            Ok(()) => Some(true),
            Err(Stop::Impossible) if !frontier.is_lossy() => Some(false),
            Err(_) => None,
        }
    }

    /// Runs to the end. If the search stops early, returns the operation at which it did.
    pub fn run(&mut self) -> Result<(), (usize, Stop)> {
        self.run_until(u32::MAX)
    }

    /// Runs up to and including the completion at event `end`, or else to the end.
    pub fn run_until(&mut self, end: u32) -> Result<(), (usize, Stop)> {
        while let Some((event, outcome)) = self.advance() {
            if let Err(stop) = outcome {
                let (ObjectEvent::Invoke(nth)
                | ObjectEvent::Unknown(nth)
                | ObjectEvent::Complete(nth, _)) = event;
                return Err((nth, stop));
            }
            if matches!(event, ObjectEvent::Complete(_, at) if at == end) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the operations that took effect, in order, if that was recorded.
    pub fn order(self) -> Vec<LinearizationPoint> {
        let prefix = self.frontier.prefix();
        self.frontier.prefixes.map_or_else(Vec::new, |prefixes| prefixes.order(prefix))
    }
}
