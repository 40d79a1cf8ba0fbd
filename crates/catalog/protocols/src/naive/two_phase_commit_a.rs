//! Broken two-phase commit: check, then execute.
//!
//! # The bug
//!
//! - There is no decision. In the second round each participant executes or aborts on its own
//!   answer, so one No splits the outcome.
//! - There is no prepared state, so an abort cannot undo anything.
//! - Nothing is locked between the rounds, so two conflicting transactions can both pass the check.
//!
//! Without faults, one veto violates agreement (AC1) and validity (AC2).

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
}

/// A coordinator or a participant.
pub type TwoPhaseCommitA = Site<Rules>;

#[derive(Default)]
pub struct Rules {
    checked: Map<TxId, (RequestId, Work)>,
    acks: Map<TxId, Set<NodeId>>,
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
                let Some((request, work)) = site.state.checked.remove(&tx) else { return };
                let values = site.store.execute(tx, request, &work, cx);
                if values.is_none() {
                    cx.force(Record::Aborted { tx });
                }
                cx.send(from, Msg::Result { tx, values });
            }
            Msg::Result { tx, values } => {
                let Some(everywhere) = site.txs.answer(tx, from, values) else { return };
                let Some(running) = site.txs.close(tx, None) else { return };
                site.state.acks.remove(&tx);
                match everywhere {
                    true => cx.reply(running.request, site.txs.committed(&running)),
                    false => cx.fail(running.request, "not executed everywhere"),
                }
            }
        }
    }
}
