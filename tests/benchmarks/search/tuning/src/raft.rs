//! Raft with a no-op entry per term, bounded batches, and read-index reads on every server.

use crate::scenario::{Config, Protocol, jittered};
use crate::store::{Command, Op, Store, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tribunal::prelude::*;

const HEARTBEAT: Duration = Duration::from_millis(50);
const ELECTION_TIMEOUT: Duration = Duration::from_millis(150);
/// The maximum number of entries in one message.
const BATCH: usize = 4;

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde", rename_all = "snake_case")]
pub enum Bug {
    /// A server clears its vote whenever it becomes a follower, even within a term. A late vote
    /// request then elects a second leader of that term.
    ///
    /// Modeled on akka-raft issue 56, "Nodes should not forget who they voted for".
    VoteCleared,
    /// Read IDs start again from 1 after a restart. A late answer to a read of the previous
    /// incarnation then gives a new read a stale index.
    ///
    /// Modeled on etcd issue 20418, in which late responses match a read context that is used
    /// again. There the cause of the reuse is a retry, not a restart.
    ReadIdReused,
    /// A leader commits entries of earlier terms as soon as a majority stores them. If a batch ends
    /// before the leader's no-op, another server can still win an election and overwrite them.
    ///
    /// Modeled on Figure 8 of the Raft paper (Ongaro and Ousterhout, 2014).
    OldTermCommit,
}

impl Protocol for Server {
    type Bug = Bug;

    const NAME: &str = "raft";
    const BUGS: &[(&str, Bug)] = &[
        ("vote_cleared", Bug::VoteCleared),
        ("read_id_reused", Bug::ReadIdReused),
        ("old_term_commit", Bug::OldTermCommit),
    ];
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Entry {
    term: u64,
    command: Option<Command>,
}

/// A server's incarnation, and the sequence number of a read within it.
type ReadId = (u32, u64);

/// A message between servers. Log indices start at 1.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Msg {
    RequestVote { term: u64, last_term: u64, last: usize },
    Vote { term: u64 },
    Append { term: u64, prev: (usize, u64), entries: Vec<Entry>, commit: usize, round: u64 },
    Appended { term: u64, matched: usize, round: u64 },
    Rejected { term: u64, next: usize },
    ReadIndex { term: u64, id: ReadId },
    ReadAt { term: u64, id: ReadId, index: usize },
}

impl Msg {
    fn term(&self) -> u64 {
        let (Msg::RequestVote { term, .. }
        | Msg::Vote { term }
        | Msg::Append { term, .. }
        | Msg::Appended { term, .. }
        | Msg::Rejected { term, .. }
        | Msg::ReadIndex { term, .. }
        | Msg::ReadAt { term, .. }) = self;
        *term
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Record {
    Term(u64, Option<NodeId>),
    /// Replaces the entries after an index.
    Entries(usize, Vec<Entry>),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Timer {
    Election,
    Heartbeat,
}

/// The leader's view of one follower.
struct Progress {
    next: usize,
    matched: usize,
    /// The latest heartbeat round that the follower has acknowledged.
    round: u64,
}

/// A read that waits until a majority has acknowledged `round`.
struct Unconfirmed {
    round: u64,
    server: NodeId,
    id: ReadId,
    index: usize,
}

struct Leader {
    followers: BTreeMap<NodeId, Progress>,
    /// The index of this term's no-op entry.
    noop: usize,
    round: u64,
    reads: Vec<Unconfirmed>,
}

enum Role {
    Follower(Option<NodeId>),
    Candidate(BTreeSet<NodeId>),
    Leader(Leader),
}

pub struct Server {
    me: NodeId,
    config: Config<Bug>,
    term: u64,
    vote: Option<NodeId>,
    log: Vec<Entry>,
    commit: usize,
    store: Store,
    role: Role,
    writes: BTreeSet<RequestId>,
    last_read: u64,
    /// The reads of this server's clients, each with its read index once that is known.
    reads: BTreeMap<ReadId, (Command, Option<usize>)>,
}

impl Server {
    fn term_at(&self, index: usize) -> u64 {
        index.checked_sub(1).and_then(|at| self.log.get(at)).map_or(0, |entry| entry.term)
    }

    fn reset_election_timer(&self, cx: &mut Cx<Self>) {
        let timeout = jittered(ELECTION_TIMEOUT, cx);
        cx.set_background_timer(timeout, Timer::Election);
    }

    fn write(&mut self, after: usize, entries: Vec<Entry>, cx: &mut Cx<Self>) {
        self.log.truncate(after);
        self.log.extend_from_slice(&entries);
        cx.force(Record::Entries(after, entries));
    }

    fn append(&mut self, command: Option<Command>, cx: &mut Cx<Self>) {
        self.write(self.log.len(), vec![Entry { term: self.term, command }], cx);
        self.broadcast(cx);
    }

    fn broadcast(&mut self, cx: &mut Cx<Self>) {
        self.config.peers(self.me).for_each(|peer| self.replicate(peer, cx));
    }

    fn replicate(&mut self, peer: NodeId, cx: &mut Cx<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(progress) = leader.followers.get_mut(&peer) else { return };
        let (prev, round) = ((progress.next - 1).min(self.log.len()), leader.round);
        let entries: Vec<Entry> = self.log[prev..].iter().take(BATCH).cloned().collect();
        progress.next = prev + entries.len() + 1;
        let prev = (prev, self.term_at(prev));
        cx.send(peer, Msg::Append { term: self.term, prev, entries, commit: self.commit, round });
    }

    fn lead(&mut self, cx: &mut Cx<Self>) {
        let noop = self.log.len() + 1;
        let peers = self.config.peers(self.me);
        let followers =
            peers.map(|peer| (peer, Progress { next: noop, matched: 0, round: 0 })).collect();
        self.role = Role::Leader(Leader { followers, noop, round: 0, reads: Vec::new() });
        self.append(None, cx);
        cx.set_background_timer(HEARTBEAT, Timer::Heartbeat);
    }

    fn commit_to(&mut self, index: usize, cx: &mut Cx<Self>) {
        for entry in self.log.iter().take(index).skip(self.commit) {
            self.commit += 1;
            let Some(command) = entry.command else { continue };
            let result = self.store.apply(command);
            if self.writes.remove(&command.0) {
                cx.reply(command.0, result);
            }
        }
        self.serve_reads(cx);
    }

    fn serve_reads(&mut self, cx: &mut Cx<Self>) {
        self.reads.retain(|_, (command, index)| {
            let ready = index.is_some_and(|index| index <= self.commit);
            if ready {
                cx.reply(command.0, self.store.apply(*command));
            }
            !ready
        });
    }

    /// Picks the index for a read, and starts a heartbeat round to confirm the leadership.
    fn on_read_index(&mut self, server: NodeId, id: ReadId, cx: &mut Cx<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        // Until the no-op is committed, the commit index may be behind that of an earlier leader.
        let index = self.commit.max(leader.noop);
        leader.round += 1;
        leader.reads.push(Unconfirmed { round: leader.round, server, id, index });
        self.broadcast(cx);
    }

    fn on_read_at(&mut self, id: ReadId, index: usize, cx: &mut Cx<Self>) {
        if let Some((_, slot)) = self.reads.get_mut(&id) {
            slot.get_or_insert(index);
            self.serve_reads(cx);
        }
    }

    /// Stores the leader's entries. Returns the last index that is known to match its log.
    fn accept(&mut self, prev: usize, mut entries: Vec<Entry>, cx: &mut Cx<Self>) -> usize {
        let matched = prev + entries.len();
        let pairs = self.log[prev..].iter().zip(&entries);
        let known = pairs.take_while(|(ours, theirs)| ours.term == theirs.term).count();
        if known < entries.len() {
            self.write(prev + known, entries.split_off(known), cx);
        }
        matched
    }

    fn on_appended(&mut self, from: NodeId, matched: usize, round: u64, cx: &mut Cx<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(progress) = leader.followers.get_mut(&from) else { return };
        progress.matched = progress.matched.max(matched);
        progress.round = progress.round.max(round);
        let behind = progress.next <= self.log.len();
        let majority = |test: &dyn Fn(&Progress) -> bool| {
            1 + leader.followers.values().filter(|progress| test(progress)).count()
                >= self.config.majority()
        };
        let stored = (self.commit + 1..=self.log.len())
            .rfind(|index| majority(&|progress| progress.matched >= *index))
            .filter(|index| *index >= leader.noop || self.config.has(Bug::OldTermCommit));
        let confirmed =
            leader.reads.partition_point(|read| majority(&|progress| progress.round >= read.round));
        let reads: Vec<Unconfirmed> = leader.reads.drain(..confirmed).collect();
        if let Some(index) = stored {
            self.commit_to(index, cx);
        }
        for Unconfirmed { server, id, index, .. } in reads {
            if server == self.me {
                self.on_read_at(id, index, cx);
            } else {
                cx.send(server, Msg::ReadAt { term: self.term, id, index });
            }
        }
        if behind {
            self.replicate(from, cx);
        }
    }
}

impl Node for Server {
    type Config = Config<Bug>;
    type Op = Op;
    type Ret = Value;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(me: NodeId, config: &Config<Bug>) -> Self {
        Self {
            me,
            config: *config,
            term: 0,
            vote: None,
            log: Vec::new(),
            commit: 0,
            store: Store::default(),
            role: Role::Follower(None),
            writes: BTreeSet::new(),
            last_read: 0,
            reads: BTreeMap::new(),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
        for record in log {
            match record {
                Record::Term(term, vote) => (self.term, self.vote) = (*term, *vote),
                Record::Entries(after, entries) => {
                    self.log.truncate(*after);
                    self.log.extend_from_slice(entries);
                }
            }
        }
        self.reset_election_timer(cx);
        if log.is_empty() && self.me == NodeId(0) {
            // The first server bootstraps a new cluster without waiting for a timeout.
            self.on_timer(Timer::Election, cx);
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        let leader = match self.role {
            Role::Leader(_) => self.me,
            Role::Follower(Some(leader)) => leader,
            _ => return cx.retry(request, None),
        };
        if let Op::Get(_) = op {
            self.last_read += 1;
            let incarnation = if self.config.has(Bug::ReadIdReused) { 0 } else { cx.incarnation() };
            let id = (incarnation, self.last_read);
            self.reads.insert(id, ((request, op), None));
            if leader == self.me {
                self.on_read_index(leader, id, cx);
            } else {
                cx.send(leader, Msg::ReadIndex { term: self.term, id });
            }
        } else if leader == self.me {
            self.writes.insert(request);
            self.append(Some((request, op)), cx);
        } else {
            cx.retry(request, Some(leader));
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        if msg.term() > self.term {
            (self.term, self.vote, self.role) = (msg.term(), None, Role::Follower(None));
            cx.force(Record::Term(self.term, None));
        }
        let (term, stale) = (self.term, msg.term() < self.term);
        match msg {
            Msg::Append { .. } if stale => cx.send(from, Msg::Rejected { term, next: 1 }),
            _ if stale => {}
            Msg::Vote { .. } => {
                let Role::Candidate(votes) = &mut self.role else { return };
                votes.insert(from);
                if votes.len() >= self.config.majority() {
                    self.lead(cx);
                }
            }
            Msg::Appended { matched, round, .. } => self.on_appended(from, matched, round, cx),
            Msg::RequestVote { last_term, last, .. } => {
                let current = (last_term, last) >= (self.term_at(self.log.len()), self.log.len());
                if current && self.vote.is_none_or(|vote| vote == from) {
                    self.vote = Some(from);
                    cx.force(Record::Term(term, self.vote));
                    cx.send(from, Msg::Vote { term });
                    self.reset_election_timer(cx);
                }
            }
            Msg::Append { prev: (prev, prev_term), entries, commit, round, .. } => {
                if self.config.has(Bug::VoteCleared) {
                    self.vote = None;
                }
                self.role = Role::Follower(Some(from));
                self.reset_election_timer(cx);
                if self.term_at(prev) != prev_term {
                    let next = prev.min(self.log.len() + 1);
                    return cx.send(from, Msg::Rejected { term, next });
                }
                let matched = self.accept(prev, entries, cx);
                cx.send(from, Msg::Appended { term, matched, round });
                self.commit_to(commit.min(matched), cx);
            }
            Msg::Rejected { next, .. } => {
                let Role::Leader(leader) = &mut self.role else { return };
                let Some(progress) = leader.followers.get_mut(&from) else { return };
                if next < progress.next {
                    progress.next = next;
                    self.replicate(from, cx);
                }
            }
            Msg::ReadIndex { id, .. } => self.on_read_index(from, id, cx),
            Msg::ReadAt { id, index, .. } => self.on_read_at(id, index, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
        match (timer, &self.role) {
            (Timer::Heartbeat, Role::Leader(_)) => {
                self.broadcast(cx);
                cx.set_background_timer(HEARTBEAT, Timer::Heartbeat);
            }
            (Timer::Heartbeat, _) => {}
            (Timer::Election, Role::Leader(_)) => self.reset_election_timer(cx),
            (Timer::Election, _) => {
                (self.term, self.vote) = (self.term + 1, Some(self.me));
                self.role = Role::Candidate(BTreeSet::from([self.me]));
                cx.force(Record::Term(self.term, self.vote));
                let (term, last) = (self.term, self.log.len());
                for peer in self.config.peers(self.me) {
                    cx.send(peer, Msg::RequestVote { term, last_term: self.term_at(last), last });
                }
                self.reset_election_timer(cx);
            }
        }
    }
}
