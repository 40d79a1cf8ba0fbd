//! Broken two-phase commit: each participant calls the coordinator once it is prepared.
//!
//! # The bug
//!
//! - The coordinator has no list of participants, so it cannot know who is missing and always
//!   answers "Committed".
//! - A participant that refuses tells nobody.
//!
//! Without faults, the protocol violates agreement (AC1) and validity (AC2): one participant
//! commits although another never prepared.

use super::commit::{Outcome, TxId};
use super::ledger::{Record, Site, Version, Work};
use node::{Cx, NodeId, RequestId};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: this participant's share of the work.
    Part { tx: TxId, request: RequestId, work: Work },
    /// Participant: I am prepared.
    Prepared { tx: TxId, values: Vec<i64> },
    /// Coordinator: the answer to every `Prepared`.
    Committed { tx: TxId },
}

/// A coordinator or a participant.
pub type TwoPhaseCommitC = Site<Rules>;

#[derive(Default)]
pub struct Rules;

impl Version for Rules {
    type Msg = Msg;

    fn first_message(tx: TxId, request: RequestId, work: Work) -> Msg {
        Msg::Part { tx, request, work }
    }

    fn on_message(site: &mut Site<Self>, from: NodeId, msg: Msg, cx: &mut Cx<Site<Self>>) {
        match msg {
            Msg::Part { tx, request, work } => match site.store.prepare(tx, request, &work, cx) {
                Some(values) => cx.send(from, Msg::Prepared { tx, values }),
                None => cx.force(Record::Aborted { tx }),
            },
            // Commits on the first `Prepared`, without waiting for the others.
            Msg::Prepared { tx, values } => {
                site.txs.answer(tx, from, Some(values));
                if let Some(running) = site.txs.close(tx, Some(Outcome::Commit)) {
                    cx.reply(running.request, site.txs.committed(&running));
                }
                cx.send(from, Msg::Committed { tx });
            }
            Msg::Committed { tx } => {
                if let Some(committed) = site.store.commit(tx) {
                    cx.force(committed);
                }
            }
        }
    }
}
