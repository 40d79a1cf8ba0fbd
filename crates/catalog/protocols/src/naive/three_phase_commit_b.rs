//! Broken three-phase commit: prepare, commit, rollback.
//!
//! # The bug
//!
//! - Rollback is treated as the third phase instead of an outcome, so the coordinator rolls back
//!   what it has just committed.
//! - If a participant is not ready, no decision is sent, and the others stay prepared forever.
//!
//! Without faults, the protocol violates stability (AC3) when all vote Yes, and one veto leaves a
//! transaction prepared forever.

use super::commit::TxId;
use super::ledger::{Record, Site, Version, Work};
use macros::Deserialize;
use node::{Cx, NodeId, RequestId};
use serde::Serialize;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: can you commit this work?
    Prepare { tx: TxId, request: RequestId, work: Work },
    /// Participant: the values read if it is ready, otherwise `None`.
    Ready { tx: TxId, values: Option<Vec<i64>> },
    /// Coordinator, second phase: commit, since all are ready.
    Commit { tx: TxId },
    /// Coordinator, third phase: roll back. Sent right after `Commit`.
    Rollback { tx: TxId },
}

/// A coordinator or a participant.
pub type ThreePhaseCommitB = Site<Rules>;

#[derive(Default)]
pub struct Rules;

impl Version for Rules {
    type Msg = Msg;

    fn first_message(tx: TxId, request: RequestId, work: Work) -> Msg {
        Msg::Prepare { tx, request, work }
    }

    fn on_message(site: &mut Site<Self>, from: NodeId, msg: Msg, cx: &mut Cx<Site<Self>>) {
        match msg {
            Msg::Prepare { tx, request, work } => {
                let values = site.store.prepare(tx, request, &work, cx);
                cx.send(from, Msg::Ready { tx, values });
            }
            Msg::Ready { tx, values } => {
                let Some((running, ready)) = site.txs.decide(tx, from, values) else { return };
                if !ready {
                    return cx.fail(running.request, "not all are ready");
                }
                running.parts.iter().for_each(|to| cx.send(*to, Msg::Commit { tx }));
                running.parts.iter().for_each(|to| cx.send(*to, Msg::Rollback { tx }));
                cx.reply(running.request, site.txs.committed(&running));
            }
            Msg::Commit { tx } => {
                if let Some(committed) = site.store.commit(tx) {
                    cx.force(committed);
                }
            }
            // There is no undo log, so the old balances cannot be restored.
            Msg::Rollback { tx } => cx.force(Record::Aborted { tx }),
        }
    }
}
