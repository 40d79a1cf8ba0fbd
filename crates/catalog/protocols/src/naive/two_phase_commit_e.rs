//! Broken two-phase commit: the first participant to answer decides.
//!
//! # The bug
//!
//! - A prepared participant tells the coordinator to commit, so the first answer decides for all.
//! - Participants never learn the decision. They stay prepared and keep their locks, while the
//!   client is told that the transaction committed.
//!
//! Even without faults, no transaction ever finishes or is applied, and one veto violates agreement
//! (AC1) and validity (AC2).

use super::commit::{Outcome, TxId};
use super::ledger::{Record, Site, Version, Work};
use node::{Cx, NodeId, RequestId};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: prepare this.
    Prepare { tx: TxId, request: RequestId, work: Work },
    /// Participant: it has prepared, so the coordinator should commit.
    Commit { tx: TxId, values: Vec<i64> },
    /// Participant: it could not prepare, so the coordinator should roll back.
    Rollback { tx: TxId },
}

/// A coordinator or a participant.
pub type TwoPhaseCommitE = Site<Rules>;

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
                match site.store.prepare(tx, request, &work, cx) {
                    Some(values) => cx.send(from, Msg::Commit { tx, values }),
                    None => {
                        cx.force(Record::Aborted { tx });
                        cx.send(from, Msg::Rollback { tx });
                    }
                }
            }
            // The decision is logged and reported to the client, but not to the participants.
            Msg::Commit { tx, values } => {
                site.txs.answer(tx, from, Some(values));
                if let Some(running) = site.txs.close(tx, Some(Outcome::Commit)) {
                    let (request, writers) = (running.request, running.writers.clone());
                    cx.force(Record::Decided { tx, request, writers });
                    cx.reply(request, site.txs.committed(&running));
                }
            }
            Msg::Rollback { tx } => {
                if let Some(running) = site.txs.close(tx, Some(Outcome::Abort)) {
                    cx.fail(running.request, "rolled back");
                }
            }
        }
    }
}
