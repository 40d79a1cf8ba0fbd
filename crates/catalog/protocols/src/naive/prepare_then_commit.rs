//! Two broken commit protocols that prepare, and then commit if all are ready. One adds a third
//! phase.

use super::commit::TxId;
use super::ledger::{Record, Site, Version, Work};
use node::{Cx, NodeId, RequestId};
use serde::{Deserialize, Serialize};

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

/// Broken two-phase commit: prepare, then commit if all are ready.
///
/// # The bug
///
/// - On a No, the coordinator never notifies the prepared participants, which keep their locks
///   forever.
/// - The decision is not logged, so a crash while sending it leaves one participant committed and
///   another prepared, with no way to learn the outcome.
/// - A client's retry starts a second transaction, which commits again.
///
/// Without faults, one veto leaves a transaction prepared forever. A duplicate request is applied
/// twice, and a crash while sending Commit violates agreement (AC1).
pub type TwoPhaseCommitD = Site<Rules<2>>;

/// Broken three-phase commit: prepare, commit, rollback.
///
/// # The bug
///
/// - Rollback is treated as the third phase instead of an outcome, so the coordinator rolls back
///   what it has just committed.
/// - If a participant is not ready, no decision is sent, and the others stay prepared forever.
///
/// Without faults, the protocol violates stability (AC3) when all vote Yes, and one veto leaves a
/// transaction prepared forever.
pub type ThreePhaseCommitB = Site<Rules<3>>;

#[derive(Default)]
pub struct Rules<const PHASES: u8>;

impl<const PHASES: u8> Version for Rules<PHASES> {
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
                    // The prepared participants are not told.
                    return cx.fail(running.request, "not all are ready");
                }
                running.parts.iter().for_each(|to| cx.send(*to, Msg::Commit { tx }));
                if PHASES == 3 {
                    running.parts.iter().for_each(|to| cx.send(*to, Msg::Rollback { tx }));
                }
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
