//! A node's term, vote and entries, kept as records in one append-only file.

use super::Bug;
use super::message::{Entry, Tip};
use crate::disk;
use crate::wire::{format_optional, parse_optional};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

/// After an error, memory and disk may differ, so the process must end.
pub struct Storage {
    file: File,
    term: u64,
    vote: Option<usize>,
    entries: Vec<Entry>,
    /// Whether the file has records that are not synced.
    dirty: bool,
    bug: Bug,
}

impl Storage {
    pub fn recover(folder: &Path, bug: Bug) -> io::Result<Self> {
        let bytes = disk::read(folder)?;
        let (mut term, mut vote, mut entries) = (0, None, Vec::new());
        let valid = disk::replay(&bytes, |record| {
            match record.split_once(' ')? {
                ("term", rest) => {
                    let (number, candidate) = rest.split_once(' ')?;
                    (term, vote) = (number.parse().ok()?, parse_optional(candidate)?);
                }
                ("entry", entry) => entries.push(Entry::parse(entry)?),
                ("truncate", length) => entries.truncate(length.parse().ok()?),
                _ => return None,
            }
            Some(())
        });
        Ok(Self { file: disk::rewrite(folder, valid)?, term, vote, entries, dirty: false, bug })
    }

    pub fn term(&self) -> u64 {
        self.term
    }

    pub fn vote(&self) -> Option<usize> {
        self.vote
    }

    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the tip of the first `index` entries, or of all if there are fewer.
    pub fn tip_at(&self, index: usize) -> Tip {
        let prefix = self.entries.get(..index).unwrap_or(&self.entries);
        Tip { term: prefix.last().map_or(0, |entry| entry.term), index: prefix.len() }
    }

    pub fn tip(&self) -> Tip {
        self.tip_at(self.entries.len())
    }

    /// Sets the term and the vote durably.
    pub fn set_term(&mut self, term: u64, vote: Option<usize>) -> io::Result<()> {
        (self.term, self.vote) = (term, vote);
        self.write(&format!("term {term} {}\n", format_optional(vote)))?;
        self.sync()
    }

    /// Adds an entry, which is durable after the next sync.
    pub fn push(&mut self, entry: Entry) -> io::Result<()> {
        self.write(&format!("entry {entry}\n"))?;
        self.entries.push(entry);
        Ok(())
    }

    /// Drops any entries after the first `length`, which is durable after the next sync.
    pub fn truncate(&mut self, length: usize) -> io::Result<()> {
        if length < self.entries.len() && self.bug != Bug::TruncationLost {
            self.write(&format!("truncate {length}\n"))?;
        }
        self.entries.truncate(length);
        Ok(())
    }

    pub fn sync(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.dirty) { self.file.sync_data() } else { Ok(()) }
    }

    fn write(&mut self, record: &str) -> io::Result<()> {
        self.dirty = true;
        self.file.write_all(record.as_bytes())
    }
}
