//! Broken two-phase commit: submit, then confirm or cancel.
//!
//! # The bug
//!
//! Participants execute durably and visibly as soon as the work is submitted, and the coordinator
//! decides afterwards. If the results disagree, Cancel comes too late to undo anything. Confirm
//! decides nothing.
//!
//! Without faults, one veto or one empty account violates agreement (AC1), and effects are durable
//! before any decision. AC1 is also violated if a participant crashes after another has executed.

use super::commit::TxId;
use super::ledger::{Record, Site, Version, Work};
use node::{Cx, NodeId, RequestId};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: execute this.
    Submit { tx: TxId, request: RequestId, work: Work },
    /// Participant: the values read, or `None` if execution failed.
    Result { tx: TxId, values: Option<Vec<i64>> },
    /// Coordinator: all results agree.
    Confirm { tx: TxId },
    /// Coordinator: the results disagree.
    Cancel { tx: TxId },
}

/// A coordinator or a participant.
pub type TwoPhaseCommitB = Site<Rules>;

#[derive(Default)]
pub struct Rules;

impl Version for Rules {
    type Msg = Msg;

    fn first_message(tx: TxId, request: RequestId, work: Work) -> Msg {
        Msg::Submit { tx, request, work }
    }

    fn on_message(site: &mut Site<Self>, from: NodeId, msg: Msg, cx: &mut Cx<Site<Self>>) {
        match msg {
            // Executed at once: this is the commit, whatever is decided later.
            Msg::Submit { tx, request, work } => {
                let values = site.store.execute(tx, request, &work, cx);
                cx.send(from, Msg::Result { tx, values });
            }
            Msg::Result { tx, values } => {
                let Some((running, agree)) = site.txs.decide(tx, from, values) else { return };
                for to in &running.parts {
                    cx.send(*to, if agree { Msg::Confirm { tx } } else { Msg::Cancel { tx } });
                }
                match agree {
                    true => cx.reply(running.request, site.txs.committed(&running)),
                    false => cx.fail(running.request, "the results do not agree"),
                }
            }
            Msg::Confirm { .. } => {}
            // There is no undo log, so the old balances cannot be restored.
            Msg::Cancel { tx } => cx.force(Record::Aborted { tx }),
        }
    }
}
