//! Multi-Paxos with a stable leader. Every replica is a proposer, an acceptor and a learner.
//!
//! Reads bypass the log: the leader answers once a majority has confirmed its ballot.

use crate::store::{Command, Op, Store};
use crate::subject::{Config, Protocol};
use std::collections::{BTreeMap, BTreeSet};
use tribunal::prelude::*;

/// A planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Bug {
    /// An acceptor accepts a proposal of a higher ballot without raising its promise. Modeled on
    /// the misreading that Marc Brooker describes in "The Bug in Paxos Made Simple" (2021).
    AcceptWithoutPromise,
    /// The response to an earlier heartbeat confirms the leader's ballot for a later read.
    /// Modeled on etcd issue 20418, "Stale reads caused by process pausing".
    StaleConfirmation,
    /// A new leader proposes the first value that it finds in the promises, instead of the one
    /// with the highest ballot. Modeled on the Paxos bug in Yabandeh et al., "CrystalBall" (NSDI
    /// 2009), in which the leader took the value of the last promise.
    FirstValue,
}

/// A round and its proposer.
type Ballot = (u64, NodeId);

/// The content of a slot. `None` is a no-op, which fills a gap.
type Value = Option<Command>;

/// The proposal that an acceptor has last accepted in each slot.
type Accepted = BTreeMap<usize, (Ballot, Value)>;

/// A message between replicas.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Msg {
    Prepare { ballot: Ballot, start: usize },
    Promise { ballot: Ballot, accepted: Accepted },
    Accept { ballot: Ballot, slot: usize, value: Value },
    Accepted { ballot: Ballot, slot: usize },
    Heartbeat { ballot: Ballot, sequence: u64, chosen: usize },
    Confirm { ballot: Ballot, sequence: u64, missing: Option<usize> },
    CatchUp { ballot: Ballot, start: usize, values: Vec<Value> },
    Reject { promised: Ballot },
}

/// A record on an acceptor's disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Record {
    Promised(Ballot),
    Accepted(usize, Ballot, Value),
}

/// A replica's timers.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Timer {
    Heartbeat,
    Election,
}

/// A read that waits until the heartbeat `sequence` is confirmed and `slots` slots are applied.
struct Read {
    request: RequestId,
    key: u8,
    sequence: u64,
    slots: usize,
}

/// The state of a leader, for one ballot.
#[derive(Default)]
struct Leader {
    next_slot: usize,
    /// The values that have not been applied, and the acceptors that have accepted them.
    proposals: BTreeMap<usize, (Value, BTreeSet<NodeId>)>,
    /// The sequence number of the last heartbeat.
    sequence: u64,
    /// The last heartbeat that each other replica has confirmed.
    confirmed: BTreeMap<NodeId, u64>,
    reads: Vec<Read>,
}

/// A replica's role. A candidate or a leader owns the ballot that it has promised.
enum Role {
    Follower,
    Candidate(BTreeMap<NodeId, Accepted>),
    Leader(Leader),
}

/// A replica.
pub struct Replica {
    me: NodeId,
    config: Config<Bug>,
    role: Role,
    promised: Ballot,
    accepted: Accepted,
    /// The values that have been chosen and applied.
    chosen: Vec<Value>,
    store: Store,
}

impl Replica {
    fn reset_timeout(&self, cx: &mut Cx<Self>) {
        let timeout = self.config.jittered_timeout(cx);
        cx.set_background_timer(timeout, Timer::Election);
    }

    fn promise(&mut self, ballot: Ballot, cx: &mut Cx<Self>) {
        self.promised = ballot;
        self.role = Role::Follower;
        cx.force(Record::Promised(ballot));
    }

    /// Follows the owner of `ballot`, or rejects the ballot and returns false.
    fn follow(&mut self, ballot: Ballot, cx: &mut Cx<Self>) -> bool {
        if ballot < self.promised {
            cx.send(ballot.1, Msg::Reject { promised: self.promised });
            return false;
        }
        if ballot > self.promised {
            self.promise(ballot, cx);
        }
        self.reset_timeout(cx);
        true
    }

    fn accept(&mut self, slot: usize, ballot: Ballot, value: Value, cx: &mut Cx<Self>) {
        self.accepted.insert(slot, (ballot, value));
        cx.force(Record::Accepted(slot, ballot, value));
    }

    fn accepted_from(&self, start: usize) -> Accepted {
        self.accepted.range(start..).map(|(slot, proposal)| (*slot, *proposal)).collect()
    }

    /// Applies the value of the next slot, and returns the reply to its request.
    fn learn(&mut self, value: Value) -> Option<(RequestId, u64)> {
        self.chosen.push(value);
        value.map(|command| (command.request, self.store.apply(command)))
    }

    fn campaign(&mut self, cx: &mut Cx<Self>) {
        let (ballot, start) = ((self.promised.0 + 1, self.me), self.chosen.len());
        self.promise(ballot, cx);
        self.role = Role::Candidate(BTreeMap::from([(self.me, self.accepted_from(start))]));
        self.config.broadcast(Msg::Prepare { ballot, start }, cx);
        self.reset_timeout(cx);
    }

    fn on_promise(&mut self, from: NodeId, accepted: Accepted, cx: &mut Cx<Self>) {
        let Role::Candidate(promises) = &mut self.role else { return };
        promises.insert(from, accepted);
        if promises.len() < self.config.majority() {
            return;
        }
        let mut newest = Accepted::new();
        for (&slot, &proposal) in promises.values().flatten() {
            let best = newest.entry(slot).or_insert(proposal);
            if proposal.0 > best.0 && !self.config.has(Bug::FirstValue) {
                *best = proposal;
            }
        }
        let start = self.chosen.len();
        self.role = Role::Leader(Leader { next_slot: start, ..Leader::default() });
        for slot in start..newest.last_key_value().map_or(0, |(slot, _)| slot + 1) {
            self.propose(newest.get(&slot).and_then(|(_, value)| *value), cx);
        }
        self.send_heartbeat(cx);
    }

    fn propose(&mut self, value: Value, cx: &mut Cx<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let (ballot, slot) = (self.promised, leader.next_slot);
        leader.next_slot += 1;
        leader.proposals.insert(slot, (value, BTreeSet::from([self.me])));
        self.accept(slot, ballot, value, cx);
        self.config.broadcast(Msg::Accept { ballot, slot, value }, cx);
    }

    fn send_heartbeat(&mut self, cx: &mut Cx<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.sequence += 1;
        let (ballot, sequence, chosen) = (self.promised, leader.sequence, self.chosen.len());
        self.config.broadcast(Msg::Heartbeat { ballot, sequence, chosen }, cx);
    }

    /// Removes and returns the proposal for the next slot, if a majority has accepted it.
    fn take_chosen(&mut self) -> Option<Value> {
        let Role::Leader(leader) = &mut self.role else { return None };
        let slot = self.chosen.len();
        let (value, votes) = leader.proposals.get(&slot)?;
        let value = (votes.len() >= self.config.majority()).then_some(*value)?;
        leader.proposals.remove(&slot);
        Some(value)
    }

    /// Applies the chosen proposals, and answers the requests that are complete.
    fn answer(&mut self, cx: &mut Cx<Self>) {
        while let Some(value) = self.take_chosen() {
            if let Some((request, result)) = self.learn(value) {
                cx.reply(request, result);
            }
        }
        let Role::Leader(Leader { reads, confirmed, .. }) = &mut self.role else { return };
        reads.retain(|read| {
            let others = confirmed.values().filter(|sequence| **sequence >= read.sequence).count();
            let ready = others + 1 >= self.config.majority() && self.chosen.len() >= read.slots;
            if ready {
                cx.reply(read.request, self.store.get(read.key));
            }
            !ready
        });
    }

    fn on_heartbeat(&mut self, ballot: Ballot, sequence: u64, chosen: usize, cx: &mut Cx<Self>) {
        // A value that was accepted in another ballot may differ from the chosen one.
        while self.chosen.len() < chosen {
            match self.accepted.get(&self.chosen.len()) {
                Some(&(accepted, value)) if accepted == ballot => self.learn(value),
                _ => break,
            };
        }
        let missing = (self.chosen.len() < chosen).then_some(self.chosen.len());
        cx.send(ballot.1, Msg::Confirm { ballot, sequence, missing });
    }
}

impl Node for Replica {
    type Config = Config<Bug>;
    type Op = Op;
    type Ret = u64;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(me: NodeId, config: &Config<Bug>) -> Self {
        let (accepted, chosen, store) = Default::default();
        let (role, promised) = (Role::Follower, (0, NodeId(0)));
        Self { me, config: *config, role, promised, accepted, chosen, store }
    }

    fn on_start(&mut self, records: &[Record], cx: &mut Cx<Self>) {
        for record in records {
            match *record {
                Record::Promised(ballot) => self.promised = ballot,
                Record::Accepted(slot, ballot, value) => {
                    self.accepted.insert(slot, (ballot, value));
                }
            }
        }
        cx.set_background_timer(self.config.heartbeat(), Timer::Heartbeat);
        if self.me == NodeId(0) && records.is_empty() {
            self.campaign(cx);
        } else {
            self.reset_timeout(cx);
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        let Role::Leader(leader) = &mut self.role else {
            return cx.retry(request, Some(self.promised.1).filter(|owner| *owner != self.me));
        };
        if let Op::Get { key } = op {
            let slots = leader.next_slot;
            leader.reads.push(Read { request, key, sequence: leader.sequence + 1, slots });
            self.send_heartbeat(cx);
        } else if let Some(result) = self.store.result(request) {
            cx.reply(request, result);
        } else {
            self.propose(Some(Command { request, op }), cx);
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::Prepare { ballot, start } => {
                if self.follow(ballot, cx) {
                    cx.send(from, Msg::Promise { ballot, accepted: self.accepted_from(start) });
                }
            }
            Msg::Promise { ballot, accepted } => {
                if ballot == self.promised {
                    self.on_promise(from, accepted, cx);
                }
            }
            Msg::Accept { ballot, slot, value } => {
                let unchecked =
                    self.config.has(Bug::AcceptWithoutPromise) && ballot > self.promised;
                if unchecked || self.follow(ballot, cx) {
                    self.accept(slot, ballot, value, cx);
                    cx.send(from, Msg::Accepted { ballot, slot });
                }
            }
            Msg::Accepted { ballot, slot } => {
                if let Role::Leader(leader) = &mut self.role
                    && ballot == self.promised
                    && let Some((_, votes)) = leader.proposals.get_mut(&slot)
                {
                    votes.insert(from);
                    self.answer(cx);
                }
            }
            Msg::Heartbeat { ballot, sequence, chosen } => {
                if self.follow(ballot, cx) {
                    self.on_heartbeat(ballot, sequence, chosen, cx);
                }
            }
            Msg::Confirm { ballot, mut sequence, missing } => {
                let Role::Leader(leader) = &mut self.role else { return };
                if ballot != self.promised {
                    return;
                }
                if self.config.has(Bug::StaleConfirmation) {
                    sequence = leader.sequence;
                }
                let confirmed = leader.confirmed.entry(from).or_default();
                *confirmed = sequence.max(*confirmed);
                if let Some(start) = missing {
                    let values = self.chosen.iter().skip(start).copied().collect();
                    cx.send(from, Msg::CatchUp { ballot, start, values });
                }
                self.answer(cx);
            }
            Msg::CatchUp { ballot, start, values } => {
                if self.follow(ballot, cx) && start <= self.chosen.len() {
                    for value in values.into_iter().skip(self.chosen.len() - start) {
                        self.learn(value);
                    }
                }
            }
            Msg::Reject { promised } => {
                if promised > self.promised {
                    self.promise(promised, cx);
                    self.reset_timeout(cx);
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
        match (timer, &self.role) {
            (Timer::Heartbeat, role) => {
                if let Role::Leader(leader) = role {
                    let ballot = self.promised;
                    for (&slot, &(value, _)) in &leader.proposals {
                        self.config.broadcast(Msg::Accept { ballot, slot, value }, cx);
                    }
                    self.send_heartbeat(cx);
                }
                cx.set_background_timer(self.config.heartbeat(), Timer::Heartbeat);
            }
            (Timer::Election, Role::Leader(_)) => {}
            (Timer::Election, _) => self.campaign(cx),
        }
    }
}

impl Protocol for Replica {
    type Bug = Bug;

    const NAME: &str = "multi_paxos";
    const BUGS: &[(Bug, &str)] = &[
        (Bug::AcceptWithoutPromise, "accept_without_promise"),
        (Bug::StaleConfirmation, "stale_confirmation"),
        (Bug::FirstValue, "first_value"),
    ];
}
