//! Raft, following Ongaro and Ousterhout (*In search of an understandable consensus algorithm*,
//! 2014) and Ongaro's thesis (2014). To *force* a record is to write it to the log and sync it.
//!
//! # Elections (thesis 3.4)
//!
//! - 4.1 A server forces its term and vote before sending anything that depends on them, and votes
//!   once per term.
//! - 4.3 It votes only for a log at least as up to date as its own: by last term, then by index.
//! - It ignores candidates while it hears from a leader (thesis 4.2.3), so that a removed server
//!   cannot disrupt the cluster.
//! - Pre-Vote (thesis 9.6): a server increments its term only after a majority has said that it
//!   would vote for it. So a partitioned or stale server cannot keep raising the term and so block
//!   a server that can win.
//!
//! # Replication (thesis 3.5, 3.6)
//!
//! - 4.2 A follower forces entries before acknowledging them, and a leader counts itself only for
//!   entries that it has forced.
//! - 4.4 A leader commits by counting replicas only for entries of its *own* term. Earlier entries
//!   commit with them.
//! - 4.5 A follower truncates its log only at a conflicting entry, never just because a message
//!   ends before the follower's log does.
//!
//! # Reads (thesis 6.4)
//!
//! - 4.6 A leader begins its term with a no-op, and serves no read until that is committed.
//! - 4.7 ReadIndex: on a query it notes its commit index and starts a round of messages. It answers
//!   once a majority has responded and it has applied up to that index.
//!
//! # Membership (thesis 4)
//!
//! - 4.8 One server at a time is added or removed. Servers use the latest configuration in their
//!   log, committed or not. A change begins only once the previous one and an entry of the current
//!   term are committed (Ongaro's correction of 2015).
//! - A leader steps down once its removal is committed (thesis 4.2.2).
//!
//! # State (thesis 5, 6.3)
//!
//! - 4.9 Client sessions are part of the replicated state, so a duplicate command gets its stored
//!   response.
//! - 4.10 A snapshot holds the last position, the configuration, the state machine and the
//!   sessions. Installing one replaces the log atomically, keeping later entries only if the log
//!   matches at that position.
//!
//! # Deviations
//!
//! - A client is identified by its node, and its session holds its last request and never expires.
//!   Older requests get no response.
//! - A follower that lacks the preceding entry answers with its commit index. The paper goes back
//!   one entry at a time.
//! - The leader pipelines entries (thesis 10.2.1).
//! - A snapshot is one message, and each server compacts its own log.
//! - A new server counts as soon as it is added, without a catch-up phase.
//! - A leader that steps down redirects its waiting clients. Sessions make their retries safe.
//!
//! # Costs
//!
//! With N servers and no faults, a command takes 2(N − 1) messages and one force per server, and a
//! query the same messages and no force. An election takes 6(N − 1) messages and two forces per
//! server.
//!
//! # Guarantees
//!
//! Under any network, crash, power and clock faults: commands and queries are linearizable, each
//! command runs at most once, and committed entries are never lost. Operations finish while a
//! majority is up and connected, unless candidates duel forever (Fischer, Lynch and Paterson).
//! There are no lease reads, which would need bounded clock drift.

mod election;
mod log;
mod membership;
mod observe;
mod reads;
mod replication;
mod state;
#[cfg(test)]
mod tests;

use super::replicated::{
    Config, Durable, Fact, Index, Machine, Members, Op, Payload, Position, Ret, Term, View,
};
use log::{Entry, Log};
use node::{Cx, Node, NodeId, Observe, RequestId};
use reads::Read;
use serde::{Deserialize, Serialize};
use state::{Snapshot, State};
use std::collections::BTreeMap;
use std::time::Duration;

/// A message between servers.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, serde::Deserialize)]
#[serde(bound = "")]
pub enum Msg<M: Machine> {
    /// Candidate: requests a vote.
    RequestVote {
        /// The candidate's term.
        term: Term,
        /// The position of the candidate's last log entry.
        last: Position,
    },
    /// The response to `RequestVote`.
    Vote {
        /// The voter's term.
        term: Term,
        /// Whether the vote is granted.
        granted: bool,
    },
    /// Leader: append these entries. With no entries, this is a heartbeat.
    Append {
        /// The leader's term.
        term: Term,
        /// The leader's current ReadIndex round.
        round: u64,
        /// The entry before the new ones.
        prev: Position,
        entries: Vec<Entry<M::Command>>,
        /// The leader's commit index.
        commit: Index,
    },
    /// Leader: install this snapshot, since the entries that the follower lacks were compacted.
    InstallSnapshot {
        /// The leader's term.
        term: Term,
        /// The leader's current ReadIndex round.
        round: u64,
        snapshot: Snapshot<M>,
    },
    /// The response to `Append` or `InstallSnapshot`.
    Appended {
        /// The follower's term.
        term: Term,
        /// The ReadIndex round being answered.
        round: u64,
        outcome: Outcome,
    },
    /// Pre-candidate: asks whether the receiver would vote for it.
    RequestPreVote {
        /// The term of the proposed election: the sender's term plus one.
        term: Term,
        /// The position of the sender's last log entry.
        last: Position,
    },
    /// The response to `RequestPreVote`.
    PreVote {
        /// The requested term if granted, otherwise the voter's.
        term: Term,
        /// Whether the sender would vote for the pre-candidate.
        granted: bool,
    },
}

/// The result of an append at a follower.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Outcome {
    /// The follower's log matches the leader's up to this index.
    Matches(Index),
    /// The follower lacks the preceding entry. Carries its commit index, up to which the logs are
    /// known to match.
    Lacks(Index),
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, serde::Deserialize)]
#[serde(bound = "")]
pub enum Record<M: Machine> {
    /// The server's term, and its vote in it.
    Term {
        term: Term,
        /// The candidate that the server voted for, if any.
        voted_for: Option<NodeId>,
    },
    /// The next entry.
    Entry(Entry<M::Command>),
    /// Removes the entries from this index on.
    Truncate {
        /// The first index removed.
        from: Index,
    },
    /// A snapshot that replaces all earlier entries.
    Snapshot(Snapshot<M>),
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// The election timeout.
    Election,
    /// The next heartbeat.
    Heartbeat,
}

/// A server's role in its current term.
enum Role<C> {
    /// Replicates the log of the leader, if one is known.
    Follower {
        leader: Option<NodeId>,
    },
    /// Asks whether it could win the next term.
    PreCandidate {
        votes: Members,
    },
    /// Collects votes.
    Candidate {
        votes: Members,
    },
    Leader(Leader<C>),
}

/// A leader's volatile state.
struct Leader<C> {
    /// The index of the no-op that began this term.
    no_op: Index,
    peers: BTreeMap<NodeId, Peer>,
    /// The client request waiting for each entry.
    waiting: BTreeMap<Index, RequestId>,
    /// The leader's current ReadIndex round.
    round: u64,
    reads: Vec<Read<C>>,
}

/// A leader's replication state for another server.
#[derive(Clone, Copy, Debug)]
struct Peer {
    /// The next entry to send.
    next: Index,
    /// The highest index known to match the leader's log.
    matched: Index,
    /// The latest round that the peer has answered.
    round: u64,
}

/// A server.
pub struct Raft<M: Machine> {
    me: NodeId,
    config: Config,
    /// The current term. It is durable, as are the vote, the snapshot and the log.
    term: Term,
    voted_for: Option<NodeId>,
    snapshot: Snapshot<M>,
    log: Log<M::Command>,
    /// The latest configuration in the log. `members_at` is the index of its entry.
    members: Members,
    members_at: Index,
    /// The commit index. All entries up to it are applied.
    commit: Index,
    state: State<M>,
    role: Role<M::Command>,
    /// When this server last heard from a leader, on its own clock.
    heard: Option<Duration>,
}

impl<M: Machine> Node for Raft<M> {
    type Config = Config;
    type Op = Op<M::Command>;
    type Ret = Ret<M::Answer>;
    type Msg = Msg<M>;
    type Record = Record<M>;
    type Timer = Timer;

    fn new(me: NodeId, config: &Config) -> Self {
        let members = config.members.iter().copied().collect();
        Self {
            me,
            config: config.clone(),
            term: 0,
            voted_for: None,
            snapshot: Snapshot { members, ..Snapshot::default() },
            log: Log::default(),
            members,
            members_at: 0,
            commit: 0,
            state: State::default(),
            role: Role::Follower { leader: None },
            heard: None,
        }
    }

    fn on_start(&mut self, log: &[Record<M>], cx: &mut Cx<Self>) {
        for record in log {
            match record {
                Record::Term { term, voted_for } => {
                    (self.term, self.voted_for) = (*term, *voted_for);
                }
                Record::Entry(entry) => self.log.push(entry.clone()),
                Record::Truncate { from } => self.log.truncate(*from),
                Record::Snapshot(snapshot) => self.restore(snapshot.clone()),
            }
        }
        self.find_members();
        self.await_election(cx);
    }

    fn on_request(&mut self, request: RequestId, op: Self::Op, cx: &mut Cx<Self>) {
        if !matches!(self.role, Role::Leader(_)) {
            return cx.retry(request, self.known_leader());
        }
        match op {
            Op::Command(query) if M::is_query(&query) => self.on_query(request, query, cx),
            Op::Command(command) => {
                self.propose(request, Payload::Command { request, command }, cx)
            }
            Op::Add(server) => self.on_change(request, self.members.with(server), cx),
            Op::Remove(server) => self.on_change(request, self.members.without(server), cx),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg<M>, cx: &mut Cx<Self>) {
        match msg {
            Msg::RequestPreVote { term, last } => self.on_request_pre_vote(from, term, last, cx),
            Msg::PreVote { term, granted } => self.on_pre_vote(from, term, granted, cx),
            Msg::RequestVote { term, last } => self.on_request_vote(from, term, last, cx),
            Msg::Vote { term, granted } => self.on_vote(from, term, granted, cx),
            Msg::Append { term, round, prev, entries, commit } => {
                if self.follows(from, term, cx) {
                    let outcome = self.on_append(prev, entries, commit, cx);
                    cx.send(from, Msg::Appended { term, round, outcome });
                }
            }
            Msg::InstallSnapshot { term, round, snapshot } => {
                if self.follows(from, term, cx) {
                    let outcome = self.on_install(snapshot, cx);
                    cx.send(from, Msg::Appended { term, round, outcome });
                }
            }
            Msg::Appended { term, round, outcome } => {
                self.on_appended(from, term, round, outcome, cx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
        match timer {
            Timer::Election => self.on_election_timeout(cx),
            Timer::Heartbeat => self.on_heartbeat(cx),
        }
    }
}

impl<M: Machine> Raft<M> {
    /// Returns the state machine as of this server's commit index. It may be stale.
    pub fn machine(&self) -> &M {
        &self.state.machine
    }

    /// Returns the leader that this server follows, if it knows one.
    fn known_leader(&self) -> Option<NodeId> {
        match self.role {
            Role::Follower { leader } => leader,
            Role::PreCandidate { .. } | Role::Candidate { .. } | Role::Leader(_) => None,
        }
    }

    /// Returns the members other than this server.
    fn others(&self) -> Members {
        self.members.without(self.me)
    }

    /// Becomes a follower, and redirects waiting clients. Their commands may already be in the log,
    /// but retrying is safe: client sessions keep a command from running twice.
    fn follow(&mut self, leader: Option<NodeId>, cx: &mut Cx<Self>) {
        let before = std::mem::replace(&mut self.role, Role::Follower { leader });
        if let Role::Leader(deposed) = before {
            cx.cancel_timer(Timer::Heartbeat);
            self.await_election(cx);
            if !deposed.reads.is_empty() {
                cx.mark("deposed leader left a read unserved");
            }
            let waiting = deposed.waiting.into_values();
            for request in waiting.chain(deposed.reads.into_iter().map(|read| read.request)) {
                cx.retry(request, leader);
            }
        }
    }
}
