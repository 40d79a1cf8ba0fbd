//! What an operation does to the rows that it finds.

use super::super::transactions::{Action, Key, Step, balance, element};
use super::{Lists, Op, Ret, file_system, on_call, parcels};
use node::RequestId;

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

/// Does all of it, and says what it is answered. Who is stopped has changed nothing, and begins
/// again when it has seen more.
pub(super) fn run(op: &Op, operation: RequestId, rows: &mut Rows<'_>) -> Result<Ret, Stop> {
    let mut reads = Vec::new();
    for (nth, &Step { key, action }) in op.steps.iter().enumerate() {
        match action {
            Action::Read => reads.push(rows.get(key)?),
            Action::Append => {
                let mut list = rows.get(key)?;
                list.push(element(operation.call, nth));
                rows.set(key, list)?;
            }
            Action::Write => rows.set(key, vec![element(operation.call, nth)])?,
            Action::Add(amount) => {
                let after = balance(&rows.get(key)?).checked_add(amount);
                let after = after.filter(|after| *after >= 0);
                rows.set(key, vec![after.ok_or(Stop::Refused("not enough in the account"))?])?;
            }
            Action::Make(inode) => file_system::make(rows, key, inode.into())?,
            Action::Link(inode) => file_system::link(rows, key, inode.into())?,
            Action::Unlink => file_system::unlink(rows, key)?,
            Action::Rename(to) => file_system::rename(rows, key, to)?,
            Action::GoOnCall => rows.set(key, vec![1])?,
            Action::GoOffCall => on_call::leave(rows, key)?,
            Action::Scan(stage) => reads.push(vec![parcels::scan(rows, key, stage)?.into()]),
            Action::Report(stage) => {
                parcels::report(rows, key, stage)?;
                reads.push(vec![1]);
            }
            Action::Transfer(to) => parcels::transfer(rows, key, to)?,
        }
    }
    Ok(Ret { reads })
}
