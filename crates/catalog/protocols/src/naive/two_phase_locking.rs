//! Pessimistic locks, in whatever order they come, and nothing against deadlock.
//!
//! # What the article says
//!
//! Two articles say: a pessimistic lock "assumes that others will change the data", so it is taken
//! before the access, and a transaction that finds it taken waits. Neither article says in which
//! order, or for how long.
//!
//! # What is wrong
//!
//! Two transfers between the same two accounts: one gets its lock here, the other one there, and
//! each waits for what the other holds. Nobody ends it: no order, no age, no timeout. No fault is
//! needed, only messages that do not all take the same time.
//!
//! # The rules
//!
//! - Upon a request: `Lock` at every participant at once.
//! - Upon `Lock`: if the keys are free, force what is to be done, say `Locked`; if not, **wait**.
//! - Upon `Locked` from all: `Commit`. If somebody cannot: `Abort`.
//! - Upon either: do it, give the locks to who waits.

use super::commit::{Outcome, TxId};
use super::ledger::{Site, Version, Work};
use macros::Deserialize;
use node::{Cx, NodeId, RequestId};
use serde::Serialize;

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
    /// Locks that are asked for, in the order in which they came.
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
                if let Some(all) = site.desk.answer(tx, from, values) {
                    site.finish(tx, all, cx);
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
    /// Who finds its locks free takes them; the others wait.
    fn lock(&mut self, cx: &mut Cx<Self>) {
        for (tx, request, work) in std::mem::take(&mut self.state.waiting) {
            if self.store.is_locked(&work) {
                self.state.waiting.push((tx, request, work));
                continue;
            }
            let values = self.store.prepare(tx, request, &work).map(|(prepared, values)| {
                cx.force(prepared);
                values
            });
            cx.send(tx.coordinator, Msg::Locked { tx, values });
        }
    }

    fn finish(&mut self, tx: TxId, all: bool, cx: &mut Cx<Self>) {
        let decision = if all { Outcome::Commit } else { Outcome::Abort };
        let Some(running) = self.desk.close(tx, Some(decision)) else { return };
        for to in &running.parts {
            cx.send(*to, if all { Msg::Commit { tx } } else { Msg::Abort { tx } });
        }
        match all {
            true => cx.reply(running.request, self.desk.committed(&running)),
            false => cx.fail(running.request, "somebody cannot"),
        }
    }
}
