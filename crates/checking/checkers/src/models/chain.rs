//! Persistent lists and queues, for model states that grow with the history. Cloning, pushing and
//! hashing take constant time.

use rustc_hash::FxHasher;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// A persistent singly linked list, newest item first.
pub(super) struct Chain<V>(Option<Arc<Node<V>>>);

struct Node<V> {
    item: V,
    rest: Chain<V>,
    /// A shorter tail to skip to, if the node was added by [`Chain::push_indexed`].
    jump: Option<Arc<Node<V>>>,
    length: usize,
    hash: u64,
}

/// An odd number, so that it has an inverse.
const BASE: u64 = 0x9E37_79B9_7F4A_7C15;

/// The hash of one item.
pub(super) fn hash_of(item: &impl Hash) -> u64 {
    let mut hasher = FxHasher::default();
    item.hash(&mut hasher);
    hasher.finish().wrapping_mul(BASE) | 1
}

impl<V> Clone for Chain<V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<V> Chain<V> {
    pub fn new() -> Self {
        Self(None)
    }

    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |node| node.length)
    }

    pub fn newest(&self) -> Option<&V> {
        self.0.as_ref().map(|node| &node.item)
    }

    /// Returns the list without its newest item.
    pub fn rest(&self) -> Self {
        Self(self.0.as_ref().and_then(|node| node.rest.0.clone()))
    }

    /// Iterates from the newest item to the oldest.
    pub fn iter(&self) -> impl Iterator<Item = &V> {
        std::iter::successors(self.0.as_deref(), |node| node.rest.0.as_deref())
            .map(|node| &node.item)
    }

    /// Returns the item that has `back` newer ones.
    pub fn get(&self, back: usize) -> Option<&V> {
        let length = self.len().checked_sub(back)?;
        let mut node = self.0.as_deref()?;
        while node.length > length {
            let jump = node.jump.as_deref().filter(|jump| jump.length >= length);
            node = jump.or(node.rest.0.as_deref())?;
        }
        Some(&node.item)
    }

    fn hash(&self) -> u64 {
        self.0.as_ref().map_or(0, |node| node.hash)
    }
}

impl<V: Hash> Chain<V> {
    #[must_use]
    pub fn push(&self, item: V) -> Self {
        self.push_with(item, None)
    }

    /// Like [`push`](Self::push), but keeps [`get`](Self::get) logarithmic. The jumps have the
    /// lengths of a skew binary number's digits.
    #[must_use]
    pub fn push_indexed(&self, item: V) -> Self {
        let merged = self.0.as_ref().and_then(|top| {
            let first = top.jump.as_ref()?;
            let second = first.jump.as_ref()?;
            (top.length - first.length == first.length - second.length).then_some(second)
        });
        self.push_with(item, merged.or(self.0.as_ref()).cloned())
    }

    fn push_with(&self, item: V, jump: Option<Arc<Node<V>>>) -> Self {
        let hash = self.hash().wrapping_add(hash_of(&item)).wrapping_mul(BASE);
        Self(Some(Arc::new(Node { item, rest: self.clone(), jump, length: self.len() + 1, hash })))
    }
}

impl<V: PartialEq> PartialEq for Chain<V> {
    fn eq(&self, other: &Self) -> bool {
        let (mut one, mut other) = (self, other);
        loop {
            match (&one.0, &other.0) {
                (None, None) => return true,
                (Some(a), Some(b)) if Arc::ptr_eq(a, b) => return true,
                (Some(a), Some(b)) => {
                    if a.hash != b.hash || a.length != b.length || a.item != b.item {
                        return false;
                    }
                    (one, other) = (&a.rest, &b.rest);
                }
                _ => return false,
            }
        }
    }
}

impl<V: Eq> Eq for Chain<V> {}

impl<V> Hash for Chain<V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash());
    }
}

/// Lists the oldest item first.
impl<V: fmt::Debug> fmt::Debug for Chain<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let items: Vec<&V> = self.iter().collect();
        f.debug_list().entries(items.into_iter().rev()).finish()
    }
}

/// Drops iteratively, so that a long list cannot overflow the stack.
impl<V> Drop for Chain<V> {
    fn drop(&mut self) {
        let mut next = self.0.take();
        while let Some(node) = next {
            next = Arc::into_inner(node).and_then(|mut node| node.rest.0.take());
        }
    }
}

/// A persistent FIFO queue, made of two lists.
#[derive(Clone)]
pub(super) struct Line<V> {
    /// The front of the queue. Its newest item is the next to leave.
    front: Chain<V>,
    back: Chain<V>,
    /// A polynomial hash of the items, which does not depend on how they are split between the two
    /// lists.
    hash: u64,
    power: u64,
}

/// `BASE * INVERSE` is 1, modulo 2^64.
const INVERSE: u64 = inverse(BASE);

/// Inverts modulo 2^64 by Newton's iteration, which starts with three correct bits and doubles them
/// in each round.
const fn inverse(odd: u64) -> u64 {
    let mut inverse = odd;
    let mut round = 0;
    while round < 5 {
        inverse = inverse.wrapping_mul(2u64.wrapping_sub(odd.wrapping_mul(inverse)));
        round += 1;
    }
    inverse
}

impl<V> Line<V> {
    pub fn new() -> Self {
        Self { front: Chain::new(), back: Chain::new(), hash: 0, power: 1 }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn len(&self) -> usize {
        self.front.len() + self.back.len()
    }

    /// Returns the items from front to back.
    fn items(&self) -> Vec<&V> {
        let mut items: Vec<&V> = self.back.iter().collect();
        items.reverse();
        let mut all: Vec<&V> = self.front.iter().collect();
        all.append(&mut items);
        all
    }
}

impl<V: Clone + Hash> Line<V> {
    #[must_use]
    pub fn enter(&self, item: V) -> Self {
        let hash = self.hash.wrapping_add(hash_of(&item).wrapping_mul(self.power));
        let power = self.power.wrapping_mul(BASE);
        Self { front: self.front.clone(), back: self.back.push(item), hash, power }
    }

    /// Returns the front item and the remaining queue.
    pub fn leave(&self) -> Option<(V, Self)> {
        let mut front = self.front.clone();
        let mut back = self.back.clone();
        if front.len() == 0 {
            front = back.iter().fold(front, |front, item| front.push(item.clone()));
            back = Chain::new();
        }
        let item = front.newest()?.clone();
        let hash = self.hash.wrapping_sub(hash_of(&item)).wrapping_mul(INVERSE);
        let power = self.power.wrapping_mul(INVERSE);
        let front = front.rest();
        Some((item, Self { front, back, hash, power }))
    }
}

impl<V: PartialEq> PartialEq for Line<V> {
    fn eq(&self, other: &Self) -> bool {
        if self.hash != other.hash || self.len() != other.len() {
            return false;
        }
        let (one, two) = match self.front.len() >= other.front.len() {
            true => (self, other),
            false => (other, self),
        };
        if one.front.len() == two.front.len() {
            return one.front == two.front && one.back == two.back;
        }
        // The items in one queue's `front` but the other's `back` are stored in opposite orders.
        let (fronts, backs) = (two.front.len(), one.back.len());
        let middle: Vec<&V> = two.back.iter().skip(backs).collect();
        two.front.iter().eq(one.front.iter().take(fronts))
            && one.back.iter().eq(two.back.iter().take(backs))
            && one.front.iter().skip(fronts).eq(middle.into_iter().rev())
    }
}

impl<V: Eq> Eq for Line<V> {}

impl<V> Hash for Line<V> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

impl<V: fmt::Debug> fmt::Debug for Line<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.items()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::VecDeque;

    proptest! {
        /// Queues with equal items are equal and have equal hashes, however they were built.
        #[test]
        fn a_line_is_what_stands_in_it(steps in prop::collection::vec((0..3_u8, 0..2_u8), 0..20)) {
            let (mut line, mut plain) = (Line::new(), VecDeque::new());
            for (kind, item) in steps {
                if kind == 0 {
                    let left = line.leave().map(|(item, rest)| { line = rest; item });
                    prop_assert_eq!(left, plain.pop_front());
                } else {
                    line = line.enter(item);
                    plain.push_back(item);
                }
                let fresh = plain.iter().fold(Line::new(), |line, item| line.enter(*item));
                prop_assert_eq!(&line, &fresh);
                prop_assert_eq!(line.hash, fresh.hash);
                prop_assert_eq!(line.is_empty(), plain.is_empty());
                prop_assert_ne!(&line, &fresh.enter(1));
            }
        }

        #[test]
        fn chains_share_and_compare(items in prop::collection::vec(0..3_u8, 0..8)) {
            let make = || items.iter().fold(Chain::new(), |chain, item| chain.push(*item));
            prop_assert_eq!(make(), make());
            prop_assert_eq!(make().push(1).rest(), make());
            prop_assert_ne!(make().push(1), make().push(2));
            prop_assert_eq!(format!("{:?}", make()), format!("{items:?}"));
        }
    }

    #[test]
    fn a_long_chain_can_be_indexed_and_dropped() {
        let chain = (0..1_000_000).fold(Chain::new(), |chain, item| chain.push_indexed(item));
        assert_eq!(chain.len(), 1_000_000);
        for back in (0..=1_000_000).step_by(125) {
            assert_eq!(chain.get(back).copied(), 999_999_usize.checked_sub(back));
        }
    }
}
