//! The controller, which stores the partition's metadata and replaces a failed leader.

use super::{Bug, Msg, Partition, Record, Server};
use crate::subject::Config;
use std::collections::BTreeMap;
use std::time::Duration;
use tribunal::prelude::*;

/// A broker's registration, which its heartbeats renew.
struct Session {
    incarnation: u32,
    renewed: Duration,
}

/// The controller.
pub struct Controller {
    config: Config<Bug>,
    partition: Partition,
    started: Duration,
    sessions: BTreeMap<NodeId, Session>,
}

impl Controller {
    pub fn new(config: Config<Bug>, partition: Partition) -> Self {
        Self { config, partition, started: Duration::ZERO, sessions: BTreeMap::new() }
    }

    pub fn leader(&self) -> NodeId {
        self.partition.leader
    }

    pub fn recover(&mut self, records: &[Record], cx: &mut Cx<Server>) {
        if let Some(Record::Metadata(partition)) = records.last() {
            self.partition = partition.clone();
        }
        self.started = cx.now();
    }

    fn publish(&mut self, cx: &mut Cx<Server>) {
        self.partition.version += 1;
        cx.force(Record::Metadata(self.partition.clone()));
        self.config.broadcast(Msg::Metadata(self.partition.clone()), cx);
    }

    fn elect(&mut self, leader: NodeId, incarnation: u32, cx: &mut Cx<Server>) {
        self.partition.epoch += 1;
        self.partition.leader = leader;
        self.partition.incarnation = incarnation;
        self.publish(cx);
    }

    pub fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Server>) {
        match msg {
            Msg::Heartbeat { incarnation, version } => {
                self.sessions.insert(from, Session { incarnation, renewed: cx.now() });
                if from == self.leader() && incarnation > self.partition.incarnation {
                    self.elect(from, incarnation, cx);
                } else if version < self.partition.version {
                    cx.send(from, Msg::Metadata(self.partition.clone()));
                }
            }
            Msg::AlterIsr { version, isr } if version == self.partition.version => {
                self.partition.isr = isr;
                self.publish(cx);
            }
            _ => {}
        }
    }

    pub fn on_tick(&mut self, cx: &mut Cx<Server>) {
        cx.set_background_timer(self.config.heartbeat(), ());
        let (now, leader) = (cx.now(), self.leader());
        let is_recent = |time: Duration| now.saturating_sub(time) <= self.config.timeout();
        if is_recent(self.sessions.get(&leader).map_or(self.started, |session| session.renewed)) {
            return;
        }
        let successor = self.sessions.iter().find(|(broker, session)| {
            self.partition.isr.contains(broker) && is_recent(session.renewed)
        });
        if let Some((&successor, session)) = successor {
            self.partition.isr.remove(&leader);
            self.elect(successor, session.incarnation, cx);
        }
    }
}
