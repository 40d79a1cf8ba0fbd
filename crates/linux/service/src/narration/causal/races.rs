//! Keeps the statements that may have decided a race, however many others a run has.
//!
//! A trace usually prefers writes to reads. But a job queue can fill it with writes, while the bug
//! is one empty `SELECT`. So two kinds of statements come first:
//!
//! - those whose result differs from that in a serial run of the same operations
//! - a read of a table or key that another operation writes, together with that write
//!
//! A queue has both kinds too. So each *object*, a table or a key, gets only a few lines, and the
//! objects with the least traffic get theirs first.

use super::decoded::Interest;
use super::{Chooser, Reason};
use crate::narration::exchanges::Placed;
use history::Intent;
use std::collections::BTreeMap;
use world::EventKind;

/// The maximum number of lines kept because their result differs from a serial run's.
const MAX_DIFFERING: usize = 8;
/// The maximum number of lines kept as conflicting reads and writes.
const MAX_CONFLICTING: usize = 12;
/// The limit for each of three sets of one object's lines: differing results, reads and writes.
const MAX_PER_OBJECT: usize = 3;

/// Stands for the operation behind a statement, which the traffic does not name. Concurrent
/// operations use different connections, or share one at different times.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Party {
    connection: u64,
    /// The number of operations that had started before the statement.
    invoked: usize,
}

/// A read or a write at a database.
struct Access<'a> {
    line: usize,
    party: Party,
    placed: &'a Placed<'a>,
}

impl Access<'_> {
    /// Returns the accessed object without ids, so that `job:17` and `job:18` count as one.
    fn family(&self) -> String {
        let words = self.placed.exchange.object.split([':', '_', '.', '/']);
        words.filter(|word| !word.contains(char::is_numeric)).collect()
    }

    /// Returns whether this access reads the object that another party writes in `write`. Naming
    /// the table in a join counts as reading it.
    fn conflicts_with(&self, write: &Self) -> bool {
        let read = self.placed.exchange;
        let object = &write.placed.exchange.object;
        let mut names = read.request.split([' ', ',', '(', ')', ';']);

        read.intent == Intent::Read
            && self.party != write.party
            && self.placed.server == write.placed.server
            && !object.is_empty()
            && (read.object == *object || names.any(|name| name == object))
    }
}

/// Returns the lines of the first writes to an object and of the reads that conflict with them.
fn conflicts(object: &[&Access<'_>], all: &[Access<'_>]) -> Vec<usize> {
    let mut writes = Vec::from_iter(object.iter().filter(|access| access.placed.changes_data()));
    writes.dedup_by_key(|write| write.party);
    writes.truncate(MAX_PER_OBJECT);

    // A party acts on its last read before it writes.
    let mut reads: Vec<&Access<'_>> = Vec::new();
    for read in all.iter().filter(|read| writes.iter().any(|write| read.conflicts_with(write))) {
        let has_written =
            writes.iter().any(|write| write.party == read.party && write.line < read.line);
        match reads.iter().position(|earlier| earlier.party == read.party) {
            Some(index) if !has_written => reads[index] = read,
            None if reads.len() < MAX_PER_OBJECT => reads.push(read),
            _ => {}
        }
    }

    if reads.is_empty() {
        return Vec::new();
    }
    reads.iter().chain(writes).map(|access| access.line).collect()
}

impl<'a> Chooser<'a> {
    /// Adds the statements that may have decided a race. `interests` has an item for each line.
    pub(super) fn add_races(&mut self, interests: &[Interest]) {
        let accesses = self.accesses(interests);
        let mut by_object = BTreeMap::<String, Vec<&Access<'_>>>::new();
        for access in &accesses {
            by_object.entry(access.family()).or_default().push(access);
        }

        let differs = |access: &&Access<'_>| access.placed.exchange.differs_from_serial;
        let mut objects = Vec::from_iter(by_object.into_values());
        objects.sort_by_key(|object| (!object.iter().any(differs), object.len()));

        let differing = objects
            .iter()
            .flat_map(|object| object.iter().copied().filter(differs).take(MAX_PER_OBJECT));
        self.promote(differing.take(MAX_DIFFERING).map(|access| access.line), Reason::Race);

        let conflicting = objects.iter().flat_map(|object| conflicts(object, &accesses));
        self.promote(conflicting.take(MAX_CONFLICTING), Reason::Race);
    }

    /// Returns the reads and writes of the operations that have probably led to the failure.
    fn accesses(&self, interests: &[Interest]) -> Vec<Access<'a>> {
        let mut accesses = Vec::new();
        let mut invoked = 0;
        for (line, interest) in interests.iter().enumerate() {
            invoked += usize::from(self.event(line).what == EventKind::Invoke);
            let Some(placed) = self.placed[line] else { continue };

            let exchange = placed.exchange;
            let touches_data = !exchange.is_http && exchange.intent >= Intent::Read;
            if touches_data && *interest == Interest::Cause && !placed.is_idle {
                let party = Party { connection: exchange.connection, invoked };
                accesses.push(Access { line, party, placed });
            }
        }
        accesses
    }
}
