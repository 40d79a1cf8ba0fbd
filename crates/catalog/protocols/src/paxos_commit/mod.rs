//! Paxos Commit (Gray and Lamport, *Consensus on Transaction Commit*): each vote is chosen by
//! consensus instead of being sent to one coordinator, so no single failure blocks a transaction.
//!
//! Each participant, the paper's resource manager (RM), has its own Paxos instance. All instances
//! of a transaction share 2F+1 acceptors, their ballots and their messages. Up to F acceptors may
//! fail. 1a, 1b, 2a and 2b are the messages of the Paxos phases. To *force* a record is to write it
//! to the log and sync it. A *lazy* record is not synced.
//!
//! # Participant
//!
//! - 3.2 Ballot 0 belongs to the RM. On Prepare: execute under locks, force PREPARE and send 2a(0,
//!   Prepared) to all acceptors, or force ABORT and send 2a(0, Aborted). It never votes twice.
//! - 3.7 It learns the outcome from any leader. While in doubt it keeps its locks, and asks the
//!   coordinator and then each acceptor in turn, forever.
//!
//! # Acceptor
//!
//! - 3.3 On 2a with a ballot not below its promise: force the votes and send 2b to that ballot's
//!   leader (the coordinator for ballot 0). It accepts one vote per RM and ballot. Ballot 0 votes
//!   are buffered until the last one or an abort, so one force and one 2b cover all instances.
//! - 3.4 On 1a with a higher ballot: force the promise, which covers every instance, and send 1b
//!   with all accepted votes.
//!
//! # Leader
//!
//! - 3.5 Commit if every instance has a majority of 2b Prepared in one ballot, and abort if any has
//!   a majority of Aborted. Reply, and send Decision to every participant.
//! - 3.6 The coordinator on a timeout, or any node asked about a transaction that it neither leads
//!   nor knows the outcome of, sends 1a with a new highest ballot. With a majority of 1b it
//!   proposes each instance's highest-ballot vote, or Aborted if there is none. It retries with
//!   randomized exponential backoff.
//! - 3.7 A leader has no durable state. Ballots include its incarnation, so none is led twice.
//!
//! After a restart, a participant retakes its locks and inquires, an acceptor replays its log, and
//! a coordinator leads whatever it is asked about.
//!
//! # Deviations
//!
//! - Prepared carries the values read, so that any leader knows them.
//! - A third vote, Already, says that an earlier attempt has applied the operation. It aborts the
//!   transaction.
//! - Work is not executed in a separate round before the vote: Prepare carries the work, and
//!   readers take part like writers. Locks are exclusive, and a conflict is a vote to abort.
//! - Messages carry the transaction's participants and acceptors, so acceptors need no
//!   configuration.
//! - An acceptor that rejects a ballot reports its promise, which saves rounds.
//! - Outcomes are not acked, so logs keep every transaction.
//! - ABORT after PREPARE is lazy: a participant that loses it asks again.
//!
//! # Guarantees
//!
//! The atomic commit properties AC1–AC5 (see the `commit` module), and progress while F+1 acceptors
//! are up, whoever else fails, unless leaders outbid each other forever. A transaction aborts if
//! one of its participants is too slow to vote, or is lost before voting.
//!
//! # Costs
//!
//! With no co-located roles, a commit of N participants takes N Prepare, N(2F+1) 2a, 2F+1 2b and N
//! Decision messages, two forces per participant and one per acceptor. The client waits for two
//! forces in sequence, as in two-phase commit. An abort by one No saves one Decision.

mod acceptor;
mod coordinator;
mod leader;
mod observe;
mod participant;

pub use acceptor::Acceptor;
pub use coordinator::Coordinator;
pub use leader::Leader;
pub use participant::Participant;

use super::commit::{Action, Config, Durable, Key, Op, Outcome, Reading, Ret, Role, TxId, View};
use node::{Cx, Incarnation, Node, NodeId, RequestId};
use serde::{Deserialize, Serialize};

/// The nodes involved in a transaction.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Group {
    /// The voters, each with its own Paxos instance.
    pub participants: Vec<NodeId>,
    /// The 2F+1 acceptors.
    pub acceptors: Vec<NodeId>,
}

impl Group {
    /// Returns the size of a majority of the acceptors.
    fn majority(&self) -> usize {
        self.acceptors.len() / 2 + 1
    }
}

/// A Paxos ballot. Ballots are ordered, and a higher one wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Ballot {
    /// 0 in the ballot that belongs to the participants.
    pub round: u32,
    /// The leader's incarnation, since a restart forgets its ballots.
    pub incarnation: Incarnation,
    pub leader: NodeId,
}

impl Ballot {
    /// The ballot in which each participant proposes its own vote.
    pub const ZERO: Self = Self { round: 0, incarnation: 0, leader: NodeId(0) };
}

/// A participant's vote, which is the value that its Paxos instance chooses.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Vote {
    /// The participant is prepared and can commit even after a crash.
    Prepared {
        /// The values read, in order.
        values: Vec<i64>,
    },
    /// The participant cannot commit, or did not vote in time.
    Aborted,
    /// The transaction must abort, because an earlier attempt has already committed the operation.
    Already,
}

impl Vote {
    fn aborts(&self) -> bool {
        matches!(self, Self::Aborted | Self::Already)
    }
}

/// A vote that an acceptor has accepted.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Accepted {
    pub participant: NodeId,
    pub ballot: Ballot,
    pub vote: Vote,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator to participant: execute this work under locks, and vote.
    Prepare {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
        /// The actions, in order.
        work: Vec<(Key, Action)>,
        group: Group,
    },
    /// Leader to acceptor: asks for a promise to reject lower ballots.
    Phase1a { tx: TxId, ballot: Ballot },
    /// Acceptor to leader: grants the promise.
    Phase1b {
        tx: TxId,
        ballot: Ballot,
        /// The votes that the acceptor has accepted in lower ballots.
        accepted: Vec<Accepted>,
    },
    /// Asks an acceptor to accept votes. Sent by a participant in ballot 0, and by the leader in
    /// higher ballots.
    Phase2a {
        tx: TxId,
        ballot: Ballot,
        /// The votes, by participant: only the sender's in ballot 0, and every participant's in a
        /// higher ballot.
        votes: Vec<(NodeId, Vote)>,
        /// All participants of the transaction.
        participants: Vec<NodeId>,
    },
    /// Acceptor to leader: the votes are accepted.
    Phase2b {
        tx: TxId,
        ballot: Ballot,
        /// The votes that the acceptor has accepted in this ballot.
        votes: Vec<(NodeId, Vote)>,
    },
    /// Acceptor to leader: rejected, because a higher ballot was promised.
    Outbid { tx: TxId, promised: Ballot },
    /// Leader to participant: the outcome.
    Decision { tx: TxId, outcome: Outcome },
    /// In-doubt participant to coordinator or acceptor: asks for the outcome.
    Inquiry { tx: TxId, group: Group },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Participant, forced: the initial balances, sorted by key.
    Opened { balances: Vec<(Key, i64)> },
    /// Participant, forced: PREPARE.
    Prepared(Redo),
    /// Participant, forced: COMMIT. It includes the request id, so that the changes and the fact
    /// that the request was applied become durable together.
    Committed {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
    },
    /// Participant: ABORT. Forced only if it records the participant's own vote.
    Aborted { tx: TxId },
    /// Acceptor, forced: a promise to reject lower ballots.
    Promised { tx: TxId, ballot: Ballot },
    /// Acceptor: accepted votes, forced before they are reported.
    Accepted { tx: TxId, ballot: Ballot, votes: Vec<(NodeId, Vote)> },
}

/// The state that a participant needs to finish a transaction after a crash.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Redo {
    pub tx: TxId,
    /// The client request that the transaction executes.
    pub request: RequestId,
    pub group: Group,
    /// All keys that the transaction has locked here.
    pub locks: Vec<Key>,
    /// New balances.
    pub writes: Vec<(Key, i64)>,
}

/// A timer for one transaction.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Leader: the timeout for a decision.
    Lead(TxId),
    /// Participant: the next inquiry.
    Inquire(TxId),
}

/// A node of Paxos Commit.
pub enum PaxosCommit {
    Coordinator(Coordinator),
    Participant(Participant),
    Acceptor(Acceptor),
}

impl Node for PaxosCommit {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(id: NodeId, config: &Config) -> Self {
        match &config.role {
            Role::Coordinator { participants, acceptors } => {
                Self::Coordinator(Coordinator::new(config, participants, acceptors))
            }
            Role::Participant { balances } => {
                Self::Participant(Participant::new(id, config, balances))
            }
            Role::Acceptor => Self::Acceptor(Acceptor::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
        match self {
            Self::Coordinator(_) => {}
            Self::Participant(participant) => participant.on_start(log, cx),
            Self::Acceptor(acceptor) => acceptor.on_start(log),
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_request(request, op, cx),
            Self::Participant(_) | Self::Acceptor(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_message(from, msg, cx),
            Self::Participant(participant) => participant.on_message(msg, cx),
            Self::Acceptor(acceptor) => acceptor.on_message(from, msg, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
        match (self, timer) {
            (Self::Coordinator(coordinator), Timer::Lead(tx)) => coordinator.on_timer(tx, cx),
            (Self::Acceptor(acceptor), Timer::Lead(tx)) => acceptor.on_timer(tx, cx),
            (Self::Participant(participant), Timer::Inquire(tx)) => participant.on_timer(tx, cx),
            _ => {}
        }
    }
}
