//! Shortens the page of a very long run. It keeps the start, the end and the events that explain
//! the failure.

use std::ops::Range;

/// A run with up to this many events is shown in full.
const MAX_FULL: usize = 5_000;
/// How many events of a longer run to keep: `START` at its start, `AROUND` on each side of an
/// important event, and `END` at its end.
const START: usize = 600;
const AROUND: usize = 200;
const END: usize = 1_000;
/// How many events to keep on each side of a line of the trace, which has dozens of lines.
const AROUND_LINE: usize = 10;

/// The ranges of events to keep, sorted and disjoint.
pub(super) struct Cut(Vec<Range<usize>>);

impl Cut {
    /// Chooses the ranges for a run of `events` events. `places` are the indices of the important
    /// ones, and `links` those of the trace's lines.
    pub(super) fn new(
        events: usize,
        places: impl IntoIterator<Item = usize>,
        links: &[Option<usize>],
    ) -> Self {
        if events <= MAX_FULL {
            return Self(std::iter::once(0..events).collect());
        }
        let around = |place: usize| place.saturating_sub(AROUND)..(place + AROUND).min(events);
        let ends = [0..START, events - END..events];
        let mut all: Vec<Range<usize>> = places.into_iter().map(around).chain(ends).collect();
        for link in links.iter().flatten() {
            all.push(link.saturating_sub(AROUND_LINE)..(link + AROUND_LINE).min(events));
        }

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

    /// Iterates over the kept items.
    pub(super) fn of<'a, T>(&self, all: &'a [T]) -> impl Iterator<Item = &'a T> {
        self.0.iter().flat_map(|range| &all[range.clone()])
    }

    /// Maps an index in the full run to an index among the kept events.
    pub(super) fn place(&self, at: usize) -> usize {
        self.0.iter().map(|range| at.clamp(range.start, range.end) - range.start).sum()
    }

    /// Returns how many of `events` events are omitted.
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
        let cut = Cut::new(all.len(), [9_000, 9_100], &[None, Some(15_000)]);
        let kept: Vec<usize> = cut.of(&all).copied().collect();
        assert_eq!(kept.len(), START + 2 * AROUND + 100 + 2 * AROUND_LINE + END);
        assert_eq!(kept.len() + cut.left_out(all.len()), all.len());
        for place in [0, 9_000, 9_100, 15_000, 19_999] {
            assert_eq!(kept[cut.place(place)], place);
        }
        assert_eq!(cut.place(5_000), START, "what is left out is where the next one stands");
        assert_eq!(cut.place(all.len()), kept.len());
    }

    #[test]
    fn others_are_whole() {
        let cut = Cut::new(MAX_FULL, [7], &[]);
        assert_eq!((cut.left_out(MAX_FULL), cut.place(4_321)), (0, 4_321));
    }
}
