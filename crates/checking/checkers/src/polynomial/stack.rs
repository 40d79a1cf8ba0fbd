//! Decides a stack with distinct values.
//!
//! A value must be on the stack from the end of its push to the start of its pop; this is its
//! *core*. A value whose push and pop overlap has no core. It is pushed and popped at one moment,
//! which affects nothing else.
//!
//! The stack can be empty at any moment that no core covers, because its values can be popped just
//! before or pushed just after. So each *run* of overlapping cores is checked separately. The stack
//! is never empty during a run, so one value is below all others: one that can be pushed before the
//! run starts and popped after it ends. Any such value will do, because the others can go on top of
//! it in any order that is valid without it. Removing it splits the run into smaller ones, which
//! are handled in the same way. A run without such a value is a conflict, as are the few values
//! whose cores cover it.
//!
//! Each step takes O(log n) with three trees, except that the search for the bottom value may skip
//! pushes that overlap the start of the run: O(k log n) for k clients in the worst case.
//!
//! Pops of unknown outcome are left out if that does no harm. Otherwise they take the values that
//! nobody popped, the most urgent first. That is a guess, so it can only yield an order.

use super::blocks::pack;
use super::items::{self, Item, Items, Move, Presence, Window, Words};
use super::trees::{Alive, Depths, Reach};
use super::{FAR, OPEN, Span, conflict};
use crate::Decision;
use std::collections::BTreeSet;

/// How many times pops of unknown outcome are assigned to values.
const GUESSES: usize = 32;

/// Decides operations given in invocation order; empty pops must be completed. `values` is the
/// number of values, and `name` formats one. Returns `None` if a value is pushed twice, or if the
/// verdict depends on which value an unknown-outcome pop took.
pub(crate) fn decide(
    operations: &[(Span, Move)],
    values: usize,
    name: impl Fn(u32) -> String,
) -> Option<Decision> {
    let words = Words { entered: "pushed", left: "popped" };
    let Items { mut items, empties, lost } = match items::collect(operations, values, &words, &name)
    {
        Ok(items) => items,
        Err(conflict) => return conflict,
    };
    for item in items.iter_mut().filter(|item| item.leave.earliest == OPEN) {
        item.leave = Window { earliest: FAR, latest: OPEN };
    }
    let certain = lost.is_empty() || items.iter().all(|item| item.leave.earliest != FAR);
    let mut stuck = match arrange(items.clone(), &empties) {
        Ok(order) => return Some(Decision::Order(order)),
        Err(stuck) => stuck,
    };
    if !certain {
        // The values that were popped must have an order whatever became of the others.
        let popped: Vec<Item> =
            items.iter().copied().filter(|item| item.leave.earliest != FAR).collect();
        let Err(among_popped) = arrange(popped.clone(), &empties) else {
            return guess(&items, &empties, &lost).map(Decision::Order);
        };
        (items, stuck) = (popped, among_popped);
    }
    Some(match stuck {
        Stuck::Empty(empty) => items::never_empty(&items, &empty, "stack", &name),
        Stuck::Run(run) => no_bottom(&run, name),
    })
}

/// Why there is no order.
enum Stuck {
    /// This pop found nothing, but the stack cannot have been empty.
    Empty(Span),
    /// None of these values can be the lowest.
    Run(Vec<Item>),
}

/// Orders the pushes and pops of `items`, and the pops that found nothing.
fn arrange(mut items: Vec<Item>, empties: &[Span]) -> Result<Vec<u32>, Stuck> {
    let presence = Presence::new(&items);
    let mut moments: Vec<(u32, u32, u32)> = Vec::new();
    for empty in empties {
        let gap = presence.gap(empty).ok_or(Stuck::Empty(*empty))?;
        moments.push((gap, empty.place, super::NONE));
    }
    let passing = items.iter().filter(|item| !item.stays());
    moments.extend(passing.map(|item| (item.leave.earliest, item.places.enter, item.places.leave)));
    moments.sort_unstable();
    items.retain(Item::stays);
    items.sort_by_key(|item| item.enter.latest);
    let steps = Layers::new(&items).peel().map_err(Stuck::Run)?;
    Ok(merge(&steps, &moments))
}

/// Looks for an order in which the `lost` pops take values that nobody else popped. The value with
/// the earliest deadline gets the earliest pop. If that fails, the values at fault move up.
fn guess(items: &[Item], empties: &[Span], lost: &[Span]) -> Option<Vec<u32>> {
    let mut unpopped = deadlines(items, empties);
    for _ in 0..GUESSES {
        unpopped.sort_by_key(|&(deadline, _)| deadline);
        let mut guessed = items.to_vec();
        for (&(_, index), pop) in unpopped.iter().zip(lost) {
            let item = &mut guessed[index];
            item.leave.earliest = pop.invoked.max(item.enter.earliest);
            item.places.leave = pop.place;
        }
        let culprits = match arrange(guessed.clone(), empties) {
            Ok(order) => return Some(order),
            Err(Stuck::Run(run)) => run,
            Err(Stuck::Empty(empty)) => {
                items::cover(guessed.into_iter(), empty.invoked, empty.completed)
            }
        };
        let culprits: BTreeSet<u32> = culprits.iter().map(|item| item.value).collect();
        let mut moved = false;
        for (deadline, index) in &mut unpopped {
            let item = &items[*index];
            if culprits.contains(&item.value) && *deadline > item.enter.latest {
                (*deadline, moved) = (item.enter.latest, true);
            }
        }
        if !moved {
            break;
        }
    }
    None
}

/// Returns the index of each value that nobody popped, with the event by which it must be gone: the
/// end of a pop that found nothing, or that took a value from below it.
fn deadlines(items: &[Item], empties: &[Span]) -> Vec<(u32, usize)> {
    let (mut unpopped, mut popped): (Vec<usize>, Vec<usize>) =
        (0..items.len()).partition(|&index| items[index].leave.earliest == FAR);
    unpopped.sort_by_key(|&index| items[index].enter.earliest);
    popped.sort_by_key(|&index| items[index].enter.latest);
    let mut popped = popped.into_iter().map(|index| &items[index]).peekable();
    let mut below: BTreeSet<(u32, u32)> =
        empties.iter().map(|empty| (empty.invoked, empty.completed)).collect();
    let deadline = |index: usize| {
        let Window { earliest: invoked, latest: pushed } = items[index].enter;
        while let Some(lower) = popped.next_if(|lower| lower.enter.latest < invoked) {
            below.insert((lower.leave.earliest, lower.leave.latest));
        }
        let mut deadline = OPEN;
        for &(begins, ends) in below.range((pushed, 0)..) {
            if begins > deadline {
                break;
            }
            deadline = deadline.min(ends);
        }
        (deadline, index)
    };
    unpopped.into_iter().map(deadline).collect()
}

/// A push or a pop, right after an event; at one moment pops come before pushes.
#[derive(Clone, Copy)]
struct Step {
    at: u32,
    is_push: bool,
    place: u32,
}

/// Merges the pushes and pops with the operations that take effect at a single moment.
fn merge(steps: &[Step], moments: &[(u32, u32, u32)]) -> Vec<u32> {
    let mut order = Vec::with_capacity(steps.len() + 2 * moments.len());
    let mut moments = moments.iter().peekable();
    let mut pass = |order: &mut Vec<u32>, before: (u32, bool)| {
        while let Some((_, one, other)) = moments.next_if(|moment| (moment.0, false) < before) {
            order.push(*one);
            order.extend((*other != super::NONE).then_some(*other));
        }
    };
    for step in steps {
        pass(&mut order, (step.at, step.is_push));
        order.push(step.place);
    }
    pass(&mut order, (u32::MAX, true));
    order
}

/// The values sorted by the start of their cores, to be removed from the bottom up.
struct Layers<'a> {
    items: &'a [Item],
    /// The positions of each core's start and end in `row`.
    places: Vec<(u32, u32)>,
    /// All starts and ends in order, each with its event and the number of cores started so far.
    row: Vec<(u32, u32)>,
    /// How many cores cover the moment after each.
    depths: Depths,
    /// How early values can be pushed and how late popped.
    reach: Reach,
    alive: Alive,
}

/// An item on the work stack.
enum Task {
    /// Checks the runs of the cores in this index range.
    Runs(usize, usize),
    /// Pop this value, at this event.
    Pop(usize, u32),
}

impl<'a> Layers<'a> {
    fn new(items: &'a [Item]) -> Self {
        let mut ends: Vec<u64> =
            (0..).zip(items).map(|(nth, item)| pack(item.leave.earliest, nth)).collect();
        ends.sort_unstable();
        let mut places = vec![(0, 0); items.len()];
        let (mut row, mut depths) = (Vec::new(), Vec::new());
        let mut begun = 0;
        for (ended, end) in ends.into_iter().enumerate() {
            while begun < items.len() && items[begun].enter.latest < (end >> 32) as u32 {
                places[begun].0 = row.len() as u32;
                row.push((items[begun].enter.latest, begun as u32 + 1));
                begun += 1;
                depths.push((begun - ended) as u32);
            }
            places[end as u32 as usize].1 = row.len() as u32;
            row.push(((end >> 32) as u32, begun as u32));
            depths.push((begun - ended - 1) as u32);
        }
        let reach = Reach::new(items.iter().map(|item| (item.enter.earliest, item.leave.latest)));
        let alive = Alive::new(items.len());
        Self { items, places, row, depths: Depths::new(&depths), reach, alive }
    }

    /// Returns the pushes and pops in order, or the values of a run that has no bottom value.
    fn peel(mut self) -> Result<Vec<Step>, Vec<Item>> {
        let mut steps = Vec::with_capacity(2 * self.items.len());
        let mut tasks = vec![Task::Runs(0, self.items.len())];
        while let Some(task) = tasks.pop() {
            let (from, to) = match task {
                Task::Runs(from, to) => (from, to),
                Task::Pop(nth, at) => {
                    if at < FAR {
                        let place = self.items[nth].places.leave;
                        steps.push(Step { at, is_push: false, place });
                    }
                    continue;
                }
            };
            let first = self.alive.from(from);
            if first >= to {
                continue;
            }
            let begin = self.items[first].enter.latest;
            let last = self.depths.first_zero(self.places[first].0 as usize);
            let (end, until) = (self.row[last].0, self.row[last].1 as usize);
            let Some(lowest) = self.reach.find(first, until, begin, end) else {
                let run = (first..until).filter(|&nth| self.alive.is(nth));
                let run = run.map(|nth| self.items[nth]);
                return Err(items::cover(run, begin, end));
            };
            steps.push(Step {
                at: begin - 1,
                is_push: true,
                place: self.items[lowest].places.enter,
            });
            self.take(lowest);
            tasks.extend([Task::Runs(until, to), Task::Pop(lowest, end), Task::Runs(first, until)]);
        }
        Ok(steps)
    }

    fn take(&mut self, nth: usize) {
        let (begin, end) = self.places[nth];
        self.depths.lower(begin as usize, end as usize);
        self.reach.remove(nth);
        self.alive.remove(nth);
    }
}

/// Builds the conflict for a run in which no value can be below the others.
fn no_bottom(run: &[Item], name: impl Fn(u32) -> String) -> Decision {
    let places = run.iter().flat_map(|item| [item.places.enter, item.places.leave]);
    let names: Vec<String> = run.iter().map(|item| name(item.value)).collect();
    let reason = match names.as_slice() {
        [one, other] => {
            format!("{one} was pushed before {other}, which was still there when {one} was popped")
        }
        _ => format!(
            "the stack always held at least one of {}, but none of them can have been at the \
             bottom",
            names.join(", ")
        ),
    };
    conflict(places, reason)
}
