//! Broken three-phase commit: pre-prepare, prepare, confirm. The transaction succeeds only if all
//! confirm within the vote timeout.
//!
//! # The bug
//!
//! - The second phase already commits, so if a confirmation is missing, the coordinator reports a
//!   committed transaction as failed.
//! - After a No, no decision is sent. A duplicate of the request then commits everywhere, including
//!   at participants that said No.
//!
//! One veto leaves a transaction prepared with no decision, and a duplicate of that request
//! violates validity (AC2). With one late or lost confirmation, the client is told that a committed
//! transaction failed.

use super::commit::{Op, Outcome, TxId};
use super::ledger::{Record, Running, Site, Version, Work};
use node::{Cx, NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: can you commit this work?
    PrePrepare { tx: TxId, request: RequestId, work: Work },
    /// Participant: the values read if it is ready, otherwise `None`.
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
    /// Transactions that got a No.
    refused: BTreeMap<RequestId, (TxId, Running)>,
    /// The participants that have confirmed each transaction.
    confirms: BTreeMap<TxId, (Running, BTreeSet<NodeId>)>,
    /// The transactions committed at this participant.
    committed: BTreeSet<TxId>,
}

impl Version for Rules {
    type Msg = Msg;

    fn first_message(tx: TxId, request: RequestId, work: Work) -> Msg {
        Msg::PrePrepare { tx, request, work }
    }

    fn on_request(site: &mut Site<Self>, request: RequestId, op: Op, cx: &mut Cx<Site<Self>>) {
        // The retry commits without checking the votes.
        if let Some((tx, running)) = site.state.refused.remove(&request) {
            return site.commit(tx, running, cx);
        }
        site.begin(request, op, cx);
    }

    fn on_message(site: &mut Site<Self>, from: NodeId, msg: Msg, cx: &mut Cx<Site<Self>>) {
        match msg {
            Msg::PrePrepare { tx, request, work } => {
                let values = site.store.prepare(tx, request, &work, cx);
                cx.send(from, Msg::Ready { tx, values });
            }
            Msg::Ready { tx, values } => {
                let Some(ready) = site.txs.answer(tx, from, values) else { return };
                let decision = ready.then_some(Outcome::Commit);
                let Some(running) = site.txs.close(tx, decision) else { return };
                if ready {
                    return site.commit(tx, running, cx);
                }
                cx.fail(running.request, "not all are ready");
                site.state.refused.insert(running.request, (tx, running));
            }
            // Commits even if nothing was prepared.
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
                    cx.reply(running.request, site.txs.committed(&running));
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
        self.state.confirms.insert(tx, (running, BTreeSet::new()));
    }
}
