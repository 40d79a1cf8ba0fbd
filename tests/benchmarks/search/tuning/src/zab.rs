//! ZooKeeper's atomic broadcast: election, discovery, synchronization and broadcast, over TCP.
//!
//! Reads go through the log, so that they are linearizable.

use crate::scenario::{Config, Protocol, jittered};
use crate::store::{Command, Op, Store, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tribunal::prelude::*;

const TICK: Duration = Duration::from_millis(50);
/// How long a peer waits for a better candidate after it has heard from a majority.
const FINALIZE_WAIT: Duration = Duration::from_millis(10);
/// How many ticks without contact end a leader's or a follower's role.
const SYNC_LIMIT: u32 = 3;

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde", rename_all = "snake_case")]
pub enum Bug {
    /// A follower stores the new epoch before the leader's history. If it crashes in between, it
    /// can win the next election with a log that lacks committed transactions.
    ///
    /// Modeled on ZOOKEEPER-4643.
    EpochBeforeHistory,
    /// A follower acknowledges the leader's history before it has synced it to disk. The leader
    /// commits that history, and a power loss then leaves it on a minority.
    ///
    /// Modeled on ZOOKEEPER-4646.
    AckBeforeSync,
    /// Peers are ranked by their last zxid alone. An uncommitted transaction of one epoch then
    /// outranks an older transaction that a later epoch has committed.
    ///
    /// Modeled on ZOOKEEPER-1082, which made the election consider the current epoch.
    ElectByZxid,
}

impl Protocol for Peer {
    type Bug = Bug;

    const NAME: &str = "zab";
    const BUGS: &[(&str, Bug)] = &[
        ("epoch_before_history", Bug::EpochBeforeHistory),
        ("ack_before_sync", Bug::AckBeforeSync),
        ("elect_by_zxid", Bug::ElectByZxid),
    ];

    fn shape() -> Shape {
        // ZAB assumes FIFO channels.
        Shape { ordered: true, ..Shape::default() }
    }
}

/// An epoch and a position in the log, from 1.
type Zxid = (u32, usize);

/// A peer's current epoch and last zxid. The peer with the highest rank has the newest history.
type Rank = (u32, Zxid);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub struct Txn {
    zxid: Zxid,
    command: Command,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Msg {
    Looking { rank: Rank },
    Leading,
    FollowerInfo { accepted: u32 },
    LeaderInfo { epoch: u32 },
    AckEpoch { epoch: u32, rank: Rank, first: bool },
    NewLeader { epoch: u32, after: Zxid, txns: Vec<Txn> },
    Propose { epoch: u32, txn: Txn },
    Ack { epoch: u32, len: usize },
    Commit { epoch: u32, len: usize },
    Ping { epoch: u32, len: usize },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Record {
    AcceptedEpoch(u32),
    CurrentEpoch(u32),
    Truncate(usize),
    Txn(Txn),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
pub enum Timer {
    Tick,
    Finalize,
}

enum Role {
    Looking(BTreeMap<NodeId, Rank>),
    Following {
        leader: NodeId,
        synced: bool,
    },
    /// Collects the followers' accepted epochs.
    Discovering(BTreeMap<NodeId, u32>),
    /// Collects acknowledgements of the new epoch: each last zxid, and whether it is a promise.
    Proposing(BTreeMap<NodeId, (Zxid, bool)>),
    /// Tracks each follower's acknowledged length. The epoch is established once a majority has
    /// acknowledged the initial history.
    Leading {
        acked: BTreeMap<NodeId, Option<usize>>,
        established: bool,
    },
}

pub struct Peer {
    me: NodeId,
    config: Config<Bug>,
    accepted: u32,
    current: u32,
    log: Vec<Txn>,
    applied: usize,
    store: Store,
    role: Role,
    /// The number of ticks since the last contact with the leader or with a follower.
    silence: u32,
    /// Followers that connected before this peer had finished its election.
    early: BTreeMap<NodeId, u32>,
    waiting: BTreeSet<RequestId>,
}

impl Peer {
    fn last(&self) -> Zxid {
        self.log.last().map_or((0, 0), |txn| txn.zxid)
    }

    fn rank(&self) -> Rank {
        (if self.config.has(Bug::ElectByZxid) { 0 } else { self.current }, self.last())
    }

    fn enter(&mut self, role: Role) {
        (self.role, self.silence) = (role, 0);
    }

    fn look(&mut self, cx: &mut Cx<Self>) {
        self.enter(Role::Looking(BTreeMap::from([(self.me, self.rank())])));
        self.early.clear();
        for peer in self.config.peers(self.me) {
            cx.send(peer, Msg::Looking { rank: self.rank() });
        }
    }

    fn follow(&mut self, leader: NodeId, cx: &mut Cx<Self>) {
        self.enter(Role::Following { leader, synced: false });
        cx.send(leader, Msg::FollowerInfo { accepted: self.accepted });
    }

    fn finalize(&mut self, cx: &mut Cx<Self>) {
        let Role::Looking(ranks) = &self.role else { return };
        let Some((_, &best)) = ranks.iter().map(|(node, rank)| (rank, node)).max() else { return };
        if ranks.len() < self.config.majority() {
            return;
        }
        if best != self.me {
            return self.follow(best, cx);
        }
        self.enter(Role::Discovering(BTreeMap::new()));
        for (follower, accepted) in std::mem::take(&mut self.early) {
            self.on_follower_info(follower, accepted, cx);
        }
    }

    fn accept_epoch(&mut self, epoch: u32, cx: &mut Cx<Self>) {
        self.accepted = epoch;
        cx.force(Record::AcceptedEpoch(epoch));
    }

    fn on_follower_info(&mut self, from: NodeId, accepted: u32, cx: &mut Cx<Self>) {
        match &mut self.role {
            Role::Looking(_) => drop(self.early.insert(from, accepted)),
            Role::Following { .. } => {}
            Role::Discovering(epochs) => {
                epochs.insert(from, accepted);
                if epochs.len() + 1 < self.config.majority() {
                    return;
                }
                let epochs = std::mem::take(epochs);
                let epoch = epochs.values().fold(self.accepted, |a, b| a.max(*b)) + 1;
                self.accept_epoch(epoch, cx);
                self.enter(Role::Proposing(BTreeMap::new()));
                epochs.into_keys().for_each(|node| cx.send(node, Msg::LeaderInfo { epoch }));
            }
            _ if accepted > self.accepted => self.look(cx),
            _ => cx.send(from, Msg::LeaderInfo { epoch: self.accepted }),
        }
    }

    fn on_ack_epoch(&mut self, from: NodeId, rank: Rank, first: bool, cx: &mut Cx<Self>) {
        let newer = rank > self.rank();
        match &mut self.role {
            Role::Proposing(_) if newer => self.look(cx),
            Role::Proposing(acks) => {
                // A follower that had already accepted the epoch may have promised it to a rival.
                acks.insert(from, (rank.1, first));
                if acks.values().filter(|(_, first)| *first).count() + 1 < self.config.majority() {
                    return;
                }
                let acks = std::mem::take(acks);
                self.current = self.accepted;
                cx.force(Record::CurrentEpoch(self.current));
                self.enter(Role::Leading { acked: BTreeMap::new(), established: false });
                acks.into_iter().for_each(|(node, (last, _))| self.send_history(node, last, cx));
            }
            Role::Leading { .. } => self.send_history(from, rank.1, cx),
            _ => {}
        }
    }

    /// Sends a follower the transactions after the last one that it shares with this leader.
    fn send_history(&mut self, to: NodeId, last: Zxid, cx: &mut Cx<Self>) {
        let Role::Leading { acked, .. } = &mut self.role else { return };
        acked.entry(to).or_default();
        let (shared, txns) = self.log.split_at(self.log.partition_point(|txn| txn.zxid <= last));
        let after = shared.last().map_or((0, 0), |txn| txn.zxid);
        cx.send(to, Msg::NewLeader { epoch: self.current, after, txns: txns.to_vec() });
    }

    /// Adopts the leader's history and epoch, and acknowledges them.
    fn synchronize(&mut self, leader: NodeId, after: Zxid, txns: Vec<Txn>, cx: &mut Cx<Self>) {
        let keep = self.log.partition_point(|txn| txn.zxid <= after);
        if self.log[..keep].last().map_or((0, 0), |txn| txn.zxid) != after {
            return self.look(cx);
        }
        // The message may answer an earlier attempt, and repeat acknowledged transactions.
        let known = self.log[keep..].iter().zip(&txns).take_while(|(a, b)| a == b).count();
        let (keep, txns) = (keep + known, &txns[known..]);
        self.current = self.accepted;
        let epoch_first = self.config.has(Bug::EpochBeforeHistory);
        if epoch_first {
            cx.force(Record::CurrentEpoch(self.current));
        }
        if keep < self.log.len() {
            self.log.truncate(keep);
            cx.force(Record::Truncate(keep));
        }
        if self.config.has(Bug::AckBeforeSync) {
            self.log.extend(txns);
            txns.iter().for_each(|txn| cx.persist(Record::Txn(*txn)));
            cx.persist(Record::CurrentEpoch(self.current));
        } else {
            txns.iter().for_each(|txn| self.append(*txn, cx));
            if !epoch_first {
                cx.force(Record::CurrentEpoch(self.current));
            }
        }
        self.enter(Role::Following { leader, synced: true });
        cx.send(leader, Msg::Ack { epoch: self.current, len: self.log.len() });
    }

    fn append(&mut self, txn: Txn, cx: &mut Cx<Self>) {
        self.log.push(txn);
        cx.force(Record::Txn(txn));
    }

    fn on_ack(&mut self, from: NodeId, len: usize, cx: &mut Cx<Self>) {
        let Role::Leading { acked, established } = &mut self.role else { return };
        acked.insert(from, Some(len));
        let mut lens: Vec<usize> = acked.values().flatten().copied().collect();
        lens.push(self.log.len());
        lens.sort_unstable();
        let Some(&len) = lens.iter().nth_back(self.config.majority() - 1) else { return };
        (*established, self.silence) = (true, 0);
        if len > self.applied {
            self.to_followers(Msg::Commit { epoch: self.current, len }, cx);
            self.apply(len, cx);
        }
    }

    fn to_followers(&self, msg: Msg, cx: &mut Cx<Self>) {
        if let Role::Leading { acked, .. } = &self.role {
            acked.keys().for_each(|node| cx.send(*node, msg.clone()));
        }
    }

    fn apply(&mut self, len: usize, cx: &mut Cx<Self>) {
        for txn in self.log.iter().take(len).skip(self.applied) {
            self.applied += 1;
            let result = self.store.apply(txn.command);
            if self.waiting.remove(&txn.command.0) {
                cx.reply(txn.command.0, result);
            }
        }
    }

    /// Handles a message from the leader that this peer follows.
    fn on_leader_message(&mut self, leader: NodeId, synced: bool, msg: Msg, cx: &mut Cx<Self>) {
        let active = |epoch| synced && epoch == self.current;
        match msg {
            Msg::LeaderInfo { epoch } if !synced && epoch >= self.accepted => {
                let first = epoch > self.accepted;
                if first {
                    self.accept_epoch(epoch, cx);
                }
                self.silence = 0;
                cx.send(leader, Msg::AckEpoch { epoch, rank: self.rank(), first });
            }
            Msg::NewLeader { epoch, after, txns } if !synced && epoch == self.accepted => {
                self.synchronize(leader, after, txns, cx);
            }
            Msg::Propose { epoch, txn } if active(epoch) => {
                // A gap means that the connection broke.
                if txn.zxid.1 != self.log.len() + 1 {
                    return self.follow(leader, cx);
                }
                self.append(txn, cx);
                cx.send(leader, Msg::Ack { epoch, len: self.log.len() });
            }
            Msg::Commit { epoch, len } if active(epoch) => self.apply(len, cx),
            Msg::Ping { epoch, len } if active(epoch) => {
                if len > self.log.len() {
                    return self.follow(leader, cx);
                }
                self.silence = 0;
                cx.send(leader, Msg::Ack { epoch, len: self.log.len() });
            }
            _ => {}
        }
    }
}

impl Node for Peer {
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
            accepted: 0,
            current: 0,
            log: Vec::new(),
            applied: 0,
            store: Store::default(),
            role: Role::Looking(BTreeMap::new()),
            silence: 0,
            early: BTreeMap::new(),
            waiting: BTreeSet::new(),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
        for record in log {
            match *record {
                Record::AcceptedEpoch(epoch) => self.accepted = epoch,
                Record::CurrentEpoch(epoch) => self.current = epoch,
                Record::Truncate(len) => self.log.truncate(len),
                Record::Txn(txn) => self.log.push(txn),
            }
        }
        self.look(cx);
        let first_tick = jittered(TICK, cx);
        cx.set_background_timer(first_tick, Timer::Tick);
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match self.role {
            Role::Leading { established: true, .. } => {
                let epoch = self.current;
                let txn = Txn { zxid: (epoch, self.log.len() + 1), command: (request, op) };
                self.waiting.insert(request);
                self.append(txn, cx);
                self.to_followers(Msg::Propose { epoch, txn }, cx);
            }
            Role::Following { leader, .. } => cx.retry(request, Some(leader)),
            _ => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match (msg, &mut self.role) {
            (Msg::Looking { rank }, Role::Looking(ranks)) => {
                let first_contact = ranks.insert(from, rank).is_none();
                if first_contact {
                    cx.send(from, Msg::Looking { rank: self.rank() });
                    cx.set_background_timer(FINALIZE_WAIT, Timer::Finalize);
                }
            }
            (Msg::Looking { .. }, Role::Following { .. }) => {}
            (Msg::Looking { .. }, _) => cx.send(from, Msg::Leading),
            (Msg::Leading, Role::Looking(_)) => self.follow(from, cx),
            (Msg::FollowerInfo { accepted }, _) => self.on_follower_info(from, accepted, cx),
            (Msg::AckEpoch { epoch, rank, first }, _) if epoch == self.accepted => {
                self.on_ack_epoch(from, rank, first, cx);
            }
            (Msg::Ack { epoch, len }, _) if epoch == self.current => self.on_ack(from, len, cx),
            (msg, &mut Role::Following { leader, synced }) if leader == from => {
                self.on_leader_message(leader, synced, msg, cx);
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<Self>) {
        if timer == Timer::Finalize {
            return self.finalize(cx);
        }
        cx.set_background_timer(TICK, Timer::Tick);
        self.silence += 1;
        if self.silence > SYNC_LIMIT {
            self.look(cx);
        } else {
            self.to_followers(Msg::Ping { epoch: self.current, len: self.log.len() }, cx);
        }
    }
}
