//! A broker, which leads the partition or follows its leader.

use super::{Bug, CONTROLLER, Entry, Msg, Partition, Record, Server};
use crate::store::{Command, Store};
use crate::subject::Config;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tribunal::prelude::*;

/// The leader's knowledge of a follower.
struct Follower {
    /// The offset of its last fetch.
    offset: usize,
    /// When it last had the whole log.
    caught_up: Duration,
    /// Whether its last fetch is waiting for new entries.
    parked: bool,
}

/// The state of a leader, for one epoch.
struct Leader {
    /// The length of the log at the election.
    epoch_start: usize,
    followers: BTreeMap<NodeId, Follower>,
    /// An ISR that the controller may or may not have stored yet.
    proposed: Option<BTreeSet<NodeId>>,
    store: Store,
    applied: usize,
}

enum Role {
    /// Waiting for the controller to start an epoch.
    Idle,
    /// Removing the entries that the leader does not have.
    Truncating,
    /// Fetching. The flag says whether the leader has answered since the last tick.
    Fetching(bool),
    Leading(Leader),
}

/// A broker.
pub struct Broker {
    config: Config<Bug>,
    partition: Partition,
    role: Role,
    log: Vec<Entry>,
    /// The high watermark: the number of entries that are known to be committed.
    watermark: usize,
}

/// Returns the epoch of the last entry, or 0.
fn last_epoch(log: &[Entry]) -> u64 {
    log.last().map_or(0, |entry| entry.epoch)
}

impl Broker {
    pub fn new(config: Config<Bug>, partition: Partition) -> Self {
        Self { config, partition, role: Role::Idle, log: Vec::new(), watermark: 0 }
    }

    pub fn recover(&mut self, records: &[Record]) {
        for record in records {
            match record {
                Record::Metadata(partition) => self.partition = partition.clone(),
                Record::Append(entries) => self.log.extend(entries),
                Record::Truncate(length) => self.log.truncate(*length),
            }
        }
    }

    /// Returns the offset after the last entry whose epoch is at most `epoch`.
    fn end_of(&self, epoch: u64) -> usize {
        self.log.iter().take_while(|entry| entry.epoch <= epoch).count()
    }

    fn append(&mut self, entries: Vec<Entry>, cx: &mut Cx<Server>) {
        self.log.extend(&entries);
        cx.force(Record::Append(entries));
    }

    fn truncate(&mut self, length: usize, cx: &mut Cx<Server>) {
        if length < self.log.len() {
            self.log.truncate(length);
            self.watermark = self.watermark.min(length);
            cx.force(Record::Truncate(length));
        }
    }

    fn on_metadata(&mut self, partition: Partition, cx: &mut Cx<Server>) {
        if partition.version <= self.partition.version {
            return;
        }
        let elected = partition.epoch > self.partition.epoch;
        cx.force(Record::Metadata(partition.clone()));
        self.partition = partition;
        if elected {
            self.assume_role(cx);
        } else if let Role::Leading(leader) = &mut self.role {
            leader.proposed = None;
            self.advance_watermark(cx);
        }
    }

    fn assume_role(&mut self, cx: &mut Cx<Server>) {
        if self.partition.leader != cx.me() {
            let agrees = self.log.is_empty() || last_epoch(&self.log) == self.partition.epoch;
            self.role = if agrees { Role::Fetching(true) } else { Role::Truncating };
            self.poll_leader(cx);
        } else if self.partition.incarnation == cx.incarnation() {
            let (me, caught_up) = (cx.me(), cx.now());
            let others = (1..self.config.nodes).map(NodeId).filter(|broker| *broker != me);
            let follower = || Follower { offset: 0, caught_up, parked: false };
            self.role = Role::Leading(Leader {
                epoch_start: self.log.len(),
                followers: others.map(|broker| (broker, follower())).collect(),
                proposed: None,
                store: Store::default(),
                applied: 0,
            });
        } else {
            self.role = Role::Idle;
        }
    }

    /// Sends a follower's next request to the leader.
    fn poll_leader(&self, cx: &mut Cx<Server>) {
        let Partition { epoch, leader, .. } = self.partition;
        match self.role {
            Role::Truncating => {
                cx.send(leader, Msg::FindEnd { epoch, last: last_epoch(&self.log) })
            }
            Role::Fetching(_) => cx.send(leader, Msg::Fetch { epoch, offset: self.log.len() }),
            Role::Idle | Role::Leading(_) => {}
        }
    }

    /// Answers the fetches that are waiting, of the followers that `is_due` selects.
    fn answer_fetches(&mut self, is_due: impl Fn(&Follower) -> bool, cx: &mut Cx<Server>) {
        let Role::Leading(leader) = &mut self.role else { return };
        let (epoch, watermark) = (self.partition.epoch, self.watermark);
        for (&broker, follower) in &mut leader.followers {
            if follower.parked && is_due(follower) {
                follower.parked = false;
                let offset = follower.offset;
                let entries = self.log.iter().skip(offset).copied().collect();
                cx.send(broker, Msg::Entries { epoch, offset, entries, watermark });
            }
        }
    }

    fn advance_watermark(&mut self, cx: &mut Cx<Server>) {
        let Role::Leading(leader) = &mut self.role else { return };
        // The controller may elect a broker from either the stored or the proposed ISR.
        let is_electable = |broker: &NodeId| {
            let proposed = leader.proposed.as_ref().is_some_and(|isr| isr.contains(broker));
            self.partition.isr.contains(broker) || proposed
        };
        let electable = leader.followers.iter().filter(|(broker, _)| is_electable(broker));
        let replicated =
            electable.map(|(_, follower)| follower.offset).fold(self.log.len(), usize::min);
        self.watermark = self.watermark.max(replicated);
        for (offset, entry) in self.log[..self.watermark].iter().enumerate().skip(leader.applied) {
            let result = leader.store.apply(entry.command);
            if offset >= leader.epoch_start {
                cx.reply(entry.command.request, result);
            }
        }
        leader.applied = self.watermark;
    }

    fn on_fetch(&mut self, from: NodeId, offset: usize, cx: &mut Cx<Server>) {
        let Role::Leading(leader) = &mut self.role else { return };
        let Some(follower) = leader.followers.get_mut(&from) else { return };
        let length = self.log.len();
        (follower.offset, follower.parked) = (offset, true);
        if offset >= length {
            follower.caught_up = cx.now();
        }
        // An earlier leader may have committed entries above this leader's watermark.
        let mut required = self.watermark;
        if !self.config.has(Bug::LaggingWatermark) {
            required = required.max(leader.epoch_start);
        }
        if offset >= required && leader.proposed.is_none() && !self.partition.isr.contains(&from) {
            follower.caught_up = cx.now();
            let mut isr = self.partition.isr.clone();
            isr.insert(from);
            leader.proposed = Some(isr.clone());
            cx.send(CONTROLLER, Msg::AlterIsr { version: self.partition.version, isr });
        }
        self.advance_watermark(cx);
        self.answer_fetches(|follower| follower.offset < length, cx);
    }

    /// Proposes an ISR without the followers that lag, or repeats the pending proposal.
    fn shrink_isr(&mut self, cx: &mut Cx<Server>) {
        let Role::Leading(leader) = &mut self.role else { return };
        if leader.proposed.is_none() {
            let now = cx.now();
            let mut isr = self.partition.isr.clone();
            for (broker, follower) in &leader.followers {
                if now.saturating_sub(follower.caught_up) > self.config.timeout() {
                    isr.remove(broker);
                }
            }
            leader.proposed = (isr != self.partition.isr).then_some(isr);
        }
        if let Some(isr) = leader.proposed.clone() {
            cx.send(CONTROLLER, Msg::AlterIsr { version: self.partition.version, isr });
        }
    }

    pub fn on_request(&mut self, command: Command, cx: &mut Cx<Server>) {
        let Role::Leading(leader) = &self.role else {
            let hint = Some(self.partition.leader).filter(|leader| *leader != cx.me());
            return cx.retry(command.request, hint);
        };
        if let Some(result) = leader.store.result(command.request) {
            return cx.reply(command.request, result);
        }
        self.append(vec![Entry { epoch: self.partition.epoch, command }], cx);
        self.advance_watermark(cx);
        self.answer_fetches(|_| true, cx);
    }

    pub fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Server>) {
        let current = self.partition.epoch;
        match (msg, &self.role) {
            (Msg::Metadata(partition), _) => self.on_metadata(partition, cx),
            (Msg::FindEnd { epoch, last }, Role::Leading(_)) if epoch == current => {
                let offset = self.end_of(last);
                let found = last_epoch(&self.log[..offset]);
                cx.send(from, Msg::End { epoch, last, found, offset });
            }
            (Msg::End { epoch, last, found, offset }, Role::Truncating)
                if epoch == current && last == last_epoch(&self.log) =>
            {
                let single = self.config.has(Bug::SingleTruncation);
                self.truncate(if single { offset } else { offset.min(self.end_of(found)) }, cx);
                if single || self.log.is_empty() || last_epoch(&self.log) == found {
                    self.role = Role::Fetching(true);
                }
                self.poll_leader(cx);
            }
            (Msg::Fetch { epoch, offset }, _) if epoch == current => {
                self.on_fetch(from, offset, cx)
            }
            (Msg::Entries { epoch, offset, entries, watermark }, Role::Fetching(_))
                if epoch == current && offset == self.log.len() =>
            {
                if !entries.is_empty() {
                    self.append(entries, cx);
                }
                self.watermark = self.watermark.max(watermark).min(self.log.len());
                self.role = Role::Fetching(true);
                self.poll_leader(cx);
            }
            _ => {}
        }
    }

    pub fn on_tick(&mut self, cx: &mut Cx<Server>) {
        cx.set_background_timer(self.config.heartbeat(), ());
        let (incarnation, version) = (cx.incarnation(), self.partition.version);
        cx.send(CONTROLLER, Msg::Heartbeat { incarnation, version });
        match &mut self.role {
            // Only a broker that was elected in this incarnation may lead.
            Role::Idle if self.partition.leader == cx.me() => {}
            Role::Idle => self.assume_role(cx),
            Role::Fetching(answered @ true) => *answered = false,
            Role::Fetching(false) | Role::Truncating => self.poll_leader(cx),
            Role::Leading(_) => {
                self.shrink_isr(cx);
                self.answer_fetches(|_| true, cx);
            }
        }
    }
}
