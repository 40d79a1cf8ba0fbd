//! The coordinator under presumed commit (R*: Mohan, Lindsay and Obermarck).
//!
//! - 1.14 Force COLLECTING, which lists all participants, before the first Prepare.
//! - 1.15 To commit: force COMMIT and send Decision(C). No acks are needed before forgetting.
//! - 1.16 To abort: force ABORT, resend Decision(A) until all who voted neither No nor ReadOnly
//!   have acked, then write a lazy END.
//! - 1.17 After a restart, abort transactions that have only COLLECTING. Answer an Inquiry without
//!   a record with commit.
//!
//! # Deviations
//!
//! - An abort in the execution round is neither logged nor acked: nobody has prepared, so nobody
//!   will inquire.
//! - A read-only transaction ends with a lazy END instead of COMMIT. If a crash loses it, the
//!   readers receive an abort, which is harmless.

use super::*;

impl Coordinator {
    /// Logs COLLECTING. Once the transaction's records are gone, it is presumed committed.
    pub(super) fn collect(&self, tx: TxId, cx: &mut Cx<TwoPhaseCommit>) {
        let Some(Transaction { request, phase: Phase::Working { parts, .. } }) = self.txs.get(&tx)
        else {
            return;
        };
        if self.presume == Presume::Commit {
            cx.force(Record::Collecting { tx, request: *request, parts: parts.clone() });
        }
    }

    /// Forces ABORT, then notifies the participants.
    pub(super) fn abort_on_record(
        &mut self,
        tx: TxId,
        parts: Vec<NodeId>,
        unacked: BTreeSet<NodeId>,
        cx: &mut Cx<TwoPhaseCommit>,
    ) {
        let Some(transaction) = self.txs.get_mut(&tx) else { return };
        cx.force(Record::Abort { tx });
        let over = unacked.is_empty();
        transaction.phase = Phase::Aborting { parts, unacked };
        match over {
            true => self.end(tx, cx),
            false => self.tell(tx, cx),
        }
    }

    /// Aborts transactions that have only a COLLECTING record, and resends unfinished aborts.
    pub(super) fn recover(&mut self, log: &[Record], cx: &mut Cx<TwoPhaseCommit>) {
        let mut undecided = BTreeSet::new();
        for record in log {
            match record {
                Record::Collecting { tx, request, parts } => {
                    let (parts, unacked) = (parts.clone(), parts.iter().copied().collect());
                    let phase = Phase::Aborting { parts, unacked };
                    self.txs.insert(*tx, Transaction { request: *request, phase });
                    undecided.insert(*tx);
                }
                Record::Abort { tx } => {
                    undecided.remove(tx);
                }
                Record::Commit { tx, .. } | Record::End { tx } => {
                    undecided.remove(tx);
                    self.txs.remove(tx);
                    self.spent += 1;
                }
                _ => {}
            }
        }
        let aborting: Vec<TxId> = self.txs.keys().copied().collect();
        for tx in aborting {
            if undecided.contains(&tx) {
                cx.mark("coordinator restarted while collecting");
                cx.force(Record::Abort { tx });
            } else {
                cx.mark("coordinator restarted with an abort to finish");
            }
            self.tell(tx, cx);
        }
    }

    /// Ends a read-only transaction, logging END if it has a COLLECTING record.
    pub(super) fn end_unchanged(&mut self, tx: TxId, cx: &mut Cx<TwoPhaseCommit>) {
        match self.presume {
            Presume::Abort => drop(self.txs.remove(&tx)),
            Presume::Commit => self.end(tx, cx),
        }
    }
}
