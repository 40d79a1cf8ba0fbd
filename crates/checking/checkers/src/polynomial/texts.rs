//! Decides puts, appends and reads of a string in O(n log n), if no written piece is a prefix of
//! another.
//!
//! A read then splits into pieces in only one way. So each observed string is a distinct value, an
//! append swaps one string for another, and the whole is a [register](super::register). A piece
//! that no read saw was overwritten first, and is treated as an unread value.
//!
//! Among equal pieces, each string is attributed to the last one that can have been read. That is a
//! guess, so only an order is trusted then. The violations of a short history are left to the
//! search, which explains them more briefly.

use super::register::{self, Access, INITIAL};
use super::{NONE, Span, Values, conflict};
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

/// The most operations of a short history.
const SHORT: usize = 256;

/// Decides operations given in invocation order; reads must be completed.
pub(crate) fn decide(operations: &[(Span, Change<'_>)]) -> Option<Decision> {
    let decision = without_appends(operations).or_else(|| by_pieces(operations))?;
    (matches!(decision, Decision::Order(_)) || operations.len() > SHORT).then_some(decision)
}

/// Decides a string that is only ever replaced as a whole, and so is a register.
fn without_appends(operations: &[(Span, Change<'_>)]) -> Option<Decision> {
    let mut values = Values::with_capacity(0);
    values.number(&"");
    let mut accesses = Vec::with_capacity(operations.len());
    for (span, change) in operations {
        let access = match change {
            Change::Read(text) => Access::Read(values.number(text)),
            Change::Put(text) => Access::Write(values.number(text)),
            Change::Append(_) => return None,
        };
        accesses.push((*span, access));
    }
    register::decide(&accesses, values.len(), |value| format!("{:?}", values.get(value)))
}

fn by_pieces(operations: &[(Span, Change<'_>)]) -> Option<Decision> {
    let mut texts = Texts::new(operations)?;
    let distinct = texts.pieces.array_windows().all(|[(piece, _), (next, _)]| piece != next);
    let mut read = Vec::with_capacity(operations.len());
    for (span, change) in operations {
        let Change::Read(text) = change else {
            read.push(NONE);
            continue;
        };
        let Some(value) = texts.take_apart(text, span) else {
            return Some(conflict([span.place], "a part of it was never written".to_owned()));
        };
        read.push(value);
    }
    let made = match texts.writers() {
        Ok(made) => made,
        Err(reader) => {
            let reason = "no write can have put one of its parts there".to_owned();
            return distinct.then(|| conflict([reader], reason));
        }
    };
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
    let uses = read.into_iter().zip(made.iter().copied());
    let accesses: Vec<_> = operations.iter().zip(uses).map(access).collect();
    match register::decide(&accesses, values as usize, |_| String::new())? {
        Decision::Conflict(found) if distinct => {
            // Only a read shows which string a write has produced.
            let writes = operations.iter().zip(made);
            let writes = writes
                .filter(|((write, _), _)| found.operations.binary_search(&write.place).is_ok());
            let readers =
                writes.filter_map(|(_, made)| Some(texts.seen.get(made as usize)?.reader));
            let reason = "the strings that were read contradict the order of the writes";
            Some(conflict(readers.chain(found.operations.iter().copied()), reason.to_owned()))
        }
        Decision::Conflict(_) => None,
        order @ Decision::Order(_) => Some(order),
    }
}

/// A string that a read observed, in whole or as a prefix.
#[derive(Clone, Copy)]
struct Seen {
    /// The text without its last piece, and which piece that is.
    before: u32,
    piece: u32,
    /// The earliest completion of a read that observed it, and that read.
    until: u32,
    reader: u32,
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
        let has_prefix = pieces
            .array_windows()
            .any(|&[(piece, _), (next, _)]| piece != next && next.starts_with(piece));
        if has_prefix || pieces.first().is_some_and(|(one, _)| one.is_empty()) {
            return None;
        }
        let empty = Seen { before: NONE, piece: NONE, until: NONE, reader: NONE };
        Some(Self { operations, pieces, seen: vec![empty], numbers: FxHashMap::default() })
    }

    /// Interns a string that `read` returned. Returns `None` for an unwritten piece.
    fn take_apart(&mut self, mut rest: &str, read: &Span) -> Option<u32> {
        let mut value = INITIAL;
        while !rest.is_empty() {
            let behind = self.pieces.partition_point(|(piece, _)| *piece <= rest);
            let piece = behind.checked_sub(1)? as u32;
            rest = rest.strip_prefix(self.pieces[piece as usize].0)?;
            let (before, next) = (value, self.seen.len() as u32);
            value = *self.numbers.entry((before, piece)).or_insert(next);
            if value == next {
                self.seen.push(Seen { before, piece, until: NONE, reader: NONE });
            }
            let seen = &mut self.seen[value as usize];
            (seen.until, seen.reader) = (seen.until, seen.reader).min((read.completed, read.place));
        }
        Some(value)
    }

    /// Returns the observed string that each operation produced, or else a reader of a string that
    /// has no writer.
    fn writers(&self) -> Result<Vec<u32>, u32> {
        let mut made = vec![NONE; self.operations.len()];
        let mut values: Vec<u32> = (1..self.seen.len() as u32).collect();
        values.sort_by_key(|&value| Reverse(self.seen[value as usize].until));
        for value in values {
            let Seen { before, piece, until, reader } = self.seen[value as usize];
            let text = self.pieces[piece as usize].0;
            let same = self.pieces[..=piece as usize].iter().rev();
            let writer = same.take_while(|(other, _)| *other == text).find(|(_, writer)| {
                let (span, change) = self.operations[*writer as usize];
                made[*writer as usize] == NONE
                    && span.invoked < until
                    && (before == INITIAL || matches!(change, Change::Append(_)))
            });
            made[writer.ok_or(reader)?.1 as usize] = value;
        }
        Ok(made)
    }
}
