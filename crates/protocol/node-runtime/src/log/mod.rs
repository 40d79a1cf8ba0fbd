//! The write-ahead log: a node's records, in one file.
//!
//! # Writing
//!
//! The log is the file `log`. It is never repaired in place. Every start and every snapshot writes
//! the records to keep to a new file, syncs it, renames it to `log` and syncs the directory. With
//! this one procedure, a start persists the node's next incarnation number, drops any torn tail,
//! and copies data that a failed sync left in doubt to fresh storage. [`mod@format`] describes the
//! bytes. A start reads the whole file into memory, so the protocol's snapshots must keep it small.
//!
//! # Recovery
//!
//! Records are read up to the first damaged one. Each record stores how many earlier records had
//! been synced when it was written, and the header stores how many the file held when it was
//! renamed into place. This distinguishes two cases:
//!
//! - Damage to one of the file's initial records, or to a record that a later one shows was synced,
//!   is *corruption*. The disk has lost durable data, and only an operator can decide what to do.
//!   The start fails with the file and the offset.
//! - Any other damage is a *torn tail*: the remains of unsynced writes after a power loss. It is
//!   discarded together with any later records, which may have reached the disk out of order.
//!
//! One case is ambiguous: damage to the last synced records, with nothing written after them, looks
//! like a torn tail and is discarded. Detecting it would take an extra write and sync for every
//! sync.

pub mod format;

use crate::disk::Disk;
use crate::identity::Identity;
use format::{Damage, Found, Head};
use node::Incarnation;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{fmt, io};

/// The name of the log file.
pub const LOG: &str = "log";

/// The name of the temporary file that replaces the log.
pub const BESIDE: &str = "log.new";

/// An error that makes the log unusable and crashes the node.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The disk is full.
    #[error("cannot {doing} {place}: the disk is full ({source})")]
    Full {
        /// The operation that failed.
        doing: &'static str,
        /// The file.
        place: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The disk has failed.
    #[error("cannot {doing} {place}: {source}")]
    Io {
        /// The operation that failed.
        doing: &'static str,
        /// The file.
        place: String,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// Synced bytes have changed.
    #[error(
        "{place} is corrupt at offset {offset}: {why}. It had been synced: restore the file, or \
         run the cluster without this node"
    )]
    Corrupt {
        /// The file.
        place: String,
        /// The byte offset at which the damage begins.
        offset: usize,
        /// A description of the damage, and the evidence that the bytes had been synced.
        why: String,
    },
    /// The file is not a log, or has another format version.
    #[error("{place}: {why}")]
    Format {
        /// The file.
        place: String,
        /// What was found, and what was expected.
        why: String,
    },
    /// The log belongs to another node.
    #[error("{place} is the log of {theirs}, expected that of {ours}")]
    Foreign {
        /// The file.
        place: String,
        /// The log's owner.
        theirs: Identity,
        /// The node that opened it.
        ours: Identity,
    },
    /// A record is intact, but is not a record of this protocol.
    #[error("{place}: the record at offset {offset} is undamaged but cannot be decoded: {source}")]
    Record {
        /// The file.
        place: String,
        /// The record's byte offset.
        offset: usize,
        /// The decoding error.
        source: codec::Error,
    },
    /// The incarnation number would overflow.
    #[error(
        "{place}: the node has started {} times and has run out of incarnation numbers",
        Incarnation::MAX
    )]
    Worn {
        /// The file.
        place: String,
    },
}

/// The result of recovery.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Boot<R> {
    /// The new incarnation number, which is already durable.
    pub incarnation: Incarnation,
    /// The recovered records, all synced.
    pub records: Vec<R>,
    /// The length in bytes of the torn tail that was discarded.
    pub cut: usize,
}

/// A point in the history of a log. It only advances, across restarts and snapshots too.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Position {
    /// The file's generation number. The first file is 1, so the default is before any log.
    pub file: u64,
    /// The number of records in that file.
    pub records: u64,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "record {} of generation {}", self.records, self.file)
    }
}

/// Returns the position of a log's end without changing the log, or `None` if there is no log.
///
/// # Errors
///
/// Fails if the log cannot be read, is corrupt, or belongs to another node.
pub async fn end(disk: &mut impl Disk, identity: &Identity) -> Result<Option<Position>, Error> {
    let place = disk.place(LOG);
    let bytes = disk.read(LOG).await.map_err(|e| failed("read", &place, e))?;
    let found = bytes.as_deref().map(|bytes| recover(bytes, &place, identity)).transpose()?;
    Ok(found.map(|found| Position { file: found.head.file, records: found.records.len() as u64 }))
}

fn recover<'a>(bytes: &'a [u8], place: &str, identity: &Identity) -> Result<Found<'a>, Error> {
    let found = format::recover(bytes).map_err(|damage| refused(place, damage))?;
    if found.head.identity != *identity {
        let (theirs, ours) = (found.head.identity, identity.clone());
        return Err(Error::Foreign { place: place.to_owned(), theirs, ours });
    }
    Ok(found)
}

/// An open log.
pub struct Log<D> {
    disk: D,
    head: Head,
    /// The sequence number of the next record of this file.
    next: u64,
    /// The number of synced records in this file.
    synced: u64,
    /// The header of the file from [`write_beside`](Self::write_beside), until it replaces the log.
    beside: Option<Head>,
    buffer: Vec<u8>,
}

impl<D: Disk> Log<D> {
    /// Opens or creates a node's log, and starts its next incarnation.
    ///
    /// # Errors
    ///
    /// May return any [`Error`]. The file `log` is never modified in place.
    pub async fn open<R>(mut disk: D, identity: &Identity) -> Result<(Self, Boot<R>), Error>
    where
        R: Serialize + DeserializeOwned,
    {
        let place = disk.place(LOG);
        let bytes = disk.read(LOG).await.map_err(|e| failed("read", &place, e))?;
        let mut head = Head { identity: identity.clone(), incarnation: 0, file: 0, base: 0 };
        let (mut records, mut cut) = (Vec::new(), 0);
        if let Some(bytes) = &bytes {
            let found = recover(bytes, &place, identity)?;
            for (offset, content) in &found.records {
                let record = codec::decode(content).map_err(|source| {
                    let (place, offset) = (place.clone(), *offset);
                    Error::Record { place, offset, source }
                })?;
                records.push(record);
            }
            (head, cut) = (found.head, found.cut);
        }
        let Some(incarnation) = head.incarnation.checked_add(1) else {
            return Err(Error::Worn { place });
        };
        if cut > 0 {
            tracing::warn!(file = place, bytes = cut, "cut a torn tail");
        }
        head.incarnation = incarnation;
        let mut log = Self { disk, head, next: 0, synced: 0, beside: None, buffer: Vec::new() };
        log.write_beside(&records).await?;
        log.take_place().await?;
        Ok((log, Boot { incarnation, records, cut }))
    }

    /// Returns the position up to which the log is durable.
    pub fn synced(&self) -> Position {
        Position { file: self.head.file, records: self.synced }
    }

    /// Appends a record. It survives a crash of the process, and a power loss after the next
    /// [`sync`](Self::sync).
    ///
    /// # Errors
    ///
    /// Fails if the disk fails or is full. The log must not be used afterwards.
    pub async fn append<R: Serialize>(&mut self, record: &R) -> Result<(), Error> {
        self.buffer.clear();
        format::write_record(&self.head, self.next, self.synced, record, &mut self.buffer);
        self.next += 1;
        let result = self.disk.append(LOG, &self.buffer).await;
        result.map_err(|error| failed("write", &self.disk.place(LOG), error))
    }

    /// Makes all records durable.
    ///
    /// # Errors
    ///
    /// Fails if the disk fails. The log must not be used afterwards: the next start finds out which
    /// records survived, and rewrites them to a new file.
    pub async fn sync(&mut self) -> Result<(), Error> {
        let result = self.disk.sync(LOG).await;
        result.map_err(|error| failed("sync", &self.disk.place(LOG), error))?;
        self.synced = self.next;
        Ok(())
    }

    /// Writes `records` to a temporary file. The log is unchanged until
    /// [`take_place`](Self::take_place) is called.
    ///
    /// # Errors
    ///
    /// Fails if the disk fails or is full. The log must not be used afterwards.
    pub async fn write_beside<R: Serialize>(&mut self, records: &[R]) -> Result<(), Error> {
        let head = Head {
            file: self.head.file.wrapping_add(1),
            base: records.len() as u64,
            ..self.head.clone()
        };
        self.buffer.clear();
        format::write_head(&head, &mut self.buffer);
        let disk = &mut self.disk;
        disk.create(BESIDE).await.map_err(|e| failed("create", &disk.place(BESIDE), e))?;
        for (seq, record) in (0..).zip(records) {
            format::write_record(&head, seq, 0, record, &mut self.buffer);
            if self.buffer.len() >= format::CHUNK {
                append_beside(disk, &self.buffer).await?;
                self.buffer.clear();
            }
        }
        append_beside(disk, &self.buffer).await?;
        self.buffer.clear();
        self.buffer.shrink_to(format::CHUNK);
        self.beside = Some(head);
        Ok(())
    }

    /// Syncs the temporary file and atomically replaces the log with it. Does nothing if there is
    /// no such file.
    ///
    /// # Errors
    ///
    /// Fails if the disk fails or is full. The log must not be used afterwards. On disk it is
    /// either entirely old or entirely new.
    pub async fn take_place(&mut self) -> Result<(), Error> {
        let Some(head) = self.beside.take() else { return Ok(()) };
        let disk = &mut self.disk;
        disk.sync(BESIDE).await.map_err(|e| failed("sync", &disk.place(BESIDE), e))?;
        disk.rename(BESIDE, LOG).await.map_err(|e| failed("rename", &disk.place(BESIDE), e))?;
        disk.sync_names()
            .await
            .map_err(|e| failed("sync the directory of", &disk.place(LOG), e))?;
        (self.next, self.synced) = (head.base, head.base);
        self.head = head;
        Ok(())
    }
}

async fn append_beside(disk: &mut impl Disk, bytes: &[u8]) -> Result<(), Error> {
    disk.append(BESIDE, bytes).await.map_err(|error| failed("write", &disk.place(BESIDE), error))
}

fn failed(doing: &'static str, place: &str, source: io::Error) -> Error {
    let place = place.to_owned();
    if source.kind() == io::ErrorKind::StorageFull {
        Error::Full { doing, place, source }
    } else {
        Error::Io { doing, place, source }
    }
}

fn refused(place: &str, damage: Damage) -> Error {
    let place = place.to_owned();
    match damage {
        Damage::Corrupt { offset, why } => Error::Corrupt { place, offset, why },
        Damage::Format(why) => Error::Format { place, why },
    }
}
