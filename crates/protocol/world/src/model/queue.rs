//! The event queue, ordered by time and then by insertion.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A priority queue of events. The events stay in a slab, and only small keys are sorted.
pub struct Queue<T> {
    keys: Keys,
    slots: Vec<Option<T>>,
}

/// The ordering part of the queue. Not generic, so it is compiled only once.
///
/// Usually only a few messages are in flight, and their random delays make a binary heap's branches
/// hard to predict. So the earliest keys are kept in a short sorted array, and a heap holds the
/// rest.
struct Keys {
    /// The earliest keys, in reverse order.
    near: [Key; NEAR],
    /// How many of `near` are in use.
    near_len: usize,
    /// The remaining keys. No key here is earlier than any key in `near`.
    far: BinaryHeap<Reverse<u128>>,
    free: Vec<u32>,
    scheduled: u64,
}

#[derive(Clone, Copy, Default)]
struct Key {
    at: u64,
    /// The insertion number in the high bits, and the slab slot in the low bits.
    order: u64,
}

const SLOT_BITS: u32 = 24;

/// The capacity of the sorted array.
const NEAR: usize = 32;

impl Keys {
    #[inline]
    fn len(&self) -> usize {
        self.near_len + self.far.len()
    }

    /// Inserts a key after all others with the same time, and returns the slab slot for its event.
    fn push(&mut self, at: u64) -> usize {
        let slot = self.free.pop().map_or_else(|| self.len(), |slot| slot as usize);
        assert!(slot < 1 << SLOT_BITS, "too many events are waiting");
        self.scheduled = self.scheduled.wrapping_add(1);
        let key = Key { at, order: self.scheduled << SLOT_BITS | slot as u64 };
        if self.near_len >= NEAR || self.far_at().is_some_and(|first| first <= at) {
            self.spill(key);
        } else {
            self.insert(key);
        }
        slot
    }

    #[inline]
    fn insert(&mut self, key: Key) {
        let mut place = self.near_len;
        self.near_len += 1;
        while place > 0 && self.near[place - 1].at <= key.at {
            self.near[place] = self.near[place - 1];
            place -= 1;
        }
        self.near[place] = key;
    }

    /// Pushes `key` to the heap. But if the array is full and its latest key is later than `key`,
    /// moves that key to the heap and inserts `key` into the array.
    #[inline(never)]
    fn spill(&mut self, key: Key) {
        let mut latest = key;
        if self.near_len == NEAR && key.at < self.near[0].at {
            latest = self.near[0];
            self.near.copy_within(1.., 0);
            self.near_len -= 1;
            self.insert(key);
        }
        self.far.push(Reverse(u128::from(latest.at) << 64 | u128::from(latest.order)));
    }

    #[inline]
    fn far_at(&self) -> Option<u64> {
        self.far.peek().map(|Reverse(key)| (key >> 64) as u64)
    }

    #[inline]
    fn first_slot(&self) -> Option<usize> {
        let near = self.near[..self.near_len].last().map(|key| key.order);
        let order = near.or_else(|| self.far.peek().map(|Reverse(key)| *key as u64))?;
        Some(order as usize & ((1 << SLOT_BITS) - 1))
    }

    fn contains(&self, at: u64) -> bool {
        self.near[..self.near_len].iter().any(|key| key.at == at)
            || self.far.iter().any(|Reverse(key)| (key >> 64) as u64 == at)
    }

    /// Removes the earliest key, and returns its time and slot.
    #[inline(always)]
    fn pop(&mut self) -> Option<(u64, usize)> {
        let key = match self.near_len.checked_sub(1) {
            Some(last) => {
                self.near_len = last;
                self.near[last]
            }
            None => self.pop_far()?,
        };
        let slot = key.order as u32 & ((1 << SLOT_BITS) - 1);
        self.free.push(slot);
        Some((key.at, slot as usize))
    }

    fn pop_far(&mut self) -> Option<Key> {
        self.far.pop().map(|Reverse(key)| Key { at: (key >> 64) as u64, order: key as u64 })
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Queue<T> {
    /// Creates an empty queue.
    pub fn new() -> Self {
        let (near, free) = ([Key::default(); NEAR], Vec::with_capacity(NEAR));
        let keys = Keys { near, near_len: 0, far: BinaryHeap::new(), free, scheduled: 0 };
        Self { keys, slots: Vec::with_capacity(NEAR) }
    }

    /// Returns whether the queue is empty.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of queued events.
    #[inline]
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Schedules an event.
    ///
    /// # Panics
    /// If more than 2²⁴ events are queued.
    pub fn push(&mut self, at: u64, event: T) {
        *self.reserve(at) = Some(event);
    }

    /// Schedules an event that the caller must write into the returned slot. This saves a copy.
    #[inline(always)]
    pub(crate) fn reserve(&mut self, at: u64) -> &mut Option<T> {
        let slot = self.keys.push(at);
        if slot >= self.slots.len() {
            self.grow();
        }
        &mut self.slots[slot]
    }

    #[cold]
    fn grow(&mut self) {
        self.slots.push(None);
    }

    /// Returns the time of the earliest event.
    #[inline]
    pub fn next_at(&self) -> Option<u64> {
        let near = self.keys.near[..self.keys.near_len].last();
        near.map(|key| key.at).or_else(|| self.keys.far_at())
    }

    /// Returns the earliest event.
    pub(crate) fn peek(&self) -> Option<&T> {
        self.slots[self.keys.first_slot()?].as_ref()
    }

    /// Returns the earliest event, mutably.
    pub(crate) fn peek_mut(&mut self) -> Option<&mut T> {
        self.slots[self.keys.first_slot()?].as_mut()
    }

    /// Returns whether an event is scheduled for exactly this time.
    pub(crate) fn has_event_at(&self, at: u64) -> bool {
        self.keys.contains(at)
    }

    /// Removes the earliest event, and returns it with its time.
    #[inline(always)]
    pub fn pop(&mut self) -> Option<(u64, T)> {
        let (at, slot) = self.keys.pop()?;
        Some((at, self.slots[slot].take()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use node::Rng;

    #[test]
    fn events_pop_by_time_and_then_by_insertion() {
        for key in 0..200 {
            let mut rng = Rng::new(key);
            let (mut queue, mut expected, mut out) = (Queue::new(), Vec::new(), Vec::new());
            let (rounds, span) = (rng.below(200), 1 + rng.below(50));
            for number in 0..rounds {
                let at = rng.below(span);
                queue.push(at, (at, number));
                expected.push((at, number));
            }
            expected.sort_unstable();
            while let Some((at, event)) = queue.pop() {
                assert_eq!(at, event.0);
                out.push(event);
            }
            assert_eq!(out, expected);
        }
    }

    #[test]
    fn pushing_amid_popping_never_loses_or_swaps() {
        for key in 0..200 {
            let mut rng = Rng::new(key);
            let mut queue = Queue::new();
            let (mut now, mut left, most) = (0, 0, 1 + rng.below(100));
            for number in 0..2000_u64 {
                if left < most && rng.below(2) == 0 {
                    queue.push(now + rng.below(30), number);
                    left += 1;
                } else if let Some((at, _)) = queue.pop() {
                    assert!(at >= now);
                    now = at;
                    left -= 1;
                }
            }
            assert_eq!(std::iter::from_fn(|| queue.pop()).count() as u64, left);
        }
    }
}
