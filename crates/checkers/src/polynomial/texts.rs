//! Orders puts, appends and reads of a string in O(n log n), if no written piece is a prefix of
//! another.
//!
//! A read then splits into pieces in only one way. So each observed string is a distinct value, an
//! append swaps one string for another, and the whole is a [register](super::register). A piece
//! that no read saw was overwritten first, and is treated as an unread value.
//!
//! Among equal pieces, each string is attributed to the last one that can have been read. That is a
//! guess, so only an order is trusted. Violations are left to the search, which also explains them
//! more briefly.

use super::register::{self, Access, INITIAL};
use super::{NONE, Span};
use crate::Decision;
use rustc_hash::FxHashMap;
use std::cmp::Reverse;

/// An operation on the string, which is initially empty.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Change<'a> {
    Read(&'a str),
    Put(&'a str),
    Append(&'a str),
}

/// Finds an order of operations given in invocation order; reads must be completed.
pub(crate) fn order(operations: &[(Span, Change<'_>)]) -> Option<Decision> {
    let mut texts = Texts::new(operations)?;
    let mut read = Vec::with_capacity(operations.len());
    for (span, change) in operations {
        read.push(match change {
            Change::Read(text) => texts.take_apart(text, span.completed)?,
            Change::Put(_) | Change::Append(_) => NONE,
        });
    }
    let made = texts.writers()?;
    let mut values = texts.seen.len() as u32;
    let access = |((span, change), (read, made)): (&(Span, Change<'_>), (u32, u32))| {
        let access = match (change, made) {
            (Change::Read(_), _) => Access::Read(read),
            (_, NONE) => {
                values += 1;
                Access::Write(values - 1)
            }
            (Change::Put(_), value) => Access::Write(value),
            (Change::Append(_), value) => Access::Swap(texts.seen[value as usize].before, value),
        };
        (*span, access)
    };
    let accesses: Vec<_> = operations.iter().zip(read.into_iter().zip(made)).map(access).collect();
    let decision = register::decide(&accesses, values as usize, |_| String::new())?;
    matches!(decision, Decision::Order(_)).then_some(decision)
}

/// A string that a read observed, in whole or as a prefix.
#[derive(Clone, Copy)]
struct Seen {
    /// The text without its last piece, and which piece that is.
    before: u32,
    piece: u32,
    /// The earliest completion of a read that observed it.
    until: u32,
}

struct Texts<'a> {
    operations: &'a [(Span, Change<'a>)],
    /// The sorted pieces, each with its writer. A string can only start with the last piece that
    /// does not sort after it.
    pieces: Vec<(&'a str, u32)>,
    /// The observed strings, indexed by their register value.
    seen: Vec<Seen>,
    /// The value of each string, by its prefix and its last piece.
    numbers: FxHashMap<(u32, u32), u32>,
}

impl<'a> Texts<'a> {
    /// Returns `None` if a piece is empty or is a prefix of another.
    fn new(operations: &'a [(Span, Change<'a>)]) -> Option<Self> {
        let piece = |(nth, (_, change)): (u32, &(Span, Change<'a>))| match *change {
            Change::Put(piece) | Change::Append(piece) => Some((piece, nth)),
            Change::Read(_) => None,
        };
        let mut pieces: Vec<(&str, u32)> = (0..).zip(operations).filter_map(piece).collect();
        pieces.sort_unstable();
        let begins = |two: &[(&str, u32)]| two[0].0 != two[1].0 && two[1].0.starts_with(two[0].0);
        if pieces.windows(2).any(begins) || pieces.first().is_some_and(|(one, _)| one.is_empty()) {
            return None;
        }
        let empty = Seen { before: NONE, piece: NONE, until: NONE };
        Some(Self { operations, pieces, seen: vec![empty], numbers: FxHashMap::default() })
    }

    /// Interns a string that was read by event `completed`. Returns `None` for an unwritten piece.
    fn take_apart(&mut self, mut rest: &str, completed: u32) -> Option<u32> {
        let mut value = INITIAL;
        while !rest.is_empty() {
            let behind = self.pieces.partition_point(|(piece, _)| *piece <= rest);
            let piece = behind.checked_sub(1)? as u32;
            rest = rest.strip_prefix(self.pieces[piece as usize].0)?;
            let (before, next) = (value, self.seen.len() as u32);
            value = *self.numbers.entry((before, piece)).or_insert(next);
            if value == next {
                self.seen.push(Seen { before, piece, until: completed });
            }
            let seen = &mut self.seen[value as usize];
            seen.until = seen.until.min(completed);
        }
        Some(value)
    }

    /// Returns the observed string that each operation produced, or `None` if one has no writer.
    fn writers(&self) -> Option<Vec<u32>> {
        let mut made = vec![NONE; self.operations.len()];
        let mut values: Vec<u32> = (1..self.seen.len() as u32).collect();
        values.sort_unstable_by_key(|&value| Reverse(self.seen[value as usize].until));
        for value in values {
            let Seen { before, piece, until } = self.seen[value as usize];
            let text = self.pieces[piece as usize].0;
            let same = self.pieces[..=piece as usize].iter().rev();
            let writer = same.take_while(|(other, _)| *other == text).find(|(_, writer)| {
                let (span, change) = self.operations[*writer as usize];
                made[*writer as usize] == NONE
                    && span.invoked < until
                    && (before == INITIAL || matches!(change, Change::Append(_)))
            });
            made[writer?.1 as usize] = value;
        }
        Some(made)
    }
}
