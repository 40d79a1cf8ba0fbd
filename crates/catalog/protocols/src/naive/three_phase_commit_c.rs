//! Three-phase commit as an article has it: pre-prepare, prepare, confirm.
//!
//! The article calls it a variant of two-phase commit with one phase more: if all confirm, the
//! transaction has succeeded, otherwise it has failed.
//!
//! What is wrong:
//! - Prepare decides and commits, so confirm comes when the effects are visible. One that is
//!   missing makes a failure of what has been committed.
//! - After a No nobody is told anything. A later `commit()`, here a second copy of the request,
//!   commits and confirms everybody, those that said No included.
//!
//! "Otherwise" needs a time-out, which the article does not speak of: it is the vote's.
//!
//! Breaks on a calm run: an orphaned prepared transaction, with one veto. AC2 with a copy of that
//! request; with one confirm that is late or lost, a client that is told of a failure and finds it
//! committed.

use super::commit::{Op, Outcome, TxId};
use super::ledger::{Record, Running, Site, Version, Work};
use macros::Deserialize;
use node::{Cx, Map, NodeId, RequestId, Set};
use serde::Serialize;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: are you ready for this?
    PrePrepare { tx: TxId, request: RequestId, work: Work },
    /// Participant: ready, with what it read, or not.
    Ready { tx: TxId, values: Option<Vec<i64>> },
    /// Coordinator: commit, and confirm it.
    Commit { tx: TxId, request: RequestId },
    /// Participant: committed.
    Confirm { tx: TxId },
}

/// A coordinator or a participant.
pub type ThreePhaseCommitC = Site<Rules>;

#[derive(Default)]
pub struct Rules {
    /// Transactions that somebody was not ready for.
    refused: Map<RequestId, (TxId, Running)>,
    /// Who has confirmed.
    confirms: Map<TxId, (Running, Set<NodeId>)>,
    /// What was committed here.
    committed: Set<TxId>,
}

impl Version for Rules {
    type Msg = Msg;

    fn first_message(tx: TxId, request: RequestId, work: Work) -> Msg {
        Msg::PrePrepare { tx, request, work }
    }

    fn on_request(site: &mut Site<Self>, request: RequestId, op: Op, cx: &mut Cx<Site<Self>>) {
        // `commit()` does not ask what came of `prepare()`.
        if let Some((tx, running)) = site.state.refused.remove(&request) {
            return site.commit(tx, running, cx);
        }
        site.begin(request, op, cx);
    }

    fn on_message(site: &mut Site<Self>, from: NodeId, msg: Msg, cx: &mut Cx<Site<Self>>) {
        match msg {
            Msg::PrePrepare { tx, request, work } => {
                let values = site.store.prepare(tx, request, &work).map(|(prepared, values)| {
                    cx.force(prepared);
                    values
                });
                cx.send(from, Msg::Ready { tx, values });
            }
            Msg::Ready { tx, values } => {
                let Some(ready) = site.desk.answer(tx, from, values) else { return };
                let decision = ready.then_some(Outcome::Commit);
                let Some(running) = site.desk.close(tx, decision) else { return };
                if ready {
                    return site.commit(tx, running, cx);
                }
                cx.fail(running.request, "not all are ready");
                site.state.refused.insert(running.request, (tx, running));
            }
            // Also where nothing was prepared.
            Msg::Commit { tx, request } => {
                if site.state.committed.insert(tx) {
                    let committed = site.store.commit(tx);
                    let nothing = || Record::Committed { tx, request, writes: Vec::new() };
                    cx.force(committed.unwrap_or_else(nothing));
                }
                cx.send(from, Msg::Confirm { tx });
            }
            Msg::Confirm { tx } => {
                let Some((running, confirms)) = site.state.confirms.get_mut(&tx) else { return };
                confirms.insert(from);
                if confirms.len() == running.parts.len()
                    && let Some((running, _)) = site.state.confirms.remove(&tx)
                {
                    cx.reply(running.request, site.desk.committed(&running));
                }
            }
        }
    }

    fn on_timer(site: &mut Site<Self>, tx: TxId, cx: &mut Cx<Site<Self>>) {
        if let Some((running, _)) = site.state.confirms.remove(&tx) {
            cx.fail(running.request, "not everybody has confirmed");
        }
    }
}

impl ThreePhaseCommitC {
    fn commit(&mut self, tx: TxId, running: Running, cx: &mut Cx<Self>) {
        let request = running.request;
        running.parts.iter().for_each(|to| cx.send(*to, Msg::Commit { tx, request }));
        cx.set_timer(self.timeout, tx);
        self.state.confirms.insert(tx, (running, Set::new()));
    }
}
