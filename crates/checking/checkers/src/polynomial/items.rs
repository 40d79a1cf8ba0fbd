//! For each value in a container: when it may have been inside, and when it must have been.

use super::blocks::pack;
use super::{NONE, OPEN, Span, conflict};
use crate::Decision;

/// An operation on a queue or a stack, with interned values.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Move {
    /// Inserts this value.
    In(u32),
    /// Removes this value.
    Out(u32),
    /// Finds the container empty.
    Empty,
    /// A removal with an unknown outcome, which may have removed any value.
    Lost,
}

/// The events between which an insertion or a removal takes effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Window {
    /// It takes effect after this event.
    pub earliest: u32,
    /// It takes effect before this event.
    pub latest: u32,
}

/// The indices of a value's operations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Places {
    /// The insertion.
    pub enter: u32,
    /// The removal, or [`NONE`].
    pub leave: u32,
}

/// A value that was in the container.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Item {
    /// When it is inserted. For a removed value, `latest` is no later than the removal's
    /// completion.
    pub enter: Window,
    /// When it is removed, which cannot precede its insertion. `latest` is [`FAR`](super::FAR) if
    /// the outcome is unknown, and both ends are [`OPEN`] without a removal.
    pub leave: Window,
    /// The indices of its insertion and its removal.
    pub places: Places,
    /// Its interned value.
    pub value: u32,
}

impl Item {
    /// Whether it must be inside at some time: after `enter.latest` and before `leave.earliest`.
    pub fn stays(&self) -> bool {
        self.enter.latest < self.leave.earliest
    }
}

/// A container's history, grouped by value.
pub(crate) struct Items {
    /// The values that must have been in it.
    pub items: Vec<Item>,
    /// Removals that found nothing.
    pub empties: Vec<Span>,
    /// Removals of unknown outcome, in the order of invocation.
    pub lost: Vec<Span>,
}

/// The verbs for insertion and removal in messages.
pub(crate) struct Words {
    pub entered: &'static str,
    pub left: &'static str,
}

/// Pairs the operations on each value. An unknown-outcome insertion whose value was never removed
/// is dropped. Returns `Err(None)` if a value is inserted twice.
pub(crate) fn collect(
    operations: &[(Span, Move)],
    values: usize,
    words: &Words,
    name: impl Fn(u32) -> String,
) -> Result<Items, Option<Decision>> {
    let mut pairs = vec![(NONE, NONE); values];
    let (mut empties, mut lost) = (Vec::new(), Vec::new());
    let Words { entered, left } = words;
    for (nth, (span, what)) in (0..).zip(operations) {
        match *what {
            Move::In(value) => {
                let pair = &mut pairs[value as usize];
                if pair.0 != NONE {
                    return Err(None);
                }
                pair.0 = nth;
            }
            Move::Out(value) => {
                let pair = &mut pairs[value as usize];
                // Two removals conflict only if there is no second insertion, so check that later.
                if pair.1 == NONE {
                    pair.1 = nth;
                }
            }
            Move::Empty => empties.push(*span),
            Move::Lost => lost.push(*span),
        }
    }
    for (nth, (span, what)) in (0..).zip(operations) {
        let Move::Out(value) = *what else { continue };
        let (enter, leave) = pairs[value as usize];
        if leave != nth {
            let places = [enter, leave].map(|nth| operations.get(nth as usize));
            let places = places.into_iter().flatten().map(|(span, _)| span.place);
            let reason = format!("{} was {left} twice and {entered} only once", name(value));
            return Err(Some(conflict(places.chain([span.place]), reason)));
        }
    }
    let mut items = Vec::with_capacity(values);
    for (value, (enter, leave)) in (0..).zip(pairs) {
        let leave = operations.get(leave as usize).map(|(span, _)| *span);
        let Some((enter, _)) = operations.get(enter as usize) else {
            let Some(leave) = leave else { continue };
            let reason = format!("{} was {left} and never {entered}", name(value));
            return Err(Some(conflict([leave.place], reason)));
        };
        let Some(leave) = leave else {
            if enter.completed != OPEN {
                let places = Places { enter: enter.place, leave: NONE };
                let enter = Window { earliest: enter.invoked, latest: enter.completed };
                let leave = Window { earliest: OPEN, latest: OPEN };
                items.push(Item { enter, leave, places, value });
            }
            continue;
        };
        let places = Places { enter: enter.place, leave: leave.place };
        if leave.completed < enter.invoked {
            let reason = format!("{} was {left} before it was {entered}", name(value));
            // The removal alone is wrong, so the later addition must not be blamed.
            return Err(Some(conflict([places.leave], reason)));
        }
        let leave = Window { earliest: leave.invoked.max(enter.invoked), latest: leave.completed };
        let enter = Window { earliest: enter.invoked, latest: enter.completed.min(leave.latest) };
        items.push(Item { enter, leave, places, value });
    }
    Ok(Items { items, empties, lost })
}

/// The maximal intervals during which the container cannot be empty.
pub(crate) struct Presence {
    /// Disjoint, sorted pairs of a start and an end event.
    runs: Vec<(u32, u32)>,
}

impl Presence {
    /// Computes the intervals for `items`.
    pub fn new(items: &[Item]) -> Self {
        let stays = items.iter().filter(|item| item.stays());
        let mut keys: Vec<u64> =
            stays.map(|item| pack(item.enter.latest, item.leave.earliest)).collect();
        keys.sort_unstable();
        let mut runs: Vec<(u32, u32)> = Vec::new();
        for key in keys {
            let (from, to) = ((key >> 32) as u32, key as u32);
            match runs.last_mut() {
                Some(run) if from <= run.1 => run.1 = run.1.max(to),
                _ => runs.push((from, to)),
            }
        }
        Self { runs }
    }

    /// Returns the first moment in `span` at which the container can be empty, as the invocation
    /// that it immediately follows.
    pub fn gap(&self, span: &Span) -> Option<u32> {
        let after = self.runs.partition_point(|run| run.0 <= span.invoked);
        let run = after.checked_sub(1).map(|last| self.runs[last]);
        let gap = run.map_or(span.invoked, |run| run.1.max(span.invoked));
        (gap < span.completed).then_some(gap)
    }
}

/// Returns the fewest items that keep the container non-empty from event `from` to event `to`. Such
/// a cover must exist.
pub(crate) fn cover(items: impl Iterator<Item = Item>, from: u32, to: u32) -> Vec<Item> {
    let mut items: Vec<Item> = items.filter(Item::stays).collect();
    items.sort_by_key(|item| item.enter.latest);
    let mut items = items.into_iter().peekable();
    let (mut chosen, mut until): (Vec<Item>, u32) = (Vec::new(), from);
    let mut best: Option<Item> = None;
    while until < to {
        while let Some(item) = items.next_if(|item| item.enter.latest <= until) {
            best = best.filter(|best| best.leave.earliest >= item.leave.earliest).or(Some(item));
        }
        let Some(item) = best.filter(|best| best.leave.earliest > until) else { break };
        until = item.leave.earliest;
        chosen.push(item);
    }
    chosen
}

/// Builds the conflict for a removal that found nothing although the container was never empty.
pub(crate) fn never_empty(
    items: &[Item],
    empty: &Span,
    container: &str,
    name: impl Fn(u32) -> String,
) -> Decision {
    let inside = cover(items.iter().copied(), empty.invoked, empty.completed);
    let places = inside.iter().flat_map(|item| [item.places.enter, item.places.leave]);
    let names = list(inside.iter().map(|item| name(item.value)));
    let reason =
        format!("the {container} was observed empty, but {names} in it throughout the operation");
    conflict(places.chain([empty.place]), reason)
}

/// Names, with the verb that fits their number.
fn list(names: impl Iterator<Item = String>) -> String {
    let names: Vec<String> = names.collect();
    match names.as_slice() {
        [one] => format!("{one} was"),
        [one, other] => format!("{one} and then {other} were"),
        [first, .., last] => format!("in turn, the values from {first} to {last} were"),
        [] => String::new(),
    }
}
