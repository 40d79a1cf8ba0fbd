//! A partition's log and the state derived from it.

use super::Entry;
use node::NodeId;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// A partition's log. Every field other than `entries` is derived from the entries.
#[derive(Debug, Default)]
pub struct Log {
    entries: Vec<Entry>,
    /// The last sequence number of each non-transactional producer.
    last: BTreeMap<NodeId, u32>,
    producers: BTreeMap<u8, Producer>,
    aborted: Vec<Aborted>,
}

/// A partition's state for one transactional producer.
#[derive(Clone, Copy, Debug, Default)]
struct Producer {
    /// The earliest epoch that may write.
    epoch: u32,
    /// The next expected sequence number.
    next: u32,
    /// The offset of the first record of its open transaction.
    first: Option<u32>,
}

/// The offset range of a producer's aborted transaction.
#[derive(Debug)]
struct Aborted {
    id: u8,
    first: u32,
    end: u32,
}

/// The result of checking whether an entry may be appended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Place {
    /// The entry is next in sequence.
    Next,
    /// The entry is a duplicate.
    Taken,
    /// The entry is out of sequence.
    Gap,
    /// The entry's epoch is stale. Carries the producer's current epoch.
    Fenced(u32),
}

impl Log {
    /// Checks an entry's epoch and sequence number.
    pub(super) fn place(&self, entry: &Entry, fencing: bool) -> Place {
        let (sequence, next) = match *entry {
            Entry::Plain { producer, sequence, .. } => {
                return match self.last.get(&producer).cmp(&Some(&sequence)) {
                    Ordering::Less => Place::Next,
                    Ordering::Equal => Place::Taken,
                    Ordering::Greater => Place::Gap,
                };
            }
            Entry::Data { id, epoch, sequence, .. } => {
                let known = self.producer(id);
                if epoch < known.epoch && fencing {
                    return Place::Fenced(known.epoch);
                }
                (sequence, if epoch == known.epoch { known.next } else { 0 })
            }
            Entry::Marker { id, epoch, .. } => {
                return if epoch < self.producer(id).epoch { Place::Taken } else { Place::Next };
            }
        };
        match sequence.cmp(&next) {
            Ordering::Less => Place::Taken,
            Ordering::Equal => Place::Next,
            Ordering::Greater => Place::Gap,
        }
    }

    fn producer(&self, id: u8) -> Producer {
        self.producers.get(&id).copied().unwrap_or_default()
    }

    pub(super) fn append(&mut self, entry: Entry) {
        let offset = self.end();
        match entry {
            Entry::Plain { producer, sequence, .. } => _ = self.last.insert(producer, sequence),
            Entry::Data { id, epoch, sequence, .. } => {
                let first = self.producer(id).first.or(Some(offset));
                self.producers.insert(id, Producer { epoch, next: sequence + 1, first });
            }
            Entry::Marker { id, epoch, commit } => {
                if let Some(first) = self.producer(id).first.filter(|_| !commit) {
                    self.aborted.push(Aborted { id, first, end: offset });
                }
                // Advance the epoch, so that late records of this transaction are rejected.
                self.producers.insert(id, Producer { epoch: epoch + 1, next: 0, first: None });
            }
        }
        self.entries.push(entry);
    }

    pub(super) fn end(&self) -> u32 {
        self.entries.len() as u32
    }

    /// Returns the offset at which the first open transaction begins.
    pub(super) fn last_stable_offset(&self) -> u32 {
        let open = self.producers.values().filter_map(|producer| producer.first);
        open.min().unwrap_or(self.end())
    }

    /// Returns the committed records between `from` and the last stable offset, with their offsets.
    pub(super) fn read_committed(&self, from: u32) -> Vec<(u32, u32)> {
        let stable = (0..self.last_stable_offset()).zip(&self.entries).skip(from as usize);
        let counts = |(offset, entry): (u32, &Entry)| match *entry {
            Entry::Data { id, .. } if self.is_aborted(id, offset) => None,
            Entry::Data { value, .. } | Entry::Plain { value, .. } => Some((offset, value)),
            Entry::Marker { .. } => None,
        };
        stable.filter_map(counts).collect()
    }

    fn is_aborted(&self, id: u8, offset: u32) -> bool {
        let within = |gone: &Aborted| gone.id == id && (gone.first..gone.end).contains(&offset);
        self.aborted.iter().any(within)
    }
}
