//! The set of operations that a depth-first search has placed in its order. With the model's state,
//! it is the key under which a dead end is memoized.

use std::hash::Hash;

/// A set of operations: the optional ones are `0..optional`, the others follow in the order of
/// their invocations.
pub(crate) trait PlacedSet {
    /// The set's representation as a memoization key.
    type Key: Eq + Hash;

    /// Creates an empty set for `all` operations.
    fn new(optional: usize, all: usize) -> Self;

    /// Toggles an operation's membership.
    fn flip(&mut self, operation: usize);

    /// Returns whether an optional operation is in the set.
    fn has(&self, optional: usize) -> bool;

    /// Returns the set's key. `first` is the first required operation that is not in the set.
    fn key(&self, first: usize) -> Self::Key;

    /// Returns the heap size of a key, in bytes.
    fn bytes(key: &Self::Key) -> usize;
}

impl PlacedSet for u128 {
    type Key = u128;

    fn new(_optional: usize, _all: usize) -> Self {
        0
    }

    fn flip(&mut self, operation: usize) {
        *self ^= 1 << operation;
    }

    fn has(&self, optional: usize) -> bool {
        *self >> optional & 1 != 0
    }

    fn key(&self, _first: usize) -> u128 {
        *self
    }

    fn bytes(_key: &u128) -> usize {
        0
    }
}

/// A set of any size. Its key omits the full words before the first unplaced operation and the
/// empty words at the end, so its size depends on concurrency and not on the history's length.
pub(crate) struct BitSet {
    words: Vec<u64>,
    optional: usize,
    /// The number of words for optional operations. The required ones start in a new word.
    base: usize,
    /// The words from this index on are all zero.
    end: usize,
}

impl PlacedSet for BitSet {
    type Key = Box<[u64]>;

    fn new(optional: usize, all: usize) -> Self {
        let base = optional.div_ceil(64);
        Self { words: vec![0; base + (all - optional).div_ceil(64)], optional, base, end: base }
    }

    fn flip(&mut self, operation: usize) {
        let bit = match operation.checked_sub(self.optional) {
            None => operation,
            Some(nth) => self.base * 64 + nth,
        };
        self.words[bit / 64] ^= 1 << (bit % 64);
        self.end = self.end.max(bit / 64 + 1);
        while self.end > self.base && self.words[self.end - 1] == 0 {
            self.end -= 1;
        }
    }

    fn has(&self, optional: usize) -> bool {
        self.words[optional / 64] >> (optional % 64) & 1 != 0
    }

    fn key(&self, first: usize) -> Box<[u64]> {
        let (optional, others) = self.words[..self.end].split_at(self.base);
        let full = (first - self.optional) / 64;
        let window = &others[full..];
        let mut key = Vec::with_capacity(1 + optional.len() + window.len());
        key.push(full as u64);
        key.extend_from_slice(optional);
        key.extend_from_slice(window);
        key.into_boxed_slice()
    }

    fn bytes(key: &Box<[u64]>) -> usize {
        size_of_val::<[u64]>(key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_sets_have_equal_keys_and_others_have_not() {
        // 70 optional operations and 200 others, of which the first `first` are all in.
        let set = |first: usize, more: &[usize]| {
            let mut set = BitSet::new(70, 270);
            (70..first).chain(more.iter().copied()).for_each(|operation| set.flip(operation));
            set.key(first)
        };
        assert_eq!(set(70, &[]), set(70, &[69, 69]));
        assert_eq!(*set(170, &[171, 3]), [1, 1 << 3, 0, (1 << 36) - 1 + (1 << 37)]);
        let keys = [set(70, &[]), set(70, &[69]), set(134, &[]), set(135, &[]), set(135, &[137])];
        for (nth, key) in keys.iter().enumerate() {
            assert!(!keys[..nth].contains(key), "{key:?}");
        }
    }
}
