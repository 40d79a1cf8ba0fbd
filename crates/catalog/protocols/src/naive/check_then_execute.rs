//! Two broken commit protocols that check, and then execute. One adds a third phase.

use super::commit::TxId;
use super::ledger::{Record, Site, Version, Work};
use node::{Cx, NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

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
    /// Coordinator, third phase: confirm.
    Confirm { tx: TxId },
    /// Participant: whether the work still passes the check. If not, it has aborted.
    Confirmed { tx: TxId, can: bool },
}

/// Broken two-phase commit: check, then execute.
///
/// # The bug
///
/// - There is no decision. In the second round each participant executes or aborts on its own
///   answer, so one No splits the outcome.
/// - There is no prepared state, so an abort cannot undo anything.
/// - Nothing is locked between the rounds, so two conflicting transactions can both pass the check.
///
/// Without faults, one veto violates agreement (AC1) and validity (AC2).
pub type TwoPhaseCommitA = Site<Rules<2>>;

/// Broken three-phase commit: check, execute, confirm.
///
/// # The bug
///
/// - The extra round comes after execution. There is no pre-commit state, so a participant executes
///   without knowing that all the others can, and after a crash the survivors cannot work out the
///   outcome.
/// - In every round each participant acts on its own answer, so one No splits the outcome.
/// - A participant that has executed may fail the last check and abort what it has committed.
///
/// Without faults, one veto violates agreement (AC1) and validity (AC2). A transfer of more than
/// half the balance violates stability (AC3), because it fails the last check after it has
/// executed.
pub type ThreePhaseCommitA = Site<Rules<3>>;

#[derive(Default)]
pub struct Rules<const PHASES: u8> {
    checked: BTreeMap<TxId, (RequestId, Work)>,
    acks: BTreeMap<TxId, BTreeSet<NodeId>>,
    confirms: BTreeMap<TxId, BTreeMap<NodeId, bool>>,
}

impl<const PHASES: u8> Version for Rules<PHASES> {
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
                if PHASES == 2 {
                    site.state.checked.remove(&tx);
                }
                if values.is_none() {
                    cx.force(Record::Aborted { tx });
                }
                cx.send(from, Msg::Result { tx, values });
            }
            Msg::Result { tx, values } if PHASES == 2 => {
                let Some(everywhere) = site.txs.answer(tx, from, values) else { return };
                let Some(running) = site.txs.close(tx, None) else { return };
                site.state.acks.remove(&tx);
                match everywhere {
                    true => cx.reply(running.request, site.txs.committed(&running)),
                    false => cx.fail(running.request, "not executed everywhere"),
                }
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

impl<const PHASES: u8> Site<Rules<PHASES>> {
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
