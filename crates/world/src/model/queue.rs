//! What is still to happen, in order of time and then of scheduling.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Events in a slab, and small keys that order them.
pub struct Queue<T> {
    keys: Keys,
    slots: Vec<Option<T>>,
}

/// The order of events, whatever they are: this is compiled once.
///
/// Usually few messages are under way, and their random delays make every step of a heap's sifting
/// hard to predict. So the next few keys stand in a short sorted row; the heap has the rest.
struct Keys {
    /// The earliest keys, the first of them last.
    soon: [Key; SOON],
    /// How many of `soon` are in use.
    row: usize,
    /// The other keys: none is before one of those.
    later: BinaryHeap<Reverse<u128>>,
    free: Vec<u32>,
    scheduled: u64,
}

#[derive(Clone, Copy, Default)]
struct Key {
    at: u64,
    /// How many events were scheduled before it, and in the low bits its slot.
    order: u64,
}

const SLOT_BITS: u32 = 24;

/// The length of the sorted row.
const SOON: usize = 32;

impl Keys {
    #[inline]
    fn len(&self) -> usize {
        self.row + self.later.len()
    }

    /// Adds a key behind all others of its time, and says its slot.
    fn push(&mut self, at: u64) -> usize {
        let slot = self.free.pop().map_or_else(|| self.len(), |slot| slot as usize);
        assert!(slot < 1 << SLOT_BITS, "too many events are waiting");
        self.scheduled = self.scheduled.wrapping_add(1);
        let key = Key { at, order: self.scheduled << SLOT_BITS | slot as u64 };
        if self.row >= SOON || self.later_at().is_some_and(|first| first <= at) {
            self.spill(key);
        } else {
            self.insert(key);
        }
        slot
    }

    #[inline]
    fn insert(&mut self, key: Key) {
        let mut place = self.row;
        self.row += 1;
        while place > 0 && self.soon[place - 1].at <= key.at {
            self.soon[place] = self.soon[place - 1];
            place -= 1;
        }
        self.soon[place] = key;
    }

    /// The heap takes this key, or the row's latest one to make room for it.
    #[inline(never)]
    fn spill(&mut self, key: Key) {
        let mut latest = key;
        if self.row == SOON && key.at < self.soon[0].at {
            latest = self.soon[0];
            self.soon.copy_within(1.., 0);
            self.row -= 1;
            self.insert(key);
        }
        self.later.push(Reverse(u128::from(latest.at) << 64 | u128::from(latest.order)));
    }

    #[inline]
    fn later_at(&self) -> Option<u64> {
        self.later.peek().map(|Reverse(key)| (key >> 64) as u64)
    }

    /// Takes the first key: its time and its slot.
    #[inline(always)]
    fn pop(&mut self) -> Option<(u64, usize)> {
        let key = match self.row.checked_sub(1) {
            Some(last) => {
                self.row = last;
                self.soon[last]
            }
            None => self.pop_later()?,
        };
        let slot = key.order as u32 & ((1 << SLOT_BITS) - 1);
        self.free.push(slot);
        Some((key.at, slot as usize))
    }

    fn pop_later(&mut self) -> Option<Key> {
        self.later.pop().map(|Reverse(key)| Key { at: (key >> 64) as u64, order: key as u64 })
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Queue<T> {
    /// Nothing waits.
    pub fn new() -> Self {
        let (soon, free) = ([Key::default(); SOON], Vec::with_capacity(SOON));
        let keys = Keys { soon, row: 0, later: BinaryHeap::new(), free, scheduled: 0 };
        Self { keys, slots: Vec::with_capacity(SOON) }
    }

    /// Whether nothing waits.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// How many events wait.
    #[inline]
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Schedules an event.
    ///
    /// # Panics
    /// With more than 2²⁴ events waiting at once.
    pub fn push(&mut self, at: u64, event: T) {
        *self.reserve(at) = Some(event);
    }

    /// Schedules an event that the caller must write into the slot, which saves a copy of it.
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

    /// When the next event is due.
    #[inline]
    pub fn next_at(&self) -> Option<u64> {
        let soon = self.keys.soon[..self.keys.row].last();
        soon.map(|key| key.at).or_else(|| self.keys.later_at())
    }

    /// The next event, and its time.
    #[inline(always)]
    pub fn pop(&mut self) -> Option<(u64, T)> {
        let (at, slot) = self.keys.pop()?;
        Some((at, self.slots[slot].take()?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use node::Dice;

    #[test]
    fn what_is_pushed_comes_out_in_order_of_time_and_then_of_pushing() {
        for key in 0..200 {
            let mut dice = Dice::new(key);
            let (mut queue, mut expected, mut out) = (Queue::new(), Vec::new(), Vec::new());
            let (rounds, span) = (dice.below(200), 1 + dice.below(50));
            for number in 0..rounds {
                let at = dice.below(span);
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
            let mut dice = Dice::new(key);
            let mut queue = Queue::new();
            let (mut now, mut left, most) = (0, 0, 1 + dice.below(100));
            for number in 0..2000_u64 {
                if left < most && dice.below(2) == 0 {
                    queue.push(now + dice.below(30), number);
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
