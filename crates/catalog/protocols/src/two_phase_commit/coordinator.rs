//! The coordinator of two-phase commit. It also runs the execution round, in which participants
//! take locks and execute their work before they vote.

mod presumed_commit;

use super::*;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Runs transactions and decides their outcomes.
pub struct Coordinator {
    participants: Vec<NodeId>,
    vote_timeout: Duration,
    resend_interval: Duration,
    presume: Presume,
    compact_after: u32,
    next: u32,
    txs: BTreeMap<TxId, Transaction>,
    /// Ended transactions that are still in the log.
    spent: u32,
}

struct Transaction {
    request: RequestId,
    phase: Phase,
}

enum Phase {
    /// The execution round.
    Working { op: Op, parts: Vec<NodeId>, done: BTreeMap<NodeId, (Incarnation, Vec<i64>)> },
    /// Prepare has been sent. Votes are keyed by participant so that duplicates count once.
    Voting { parts: Vec<NodeId>, values: Vec<Reading>, votes: BTreeMap<NodeId, Vote> },
    /// The commit is logged, and some writers have not acknowledged it.
    Committed { writers: Vec<NodeId>, unacked: BTreeSet<NodeId> },
    /// The abort is final but not logged; after a restart it is presumed.
    Aborted,
    /// Presumed commit: the abort is logged, and some participants have not acknowledged it.
    Aborting { parts: Vec<NodeId>, unacked: BTreeSet<NodeId> },
}

impl Coordinator {
    pub(super) fn new(config: &Config, participants: &[NodeId]) -> Self {
        Self {
            participants: participants.to_vec(),
            vote_timeout: config.vote_timeout,
            resend_interval: config.resend_interval,
            presume: config.presume,
            compact_after: config.compact_after,
            next: 0,
            txs: BTreeMap::new(),
            spent: 0,
        }
    }

    /// Resends the decision for every COMMIT record that has no END.
    pub(super) fn on_start(&mut self, log: &[Record], cx: &mut Cx<TwoPhaseCommit>) {
        if self.presume == Presume::Commit {
            return self.recover(log, cx);
        }
        for record in log {
            match record {
                Record::Commit { tx, request, writers } => {
                    let (writers, unacked) = (writers.clone(), writers.iter().copied().collect());
                    let phase = Phase::Committed { writers, unacked };
                    self.txs.insert(*tx, Transaction { request: *request, phase });
                }
                Record::End { tx } => {
                    self.txs.remove(tx);
                    self.spent += 1;
                }
                _ => {}
            }
        }
        let unfinished: Vec<TxId> = self.txs.keys().copied().collect();
        for tx in unfinished {
            cx.mark("coordinator restarted with a commit to finish");
            self.tell(tx, cx);
        }
    }

    pub(super) fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<TwoPhaseCommit>) {
        // A duplicate request joins its running transaction. After an abort it may start a new one.
        for running in self.txs.values().filter(|tx| tx.request == request) {
            match running.phase {
                Phase::Working { .. } | Phase::Voting { .. } => return,
                Phase::Committed { .. } => return cx.reply(request, Ret::Already),
                Phase::Aborted | Phase::Aborting { .. } => {}
            }
        }
        self.begin(request, op, cx);
    }

    /// Starts a transaction with its execution round.
    fn begin(&mut self, request: RequestId, op: Op, cx: &mut Cx<TwoPhaseCommit>) {
        let numbers = op.participants();
        let parts: Vec<NodeId> = numbers
            .iter()
            .filter_map(|&at| self.participants.get(usize::from(at)).copied())
            .collect();
        if parts.is_empty() || parts.len() < numbers.len() {
            return cx.fail(request, "names no participant, or an unknown one");
        }

        let tx = TxId { coordinator: cx.me(), incarnation: cx.incarnation(), seq: self.next };
        self.next += 1;
        let low_water = self.low_water(tx);
        self.txs.retain(|id, old| *id >= low_water || !matches!(old.phase, Phase::Aborted));
        for (&at, &to) in numbers.iter().zip(&parts) {
            cx.send(to, Msg::Work { tx, request, work: op.work_at(at), low_water });
        }
        cx.set_timer(self.vote_timeout, Timer::Vote(tx));
        let phase = Phase::Working { op, parts, done: BTreeMap::new() };
        self.txs.insert(tx, Transaction { request, phase });
    }

    pub(super) fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<TwoPhaseCommit>) {
        let tx = msg.tx();
        let (request, phase) = match self.txs.get_mut(&tx) {
            Some(transaction) => (Some(transaction.request), Some(&mut transaction.phase)),
            None => (None, None),
        };
        match (msg, phase) {
            // Keep only each participant's first Done, so its values and incarnation match.
            (Msg::Done { incarnation, values, .. }, Some(Phase::Working { parts, done, .. }))
                if parts.contains(&from) =>
            {
                done.entry(from).or_insert((incarnation, values));
                if done.len() == parts.len() {
                    self.prepare(tx, cx);
                }
            }
            // Refused is handled like a No.
            (Msg::Refused { .. }, Some(Phase::Working { .. })) => {
                self.abort(tx, Some(from), "refused", cx);
            }
            // One Already is enough: the operation has taken effect, so this transaction aborts.
            (Msg::Already { .. }, Some(Phase::Working { .. })) => {
                cx.mark("retry found its operation applied");
                self.latch_abort(tx, Some(from), cx);
                request.into_iter().for_each(|request| cx.reply(request, Ret::Already));
            }
            // Wounded during execution: abort, and restart the transaction with the same age.
            (Msg::Wound { .. }, Some(Phase::Working { op, .. })) => {
                cx.mark("a wounded transaction began again");
                let op = op.clone();
                self.latch_abort(tx, None, cx);
                request.into_iter().for_each(|request| self.begin(request, op.clone(), cx));
            }
            // No record means committed. Participants inquire only after being asked to prepare.
            (Msg::Inquiry { .. }, None) if self.presume == Presume::Commit => {
                cx.mark("commit was presumed");
                cx.send(from, Msg::Decision { tx, outcome: Outcome::Commit });
            }
            (Msg::Inquiry { .. }, Some(Phase::Aborting { .. })) => {
                cx.send(from, Msg::Decision { tx, outcome: Outcome::Abort });
            }
            // END is written only after every ack.
            (Msg::Ack { .. }, Some(Phase::Aborting { unacked, .. })) => {
                unacked.remove(&from);
                if unacked.is_empty() {
                    self.end(tx, cx);
                }
            }
            (Msg::Wound { .. }, Some(Phase::Aborted)) => {
                cx.send(from, Msg::Decision { tx, outcome: Outcome::Abort });
            }
            // A single No aborts the transaction.
            (Msg::Vote { vote: Vote::No, .. }, Some(Phase::Voting { .. })) => {
                self.abort(tx, Some(from), "voted No", cx);
            }
            // Commit once every participant has voted Yes or ReadOnly.
            (Msg::Vote { vote, .. }, Some(Phase::Voting { parts, votes, .. }))
                if parts.contains(&from) =>
            {
                votes.insert(from, vote);
                if votes.len() == parts.len() {
                    self.commit(tx, cx);
                }
            }
            // END is written only after every ack.
            (Msg::Ack { .. }, Some(Phase::Committed { unacked, .. })) => {
                unacked.remove(&from);
                if unacked.is_empty() {
                    self.end(tx, cx);
                }
            }
            // Answer from the log, stay silent while voting, or presume the outcome.
            (Msg::Inquiry { .. }, Some(Phase::Committed { .. })) => {
                cx.send(from, Msg::Decision { tx, outcome: Outcome::Commit });
            }
            (Msg::Inquiry { .. }, Some(Phase::Working { .. } | Phase::Voting { .. })) => {}
            (Msg::Inquiry { .. }, Some(Phase::Aborted) | None) => {
                cx.send(from, Msg::Decision { tx, outcome: Outcome::Abort });
            }
            // The decision is final, so late messages change nothing.
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, timer: Timer, cx: &mut Cx<TwoPhaseCommit>) {
        match timer {
            // The vote timeout also covers the execution round.
            Timer::Vote(tx) => {
                let phase = self.txs.get(&tx).map(|transaction| &transaction.phase);
                if let Some(Phase::Working { .. } | Phase::Voting { .. }) = phase {
                    self.abort(tx, None, "not all have voted in time", cx);
                }
            }
            // Resend until everyone has acknowledged.
            Timer::Resend(tx) => self.tell(tx, cx),
            Timer::Work(_) | Timer::Inquire(_) => {}
        }
    }

    /// Asks for votes, once every participant has executed its work and holds its locks.
    fn prepare(&mut self, tx: TxId, cx: &mut Cx<TwoPhaseCommit>) {
        self.collect(tx, cx);
        let Some(transaction) = self.txs.get_mut(&tx) else { return };
        let Phase::Working { op, parts, done } = &transaction.phase else { return };
        let at = |number: u16| self.participants[usize::from(number)];
        let writers: Vec<NodeId> = op.writers().into_iter().map(at).collect();
        for (&to, (incarnation, _)) in done {
            cx.send(to, Msg::Prepare { tx, writers: writers.clone(), incarnation: *incarnation });
        }

        let mut seen: BTreeMap<NodeId, _> =
            done.iter().map(|(from, (_, values))| (*from, values.iter())).collect();
        let reads = op.items.iter().filter(|item| item.action == Action::Read);
        let values = reads.filter_map(|item| {
            let balance = *seen.get_mut(&at(item.at))?.next()?;
            Some(Reading { at: item.at, key: item.key, balance })
        });
        let values = values.collect();
        let parts = parts.clone();
        transaction.phase = Phase::Voting { parts, values, votes: BTreeMap::new() };
    }

    /// Forces COMMIT, which is the decision point.
    fn commit(&mut self, tx: TxId, cx: &mut Cx<TwoPhaseCommit>) {
        let Some(transaction) = self.txs.get_mut(&tx) else { return };
        let Phase::Voting { parts, values, votes } = &transaction.phase else { return };
        let writers = not_read_only(parts, votes);
        let (request, values) = (transaction.request, values.clone());
        cx.cancel_timer(Timer::Vote(tx));
        if writers.is_empty() {
            cx.reply(request, Ret::Committed { values });
            return self.end_unchanged(tx, cx);
        }
        cx.force(Record::Commit { tx, request, writers: writers.clone() });
        cx.reply(request, Ret::Committed { values });
        let unacked = writers.iter().copied().collect();
        transaction.phase = Phase::Committed { writers, unacked };
        self.tell(tx, cx);
        // Presumed commit needs no acks.
        if self.presume == Presume::Commit {
            self.forget(tx, cx);
        }
    }

    /// Sends the logged outcome to all who have not acknowledged it, and sets the resend timer.
    fn tell(&self, tx: TxId, cx: &mut Cx<TwoPhaseCommit>) {
        let (outcome, unacked) = match self.txs.get(&tx).map(|transaction| &transaction.phase) {
            Some(Phase::Committed { unacked, .. }) => (Outcome::Commit, unacked),
            Some(Phase::Aborting { unacked, .. }) => (Outcome::Abort, unacked),
            _ => return,
        };
        for &to in unacked {
            cx.send(to, Msg::Decision { tx, outcome });
        }
        cx.set_timer(self.resend_interval, Timer::Resend(tx));
    }

    /// Forgets a finished transaction and logs END without syncing. END is not needed if the log
    /// was just compacted.
    fn end(&mut self, tx: TxId, cx: &mut Cx<TwoPhaseCommit>) {
        if !self.forget(tx, cx) {
            cx.persist(Record::End { tx });
        }
    }

    /// Drops a finished transaction, and compacts the log when due. Returns whether it compacted.
    fn forget(&mut self, tx: TxId, cx: &mut Cx<TwoPhaseCommit>) -> bool {
        self.txs.remove(&tx);
        cx.cancel_timer(Timer::Resend(tx));
        self.spent += 1;
        if self.spent < self.compact_after {
            return false;
        }
        self.spent = 0;
        cx.snapshot(self.txs.iter().flat_map(|(tx, open)| self.records(*tx, open)).collect());
        true
    }

    /// Returns the records that compaction must keep for an open transaction.
    fn records(&self, tx: TxId, transaction: &Transaction) -> Vec<Record> {
        let request = transaction.request;
        match &transaction.phase {
            Phase::Committed { writers, .. } => {
                vec![Record::Commit { tx, request, writers: writers.clone() }]
            }
            Phase::Voting { parts, .. } if self.presume == Presume::Commit => {
                vec![Record::Collecting { tx, request, parts: parts.clone() }]
            }
            Phase::Aborting { parts, .. } => {
                let parts = parts.clone();
                vec![Record::Collecting { tx, request, parts }, Record::Abort { tx }]
            }
            Phase::Working { .. } | Phase::Voting { .. } | Phase::Aborted => Vec::new(),
        }
    }

    /// Aborts the transaction and fails the client's request.
    fn abort(
        &mut self,
        tx: TxId,
        knows: Option<NodeId>,
        reason: &'static str,
        cx: &mut Cx<TwoPhaseCommit>,
    ) {
        self.latch_abort(tx, knows, cx);
        if let Some(transaction) = self.txs.get(&tx) {
            cx.fail(transaction.request, reason);
        }
    }

    /// Makes the abort final, and notifies the participants that may still hold locks. `knows` is
    /// the participant whose response caused the abort, which needs no notice.
    fn latch_abort(&mut self, tx: TxId, knows: Option<NodeId>, cx: &mut Cx<TwoPhaseCommit>) {
        let Some(transaction) = self.txs.get_mut(&tx) else { return };
        let told: Vec<NodeId> = match &transaction.phase {
            Phase::Working { parts, .. } => parts.clone(),
            Phase::Voting { parts, votes, .. } => not_read_only(parts, votes),
            Phase::Committed { .. } | Phase::Aborted | Phase::Aborting { .. } => return,
        };
        let told = told.into_iter().filter(|to| Some(*to) != knows);
        cx.cancel_timer(Timer::Vote(tx));
        if self.presume == Presume::Commit
            && let Phase::Voting { parts, .. } = &transaction.phase
        {
            let parts = parts.clone();
            return self.abort_on_record(tx, parts, told.collect(), cx);
        }
        transaction.phase = Phase::Aborted;
        for to in told {
            cx.send(to, Msg::Decision { tx, outcome: Outcome::Abort });
        }
    }

    /// Returns the low-water mark: the oldest transaction that has neither aborted nor ended, or
    /// `next` if there is none.
    fn low_water(&self, next: TxId) -> TxId {
        let open = self.txs.iter().find(|(_, old)| !matches!(old.phase, Phase::Aborted));
        open.map_or(next, |(tx, _)| *tx)
    }

    pub(super) fn view(&self) -> View {
        let mut view = View::default();
        for (&tx, transaction) in &self.txs {
            match transaction.phase {
                Phase::Working { .. } | Phase::Voting { .. } => view.undecided.push(tx),
                Phase::Committed { .. } => {
                    view.decisions.push((tx, Outcome::Commit));
                    view.unacked.push(tx);
                }
                Phase::Aborted => view.decisions.push((tx, Outcome::Abort)),
                Phase::Aborting { .. } => {
                    view.decisions.push((tx, Outcome::Abort));
                    view.unacked.push(tx);
                }
            }
        }
        view
    }
}

/// Returns the participants that did not vote ReadOnly.
fn not_read_only(parts: &[NodeId], votes: &BTreeMap<NodeId, Vote>) -> Vec<NodeId> {
    let waits = |part: &&NodeId| votes.get(*part) != Some(&Vote::ReadOnly);
    parts.iter().filter(waits).copied().collect()
}
