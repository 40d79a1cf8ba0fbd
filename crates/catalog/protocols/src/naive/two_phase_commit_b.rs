//! Two-phase commit as an article has it in its questions and answers: submit, results,
//! "confirm".
//!
//! The article claims the same as in an earlier section, which it contradicts: there the phases are
//! prepare and submit, here they are submit and confirm.
//!
//! What is wrong:
//! - Participants execute when the work is submitted, durably and for all to see. The coordinator
//!   decides afterwards, by whether all results agree. When they do not, there is nothing prepared
//!   that could be undone: the Cancel comes too late.
//! - The third message confirms what has happened already; it decides nothing.
//!
//! Breaks on a calm run: AC1, with one veto or one empty account; and an effect is durable before
//! there is a decision. A crash of a participant after another one has executed does the same.

use super::commit::{Outcome, TxId};
use super::ledger::{Record, Site, Version, Work};
use macros::Deserialize;
use node::{Cx, NodeId, RequestId};
use serde::Serialize;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: execute this.
    Submit { tx: TxId, request: RequestId, work: Work },
    /// Participant: what it read, or that the execution failed.
    Result { tx: TxId, values: Option<Vec<i64>> },
    /// Coordinator: all results agree.
    Confirm { tx: TxId },
    /// Coordinator: they do not.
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
                let values = site.store.can_execute(&work).map(|(writes, values)| {
                    cx.force(site.store.execute(tx, request, writes));
                    values
                });
                cx.send(from, Msg::Result { tx, values });
            }
            Msg::Result { tx, values } => {
                if let Some(all) = site.desk.answer(tx, from, values) {
                    site.decide(tx, all, cx);
                }
            }
            Msg::Confirm { .. } => {}
            // Nothing was kept from which the old balances could be restored.
            Msg::Cancel { tx } => cx.force(Record::Aborted { tx }),
        }
    }
}

impl TwoPhaseCommitB {
    fn decide(&mut self, tx: TxId, agree: bool, cx: &mut Cx<Self>) {
        let decision = if agree { Outcome::Commit } else { Outcome::Abort };
        let Some(running) = self.desk.close(tx, Some(decision)) else { return };
        for to in &running.parts {
            cx.send(*to, if agree { Msg::Confirm { tx } } else { Msg::Cancel { tx } });
        }
        match decision {
            Outcome::Commit => cx.reply(running.request, self.desk.committed(&running)),
            Outcome::Abort => cx.fail(running.request, "the results do not agree"),
        }
    }
}
