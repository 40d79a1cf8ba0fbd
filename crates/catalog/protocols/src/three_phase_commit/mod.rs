//! Three-phase commit (Skeen, *Nonblocking Commit Protocols*) with its termination protocol.
//!
//! A pre-committed state, `pc`, lies between having voted Yes (`w`) and committing. Nobody commits
//! until every live participant knows that all voted Yes, so survivors can always determine the
//! outcome. To *force* a record is to write it to the log and sync it.
//!
//! - 2.1 The messages are CanCommit and Vote, PreCommit and PreAck, DoCommit, and Abort.
//! - 2.3 `w`, `pc` and the outcome are forced before any message reveals them.
//!
//! # Coordinator
//!
//! - 2.2 Send CanCommit to every participant. On all Yes: force pre-commit and send PreCommit. On
//!   all acks: force commit, reply, and send DoCommit. On a No or a timeout: fail and send Abort.
//! - 2.6 If a PreAck times out, commit anyway. This is correct only if the silent participant has
//!   really crashed.
//!
//! # Participant
//!
//! - 2.2 On CanCommit: execute under locks, force `w` and vote Yes, or force abort and vote No. On
//!   PreCommit: force `pc` and send PreAck. On DoCommit or Abort: force it, apply it and release.
//! - 2.4 On a timeout, ask the other participants for their states and decide for all. If any
//!   committed, commit; if any aborted, abort; if any is `pc`, send PreCommit and *then* commit; if
//!   all are `w`, abort. A participant that has not voted forces abort before it answers.
//! - The first survivor in the participant list is elected: a survivor that is collecting states
//!   yields to those before it in the list, and ignores those after it.
//!
//! # Restart
//!
//! 2.5 A recovering node must not decide alone, because the others may have decided without it. It
//! retakes its locks, asks for the outcome, and otherwise stays silent about the transaction. A
//! coordinator with no record never sent PreCommit, so it answers abort.
//!
//! # Timing
//!
//! Δ bounds the delivery and handling of a message, syncs included; [`Config::vote_timeout`] is 2Δ.
//! A leader waits 2Δ for votes and acks, and 3Δ for states, so that it hears from a rival that
//! asked up to Δ later. A follower hears from its leader at least every 4Δ, and waits 5Δ.
//!
//! # Deviations
//!
//! - Work is not executed in a separate round before the vote: votes carry the values read, and
//!   readers take part like writers.
//! - Locks are exclusive, and a conflict is a No.
//! - Duplicate requests are recognized from the single coordinator's log, not from the data.
//! - DoCommit is not acked, so logs keep every transaction.
//! - The coordinator does not log aborts.
//! - Survivors do not ask the coordinator, which they assume has crashed.
//!
//! # Guarantees
//!
//! The atomic commit properties AC1–AC5 hold (see the `commit` module), and no live participant
//! waits for a crashed one, but **only under synchrony**: delays within Δ, no loss, no pauses,
//! equal clock rates, and no restarts. Otherwise two nodes that wrongly assume each other crashed
//! can decide differently. With restarts, the protocol blocks once all who knew of a transaction
//! have crashed.
//!
//! # Costs
//!
//! A commit takes 5N messages, two forces at the coordinator and three per participant. An abort by
//! one No takes 3N messages, two forces per Yes voter and one at the No voter.

mod coordinator;
mod observe;
mod participant;

pub use coordinator::Coordinator;
pub use participant::Participant;

use super::commit::{Action, Config, Durable, Key, Op, Outcome, Reading, Ret, Role, TxId, View};
use node::{Cx, Node, NodeId, RequestId};
use serde::{Deserialize, Serialize};

/// A message between the coordinator and participants.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Coordinator: execute this work under locks, and vote.
    CanCommit {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
        /// The actions, in order.
        work: Vec<(Key, Action)>,
        /// All participants of the transaction.
        parts: Vec<NodeId>,
    },
    /// Participant: the vote.
    Vote { tx: TxId, vote: Vote },
    /// Coordinator or elected survivor: all have voted Yes.
    PreCommit { tx: TxId },
    /// Participant: acknowledges `PreCommit`.
    PreAck { tx: TxId },
    /// The outcome is commit.
    DoCommit { tx: TxId },
    /// The outcome is abort.
    Abort { tx: TxId },
    /// A survivor asks the other participants for their states.
    AskState {
        tx: TxId,
        /// The number of this round of state requests, which the response echoes.
        round: u32,
    },
    /// The response to `AskState`.
    TellState {
        tx: TxId,
        /// The round being answered.
        round: u32,
        state: State,
    },
    /// A restarted node asks the other nodes of the transaction for the outcome.
    Inquire { tx: TxId },
}

/// A participant's vote.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Vote {
    /// The participant can commit.
    Yes {
        /// The values read, in order.
        values: Vec<i64>,
    },
    /// The participant has aborted.
    No,
}

/// A participant's state in a transaction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum State {
    /// `w`: voted Yes.
    Waiting,
    /// `pc`: knows that all have voted Yes.
    PreCommitted,
    Committed,
    Aborted,
}

/// A log record. All are forced.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Coordinator: all have voted Yes.
    PreCommit {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
        /// All participants of the transaction.
        parts: Vec<NodeId>,
    },
    /// Coordinator: the decision.
    Commit {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
        /// All participants of the transaction.
        parts: Vec<NodeId>,
    },
    /// Participant: the initial balances, sorted by key.
    Opened { balances: Vec<(Key, i64)> },
    /// Participant: `w`.
    Voted(Redo),
    /// Participant: `pc`.
    PreCommitted { tx: TxId },
    /// Participant: the transaction committed. The record includes the request id, so that the
    /// changes and the fact that the request was applied become durable together.
    Committed {
        tx: TxId,
        /// The client request that the transaction executes.
        request: RequestId,
    },
    /// Participant: the transaction aborted.
    Aborted { tx: TxId },
}

/// The state that a participant needs to finish a transaction without its coordinator.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Redo {
    pub tx: TxId,
    /// The client request that the transaction executes.
    pub request: RequestId,
    /// All participants of the transaction.
    pub parts: Vec<NodeId>,
    /// All keys that the transaction has locked here.
    pub locks: Vec<Key>,
    /// New balances.
    pub writes: Vec<(Key, i64)>,
}

/// A node of three-phase commit.
pub enum ThreePhaseCommit {
    Coordinator(Coordinator),
    Participant(Participant),
}

impl Node for ThreePhaseCommit {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    /// One timer per transaction, whose meaning depends on the transaction's state.
    type Timer = TxId;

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
            Self::Coordinator(coordinator) => coordinator.on_request(request, &op, cx),
            Self::Participant(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_message(from, msg, cx),
            Self::Participant(participant) => participant.on_message(from, msg, cx),
        }
    }

    fn on_timer(&mut self, tx: TxId, cx: &mut Cx<Self>) {
        match self {
            Self::Coordinator(coordinator) => coordinator.on_timer(tx, cx),
            Self::Participant(participant) => participant.on_timer(tx, cx),
        }
    }
}
