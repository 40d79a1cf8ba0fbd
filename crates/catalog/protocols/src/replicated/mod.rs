//! Replicated state machines: the types shared by their protocols, clients and checks.

mod machines;

pub use machines::{DecisionAnswer, DecisionCommand};
pub use machines::{DecisionLog, Locks, Registers};
pub use machines::{Grant, LockAnswer, LockCommand};
pub use machines::{INITIAL, RegisterAnswer, RegisterCommand};

use node::{Data, NodeId, RequestId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// A deterministic state machine: the same commands in the same order give the same states and
/// results on every server.
pub trait Machine: Data + Default {
    /// A client's command.
    type Command: Data;
    /// The result of a command.
    type Answer: Data;

    /// Returns whether a command is read-only, and so need not be logged.
    fn is_query(command: &Self::Command) -> bool;

    /// Executes a command.
    fn apply(&mut self, command: &Self::Command) -> Self::Answer;
}

/// A client request.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Op<C> {
    /// Executes a command once, however often the request arrives.
    Command(C),
    /// Adds a server to the cluster.
    Add(NodeId),
    /// Removes a server from the cluster.
    Remove(NodeId),
}

/// The response to a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Ret<A> {
    /// The machine's answer.
    Answer(A),
    /// The membership change is committed.
    Changed,
}

/// A server's configuration, which is the same on all of them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Config {
    /// The initial members, known to all servers. Other servers wait to be added.
    pub members: Vec<NodeId>,
    /// The minimum election timeout. Each timeout is random, between one and two times this value.
    #[serde(with = "humantime_serde")]
    pub election: Duration,
    /// The heartbeat interval, which should be a fraction of `election`.
    #[serde(with = "humantime_serde")]
    pub heartbeat: Duration,
    /// The maximum number of entries in one message; at least 1.
    pub batch: u32,
    /// The number of applied entries that triggers a snapshot, or 0 for never.
    pub compact_after: u32,
}

/// A set of servers, stored as a bitmask. Node ids must be below 64.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct Members(u64);

impl Members {
    /// Returns this set with `server` added.
    #[must_use]
    pub fn with(self, server: NodeId) -> Self {
        Self(self.0 | 1u64.checked_shl(server.0.into()).unwrap_or(0))
    }

    /// Returns this set with `server` removed.
    #[must_use]
    pub fn without(self, server: NodeId) -> Self {
        Self(self.0 & !Self::default().with(server).0)
    }

    /// Returns whether `server` is in the set.
    pub fn contains(self, server: NodeId) -> bool {
        self.without(server) != self
    }

    /// Returns whether `of_them` includes a majority of this set.
    pub fn majority(self, of_them: Self) -> bool {
        (self.0 & of_them.0).count_ones() * 2 > self.0.count_ones()
    }

    /// Iterates over the servers in id order.
    pub fn iter(self) -> impl Iterator<Item = NodeId> {
        (0..64).map(NodeId).filter(move |server| self.contains(*server))
    }

    /// Whether the set is empty.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }
}

impl FromIterator<NodeId> for Members {
    fn from_iter<I: IntoIterator<Item = NodeId>>(servers: I) -> Self {
        servers.into_iter().fold(Self::default(), Self::with)
    }
}

impl fmt::Debug for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

/// A Raft term; 0 before the first election.
pub type Term = u64;

/// The number of an entry in the log; 0 before the first one.
pub type Index = u64;

/// An entry's index and term. If two logs contain the same position, they are identical up to that
/// entry.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Position {
    pub index: Index,
    pub term: Term,
}

impl fmt::Debug for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// The content of a log entry.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Payload<C> {
    /// The empty entry with which a leader begins its term.
    NoOp,
    /// A client's command.
    Command { request: RequestId, command: C },
    /// A new configuration, which takes effect from this entry on.
    Configuration {
        /// The request that asked for the change.
        request: RequestId,
        /// All members.
        members: Members,
    },
}

/// A log record, as seen by the checks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fact<C> {
    /// The server's current term, and its vote in that term.
    Term {
        term: Term,
        /// The candidate that it voted for, if any.
        voted_for: Option<NodeId>,
    },
    /// The next entry.
    Entry {
        /// The term in which the entry was created.
        term: Term,
        payload: Payload<C>,
    },
    /// The entries from this index on were removed.
    Truncated {
        /// The first index removed.
        from: Index,
    },
    /// A snapshot replaced all entries up to and including `last`.
    Snapshot {
        /// The last entry included.
        last: Position,
        /// The configuration as of that entry.
        members: Members,
    },
}

/// A server's log as the checks see it: its records as `Fact`s, in order. If only a slice of the
/// log is parsed, the result describes only the records in that slice.
pub type Durable<C> = Vec<Fact<C>>;

/// The volatile state of a running server.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct View {
    pub term: Term,
    /// Whether the server is the leader.
    pub leads: bool,
    /// The last entry that the server knows to be committed. All entries up to it are applied.
    pub commit: Position,
    /// The index of the last entry in its log.
    pub last: Index,
    /// The latest configuration in its log, committed or not.
    pub members: Members,
    /// The number of pending requests.
    pub open: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_two_majorities_have_a_server_in_common() {
        for (servers, majority) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4)] {
            let all: Members = (0..servers).map(NodeId).collect();
            for part in 0..=servers {
                let some = (0..part).map(NodeId).collect();
                assert_eq!(all.majority(some), part >= majority, "{part} of {servers}");
            }
        }
    }

    #[test]
    fn who_is_no_member_counts_for_no_majority() {
        let members: Members = [NodeId(1), NodeId(2), NodeId(3)].into_iter().collect();
        assert!(!members.majority([NodeId(0), NodeId(1)].into_iter().collect()));
        assert_eq!(members.with(NodeId(63)).without(NodeId(63)), members);
        assert_eq!(members.with(NodeId(64)), members, "no such server");
        assert_eq!(members.iter().collect::<Vec<_>>(), [NodeId(1), NodeId(2), NodeId(3)]);
        assert!(!Members::default().majority(members), "nobody is no majority");
        assert_eq!(format!("{members:?}"), "{n1, n2, n3}");
    }
}
