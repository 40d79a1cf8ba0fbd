//! Broken three-phase commit: check, execute, confirm.
//!
//! # The bug
//!
//! - The extra round comes after execution. There is no pre-commit state, so a participant executes
//!   without knowing that all the others can, and after a crash the survivors cannot work out the
//!   outcome.
//! - In every round each participant acts on its own answer, so one No splits the outcome.
//! - A participant that has executed may fail the last check and abort what it has committed.
//!
//! Without faults, one veto violates agreement (AC1) and validity (AC2). A transfer of more than
//! half the balance violates stability (AC3), because it fails the last check after it has
//! executed.

use super::commit::TxId;
use super::ledger::{Record, Site, Version, Work};
use macros::Deserialize;
use node::{Cx, Map, NodeId, RequestId, Set};
use serde::Serialize;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: can you execute this?
    Check { tx: TxId, request: RequestId, work: Work },
    /// Participant: whether it can execute the work.
    Ack { tx: TxId, can: bool },
    /// Coordinator: execute.
    Execute { tx: TxId },
    /// Participant: the values read, or `None` if it did not execute.
    Result { tx: TxId, values: Option<Vec<i64>> },
    /// Coordinator: confirm.
    Confirm { tx: TxId },
    /// Participant: whether the work still passes the check. If not, it has aborted.
    Confirmed { tx: TxId, can: bool },
}

/// A coordinator or a participant.
pub type ThreePhaseCommitA = Site<Rules>;

#[derive(Default)]
pub struct Rules {
    checked: Map<TxId, (RequestId, Work)>,
    acks: Map<TxId, Set<NodeId>>,
    confirms: Map<TxId, Map<NodeId, bool>>,
}

impl Version for Rules {
    type Msg = Msg;

    fn first_message(tx: TxId, request: RequestId, work: Work) -> Msg {
        Msg::Check { tx, request, work }
    }

    fn on_message(site: &mut Site<Self>, from: NodeId, msg: Msg, cx: &mut Cx<Site<Self>>) {
        match msg {
            Msg::Check { tx, request, work } => {
                let can = site.store.can_execute(&work).is_some();
                site.state.checked.insert(tx, (request, work));
                cx.send(from, Msg::Ack { tx, can });
            }
            // The answers are ignored: each participant checks again when it executes.
            Msg::Ack { tx, can: _ } => {
                let Some(running) = site.txs.running(tx) else { return };
                let acks = site.state.acks.entry(tx).or_default();
                if acks.insert(from) && acks.len() == running.parts.len() {
                    running.parts.iter().for_each(|to| cx.send(*to, Msg::Execute { tx }));
                }
            }
            Msg::Execute { tx } => {
                let Some((request, work)) = site.state.checked.get(&tx) else { return };
                let values = site.store.execute(tx, *request, work, cx);
                if values.is_none() {
                    cx.force(Record::Aborted { tx });
                }
                cx.send(from, Msg::Result { tx, values });
            }
            Msg::Result { tx, values } => {
                if site.txs.answer(tx, from, values).is_some()
                    && let Some(running) = site.txs.running(tx)
                {
                    running.parts.iter().for_each(|to| cx.send(*to, Msg::Confirm { tx }));
                }
            }
            Msg::Confirm { tx } => {
                let Some((_, work)) = site.state.checked.remove(&tx) else { return };
                let can = site.store.can_execute(&work).is_some();
                if !can {
                    cx.force(Record::Aborted { tx });
                }
                cx.send(from, Msg::Confirmed { tx, can });
            }
            Msg::Confirmed { tx, can } => site.on_confirmed(tx, from, can, cx),
        }
    }
}

impl ThreePhaseCommitA {
    fn on_confirmed(&mut self, tx: TxId, from: NodeId, can: bool, cx: &mut Cx<Self>) {
        let Some(running) = self.txs.running(tx) else { return };
        let confirms = self.state.confirms.entry(tx).or_default();
        confirms.insert(from, can);
        if confirms.len() < running.parts.len() {
            return;
        }
        let everywhere = confirms.values().all(|can| *can);
        let Some(running) = self.txs.close(tx, None) else { return };
        match everywhere {
            true => cx.reply(running.request, self.txs.committed(&running)),
            false => cx.fail(running.request, "not confirmed everywhere"),
        }
    }
}
