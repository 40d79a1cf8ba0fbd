//! Finds a read of a register that no write can explain, in O(n log n), even if values repeat.
//!
//! This is only a necessary condition: with repeated values, the problem is NP-complete.

use super::register::{Access, INITIAL};
use super::{NONE, OPEN, Span, conflict};
use crate::Decision;

/// Returns a conflict if an operation saw a value that had not been written by then, or that had
/// been overwritten after each of its writes. The arguments are those of
/// [`register::decide`](super::register::decide).
pub(crate) fn refute(
    operations: &[(Span, Access)],
    values: usize,
    name: impl Fn(u32) -> String,
) -> Option<Decision> {
    // By value: the invocation of each write, with the write up to there that completes last.
    let mut writes: Vec<Vec<(u32, Span)>> = vec![Vec::new(); values];
    writes[INITIAL as usize].push((0, Span { place: NONE, invoked: 0, completed: 0 }));
    // The completion of each write, with the write up to there that was invoked last.
    let mut completed: Vec<(u32, Span)> = Vec::new();
    for &(span, access) in operations {
        let (Access::Write(value) | Access::Swap(_, value)) = access else { continue };
        let of_value = &mut writes[value as usize];
        let last =
            of_value.last().map(|entry| entry.1).filter(|last| last.completed > span.completed);
        of_value.push((span.invoked, last.unwrap_or(span)));
        completed.extend((span.completed != OPEN).then_some((span.completed, span)));
    }
    completed.sort_by_key(|(at, _)| *at);
    for at in 1..completed.len() {
        if completed[at - 1].1.invoked > completed[at].1.invoked {
            completed[at].1 = completed[at - 1].1;
        }
    }
    let before = |all: &[(u32, Span)], event: u32| {
        all[..all.partition_point(|(at, _)| *at < event)].last().map(|(_, span)| *span)
    };
    operations.iter().filter(|(span, _)| span.completed != OPEN).find_map(|&(read, access)| {
        let (Access::Read(value) | Access::Swap(value, _)) = access else { return None };
        let Some(write) = before(&writes[value as usize], read.completed) else {
            let reason = format!("{} was read, but no write of it had begun", name(value));
            return Some(conflict([read.place], reason));
        };
        let over =
            before(&completed, read.invoked).filter(|later| write.completed < later.invoked)?;
        let reason = format!("{} was read after it had been overwritten", name(value));
        Some(conflict([write.place, over.place, read.place], reason))
    })
}
