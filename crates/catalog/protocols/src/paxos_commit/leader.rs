//! The leader role, which the coordinator and every acceptor can take.

use super::*;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The cap on the backoff, so that a transaction finishes soon after a long partition heals.
const MAX_BACKOFF: Duration = Duration::from_secs(4);

/// Drives transactions to a decision. It has no durable state.
pub struct Leader {
    pause: Duration,
    attempts: BTreeMap<TxId, Attempt>,
    outcomes: BTreeMap<TxId, Outcome>,
}

struct Attempt {
    group: Group,
    ballot: Ballot,
    /// The highest round that this leader has seen in another leader's ballot.
    highest: u32,
    phase: Phase,
    /// How many ballots above 0 this leader has started.
    retries: u32,
}

impl Attempt {
    fn new(group: Group, phase: Phase) -> Self {
        Self { group, ballot: Ballot::ZERO, highest: 0, phase, retries: 0 }
    }
}

enum Phase {
    /// Phase 1a has been sent. Maps each acceptor that has promised to the votes that it had
    /// accepted.
    Promises(BTreeMap<NodeId, Vec<Accepted>>),
    /// Phase 2a has been sent. Maps each participant to its vote and the acceptors that have
    /// accepted that vote.
    Votes(BTreeMap<NodeId, (Vote, BTreeSet<NodeId>)>),
}

/// A transaction's outcome, once enough votes are chosen.
pub(super) struct Decided {
    pub(super) outcome: Outcome,
    pub(super) group: Group,
    pub(super) ballot: Ballot,
    /// The vote chosen for each participant whose Paxos instance has reached consensus.
    pub(super) votes: BTreeMap<NodeId, Vote>,
}

impl Leader {
    pub(super) fn new(config: &Config) -> Self {
        Self { pause: config.resend_interval, attempts: BTreeMap::new(), outcomes: BTreeMap::new() }
    }

    /// Starts leading ballot 0, in which the participants propose. Only the coordinator does this.
    pub(super) fn begin(
        &mut self,
        tx: TxId,
        group: Group,
        patience: Duration,
        cx: &mut Cx<PaxosCommit>,
    ) {
        let phase = Phase::Votes(BTreeMap::new());
        self.attempts.insert(tx, Attempt::new(group, phase));
        cx.set_timer(patience, Timer::Lead(tx));
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        msg: Msg,
        cx: &mut Cx<PaxosCommit>,
    ) -> Option<(TxId, Decided)> {
        match msg {
            Msg::Phase1b { tx, ballot, accepted } => {
                self.on_promise(from, tx, ballot, accepted, cx);
            }
            Msg::Phase2b { tx, ballot, votes } => {
                return Some((tx, self.on_votes(from, tx, ballot, votes, cx)?));
            }
            Msg::Outbid { tx, promised } => {
                cx.mark("a leader was outbid");
                self.hear_of(tx, promised);
            }
            Msg::Inquiry { tx, group } => self.on_inquiry(from, tx, group, cx),
            _ => {}
        }
        None
    }

    /// Records another leader's ballot, so that this leader's next ballot exceeds it.
    pub(super) fn hear_of(&mut self, tx: TxId, ballot: Ballot) {
        if let Some(attempt) = self.attempts.get_mut(&tx) {
            attempt.highest = attempt.highest.max(ballot.round);
        }
    }

    /// Answers with the outcome if it is known. Otherwise starts leading the transaction, unless
    /// this node already does.
    fn on_inquiry(&mut self, from: NodeId, tx: TxId, group: Group, cx: &mut Cx<PaxosCommit>) {
        if let Some(&outcome) = self.outcomes.get(&tx) {
            return cx.send(from, Msg::Decision { tx, outcome });
        }
        if self.attempts.contains_key(&tx) {
            return;
        }
        cx.mark("a new leader took over");
        let phase = Phase::Promises(BTreeMap::new());
        self.attempts.insert(tx, Attempt::new(group, phase));
        self.lead(tx, cx);
    }

    /// Starts a ballot higher than any seen so far, and sets a retry timer with randomized
    /// exponential backoff. The jitter lets one of two competing leaders finish. Each ballot costs
    /// every acceptor a sync, so the growing delay keeps ballots from overloading the disks.
    pub(super) fn lead(&mut self, tx: TxId, cx: &mut Cx<PaxosCommit>) {
        let Some(attempt) = self.attempts.get_mut(&tx) else { return };
        let round = attempt.highest.max(attempt.ballot.round) + 1;
        attempt.ballot = Ballot { round, incarnation: cx.incarnation(), leader: cx.me() };
        attempt.phase = Phase::Promises(BTreeMap::new());
        for &to in &attempt.group.acceptors {
            cx.send(to, Msg::Phase1a { tx, ballot: attempt.ballot });
        }
        attempt.retries = attempt.retries.saturating_add(1);
        let backoff = self.pause.saturating_mul(2u32.saturating_pow(attempt.retries));
        let backoff = backoff.min(MAX_BACKOFF.max(self.pause));
        let jitter = backoff / 1000 * cx.rng().below(1000) as u32;
        cx.set_timer(backoff.saturating_add(jitter), Timer::Lead(tx));
    }

    /// Counts a promise, and starts phase 2 once a majority has promised.
    fn on_promise(
        &mut self,
        from: NodeId,
        tx: TxId,
        ballot: Ballot,
        accepted: Vec<Accepted>,
        cx: &mut Cx<PaxosCommit>,
    ) {
        let Some(attempt) = self.attempts.get_mut(&tx) else { return };
        let Attempt { group, phase: Phase::Promises(promises), .. } = attempt else { return };
        if attempt.ballot != ballot {
            return;
        }
        promises.insert(from, accepted);
        if promises.len() < group.majority() {
            return;
        }
        let propose = |&participant: &NodeId| {
            let accepted = promises.values().flatten();
            let its = accepted.filter(|accepted| accepted.participant == participant);
            let vote = match its.max_by_key(|accepted| accepted.ballot) {
                Some(accepted) => accepted.vote.clone(),
                None => Vote::Aborted,
            };
            (participant, vote)
        };
        let votes: Vec<(NodeId, Vote)> = group.participants.iter().map(propose).collect();
        let all = votes.iter().all(|(_, vote)| !vote.aborts());
        cx.mark(if all { "a new leader commits" } else { "a new leader aborts" });
        for &to in &group.acceptors {
            let (votes, participants) = (votes.clone(), group.participants.clone());
            cx.send(to, Msg::Phase2a { tx, ballot, votes, participants });
        }
        attempt.phase = Phase::Votes(BTreeMap::new());
    }

    /// Handles an acceptor's phase 2b by counting it towards each vote that it carries. Only
    /// messages of the same ballot are counted together.
    fn on_votes(
        &mut self,
        from: NodeId,
        tx: TxId,
        ballot: Ballot,
        votes: Vec<(NodeId, Vote)>,
        cx: &mut Cx<PaxosCommit>,
    ) -> Option<Decided> {
        let attempt = self.attempts.get_mut(&tx)?;
        let Phase::Votes(seen) = &mut attempt.phase else { return None };
        if attempt.ballot != ballot {
            return None;
        }
        for (participant, vote) in votes {
            seen.entry(participant).or_insert_with(|| (vote, BTreeSet::new())).1.insert(from);
        }
        let majority = attempt.group.majority();
        let chosen = seen.iter().filter(|(_, (_, by))| by.len() >= majority);
        let votes: BTreeMap<NodeId, Vote> =
            chosen.map(|(participant, (vote, _))| (*participant, vote.clone())).collect();
        let outcome = if votes.values().any(Vote::aborts) {
            Outcome::Abort
        } else if votes.len() == attempt.group.participants.len() {
            Outcome::Commit
        } else {
            return None;
        };
        cx.cancel_timer(Timer::Lead(tx));
        self.outcomes.insert(tx, outcome);
        let Attempt { group, ballot, .. } = self.attempts.remove(&tx)?;
        Some(Decided { outcome, group, ballot, votes })
    }

    pub(super) fn outcome(&self, tx: TxId) -> Option<Outcome> {
        self.outcomes.get(&tx).copied()
    }

    pub(super) fn view(&self) -> View {
        View {
            undecided: self.attempts.keys().copied().collect(),
            decisions: self.outcomes.iter().map(|(tx, outcome)| (*tx, *outcome)).collect(),
            ..View::default()
        }
    }
}

impl Decided {
    /// Sends `Decision` to every participant that cannot infer the outcome from its own vote.
    pub(super) fn tell(&self, tx: TxId, cx: &mut Cx<PaxosCommit>) {
        let own = |participant: &NodeId| {
            self.ballot == Ballot::ZERO && self.votes.get(participant).is_some_and(Vote::aborts)
        };
        for &to in self.group.participants.iter().filter(|participant| !own(participant)) {
            cx.send(to, Msg::Decision { tx, outcome: self.outcome });
        }
    }
}
