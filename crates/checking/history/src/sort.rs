//! Stable sorts that compile quickly. The standard library's is compiled again for each element
//! type and closure, and is large. These sort indices in shared code, and then move the elements.

use std::cmp::Ordering;

/// Replacements for a slice's own methods. They allocate, so use those in inner loops.
pub trait SortIndirectly<T> {
    /// Sorts by a number, which is computed once for each element.
    fn sort_by_number(&mut self, number: impl FnMut(&T) -> u64);

    /// Like [`slice::sort_by`], but each comparison is a dynamic call.
    fn sort_dyn_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Like [`slice::sort_by_key`], but each comparison is a dynamic call.
    fn sort_dyn_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.sort_dyn_by(|a, b| key(a).cmp(&key(b)));
    }
}

impl<T> SortIndirectly<T> for [T] {
    fn sort_by_number(&mut self, mut number: impl FnMut(&T) -> u64) {
        let mut numbers = Vec::with_capacity(self.len());
        for (index, element) in self.iter().enumerate() {
            numbers.push((number(element), index));
        }
        apply(self, swaps_by_number(numbers));
    }

    fn sort_dyn_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let swaps = swaps_by(self.len(), &|a, b| compare(&self[a], &self[b]));
        apply(self, swaps);
    }
}

fn apply<T>(elements: &mut [T], swaps: Vec<usize>) {
    for (index, other) in swaps.into_iter().enumerate() {
        elements.swap(index, other);
    }
}

#[inline(never)]
fn swaps_by_number(mut numbers: Vec<(u64, usize)>) -> Vec<usize> {
    numbers.sort_by_key(|(number, _)| *number);
    to_swaps(numbers.into_iter().map(|(_, index)| index).collect())
}

#[inline(never)]
fn swaps_by(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..len).collect();
    order.sort_by(|a, b| compare(*a, *b));
    to_swaps(order)
}

/// Turns the elements' indices in sorted order into swaps: element `i` with element `swaps[i]`.
fn to_swaps(mut order: Vec<usize>) -> Vec<usize> {
    for index in 0..order.len() {
        // An earlier swap may have moved the wanted element; follow it.
        while order[index] < index {
            order[index] = order[order[index]];
        }
    }
    order
}
