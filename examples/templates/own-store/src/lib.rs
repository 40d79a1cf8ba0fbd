//! A write-ahead log in one file. Each record is a length, a checksum and its bytes.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

/// What to do with the incomplete record that a crash can leave at the end of the file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TornTail {
    /// Remove it. This is correct.
    Truncate,
    /// Leave it. This is a bug: it hides all records that are appended after it.
    Ignore,
}

/// An open log.
pub struct Wal {
    file: File,
    records: Vec<Vec<u8>>,
    /// Set after an I/O error, when the end of the file is unknown.
    poisoned: bool,
}

impl Wal {
    /// Opens or creates the log in a directory.
    pub fn open(directory: &Path, tail: TornTail) -> io::Result<Self> {
        let path = directory.join("wal");
        let mut file = File::options().read(true).append(true).create(true).open(path)?;
        File::open(directory)?.sync_all()?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let (mut records, mut rest) = (Vec::new(), &bytes[..]);
        while let Some((record, after)) = decode(rest) {
            records.push(record.to_vec());
            rest = after;
        }
        if !rest.is_empty() && tail == TornTail::Truncate {
            file.set_len((bytes.len() - rest.len()) as u64)?;
            file.sync_all()?;
        }
        Ok(Self { file, records, poisoned: false })
    }

    /// Appends a record. It is durable after the next [`sync`](Self::sync).
    pub fn append(&mut self, record: &[u8]) -> io::Result<()> {
        let header = [record.len() as u32, checksum(record)].map(u32::to_le_bytes);
        self.guarded(|file| file.write_all(&[header.as_flattened(), record].concat()))?;
        self.records.push(record.to_vec());
        Ok(())
    }

    /// Makes all records durable.
    pub fn sync(&mut self) -> io::Result<()> {
        self.guarded(|file| file.sync_data())
    }

    /// Returns all records, oldest first.
    pub fn records(&self) -> &[Vec<u8>] {
        &self.records
    }

    /// Runs an operation, unless an earlier one has failed. A sync must never be retried: Linux
    /// drops the data that the failed one covered.
    fn guarded(&mut self, operation: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
        if self.poisoned {
            return Err(io::Error::other("the log has failed, and must be reopened"));
        }
        operation(&mut self.file).inspect_err(|_| self.poisoned = true)
    }
}

/// Returns the first record, if it is intact, and the bytes after it.
fn decode(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (len, rest) = bytes.split_first_chunk()?;
    let (sum, rest) = rest.split_first_chunk()?;
    let (record, rest) = rest.split_at_checked(u32::from_le_bytes(*len) as usize)?;
    (checksum(record) == u32::from_le_bytes(*sum)).then_some((record, rest))
}

/// Computes FNV-1a.
fn checksum(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |sum, byte| (sum ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}
