//! Decides a log in O(n log n): the offsets give the order of the appends.
//!
//! The append at an offset must take effect before any operation that saw this or a later offset
//! completes, and after any read that found the offset empty began. Appends of unknown outcome fill
//! the offsets that no completed append has.

use super::{NONE, OPEN, Span, conflict};
use crate::Decision;
use std::collections::BTreeSet;

/// An operation on a log. Values are numbered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Entry {
    /// Appends a value. The offset is `None` if the outcome is unknown.
    Append(Option<u64>, u32),
    /// Reads a value at an offset.
    Read(u64, u32),
    /// Finds that the log ends before an offset.
    End(u64),
}

/// An event, and the operation that it belongs to.
type Moment = (u32, u32);

/// What is known about one offset.
#[derive(Clone, Copy)]
struct Slot {
    append: Option<u32>,
    /// The value, and an operation that shows it.
    value: Option<(u32, u32)>,
    /// The append takes effect after this invocation.
    after: Option<Moment>,
    /// The append takes effect before this completion.
    before: Moment,
}

/// Decides operations in the order of invocation. `show` formats a value.
pub(crate) fn decide(operations: &[(Span, Entry)], show: impl Fn(u32) -> String) -> Decision {
    let order = slots(operations, &show).and_then(|mut slots| {
        fill(&mut slots, operations, &show)?;
        Ok(order(&slots, operations))
    });
    order.map_or_else(|conflict| conflict, Decision::Order)
}

/// Collects the constraints on each offset, or returns a conflict between them.
fn slots(
    operations: &[(Span, Entry)],
    show: impl Fn(u32) -> String,
) -> Result<Vec<Slot>, Decision> {
    let appends = operations.iter().filter(|(_, entry)| matches!(entry, Entry::Append(..))).count();
    let empty = Slot { append: None, value: None, after: None, before: (OPEN, NONE) };
    let mut slots = vec![empty; appends];
    let mut length = 0;
    for &(Span { place, invoked, completed }, entry) in operations {
        let (offset, value) = match entry {
            Entry::Append(None, _) => continue,
            Entry::Append(Some(offset), value) | Entry::Read(offset, value) => {
                (offset, Some(value))
            }
            Entry::End(offset) => (offset, None),
        };
        let slot = usize::try_from(offset).ok().and_then(|offset| slots.get_mut(offset));
        let Some(slot) = slot else {
            if value.is_none() {
                continue;
            }
            let reason = format!("offset {offset} was used, but there are only {appends} appends");
            return Err(conflict([place], reason));
        };
        if !matches!(entry, Entry::Read(..)) {
            slot.after = slot.after.max(Some((invoked, place)));
        }
        let Some(value) = value else { continue };
        if matches!(entry, Entry::Append(..))
            && let Some(other) = slot.append.replace(place)
        {
            return Err(conflict([other, place], format!("two appends got offset {offset}")));
        }
        let (known, other) = *slot.value.get_or_insert((value, place));
        if known != value {
            let reason = format!("offset {offset} held both {} and {}", show(known), show(value));
            return Err(conflict([other, place], reason));
        }
        slot.before = slot.before.min((completed, place));
        length = length.max(offset as usize + 1);
    }
    slots.truncate(length);
    let mut before = (OPEN, NONE);
    for (offset, slot) in slots.iter_mut().enumerate().rev() {
        before = before.min(slot.before);
        slot.before = before;
        if let Some(after) = slot.after.filter(|after| after.0 > before.0) {
            let reason = format!("offset {offset} was still free after the log had grown past it");
            return Err(conflict([before.1, after.1], reason));
        }
    }
    Ok(slots)
}

/// Assigns appends of unknown outcome to the offsets that have none.
fn fill(
    slots: &mut [Slot],
    operations: &[(Span, Entry)],
    show: impl Fn(u32) -> String,
) -> Result<(), Decision> {
    let unknown = operations.iter().filter_map(|(span, entry)| match entry {
        Entry::Append(None, value) => Some((*value, (span.invoked, span.place))),
        _ => None,
    });
    let mut unknown: BTreeSet<(u32, Moment)> = unknown.collect();
    // An offset that was read takes the latest append in time, which leaves the most for the rest.
    for (offset, slot) in slots.iter_mut().enumerate().filter(|(_, slot)| slot.append.is_none()) {
        let Some((value, reader)) = slot.value else { continue };
        let Some(&(_, append)) = unknown.range((value, (0, 0))..(value, slot.before)).next_back()
        else {
            let value = show(value);
            let reason = format!("{value} was read at offset {offset}, where no append had put it");
            return Err(conflict([reader, slot.before.1], reason));
        };
        unknown.remove(&(value, append));
        (slot.append, slot.after) = (Some(append.1), slot.after.max(Some(append)));
    }
    let mut rest: BTreeSet<Moment> = unknown.into_iter().map(|(_, append)| append).collect();
    for (offset, slot) in slots.iter_mut().enumerate().filter(|(_, slot)| slot.append.is_none()) {
        let Some(append) = rest.pop_first().filter(|append| *append < slot.before) else {
            let reason = format!("offset {offset} was skipped: no append can have filled it");
            return Err(conflict([slot.before.1], reason));
        };
        (slot.append, slot.after) = (Some(append.1), slot.after.max(Some(append)));
    }
    Ok(())
}

/// Places every operation as early as possible.
fn order(slots: &[Slot], operations: &[(Span, Entry)]) -> Vec<u32> {
    let mut times = Vec::with_capacity(slots.len());
    // The time, a rank among operations at that time, and the operation.
    let mut order: Vec<(u32, u64, u32)> = Vec::with_capacity(operations.len());
    let mut time = 0;
    for (offset, slot) in (0..).zip(slots) {
        time = time.max(slot.after.map_or(0, |after| after.0));
        times.push(time);
        order.extend(slot.append.map(|append| (time, 1 + offset, append)));
    }
    order.extend(operations.iter().filter_map(|&(span, entry)| match entry {
        Entry::Append(..) => None,
        Entry::Read(at, _) => Some((span.invoked.max(times[at as usize]), u64::MAX, span.place)),
        Entry::End(_) => Some((span.invoked, 0, span.place)),
    }));
    order.sort_unstable();
    order.into_iter().map(|(_, _, place)| place).collect()
}
