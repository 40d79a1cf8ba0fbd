//! Decides a FIFO queue with distinct values in O(n log n).
//!
//! The values enter and leave the queue in the same order. Value x must precede y if x's enqueue
//! completed before y's was invoked, or likewise for their dequeues. This is the union of two
//! interval orders, and any cycle in such a union contains two values that contradict each other:
//! given two edges of one kind, x to y and z to w, either x to w or z to y is an edge too, and
//! shortens the cycle.
//!
//! So the procedure repeatedly takes a value whose enqueue *and* dequeue can both be first among
//! the rest, with a cursor for each. If there is none, the value whose enqueue completes first and
//! the one whose dequeue completes first contradict each other. (Lee and Mathur, "Efficient
//! Decrease-and-Conquer Linearizability Monitoring", 2024.)
//!
//! An empty dequeue is placed at a moment when the queue can be empty. It then acts like a value
//! that enters and leaves at that moment, and so separates the earlier values from the later ones.
//!
//! In the order of the values, each operation takes effect as early as it can.
//!
//! A dequeue with an unknown outcome may have taken any value that no other dequeue returned.
//! Values that must have left are assigned to such dequeues, the first enqueued to the first
//! invoked, since all of them may end at any time. Whether an empty dequeue forces such an
//! assignment is left undecided.

use super::blocks::{pack, sorted};
use super::items::{self, Item, Items, Move, Presence, Words};
use super::{FAR, NONE, OPEN, Span, conflict};
use crate::Decision;
use std::collections::VecDeque;

/// Decides operations given in invocation order; empty dequeues must be completed. `values` is the
/// number of values, and `name` formats one. Returns `None` if a value is enqueued twice, or if the
/// verdict depends on which value an unknown-outcome dequeue took.
pub(crate) fn decide(
    operations: &[(Span, Move)],
    values: usize,
    name: impl Fn(u32) -> String,
) -> Option<Decision> {
    let words = Words { entered: "enqueued", left: "dequeued" };
    let Items { mut items, empties, lost } = match items::collect(operations, values, &words, &name)
    {
        Ok(items) => items,
        Err(conflict) => return conflict,
    };
    if !lost.is_empty()
        && let Err(conflict) = give_away(&mut items, &lost, &name)
    {
        return Some(conflict);
    }
    let presence = Presence::new(&items);
    let values = items.len();
    for empty in &empties {
        let Some(gap) = presence.gap(empty) else {
            // Unknown-outcome dequeues cannot have taken the values that others returned.
            items.truncate(values);
            items.retain(|item| lost.is_empty() || item.leave.1 < FAR);
            let presence = Presence::new(&items);
            let empty = empties.iter().find(|empty| presence.gap(empty).is_none())?;
            return Some(items::never_empty(&items, empty, "queue", &name));
        };
        let (enter, leave, places) = ((gap, gap), (gap, gap), (empty.place, empty.place));
        items.push(Item { enter, leave, places, value: NONE });
    }
    Some(match sequence(&items) {
        Ok(sequence) => Decision::Order(schedule(&items, &sequence)),
        Err((x, y)) => overtaken(&items[x], &items[y], &name),
    })
}

/// Assigns values that were never dequeued to unknown-outcome dequeues, at least those that must
/// have left because a later value did. Returns a conflict if there are too few dequeues.
fn give_away(
    items: &mut [Item],
    lost: &[Span],
    name: impl Fn(u32) -> String,
) -> Result<(), Decision> {
    let mut left: Vec<Item> = items.iter().filter(|item| item.leave.0 != OPEN).copied().collect();
    left.sort_by_key(|item| item.enter.0);
    // For each suffix of `left`, the item whose dequeue completed first.
    let mut first: Vec<Item> = left.clone();
    for nth in (1..first.len()).rev() {
        if first[nth].leave.1 < first[nth - 1].leave.1 {
            first[nth - 1] = first[nth];
        }
    }
    let mut stayed: Vec<usize> =
        (0..items.len()).filter(|&nth| items[nth].leave.0 == OPEN).collect();
    stayed.sort_by_key(|&nth| items[nth].enter.1);
    for (rank, &nth) in stayed.iter().enumerate() {
        let later = left.partition_point(|other| other.enter.0 < items[nth].enter.1);
        let after = first.get(later);
        let by = lost.get(rank).filter(|by| after.is_none_or(|x| by.invoked < x.leave.1));
        match (by, after) {
            (Some(by), _) => {
                items[nth].leave = (by.invoked.max(items[nth].enter.0), FAR);
                items[nth].places.1 = by.place;
            }
            (None, None) => break,
            (None, Some(x)) => {
                let before = stayed[..=rank].iter().map(|&nth| items[nth].places.0);
                let known = lost[..rank.min(lost.len())].iter().map(|by| by.place);
                let places = before.chain(known).chain([x.places.0, x.places.1]);
                let reason = format!(
                    "{} was enqueued before {} and never dequeued, but {} was",
                    name(items[nth].value),
                    name(x.value),
                    name(x.value)
                );
                return Err(conflict(places, reason));
            }
        }
    }
    Ok(())
}

/// Selects one of an item's times.
type Key = fn(&Item) -> u32;

/// A cursor over items sorted by one of their times, which skips those already taken.
struct Cursor<'a> {
    items: &'a [Item],
    key: Key,
    order: Vec<u64>,
    next: usize,
}

impl<'a> Cursor<'a> {
    fn new(items: &'a [Item], key: Key) -> Self {
        let order = (0..).zip(items).map(|(nth, item)| pack(key(item), nth)).collect();
        Self { items, key, order: sorted(order), next: 0 }
    }

    /// Returns the first item that is not taken, and its time.
    fn first(&mut self, taken: &[bool]) -> Option<(usize, u32)> {
        while let Some(&key) = self.order.get(self.next) {
            let nth = key as u32 as usize;
            if !taken[nth] {
                return Some((nth, (self.key)(&self.items[nth])));
            }
            self.next += 1;
        }
        None
    }

    /// Advances past and returns the next item, if its time is at most `time`.
    fn until(&mut self, time: u32) -> Option<usize> {
        let key = *self.order.get(self.next)?;
        (key <= pack(time, u32::MAX)).then(|| {
            self.next += 1;
            key as u32 as usize
        })
    }
}

/// Returns the order in which the items pass through the queue, or two items of which one must
/// enter first and the other leave first.
fn sequence(items: &[Item]) -> Result<Vec<u32>, (usize, usize)> {
    let mut entering = Cursor::new(items, |item| item.enter.0);
    let mut entered = Cursor::new(items, |item| item.enter.1);
    let mut leaving = Cursor::new(items, |item| item.leave.0);
    let mut left = Cursor::new(items, |item| item.leave.1);
    let mut taken = vec![false; items.len()];
    // How many of its two operations can be first.
    let mut able = vec![0_u8; items.len()];
    let mut ready: Vec<u32> = Vec::new();
    let mut sequence = Vec::with_capacity(items.len());
    while let (Some((x, enter)), Some((y, leave))) = (entered.first(&taken), left.first(&taken)) {
        for (cursor, time) in [(&mut entering, enter), (&mut leaving, leave)] {
            while let Some(nth) = cursor.until(time) {
                able[nth] += 1;
                if able[nth] == 2 {
                    ready.push(nth as u32);
                }
            }
        }
        if ready.is_empty() {
            return Err((x, y));
        }
        for nth in ready.drain(..) {
            taken[nth as usize] = true;
            sequence.push(nth);
        }
    }
    Ok(sequence)
}

/// Orders the operations so that the items pass through in `sequence`, each as early as possible.
fn schedule(items: &[Item], sequence: &[u32]) -> Vec<u32> {
    let mut order = Vec::with_capacity(2 * items.len());
    let (mut enter, mut leave) = (0, 0);
    // The time and the operation of each dequeue that is not in `order` yet.
    let mut leaving: VecDeque<(u32, u32)> = VecDeque::new();
    for &nth in sequence {
        let Item { enter: (earliest, _), leave: (after, _), places, value } = items[nth as usize];
        enter = enter.max(earliest);
        while let Some(&(at, place)) = leaving.front()
            && (at < enter || value == NONE)
        {
            order.push(place);
            leaving.pop_front();
        }
        order.push(places.0);
        if places.1 != NONE && value != NONE {
            leave = leave.max(after).max(enter);
            leaving.push_back((leave, places.1));
        }
    }
    order.extend(leaving.into_iter().map(|(_, place)| place));
    order
}

/// Builds the conflict for a value that entered before another but left after it.
fn overtaken(x: &Item, y: &Item, name: impl Fn(u32) -> String) -> Decision {
    let (first, second) = (name(x.value), name(y.value));
    let reason = match x.leave.0 {
        OPEN => {
            format!("{first} was enqueued before {second} and never dequeued, but {second} was")
        }
        _ => format!("{first} was enqueued before {second}, but dequeued after it"),
    };
    conflict([x.places.0, x.places.1, y.places.0, y.places.1], reason)
}
