//! Two-phase commit with presumed abort (R*: Mohan, Lindsay and Obermarck), an execution round and
//! cooperative termination. The `presumed_commit.rs` files add presumed commit. To *force* a record
//! is to write and sync it; a *lazy* record is not synced.
//!
//! In the *execution round*, which precedes the vote, participants take locks and execute their
//! work. Decision(C) is a decision to commit, and Decision(A) a decision to abort.
//!
//! # Coordinator
//!
//! - 1.1 Send Prepare to every participant, and start the vote timeout.
//! - 1.2 If all vote Yes or ReadOnly: force COMMIT, reply to the client, and resend Decision(C) to
//!   the Yes voters until each has acked. Then write a lazy END.
//! - 1.3 On a No or the timeout: abort in memory, send Decision(A) without awaiting acks, and fail
//!   the request.
//! - 1.4 On Inquiry: answer Decision(C) if COMMIT is logged, nothing while voting, and otherwise
//!   Decision(A) (presumed abort).
//!
//! # Participant
//!
//! - 1.5 On Prepare: force PREPARE and vote Yes, or abort and vote No. If it only read: release the
//!   locks and vote ReadOnly, without logging.
//! - 1.6 On a timeout before voting: abort unilaterally, and vote No from then on.
//! - 1.7 On a timeout after Yes: keep the locks, and send Inquiry to the coordinator and PeerAsk to
//!   the other writers, with backoff, forever.
//! - 1.8 On Decision(C) while prepared: force COMMIT, apply, release and Ack. If already committed:
//!   only Ack.
//! - 1.9 On Decision(A) while prepared or idle: write a lazy ABORT and release.
//! - 1.10 On PeerAsk: if committed, PeerTell(C). If aborted or not yet voted, make ABORT durable,
//!   then PeerTell(A). If prepared, or not a writer, stay silent.
//!
//! # Guards
//!
//! - G1 Votes are a set keyed by participant.
//! - G2 A decision is final.
//! - G3 An Inquiry during voting gets no answer.
//! - G4 END is written only after all acks.
//! - G5 A decision that contradicts the local outcome is ignored.
//! - G6 A participant that has not voted aborts durably before it answers "abort".
//! - G7 A Decision for a forgotten transaction is acked.
//! - G8 Work, Prepare and Decision(A) are ignored for transactions below the coordinator's
//!   low-water mark, which is its oldest unfinished transaction.
//! - G9 Outcomes are forgotten only below that mark, where PeerAsk gets no answer.
//!
//! # Restart
//!
//! - 1.11 The coordinator resends Decision(C) for every COMMIT without END.
//! - 1.12 A participant retakes the locks of every PREPARE without an outcome before serving
//!   anything, and inquires.
//! - 1.13 Nothing scans for orphaned prepared transactions, which would race with voting (see G3).
//!
//! # Data
//!
//! - 1.18 The execution round takes every lock before the first Prepare, and handles a conflict
//!   either by refusing at once or by wound-wait. Work is volatile, so Done carries the
//!   participant's incarnation and Prepare repeats it. Abandoned work is never executed again.
//! - 1.19 Reading all accounts is an ordinary transaction.
//! - 1.20 The request id is stored with the data it changed, and outlives the outcome. One
//!   participant that finds it is enough to report success.
//!
//! # Deviations
//!
//! - The execution round is never skipped, so ReadOnly votes are always allowed.
//! - All locks are exclusive, including read locks.
//! - PREPARE holds new balances rather than deltas, so redoing it needs the locks.
//! - Only writers log a unilateral abort. A reader's record could contradict a commit whose
//!   ReadOnly vote it forgot in a crash. A Decision(A) is logged by readers and writers alike.
//! - Decision(A) is not sent to participants that refused or voted No or ReadOnly.
//! - The low-water mark, the oldest transaction that is neither aborted nor ended, is piggybacked
//!   on Work. It becomes durable with the checkpoint that drops the outcomes below it.
//! - Request ids never expire: every checkpoint keeps them.
//! - A read-only transaction ends with its last vote, without COMMIT or a force.
//!
//! # Guarantees
//!
//! The atomic commit properties AC1–AC5 (see [`commit`](crate::commit)). Each operation is applied
//! at most once, exactly once if it was acknowledged, and reads a consistent snapshot.
//!
//! The protocol is blocking: while the coordinator is down and every reachable writer is prepared,
//! a prepared participant waits and keeps its locks. After a coordinator restart the client must
//! retry with the same id. Aborts are not remembered, so a later duplicate of the request may still
//! commit.
//!
//! # Costs
//!
//! Counted from Prepare, with N participants:
//!
//! - A commit takes 4N messages, one force at the coordinator and two per participant. A read-only
//!   participant takes 2 messages and no force.
//! - An abort by one No takes 3N − 1 messages, and one force per Yes voter.
//! - Under presumed commit, a commit takes 3N messages, two forces at the coordinator and one per
//!   participant. An abort takes 4N − 2 messages, two forces at the coordinator and two per Yes
//!   voter.

mod coordinator;
mod observe;
mod participant;

pub use coordinator::Coordinator;
pub use participant::Participant;

use super::commit::{
    Action, Config, Decided, Durable, Key, Locking, Op, Outcome, Prepared, Presume, Reading, Ret,
    Role, TxId, View,
};
use node::{Cx, Incarnation, Node, NodeId, RequestId};
use serde::{Deserialize, Serialize};

/// A message between the coordinator and participants.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: execute this work and keep its locks.
    Work {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
        /// The actions, in order.
        work: Vec<(Key, Action)>,
        /// The low-water mark: all of this coordinator's transactions with lower ids have finished.
        low_water: TxId,
    },
    /// Participant: the work is executed.
    Done {
        tx: TxId,
        /// The participant's incarnation, because a restart loses locks and work.
        incarnation: Incarnation,
        /// The values read, in order.
        values: Vec<i64>,
    },
    /// Participant: the work is refused, because a key is locked or a balance would fall below 0.
    Refused { tx: TxId },
    /// Participant: this operation has already committed in an earlier attempt.
    Already { tx: TxId },
    /// Coordinator: please vote.
    Prepare {
        tx: TxId,
        /// The participants that write. They must not vote ReadOnly, and in-doubt peers can ask
        /// them for the outcome.
        writers: Vec<NodeId>,
        /// The incarnation in which the receiver executed the work.
        incarnation: Incarnation,
    },
    /// Participant: the vote.
    Vote { tx: TxId, vote: Vote },
    /// Coordinator: the outcome.
    Decision { tx: TxId, outcome: Outcome },
    /// Participant: the outcome is durable here.
    Ack { tx: TxId },
    /// In-doubt participant to coordinator: asks for the outcome.
    Inquiry { tx: TxId },
    /// In-doubt participant to a peer: asks for the outcome.
    PeerAsk { tx: TxId },
    /// The response to `PeerAsk`: the outcome.
    PeerTell { tx: TxId, outcome: Outcome },
    /// Participant to the lock holder's coordinator: an older transaction wants the lock.
    Wound {
        /// The transaction that holds the lock.
        tx: TxId,
    },
}

/// A participant's vote.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Vote {
    /// The participant is prepared and can commit even after a crash.
    Yes,
    /// The participant has aborted.
    No,
    /// The participant wrote nothing, and does not need the outcome.
    ReadOnly,
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Coordinator, forced: COMMIT, the decision.
    Commit {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
        /// The participants that must acknowledge.
        writers: Vec<NodeId>,
    },
    /// Coordinator, lazy: END, written once all acks have arrived.
    End { tx: TxId },
    /// Participant, forced: PREPARE.
    Prepared(Redo),
    /// Participant, forced: COMMIT. It includes the request id, so that the changes and the fact
    /// that the request was applied become durable together.
    Committed {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
    },
    /// Participant: ABORT. Lazy, but forced before the abort is reported to a peer.
    Aborted { tx: TxId },
    /// Participant: a summary of the earlier log, except for prepared transactions.
    Checkpoint(Checkpoint),
    /// Coordinator under presumed commit, forced: COLLECTING, written before the first Prepare.
    Collecting {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
        /// The participants asked to vote.
        parts: Vec<NodeId>,
    },
    /// Coordinator under presumed commit, forced: ABORT, the decision.
    Abort { tx: TxId },
}

/// The state that a participant needs to commit after a crash.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Redo {
    pub tx: TxId,
    /// The client request that the transaction executes.
    pub request: RequestId,
    /// The participants to ask when in doubt.
    pub writers: Vec<NodeId>,
    /// All keys that the transaction has locked here.
    pub locks: Vec<Key>,
    /// New balances.
    pub writes: Vec<(Key, i64)>,
}

/// A snapshot of a participant's committed state.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Checkpoint {
    /// Committed balances.
    pub balances: Vec<(Key, i64)>,
    /// The operations already applied to the balances.
    pub applied: Vec<RequestId>,
    /// Committed transactions that peers may still ask about.
    pub committed: Vec<TxId>,
    /// Aborted transactions that peers may still ask about.
    pub aborted: Vec<TxId>,
    /// For each coordinator, the id below which outcomes have been discarded.
    pub low_water: Vec<TxId>,
}

/// A timer for one transaction.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Coordinator: the timeout for all votes to arrive, counted from the client's request.
    Vote(TxId),
    /// Coordinator: resend the decision to participants that have not acked it.
    Resend(TxId),
    /// Participant: the timeout for Prepare to arrive.
    Work(TxId),
    /// Participant: the next inquiry after voting Yes.
    Inquire(TxId),
}

/// A node of two-phase commit.
pub enum TwoPhaseCommit {
    Coordinator(Coordinator),
    Participant(Participant),
}

impl Node for TwoPhaseCommit {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(id: NodeId, config: &Config) -> Self {
        match &config.role {
            Role::Coordinator { participants, .. } => {
                Self::Coordinator(Coordinator::new(config, participants))
            }
            Role::Participant { balances } => {
                Self::Participant(Participant::new(id, config, balances))
            }
            Role::Acceptor => Self::Participant(Participant::new(id, config, &[])),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_start(log, cx),
            Self::Participant(participant) => participant.on_start(log, cx),
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_request(request, op, cx),
            Self::Participant(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_message(from, msg, cx),
            Self::Participant(participant) => {
                participant.on_message(from, msg, cx);
                participant.wake(cx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_timer(timer, cx),
            Self::Participant(participant) => {
                participant.on_timer(timer, cx);
                participant.wake(cx);
            }
        }
    }
}

impl Msg {
    /// Returns the transaction that the message refers to.
    fn tx(&self) -> TxId {
        match self {
            Self::Work { tx, .. }
            | Self::Done { tx, .. }
            | Self::Refused { tx }
            | Self::Already { tx }
            | Self::Prepare { tx, .. }
            | Self::Vote { tx, .. }
            | Self::Decision { tx, .. }
            | Self::Ack { tx }
            | Self::Inquiry { tx }
            | Self::PeerAsk { tx }
            | Self::PeerTell { tx, .. }
            | Self::Wound { tx } => *tx,
        }
    }
}
