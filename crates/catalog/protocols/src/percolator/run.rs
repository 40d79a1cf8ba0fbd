//! Executes an operation against a snapshot.

use super::super::transactions::{Action, Step, balance, element};
use super::rows::{Rows, Stop};
use super::{Op, Ret, file_system, on_call, parcels};
use node::RequestId;

/// Runs all steps of `op` and returns the result. An operation that ends in `Stop` has no effect,
/// so one that lacks a row can be run again once that row is fetched.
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
