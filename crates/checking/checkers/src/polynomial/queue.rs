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
use super::items::{self, Item, Items, Move, Places, Presence, Window, Words};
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
        Err(decision) => return decision,
    };
    if !lost.is_empty()
        && let Err(decision) = assign_lost_dequeues(&mut items, &lost, &name)
    {
        return Some(decision);
    }

    let presence = Presence::new(&items);
    let enqueued_count = items.len();
    for empty in &empties {
        let Some(moment) = presence.gap(empty) else {
            // Drop the items that stand for the earlier empty dequeues.
            items.truncate(enqueued_count);
            return refute_empty_dequeue(items, &empties, &lost, &name);
        };
        items.push(empty_dequeue_at(moment, empty));
    }

    Some(match sequence(&items) {
        Ok(sequence) => Decision::Order(schedule(&items, &sequence)),
        Err(overtaking) => overtaking.to_conflict(&name),
    })
}

/// Returns the item that stands for an empty dequeue: no value, entering and leaving at `moment`.
fn empty_dequeue_at(moment: u32, empty: &Span) -> Item {
    let window = Window { earliest: moment, latest: moment };
    let places = Places { enter: empty.place, leave: empty.place };
    Item { enter: window, leave: window, places, value: NONE }
}

/// Returns whether an item has a dequeue, which may be an assigned one of unknown outcome.
fn has_dequeue(item: &Item) -> bool {
    item.leave.earliest != OPEN
}

/// Builds the conflict for an empty dequeue during which the queue cannot have been empty. Returns
/// `None` if another assignment of values to the `lost` dequeues might avoid it.
fn refute_empty_dequeue(
    mut items: Vec<Item>,
    empties: &[Span],
    lost: &[Span],
    name: impl Fn(u32) -> String,
) -> Option<Decision> {
    // Unknown-outcome dequeues cannot have taken the values that others returned, so only those
    // prove that the queue was not empty.
    if !lost.is_empty() {
        items.retain(|item| item.leave.latest < FAR);
    }

    let presence = Presence::new(&items);
    let empty = empties.iter().find(|empty| presence.gap(empty).is_none())?;
    Some(items::never_empty(&items, empty, "queue", name))
}

/// Assigns values that were never dequeued to unknown-outcome dequeues, at least those that must
/// have left because a later value did. Returns a conflict if there are too few dequeues.
fn assign_lost_dequeues(
    items: &mut [Item],
    lost: &[Span],
    name: impl Fn(u32) -> String,
) -> Result<(), Decision> {
    let dequeued = Dequeued::new(items);
    let mut stayed: Vec<usize> =
        (0..items.len()).filter(|&index| !has_dequeue(&items[index])).collect();
    stayed.sort_by_key(|&index| items[index].enter.latest);

    for (rank, &index) in stayed.iter().enumerate() {
        let follower = dequeued.first_to_leave_behind(&items[index]);

        // A value leaves before those behind it, so its dequeue must be invoked before theirs
        // complete. If 1 is enqueued before 2, a dequeue that is invoked after 2 was returned
        // cannot have taken 1. The values before this one have used up `lost[..rank]`, and the rest
        // are invoked in order: if the next is too late, all are.
        let is_in_time =
            |dequeue: &Span| follower.is_none_or(|other| dequeue.invoked < other.leave.latest);
        if let Some(dequeue) = lost.get(rank)
            && is_in_time(dequeue)
        {
            let item = &mut items[index];
            item.leave = Window { earliest: dequeue.invoked.max(item.enter.earliest), latest: FAR };
            item.places.leave = dequeue.place;
            continue;
        }

        // If nothing behind this value has left, it can stay in the queue, as can the later ones.
        let Some(follower) = follower else { break };

        let enqueues = stayed[..=rank].iter().map(|&earlier| items[earlier].places.enter);
        let used_dequeues = lost.iter().take(rank).map(|dequeue| dequeue.place);
        let of_follower = [follower.places.enter, follower.places.leave];
        let reason = never_dequeued(&name(items[index].value), &name(follower.value));
        return Err(conflict(enqueues.chain(used_dequeues).chain(of_follower), reason));
    }
    Ok(())
}

/// An index of the items that a dequeue has returned.
struct Dequeued {
    /// The items, by the invocation of their enqueues.
    by_enqueue: Vec<Item>,
    /// For each suffix of `by_enqueue`, the item whose dequeue completed first.
    first_to_leave: Vec<Item>,
}

impl Dequeued {
    fn new(items: &[Item]) -> Self {
        let mut by_enqueue: Vec<Item> = items.iter().copied().filter(has_dequeue).collect();
        by_enqueue.sort_by_key(|item| item.enter.earliest);

        let mut first_to_leave = by_enqueue.clone();
        for index in (1..first_to_leave.len()).rev() {
            if first_to_leave[index].leave.latest < first_to_leave[index - 1].leave.latest {
                first_to_leave[index - 1] = first_to_leave[index];
            }
        }
        Self { by_enqueue, first_to_leave }
    }

    /// Returns the item whose dequeue completed first, among those whose enqueue was invoked after
    /// that of `item` had completed.
    fn first_to_leave_behind(&self, item: &Item) -> Option<&Item> {
        let behind =
            self.by_enqueue.partition_point(|other| other.enter.earliest < item.enter.latest);
        self.first_to_leave.get(behind)
    }
}

/// Selects one of an item's times.
type TimeOf = fn(&Item) -> u32;

/// A cursor over items sorted by one of their times, which skips those already taken.
struct Cursor<'a> {
    items: &'a [Item],
    time_of: TimeOf,
    /// The time and the index of each item, [packed](pack) and sorted.
    keys: Vec<u64>,
    next: usize,
}

/// The item at a [`Cursor`].
struct Head {
    index: usize,
    /// The time by which the cursor sorts it.
    time: u32,
}

/// Unpacks an item's index from the low half of its key.
fn index_of(key: u64) -> usize {
    key as u32 as usize
}

impl<'a> Cursor<'a> {
    fn new(items: &'a [Item], time_of: TimeOf) -> Self {
        let keys = (0..).zip(items).map(|(index, item)| pack(time_of(item), index)).collect();
        Self { items, time_of, keys: sorted(keys), next: 0 }
    }

    /// Returns the first item that is not taken.
    fn first(&mut self, taken: &[bool]) -> Option<Head> {
        while let Some(&key) = self.keys.get(self.next) {
            let index = index_of(key);
            if !taken[index] {
                return Some(Head { index, time: (self.time_of)(&self.items[index]) });
            }
            self.next += 1;
        }
        None
    }

    /// Advances past the next item and returns its index, if its time is at most `time`.
    fn next_until(&mut self, time: u32) -> Option<usize> {
        let key = *self.keys.get(self.next)?;
        if key > pack(time, u32::MAX) {
            return None;
        }
        self.next += 1;
        Some(index_of(key))
    }
}

/// Returns the indices of the items in the order in which they pass through the queue, or two items
/// that contradict each other.
fn sequence(items: &[Item]) -> Result<Vec<u32>, Overtaking<'_>> {
    let mut enqueue_starts = Cursor::new(items, |item| item.enter.earliest);
    let mut enqueue_ends = Cursor::new(items, |item| item.enter.latest);
    let mut dequeue_starts = Cursor::new(items, |item| item.leave.earliest);
    let mut dequeue_ends = Cursor::new(items, |item| item.leave.latest);
    let mut taken = vec![false; items.len()];
    // For each item, how many of its two operations can be first.
    let mut can_be_first = vec![0_u8; items.len()];
    let mut ready: Vec<u32> = Vec::new();
    let mut sequence = Vec::with_capacity(items.len());

    while let Some(first_in) = enqueue_ends.first(&taken)
        && let Some(first_out) = dequeue_ends.first(&taken)
    {
        // An operation can be first if it starts before any remaining one of its kind has ended.
        for (starts, first_end) in
            [(&mut enqueue_starts, first_in.time), (&mut dequeue_starts, first_out.time)]
        {
            while let Some(index) = starts.next_until(first_end) {
                can_be_first[index] += 1;
                if can_be_first[index] == 2 {
                    ready.push(index as u32);
                }
            }
        }
        if ready.is_empty() {
            let overtaken = &items[first_in.index];
            let overtaker = &items[first_out.index];
            return Err(Overtaking { overtaken, overtaker });
        }

        for index in ready.drain(..) {
            taken[index as usize] = true;
            sequence.push(index);
        }
    }
    Ok(sequence)
}

/// A dequeue that has its time, and waits for its position among the enqueues.
struct PendingDequeue {
    /// The event after which it takes effect.
    time: u32,
    /// The operation's index.
    place: u32,
}

/// Orders the operations so that the items pass through in `sequence`, each as early as possible.
fn schedule(items: &[Item], sequence: &[u32]) -> Vec<u32> {
    let mut order = Vec::with_capacity(2 * items.len());
    let mut enqueue_time = 0;
    let mut dequeue_time = 0;
    let mut pending: VecDeque<PendingDequeue> = VecDeque::new();

    for &index in sequence {
        let item = &items[index as usize];
        let is_empty_dequeue = item.value == NONE;
        enqueue_time = enqueue_time.max(item.enter.earliest);

        // An enqueue follows the dequeues of earlier times. An empty dequeue follows them all.
        while let Some(dequeue) = pending.front()
            && (dequeue.time < enqueue_time || is_empty_dequeue)
        {
            order.push(dequeue.place);
            pending.pop_front();
        }
        order.push(item.places.enter);

        // A value leaves after it has entered, and after the value before it has left.
        if item.places.leave != NONE && !is_empty_dequeue {
            dequeue_time = dequeue_time.max(item.leave.earliest).max(enqueue_time);
            pending.push_back(PendingDequeue { time: dequeue_time, place: item.places.leave });
        }
    }

    order.extend(pending.into_iter().map(|dequeue| dequeue.place));
    order
}

/// Two items that contradict each other.
struct Overtaking<'a> {
    /// The one that must enter first.
    overtaken: &'a Item,
    /// The one that must leave first.
    overtaker: &'a Item,
}

impl Overtaking<'_> {
    /// Builds the conflict between the operations of the two items.
    fn to_conflict(&self, name: impl Fn(u32) -> String) -> Decision {
        let first = name(self.overtaken.value);
        let second = name(self.overtaker.value);
        let reason = if has_dequeue(self.overtaken) {
            format!("{first} was enqueued before {second}, but dequeued after it")
        } else {
            never_dequeued(&first, &second)
        };

        let both = [self.overtaken.places, self.overtaker.places];
        conflict(both.into_iter().flat_map(|places| [places.enter, places.leave]), reason)
    }
}

/// Describes a value that stayed in the queue although one behind it left.
fn never_dequeued(first: &str, second: &str) -> String {
    format!("{first} was enqueued before {second} and never dequeued, but {second} was")
}
