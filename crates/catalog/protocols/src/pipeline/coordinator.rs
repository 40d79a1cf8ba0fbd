//! The transaction coordinator, which grants epochs to workers and decides each transaction's
//! outcome.

use super::{Config, Context, Msg, Partition, Record, Timer, View};
use node::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The coordinator's state for one transactional id.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub struct Txn {
    /// The newest epoch.
    epoch: u32,
    /// The epoch's owner, or `None` after a transaction timeout.
    owner: Option<Owner>,
    state: State,
}

/// One incarnation of a worker.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
struct Owner {
    node: NodeId,
    life: Incarnation,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
enum State {
    /// No transaction is open.
    #[default]
    Empty,
    /// The newest epoch has an open transaction on these partitions.
    Ongoing(BTreeSet<Partition>),
    /// An earlier epoch's transaction is decided, and these partitions still need its marker.
    Prepared { epoch: u32, commit: bool, partitions: BTreeSet<Partition> },
}

/// Tracks the epoch and the transaction of each transactional id.
#[derive(Debug)]
pub struct Coordinator {
    config: Config,
    txns: BTreeMap<u8, Txn>,
}

impl Coordinator {
    pub(super) fn new(config: &Config) -> Self {
        Self { config: config.clone(), txns: BTreeMap::new() }
    }

    /// Replays the log and resumes writing the markers of decided transactions.
    pub(super) fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        for record in log {
            if let Record::Transaction { id, txn } = record {
                self.txns.insert(*id, txn.clone());
            }
        }
        for (id, txn) in self.txns.clone() {
            match txn.state {
                State::Empty => {}
                State::Ongoing(_) => cx.set_timer(self.config.timeout, Timer::Timeout(id)),
                State::Prepared { .. } => {
                    cx.mark("a restarted coordinator ended a transaction");
                    self.tell(id, cx);
                }
            }
        }
    }

    fn txn(&self, id: u8) -> Txn {
        self.txns.get(&id).cloned().unwrap_or_default()
    }

    fn force(&mut self, id: u8, txn: Txn, cx: &mut Context) {
        self.txns.insert(id, txn.clone());
        cx.force(Record::Transaction { id, txn });
    }

    /// Returns whether `epoch` is the newest epoch of `txn`. Always true if fencing is turned off.
    fn is_newest(&self, txn: &Txn, epoch: u32) -> bool {
        txn.epoch == epoch || !self.config.fencing
    }

    /// Raises the epoch and aborts any open transaction.
    pub(super) fn on_init(
        &mut self,
        from: NodeId,
        id: u8,
        after: u32,
        life: Incarnation,
        cx: &mut Context,
    ) {
        let txn = self.txn(id);
        let owner = Some(Owner { node: from, life });
        if after == txn.epoch {
            let state = match txn.state {
                State::Ongoing(partitions) => {
                    cx.mark("the transaction of a worker that was replaced was aborted");
                    State::Prepared { epoch: txn.epoch, commit: false, partitions }
                }
                state => state,
            };
            self.force(id, Txn { epoch: txn.epoch + 1, owner, state }, cx);
            self.tell(id, cx);
        } else if txn.owner != owner || after + 1 != txn.epoch {
            return cx.send(from, Msg::Fenced { epoch: txn.epoch });
        }
        self.answer(id, cx);
    }

    /// Logs a transaction's partitions before anything is written to them.
    pub(super) fn on_add(
        &mut self,
        from: NodeId,
        id: u8,
        epoch: u32,
        partitions: BTreeSet<Partition>,
        cx: &mut Context,
    ) {
        let txn = self.txn(id);
        if !self.is_newest(&txn, epoch) {
            return cx.send(from, Msg::Fenced { epoch: txn.epoch });
        }
        match txn.state {
            State::Empty => {
                self.force(id, Txn { state: State::Ongoing(partitions), ..txn }, cx);
                cx.set_timer(self.config.timeout, Timer::Timeout(id));
            }
            State::Ongoing(_) => {}           // a duplicate
            State::Prepared { .. } => return, // still ending the last one; the worker retries
        }
        cx.send(from, Msg::Added { epoch });
    }

    /// Decides the outcome of this epoch's transaction.
    pub(super) fn on_end(
        &mut self,
        from: NodeId,
        id: u8,
        epoch: u32,
        commit: bool,
        cx: &mut Context,
    ) {
        let txn = self.txn(id);
        match txn.state {
            State::Ongoing(partitions) if self.is_newest(&txn, epoch) => {
                let state = State::Prepared { epoch: txn.epoch, commit, partitions };
                self.force(id, Txn { epoch: txn.epoch + 1, owner: txn.owner, state }, cx);
                self.tell(id, cx);
            }
            _ if epoch + 1 == txn.epoch && txn.owner.is_some_and(|owner| owner.node == from) => {
                self.answer(id, cx); // a duplicate
            }
            _ => cx.send(from, Msg::Fenced { epoch: txn.epoch }),
        }
    }

    /// Aborts a transaction that has been open for too long, since it blocks readers.
    pub(super) fn on_timeout(&mut self, id: u8, cx: &mut Context) {
        let txn = self.txn(id);
        if let State::Ongoing(partitions) = txn.state {
            cx.mark("a transaction took too long");
            let state = State::Prepared { epoch: txn.epoch, commit: false, partitions };
            self.force(id, Txn { epoch: txn.epoch + 1, owner: None, state }, cx);
            self.tell(id, cx);
        }
    }

    /// Sends the missing markers of a decided transaction, and sets the resend timer.
    pub(super) fn tell(&mut self, id: u8, cx: &mut Context) {
        let Some(txn) = self.txns.get(&id) else { return };
        if let State::Prepared { epoch, commit, partitions } = &txn.state {
            for partition in partitions.iter().copied() {
                let marker = Msg::WriteMarker { partition, id, epoch: *epoch, commit: *commit };
                cx.send(self.config.leader(partition), marker);
            }
            cx.cancel_timer(Timer::Timeout(id));
            cx.set_timer(self.config.resend, Timer::Markers(id));
        }
    }

    /// Counts a written marker. After the last one, the next transaction may begin.
    pub(super) fn on_marked(&mut self, partition: Partition, id: u8, epoch: u32, cx: &mut Context) {
        let Some(txn) = self.txns.get_mut(&id) else { return };
        let State::Prepared { epoch: ended, partitions, .. } = &mut txn.state else { return };
        if *ended != epoch || !partitions.remove(&partition) || !partitions.is_empty() {
            return;
        }
        txn.state = State::Empty;
        // If a crash loses this record, the markers are resent and acknowledged again.
        cx.persist(Record::Transaction { id, txn: txn.clone() });
        cx.cancel_timer(Timer::Markers(id));
        self.answer(id, cx);
    }

    /// Sends `Ready` to the owner of the newest epoch, once no markers are outstanding.
    fn answer(&self, id: u8, cx: &mut Context) {
        if let Some(Txn { epoch, owner: Some(owner), state: State::Empty }) = self.txns.get(&id) {
            cx.send(owner.node, Msg::Ready { epoch: *epoch, life: owner.life });
        }
    }

    pub(super) fn view(&self) -> View {
        let open = self.txns.iter().filter(|(_, txn)| txn.state != State::Empty);
        View { open: open.map(|(id, _)| *id).collect(), epoch: 0 }
    }
}
