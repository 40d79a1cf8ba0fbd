//! Elections, replication and the state machine. In a cluster of three, a node and any one peer
//! are a majority.

use super::Bug;
use super::message::{Body, Command, Entry, Message, Tip};
use super::storage::Storage;
use crate::registers::{DONE, REFUSED};
use crate::wire::format_optional;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

const HEARTBEAT: Duration = Duration::from_millis(100);

/// The queues of messages to the peers, by their numbers.
pub type Links = BTreeMap<usize, mpsc::UnboundedSender<Message>>;

enum Role {
    Follower,
    Candidate,
    Leader {
        /// For each peer, the index after which the next request starts.
        progress: BTreeMap<usize, usize>,
        /// The clients that wait for an entry, by its index. Dropping one closes its connection.
        waiting: BTreeMap<usize, oneshot::Sender<String>>,
    },
}

pub struct Node {
    id: usize,
    links: Links,
    storage: Storage,
    role: Role,
    /// The commit index. Entries are applied as soon as it covers them.
    commit: usize,
    values: BTreeMap<String, u32>,
    /// When the next heartbeat or election is due.
    deadline: Instant,
    bug: Bug,
}

/// Returns a random time from 400 to 800 ms ahead.
fn election_deadline() -> Instant {
    Instant::now() + Duration::from_millis(400 + RandomState::new().hash_one(()) % 401)
}

impl Node {
    pub fn new(id: usize, links: Links, storage: Storage, bug: Bug) -> Self {
        let (values, deadline) = (BTreeMap::new(), election_deadline());
        Self { id, links, storage, role: Role::Follower, commit: 0, values, deadline, bug }
    }

    pub fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Sends heartbeats, or starts an election.
    pub fn on_deadline(&mut self) -> io::Result<()> {
        if let Role::Leader { progress, .. } = &self.role {
            for (&peer, &index) in progress {
                self.send_append(peer, index, Vec::new());
            }
            self.deadline = Instant::now() + HEARTBEAT;
        } else {
            self.storage.set_term(self.storage.term() + 1, Some(self.id))?;
            (self.role, self.deadline) = (Role::Candidate, election_deadline());
            for &peer in self.links.keys() {
                self.send(peer, Body::Campaign(self.storage.tip()));
            }
        }
        Ok(())
    }

    pub fn on_call(&mut self, command: Command, client: oneshot::Sender<String>) -> io::Result<()> {
        let Role::Leader { waiting, .. } = &mut self.role else {
            let _ = client.send(REFUSED.to_owned());
            return Ok(());
        };
        if let Command::Get(key) = &command
            && self.bug == Bug::LocalRead
            && self.storage.tip_at(self.commit).term == self.storage.term()
        {
            let _ = client.send(format_optional(self.values.get(key)));
            return Ok(());
        }
        waiting.insert(self.storage.tip().index + 1, client);
        self.propose(command)
    }

    pub fn on_message(&mut self, Message { from, term, body }: Message) -> io::Result<()> {
        if term > self.storage.term() {
            self.storage.set_term(term, None)?;
            if let Role::Leader { .. } = std::mem::replace(&mut self.role, Role::Follower) {
                self.deadline = election_deadline();
            }
        }
        match body {
            // The answer's term deposes the sender.
            Body::Append { previous, .. } if term < self.storage.term() => {
                self.send(from, Body::Reject(previous.index));
            }
            _ if term < self.storage.term() => {}
            Body::Campaign(tip) => self.on_campaign(from, tip)?,
            Body::Vote => self.on_vote()?,
            Body::Append { previous, commit, entries } => {
                let answer = self.on_append(previous, commit, entries)?;
                (self.role, self.deadline) = (Role::Follower, election_deadline());
                self.send(from, answer);
            }
            Body::Accept(index) => self.on_accept(from, index),
            Body::Reject(index) => self.on_reject(from, index),
        }
        Ok(())
    }

    fn on_campaign(&mut self, candidate: usize, tip: Tip) -> io::Result<()> {
        let recent = match self.bug {
            Bug::LongerLogWins => tip.index >= self.storage.tip().index,
            _ => tip >= self.storage.tip(),
        };
        if recent && self.storage.vote().is_none() {
            self.storage.set_term(self.storage.term(), Some(candidate))?;
            self.deadline = election_deadline();
            self.send(candidate, Body::Vote);
        }
        Ok(())
    }

    fn on_vote(&mut self) -> io::Result<()> {
        if let Role::Candidate = self.role {
            let index = self.storage.tip().index;
            let progress = self.links.keys().map(|&peer| (peer, index)).collect();
            self.role = Role::Leader { progress, waiting: BTreeMap::new() };
            self.deadline = Instant::now() + HEARTBEAT;
            self.propose(Command::Noop)?;
        }
        Ok(())
    }

    fn on_append(&mut self, previous: Tip, commit: usize, entries: Vec<Entry>) -> io::Result<Body> {
        if self.storage.tip_at(previous.index) != previous {
            let index = self.storage.tip().index.min(previous.index.saturating_sub(1));
            return Ok(Body::Reject(index));
        }
        let matched = previous.index + entries.len();
        for (position, entry) in (previous.index..).zip(entries) {
            if self.storage.entries().get(position).is_none_or(|ours| ours.term != entry.term) {
                self.storage.truncate(position)?;
                self.storage.push(entry)?;
            }
        }
        let limit = match self.bug {
            Bug::UnmatchedCommit => self.storage.tip().index,
            _ => matched,
        };
        let commit = commit.min(limit);
        if self.bug != Bug::AckBeforeSync || commit > self.commit {
            self.storage.sync()?;
        }
        self.apply(commit);
        Ok(Body::Accept(matched))
    }

    fn on_accept(&mut self, peer: usize, index: usize) {
        if let Role::Leader { progress, .. } = &mut self.role {
            progress.entry(peer).and_modify(|known| *known = index.max(*known));
            if self.storage.tip_at(index).term == self.storage.term() {
                self.apply(index);
            }
            self.replicate(peer);
        }
    }

    fn on_reject(&mut self, peer: usize, index: usize) {
        if let Role::Leader { progress, .. } = &mut self.role {
            progress.entry(peer).and_modify(|known| *known = index.min(*known));
            self.replicate(peer);
        }
    }

    fn propose(&mut self, command: Command) -> io::Result<()> {
        self.storage.push(Entry { term: self.storage.term(), command })?;
        self.storage.sync()?;
        self.links.keys().for_each(|&peer| self.replicate(peer));
        Ok(())
    }

    /// Raises the commit index to `commit`, and answers the clients of the entries that it passes.
    fn apply(&mut self, commit: usize) {
        for entry in self.storage.entries().iter().take(commit).skip(self.commit) {
            self.commit += 1;
            let answer = match &entry.command {
                Command::Noop => DONE.to_owned(),
                Command::Get(key) => format_optional(self.values.get(key)),
                Command::Put(key, value) => {
                    self.values.insert(key.clone(), *value);
                    DONE.to_owned()
                }
            };
            if let Role::Leader { waiting, .. } = &mut self.role
                && let Some(client) = waiting.remove(&self.commit)
            {
                let _ = client.send(answer);
            }
        }
    }

    /// Sends a peer the entries that it may lack.
    fn replicate(&self, peer: usize) {
        if let Role::Leader { progress, .. } = &self.role
            && let Some(entries @ [_, ..]) = self.storage.entries().get(progress[&peer]..)
        {
            self.send_append(peer, progress[&peer], entries.to_vec());
        }
    }

    fn send_append(&self, peer: usize, index: usize, entries: Vec<Entry>) {
        let previous = self.storage.tip_at(index);
        self.send(peer, Body::Append { previous, commit: self.commit, entries });
    }

    fn send(&self, peer: usize, body: Body) {
        let _ = self.links[&peer].send(Message { from: self.id, term: self.storage.term(), body });
    }
}
