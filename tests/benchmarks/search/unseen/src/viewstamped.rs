//! Viewstamped Replication, after Liskov and Cowling's "Viewstamped Replication Revisited".
//!
//! Replicas keep their view and log on disk, which replaces the paper's recovery protocol.

use crate::store::{Command, Op, Store};
use crate::subject::{Config, Protocol};
use std::collections::BTreeMap;
use tribunal::prelude::*;

/// A planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Bug {
    /// A replica that hears from a newer view truncates its log to the commit number and adopts
    /// the view before the state transfer has completed. Modeled on the defect in section 5.2 of
    /// the paper that Jack Vanlightly reports in part 3 of his TLA+ analysis of it (2022).
    EarlyTruncation,
    /// A replica does not store the view number when it joins a view change. Modeled on the
    /// defect in the paper's diskless recovery that Michael, Ports, Sharma and Szekeres report in
    /// "Recovering Shared Objects Without Stable Storage" (DISC 2017).
    VolatileView,
    /// A replica that has missed a view change keeps its uncommitted commands, and asks only for
    /// later ones. Modeled on KAFKA-7164, in which a follower that had missed a leader change did
    /// not truncate its log.
    KeptSuffix,
}

/// The state that a replica offers to the primary of a new view.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Vote {
    last_normal: u64,
    log: Vec<Command>,
    commit: usize,
}

/// A message between replicas.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Msg {
    Prepare { view: u64, index: usize, command: Command, commit: usize },
    PrepareOk { view: u64, length: usize },
    Commit { view: u64, length: usize, commit: usize },
    StartViewChange { view: u64 },
    DoViewChange { view: u64, vote: Vote },
    StartView { view: u64, log: Vec<Command>, commit: usize },
    GetState { view: u64, start: usize },
    NewState { view: u64, start: usize, suffix: Vec<Command>, commit: usize },
}

/// A record on a replica's disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Record {
    /// The replica has left all earlier views.
    View(u64),
    /// The replica has normal status in this view, with this log.
    Install(u64, Vec<Command>),
    Append(Command),
}

/// A replica's timers.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Timer {
    Heartbeat,
    Suspect,
}

/// A replica. Its status is normal if `last_normal` equals `view`.
pub struct Replica {
    me: NodeId,
    config: Config<Bug>,
    view: u64,
    last_normal: u64,
    log: Vec<Command>,
    /// The number of commands that have been committed and applied.
    commit: usize,
    store: Store,
    /// The log length that each backup has acknowledged.
    acks: BTreeMap<NodeId, usize>,
    /// The `DoViewChange` messages of other replicas.
    votes: BTreeMap<NodeId, Vote>,
}

impl Replica {
    fn primary(&self) -> NodeId {
        NodeId((self.view % u64::from(self.config.nodes)) as u16)
    }

    fn is_normal(&self) -> bool {
        self.last_normal == self.view
    }

    fn is_leading(&self) -> bool {
        self.is_normal() && self.primary() == self.me
    }

    fn vote(&self) -> Vote {
        Vote { last_normal: self.last_normal, log: self.log.clone(), commit: self.commit }
    }

    fn reset_timeout(&self, cx: &mut Cx<Self>) {
        let timeout = self.config.jittered_timeout(cx);
        cx.set_background_timer(timeout, Timer::Suspect);
    }

    fn enter_view(&mut self, view: u64, cx: &mut Cx<Self>) {
        self.view = view;
        self.votes.clear();
        if !self.config.has(Bug::VolatileView) {
            cx.force(Record::View(view));
        }
        self.reset_timeout(cx);
    }

    fn start_view_change(&mut self, view: u64, cx: &mut Cx<Self>) {
        self.enter_view(view, cx);
        self.config.broadcast(Msg::StartViewChange { view }, cx);
        if self.primary() != self.me {
            cx.send(self.primary(), Msg::DoViewChange { view, vote: self.vote() });
        }
    }

    /// Switches to normal status in `view`, with this log.
    fn install(&mut self, view: u64, log: Vec<Command>, cx: &mut Cx<Self>) {
        (self.view, self.last_normal, self.log) = (view, view, log);
        self.acks.clear();
        cx.force(Record::Install(view, self.log.clone()));
        self.reset_timeout(cx);
    }

    fn append(&mut self, command: Command, cx: &mut Cx<Self>) {
        self.log.push(command);
        cx.force(Record::Append(command));
    }

    fn execute(&mut self, commit: usize, cx: &mut Cx<Self>) {
        while self.commit < commit.min(self.log.len()) {
            let command = self.log[self.commit];
            let result = self.store.apply(command);
            self.commit += 1;
            if self.is_leading() {
                cx.reply(command.request, result);
            }
        }
    }

    fn acknowledge(&mut self, commit: usize, cx: &mut Cx<Self>) {
        cx.send(self.primary(), Msg::PrepareOk { view: self.view, length: self.log.len() });
        self.execute(commit, cx);
    }

    /// Returns whether this replica is normal in `view` and has `length` commands. Otherwise it
    /// starts a state transfer, unless the view is old.
    fn is_current(&mut self, view: u64, length: usize, cx: &mut Cx<Self>) -> bool {
        if view < self.view {
            return false;
        }
        if view > self.view && self.config.has(Bug::EarlyTruncation) {
            let committed = self.log.iter().take(self.commit).copied().collect();
            self.install(view, committed, cx);
        } else if view > self.view && self.config.has(Bug::KeptSuffix) {
            self.install(view, self.log.clone(), cx);
        } else if view > self.view {
            self.enter_view(view, cx);
        } else {
            self.reset_timeout(cx);
        }
        if self.is_normal() && length <= self.log.len() {
            return true;
        }
        // A view change may have replaced any command that was not committed.
        let start = if self.is_normal() { self.log.len() } else { self.commit };
        cx.send(self.primary(), Msg::GetState { view, start });
        false
    }

    fn on_vote(&mut self, from: NodeId, vote: Vote, cx: &mut Cx<Self>) {
        self.votes.insert(from, vote);
        if self.votes.len() + 1 < self.config.majority() {
            return;
        }
        let mut best = self.vote();
        let mut commit = self.commit;
        let rank = |vote: &Vote| (vote.last_normal, vote.log.len());
        for vote in self.votes.values() {
            commit = commit.max(vote.commit);
            if rank(vote) > rank(&best) {
                best = vote.clone();
            }
        }
        self.install(self.view, best.log, cx);
        let log = self.log.clone();
        self.config.broadcast(Msg::StartView { view: self.view, log, commit }, cx);
        self.execute(commit, cx);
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
        let (log, store, acks, votes) = Default::default();
        Self { me, config: *config, view: 0, last_normal: 0, log, commit: 0, store, acks, votes }
    }

    fn on_start(&mut self, records: &[Record], cx: &mut Cx<Self>) {
        for record in records.iter().cloned() {
            match record {
                Record::View(view) => self.view = view,
                Record::Install(view, log) => {
                    (self.view, self.last_normal, self.log) = (view, view, log);
                }
                Record::Append(command) => self.log.push(command),
            }
        }
        cx.set_background_timer(self.config.heartbeat(), Timer::Heartbeat);
        self.reset_timeout(cx);
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        if !self.is_leading() {
            cx.retry(request, self.is_normal().then(|| self.primary()));
        } else if let Some(result) = self.store.result(request) {
            cx.reply(request, result);
        } else if self.log.iter().all(|command| command.request != request) {
            let (command, index) = (Command { request, op }, self.log.len());
            self.append(command, cx);
            let prepare = Msg::Prepare { view: self.view, index, command, commit: self.commit };
            self.config.broadcast(prepare, cx);
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::Prepare { view, index, command, commit } => {
                if self.is_current(view, index, cx) {
                    if index == self.log.len() {
                        self.append(command, cx);
                    }
                    self.acknowledge(commit, cx);
                }
            }
            Msg::Commit { view, length, commit } => {
                if self.is_current(view, length, cx) {
                    self.execute(commit, cx);
                    if commit < length {
                        self.acknowledge(commit, cx);
                    }
                }
            }
            Msg::PrepareOk { view, length } => {
                if view == self.view && self.is_leading() {
                    let acked = self.acks.entry(from).or_default();
                    *acked = length.max(*acked);
                    let mut lengths: Vec<usize> = self.acks.values().copied().collect();
                    lengths.push(self.log.len());
                    lengths.sort_unstable();
                    if let Some(&commit) = lengths.iter().nth_back(self.config.majority() - 1) {
                        self.execute(commit, cx);
                    }
                }
            }
            Msg::StartViewChange { view } => {
                if view > self.view {
                    self.start_view_change(view, cx);
                }
            }
            Msg::DoViewChange { view, vote } => {
                if view > self.view {
                    self.start_view_change(view, cx);
                }
                if view == self.view && !self.is_normal() {
                    self.on_vote(from, vote, cx);
                }
            }
            Msg::StartView { view, log, commit } => {
                if view >= self.view && view > self.last_normal {
                    self.install(view, log, cx);
                    self.acknowledge(commit, cx);
                }
            }
            Msg::GetState { view, start } => {
                if view == self.view && self.is_normal() {
                    let suffix = self.log.iter().skip(start).copied().collect();
                    cx.send(from, Msg::NewState { view, start, suffix, commit: self.commit });
                }
            }
            Msg::NewState { view, start, suffix, commit } => {
                if view != self.view || start > self.log.len() {
                    return;
                }
                if self.is_normal() {
                    for command in suffix.into_iter().skip(self.log.len() - start) {
                        self.append(command, cx);
                    }
                } else {
                    self.install(view, [&self.log[..start], &suffix].concat(), cx);
                }
                self.acknowledge(commit, cx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
        match timer {
            Timer::Heartbeat => {
                if self.is_leading() {
                    let (view, length, commit) = (self.view, self.log.len(), self.commit);
                    self.config.broadcast(Msg::Commit { view, length, commit }, cx);
                }
                cx.set_background_timer(self.config.heartbeat(), Timer::Heartbeat);
            }
            Timer::Suspect if self.is_leading() => {}
            Timer::Suspect => self.start_view_change(self.view + 1, cx),
        }
    }
}

impl Protocol for Replica {
    type Bug = Bug;

    const NAME: &str = "viewstamped";
    const BUGS: &[(Bug, &str)] = &[
        (Bug::EarlyTruncation, "early_truncation"),
        (Bug::VolatileView, "volatile_view"),
        (Bug::KeptSuffix, "kept_suffix"),
    ];
}
