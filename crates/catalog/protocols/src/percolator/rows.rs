//! The read and write sets of a transaction.

use super::super::transactions::{Key, Lists};

/// The reason why an operation stopped before its last step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stop {
    /// The operation needs this row, which has not been fetched yet.
    Unread(Key),
    /// The operation is rejected.
    Refused(&'static str),
}

/// An operation's view of the rows: its transaction's snapshot plus its own writes.
#[derive(Debug)]
pub(super) struct Rows<'a> {
    /// The rows fetched so far.
    read: &'a Lists,
    /// The read set: the rows that the result depends on.
    pub(super) relied_on: Lists,
    /// The write set.
    pub(super) written: Lists,
}

impl<'a> Rows<'a> {
    pub(super) fn new(read: &'a Lists) -> Self {
        Self { read, relied_on: Lists::new(), written: Lists::new() }
    }

    /// Returns a row's value in the transaction's snapshot.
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

    /// Writes a row. The row must have been fetched, because only a fetch resolves a lock that
    /// another transaction has left on it.
    pub(super) fn set(&mut self, key: Key, list: Vec<i64>) -> Result<(), Stop> {
        self.first(key)?;
        self.written.insert(key, list);
        Ok(())
    }
}
