//! The participant under presumed commit. An abort must be durable before it is acknowledged. A
//! commit need not be, since a participant that loses the record can ask for the outcome again.

use super::*;

impl Participant {
    /// Applies an outcome from the coordinator or a peer.
    pub(super) fn on_recorded_decision(
        &mut self,
        tx: TxId,
        outcome: Outcome,
        cx: &mut Cx<TwoPhaseCommit>,
    ) {
        match (outcome, self.txs.get(&tx)) {
            // The commit is neither synced nor acknowledged: if a crash loses the record, an
            // Inquiry recovers it. Transactions that depend on these balances come later in the
            // log, so their records cannot survive without this one.
            (Outcome::Commit, Some(State::Prepared { redo, .. })) => {
                cx.persist(Record::Committed { tx, request: redo.request });
                self.release(tx, cx);
                self.apply(tx);
            }
            (Outcome::Abort, Some(State::Prepared { .. })) => {
                self.release(tx, cx);
                cx.force(Record::Aborted { tx });
                self.txs.insert(tx, State::Aborted(Logged::Durably));
                cx.send(tx.coordinator, Msg::Ack { tx });
            }
            // A transaction that never prepared, or has aborted, needs no record.
            (Outcome::Abort, None) if self.forgotten(tx) => {
                cx.send(tx.coordinator, Msg::Ack { tx });
            }
            (Outcome::Abort, Some(State::Aborted(_) | State::ReadOnly)) => {
                cx.send(tx.coordinator, Msg::Ack { tx });
            }
            (Outcome::Abort, Some(State::Working { .. }) | None) => {
                self.abort(tx, true, cx);
                cx.send(tx.coordinator, Msg::Ack { tx });
            }
            // Ignore a decision that repeats or contradicts the local outcome.
            (Outcome::Abort, Some(State::Committed)) | (Outcome::Commit, _) => {}
        }
    }
}
