//! A broker's durable log: a header with a snapshot, and then one entry on each line.

use super::Bug;
use crate::disk;
use crate::protocol::Update;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;

/// The number of applied entries that causes a compaction.
const COMPACT_AFTER: usize = 4;

/// A number of entries, and the epoch of the last one.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Position {
    pub offset: usize,
    pub epoch: u64,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Entry {
    pub epoch: u64,
    pub key: String,
    pub update: Update,
}

/// The values after the entries up to `end`.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Snapshot {
    pub end: Position,
    pub values: BTreeMap<String, String>,
}

/// The next step that makes a follower's log equal to the leader's.
#[derive(Serialize, Deserialize)]
pub enum Change {
    Append(Vec<Entry>),
    DropLast,
    Install(Snapshot),
}

pub struct Log {
    /// How often this broker has started.
    pub start: u64,
    /// The state at the high watermark.
    pub applied: Snapshot,
    base: Snapshot,
    entries: Vec<Entry>,
    folder: PathBuf,
    file: File,
    bug: Bug,
}

fn lines(records: &[impl Serialize]) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    for record in records {
        serde_json::to_writer(&mut bytes, record)?;
        bytes.push(b'\n');
    }
    Ok(bytes)
}

fn encode(start: u64, base: &Snapshot, entries: &[Entry]) -> io::Result<Vec<u8>> {
    Ok([lines(&[(start, base)])?, lines(entries)?].concat())
}

impl Log {
    pub fn open(folder: PathBuf, bug: Bug) -> io::Result<Self> {
        let mut header: Option<(u64, Snapshot)> = None;
        let mut entries = Vec::new();
        disk::replay(&disk::read(&folder)?, |line| {
            match header {
                None => header = Some(serde_json::from_str(line).ok()?),
                Some(_) => entries.push(serde_json::from_str(line).ok()?),
            }
            Some(())
        });
        let (last_start, base) = header.unwrap_or_default();
        let start = last_start + 1;
        let file = disk::rewrite(&folder, &encode(start, &base, &entries)?)?;
        Ok(Self { start, applied: base.clone(), base, entries, folder, file, bug })
    }

    pub fn end(&self) -> Position {
        let epoch = self.entries.last().map_or(self.base.end.epoch, |entry| entry.epoch);
        Position { offset: self.base.end.offset + self.entries.len(), epoch }
    }

    pub fn watermark(&self) -> usize {
        self.applied.end.offset
    }

    /// Returns the change for a follower whose log ends at `end`.
    pub fn change_after(&self, end: Position) -> Change {
        let Some(known) = end.offset.checked_sub(self.base.end.offset) else {
            return Change::Install(self.base.clone());
        };
        let Some((shared, missing)) = self.entries.split_at_checked(known) else {
            return Change::DropLast;
        };
        let epoch = shared.last().map_or(self.base.end.epoch, |entry| entry.epoch);
        if epoch == end.epoch || self.bug == Bug::EpochsNotCompared {
            Change::Append(missing.to_vec())
        } else {
            Change::DropLast
        }
    }

    pub fn append(&mut self, entries: Vec<Entry>) -> io::Result<()> {
        if !entries.is_empty() {
            self.file.write_all(&lines(&entries)?)?;
            self.file.sync_data()?;
            self.entries.extend(entries);
        }
        Ok(())
    }

    pub fn truncate(&mut self, offset: usize) -> io::Result<()> {
        self.entries.truncate(offset.max(self.watermark()) - self.base.end.offset);
        self.save(self.entries.len())
    }

    pub fn install(&mut self, snapshot: Snapshot) -> io::Result<()> {
        self.applied = snapshot.clone();
        self.base = snapshot;
        self.entries.clear();
        if self.bug == Bug::SnapshotNotSaved { Ok(()) } else { self.save(0) }
    }

    /// Applies the entries up to `watermark`, and compacts the log if enough are applied.
    pub fn commit(&mut self, watermark: usize) -> io::Result<()> {
        let base = self.base.end.offset;
        while self.watermark() < watermark
            && let Some(entry) = self.entries.get(self.watermark() - base)
        {
            entry.update.apply(self.applied.values.entry(entry.key.clone()).or_default());
            self.applied.end = Position { offset: self.watermark() + 1, epoch: entry.epoch };
        }
        let applied = self.watermark() - base;
        if applied < COMPACT_AFTER {
            return Ok(());
        }
        self.entries.drain(..applied);
        self.base = self.applied.clone();
        self.save(if self.bug == Bug::CompactionDropsTail { 0 } else { self.entries.len() })
    }

    /// Replaces the file by the snapshot and the first `count` entries.
    fn save(&mut self, count: usize) -> io::Result<()> {
        let bytes = encode(self.start, &self.base, &self.entries[..count])?;
        self.file = disk::rewrite(&self.folder, &bytes)?;
        Ok(())
    }
}
