//! Decides a boolean state, such as the membership of one set element, in O(n log n). Values need
//! not be unique, because there is only one.
//!
//! Every change flips the state, and flips in the same direction differ only in their timing. So
//! the state is flipped only when an operation that is about to complete needs it, by the pending
//! flip with the earliest deadline; anything that another order did by then is still possible. A
//! read can take effect at any moment at which the state matches its result.

use super::blocks::pack;
use super::{NONE, OPEN, Span, conflict};
use crate::Decision;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// An operation on the boolean state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Look {
    /// Flips the state to this value, unless the outcome is unknown.
    Turns(bool),
    /// Observes this value.
    Sees(bool),
}

/// Decides operations given in invocation order, on an element that is initially absent. `name`
/// formats the element.
pub(crate) fn decide(operations: &[(Span, Look)], name: impl Fn() -> String) -> Decision {
    let mut events: Vec<(u32, u32)> = Vec::with_capacity(2 * operations.len());
    for (nth, (span, _)) in (0..).zip(operations) {
        events.push((span.invoked, nth));
        if span.completed != OPEN {
            events.push((span.completed, nth));
        }
    }
    events.sort_unstable();
    let mut thing = Thing { operations, last: NONE, ..Thing::default() };
    thing.placed = vec![false; operations.len()];
    // The last moment at which no operation was running, so that the state was certain.
    let (mut running, mut calm, mut before) = (0, 0, NONE);
    for (now, &(at, nth)) in events.iter().enumerate() {
        let (span, look) = operations[nth as usize];
        if at == span.invoked {
            thing.begin(nth);
            running += 1;
            continue;
        }
        running -= 1;
        if !thing.placed[nth as usize] && !thing.end(nth) {
            let there = match look {
                Look::Turns(to) => !to,
                Look::Sees(so) => so,
            };
            let (state, way) = if there { ("present", "add") } else { ("absent", "remove") };
            let reason =
                format!("{} must have been {state}, but no operation was left to {way} it", name());
            let since = events[calm..=now].iter().map(|(_, nth)| *nth);
            let operations = since.chain([before]).filter_map(|nth| operations.get(nth as usize));
            return conflict(operations.map(|(span, _)| span.place), reason);
        }
        if running == 0 {
            (calm, before) = (now + 1, if thing.there { thing.last } else { NONE });
        }
    }
    Decision::Order(thing.order)
}

/// The current state and the pending operations.
#[derive(Default)]
struct Thing<'a> {
    operations: &'a [(Span, Look)],
    there: bool,
    order: Vec<u32>,
    placed: Vec<bool>,
    /// The pending flips to `false` and to `true`, earliest completion first.
    turning: [BinaryHeap<Reverse<u64>>; 2],
    /// The pending reads of `false` and of `true`.
    looking: [Vec<u32>; 2],
    /// The operation that last flipped the state, if any.
    last: u32,
}

impl Thing<'_> {
    fn place(&mut self, nth: u32) {
        self.placed[nth as usize] = true;
        self.order.push(self.operations[nth as usize].0.place);
    }

    fn begin(&mut self, nth: u32) {
        let (span, look) = self.operations[nth as usize];
        match look {
            Look::Sees(so) if so == self.there => self.place(nth),
            Look::Sees(so) => self.looking[usize::from(so)].push(nth),
            Look::Turns(to) => {
                self.turning[usize::from(to)].push(Reverse(pack(span.completed, nth)));
            }
        }
    }

    /// Whether an operation that is about to complete can take effect.
    fn end(&mut self, nth: u32) -> bool {
        match self.operations[nth as usize].1 {
            Look::Sees(_) => self.turn(),
            // It has the earliest completion of all pending flips in its direction.
            Look::Turns(to) => (to != self.there || self.turn()) && self.turn(),
        }
    }

    /// Applies the pending flip with the earliest completion. Returns `false` if there is none.
    fn turn(&mut self) -> bool {
        let to = !self.there;
        let Some(Reverse(key)) = self.turning[usize::from(to)].pop() else { return false };
        self.there = to;
        self.last = key as u32;
        self.place(key as u32);
        for nth in std::mem::take(&mut self.looking[usize::from(to)]) {
            if !self.placed[nth as usize] {
                self.place(nth);
            }
        }
        true
    }
}
