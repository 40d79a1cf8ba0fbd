//! The Raft log and the vote, in memory and in one file of JSON lines.
//!
//! Votes and entries are appended to the file. Removing entries rewrites it, which is cheap because
//! snapshots keep the log short. Every change is synced before openraft learns that it is done.

use crate::{Entry, LogId, Types, Vote, files};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, RaftLogReader};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Write};
use std::ops::RangeBounds;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

/// A line of the file.
#[derive(Serialize, Deserialize)]
enum Record {
    Vote(Vote),
    /// The last entry that was removed because a snapshot covers it.
    Purged(LogId),
    Entry(Entry),
}

/// The contents of the log.
#[derive(Default)]
struct Contents {
    vote: Option<Vote>,
    purged: Option<LogId>,
    entries: Vec<Entry>,
}

impl Contents {
    fn add(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Purged(id) => self.purged = Some(id),
            Record::Entry(entry) => {
                // Raft's Log Matching: logs that share an entry also share the one before it.
                probe::agree("log matching", entry.log_id, self.last_id());
                self.entries.push(entry);
            }
        }
    }

    fn last_id(&self) -> Option<LogId> {
        self.entries.last().map(|entry| entry.log_id).or(self.purged)
    }

    fn encode(&self) -> io::Result<Vec<u8>> {
        let header = [self.vote.map(Record::Vote), self.purged.map(Record::Purged)];
        let entries = self.entries.iter().cloned().map(Record::Entry);
        files::encode(header.into_iter().flatten().chain(entries))
    }

    /// States the invariants of the vote, which must be durable by now.
    fn check_vote(&self) {
        let Vote { leader_id, committed } = self.vote.unwrap_or_else(|| Vote::new(0, 0));
        // openraft calls a vote committed once its candidate has won the election.
        probe::never_decreases("vote", [leader_id.term, committed.into()]);
        if committed {
            probe::agree("leader of a term", leader_id.term, leader_id.voted_for);
        }
    }
}

/// A handle to the log. openraft writes through one, and reads through its clones.
#[derive(Clone)]
pub struct Log(Arc<Mutex<Stored>>);

struct Stored {
    path: PathBuf,
    file: File,
    contents: Contents,
}

impl Stored {
    fn append(&mut self, records: Vec<Record>) -> io::Result<()> {
        self.file.write_all(&files::encode(&records)?)?;
        self.file.sync_data()?;
        for record in records {
            self.contents.add(record);
        }
        Ok(())
    }

    fn rewrite(&mut self) -> io::Result<()> {
        self.file = files::replace(&self.path, &self.contents.encode()?)?;
        Ok(())
    }
}

impl Log {
    /// Recovers the log in `folder`, or creates it.
    pub fn open(folder: &Path) -> io::Result<Self> {
        let path = folder.join("log");
        let bytes = files::read(&path)?;
        let mut contents = Contents::default();
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            // A power loss or a full disk can tear the last write, which nobody has acknowledged.
            let Ok(record) = serde_json::from_slice(line) else {
                probe::mark("torn tail");
                break;
            };
            contents.add(record);
        }

        // Rewriting drops a torn tail. It also saves lines that are only in the page cache, where
        // a failed sync leaves them for good.
        let file = files::replace(&path, &contents.encode()?)?;
        contents.check_vote();
        Ok(Self(Arc::new(Mutex::new(Stored { path, file, contents }))))
    }

    fn lock(&self) -> MutexGuard<'_, Stored> {
        self.0.lock().expect("no task has panicked")
    }
}

impl RaftLogReader<Types> for Log {
    async fn try_get_log_entries<R>(&mut self, range: R) -> io::Result<Vec<Entry>>
    where
        R: RangeBounds<u64>,
    {
        let entries = &self.lock().contents.entries;
        Ok(entries.iter().filter(|entry| range.contains(&entry.log_id.index)).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.lock().contents.vote)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let contents = &self.lock().contents;
        Ok(LogState { last_purged_log_id: contents.purged, last_log_id: contents.last_id() })
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let mut log = self.lock();
        log.append(vec![Record::Vote(*vote)])?;
        log.contents.check_vote();
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry>,
    {
        self.lock().append(entries.into_iter().map(Record::Entry).collect())?;
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        probe::mark("log truncated");
        let mut log = self.lock();
        let last_index = last.map(|id| id.index);
        log.contents.entries.retain(|entry| Some(entry.log_id.index) <= last_index);
        log.rewrite()
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        let mut log = self.lock();
        log.contents.entries.retain(|entry| entry.log_id.index > last.index);
        log.contents.purged = Some(last);
        log.rewrite()
    }
}
