//! Two-phase locking with no deadlock handling.
//!
//! # The bug
//!
//! Two transfers between the same accounts each get one lock and wait for the other. There is no
//! lock order, priority or timeout to break the cycle. No fault is needed, only unequal message
//! delays.
//!
//! # Rules
//!
//! - On a request: send `Lock` to every participant at once.
//! - On `Lock`: if the keys are free, force the work and answer `Locked`; otherwise **wait**.
//! - On `Locked` from all: `Commit`, or `Abort` if any refused.
//! - On `Commit` or `Abort`: apply the outcome, and pass the locks to the waiters.

use super::commit::TxId;
use super::ledger::{Site, Version, Work};
use node::{Cx, NodeId, RequestId};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Lock { tx: TxId, request: RequestId, work: Work },
    Locked { tx: TxId, values: Option<Vec<i64>> },
    Commit { tx: TxId },
    Abort { tx: TxId },
}

/// A coordinator or a participant.
pub type TwoPhaseLocking = Site<Rules>;

#[derive(Default)]
pub struct Rules {
    /// The pending lock requests, in arrival order.
    waiting: Vec<(TxId, RequestId, Work)>,
}

impl Version for Rules {
    type Msg = Msg;

    fn first_message(tx: TxId, request: RequestId, work: Work) -> Msg {
        Msg::Lock { tx, request, work }
    }

    fn on_message(site: &mut Site<Self>, from: NodeId, msg: Msg, cx: &mut Cx<Site<Self>>) {
        match msg {
            Msg::Lock { tx, request, work } => {
                site.state.waiting.push((tx, request, work));
                site.lock(cx);
            }
            Msg::Locked { tx, values } => {
                let Some((running, all)) = site.txs.decide(tx, from, values) else { return };
                for to in &running.parts {
                    cx.send(*to, if all { Msg::Commit { tx } } else { Msg::Abort { tx } });
                }
                match all {
                    true => cx.reply(running.request, site.txs.committed(&running)),
                    false => cx.fail(running.request, "somebody cannot"),
                }
            }
            Msg::Commit { tx } => {
                if let Some(committed) = site.store.commit(tx) {
                    cx.force(committed);
                    site.lock(cx);
                }
            }
            Msg::Abort { tx } => {
                cx.force(site.store.abort(tx));
                site.lock(cx);
            }
        }
    }
}

impl TwoPhaseLocking {
    /// Grants every waiting request whose keys are free.
    fn lock(&mut self, cx: &mut Cx<Self>) {
        for (tx, request, work) in std::mem::take(&mut self.state.waiting) {
            if self.store.is_locked(&work) {
                self.state.waiting.push((tx, request, work));
                continue;
            }
            let values = self.store.prepare(tx, request, &work, cx);
            cx.send(tx.coordinator, Msg::Locked { tx, values });
        }
    }
}
