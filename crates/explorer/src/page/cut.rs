//! Shortens the page of a very long run. It keeps the start, the end and the events that explain
//! the failure.

use std::ops::Range;

/// A run of so many events is shown whole.
const WHOLE: usize = 5_000;
/// So many are kept of a longer one: at its begin, before and behind each place, and at its end.
const BEGIN: usize = 600;
const AROUND: usize = 200;
const END: usize = 1_000;

/// Ranges of events that are kept, in order and apart.
pub(super) struct Cut(Vec<Range<usize>>);

impl Cut {
    /// Of a run with so many events, of which some explain it.
    pub(super) fn new(events: usize, places: impl IntoIterator<Item = usize>) -> Self {
        if events <= WHOLE {
            return Self(std::iter::once(0..events).collect());
        }
        let around = |place: usize| place.saturating_sub(AROUND)..(place + AROUND).min(events);
        let ends = [0..BEGIN, events - END..events];
        let mut all: Vec<Range<usize>> = places.into_iter().map(around).chain(ends).collect();
        all.sort_by_key(|range| range.start);
        let mut kept: Vec<Range<usize>> = Vec::new();
        for range in all {
            match kept.last_mut() {
                Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
                _ => kept.push(range),
            }
        }
        Self(kept)
    }

    /// What is kept of these.
    pub(super) fn of<'a, T>(&self, all: &'a [T]) -> impl Iterator<Item = &'a T> {
        self.0.iter().flat_map(|range| &all[range.clone()])
    }

    /// Where a place is among what is kept.
    pub(super) fn place(&self, at: usize) -> usize {
        self.0.iter().map(|range| at.clamp(range.start, range.end) - range.start).sum()
    }

    /// How many events are left out of so many.
    pub(super) fn left_out(&self, events: usize) -> usize {
        events - self.0.iter().map(Range::len).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_run_keeps_what_explains_it() {
        let all: Vec<usize> = (0..20_000).collect();
        let cut = Cut::new(all.len(), [9_000, 9_100]);
        let kept: Vec<usize> = cut.of(&all).copied().collect();
        assert_eq!(kept.len(), BEGIN + 2 * AROUND + 100 + END);
        assert_eq!(kept.len() + cut.left_out(all.len()), all.len());
        for place in [0, 9_000, 9_100, 19_999] {
            assert_eq!(kept[cut.place(place)], place);
        }
        assert_eq!(cut.place(5_000), BEGIN, "what is left out is where the next one stands");
        assert_eq!(cut.place(all.len()), kept.len());
    }

    #[test]
    fn others_are_whole() {
        let cut = Cut::new(WHOLE, [7]);
        assert_eq!((cut.left_out(WHOLE), cut.place(4_321)), (0, 4_321));
    }
}
