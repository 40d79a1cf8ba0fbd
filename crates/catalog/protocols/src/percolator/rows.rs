//! The read and write sets of a transaction.

use super::super::transactions::{Key, Lists};

/// Why an operation does not go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stop {
    /// It has to see this row first.
    Unread(Key),
    /// It never will.
    Refused(&'static str),
}

/// Rows as an operation sees them: as they were when its transaction began, and its own changes.
#[derive(Debug)]
pub(super) struct Rows<'a> {
    /// What has been read so far.
    read: &'a Lists,
    /// What it would not do the same without.
    pub(super) relied_on: Lists,
    /// What it is to write.
    pub(super) written: Lists,
}

impl<'a> Rows<'a> {
    pub(super) fn new(read: &'a Lists) -> Self {
        Self { read, relied_on: Lists::new(), written: Lists::new() }
    }

    /// What a row had when the transaction began.
    pub(super) fn first(&self, key: Key) -> Result<&'a [i64], Stop> {
        self.read.get(&key).map(Vec::as_slice).ok_or(Stop::Unread(key))
    }

    pub(super) fn get(&mut self, key: Key) -> Result<Vec<i64>, Stop> {
        if let Some(list) = self.written.get(&key) {
            return Ok(list.clone());
        }
        let list = self.first(key)?.to_vec();
        self.relied_on.insert(key, list.clone());
        Ok(list)
    }

    /// What is written has been read, so that no dead transaction's lock is in the way.
    pub(super) fn set(&mut self, key: Key, list: Vec<i64>) -> Result<(), Stop> {
        self.first(key)?;
        self.written.insert(key, list);
        Ok(())
    }
}
