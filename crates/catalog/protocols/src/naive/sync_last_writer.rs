//! Last-writer-wins replication, ordered by wall clock or by a Lamport counter with no node id.
//!
//! # The bug
//!
//! A replica whose clock is behind acknowledges a write and then drops it in favor of the value it
//! was meant to replace. A Lamport counter fixes that, but without a node id it is not a total
//! order: two replicas that write with the same count each keep their own value forever. With
//! either ordering, one of two concurrent writes is acknowledged and silently lost.
//!
//! # Rules
//!
//! - On a write: stamp it with the wall clock or, in the Lamport variant, with the highest count
//!   seen plus one. Force it, keep it **if it is later** than the stored value, and acknowledge.
//! - Periodically `Push` everything to each other replica in turn. On `Push`: keep the later
//!   values.

use super::data_sync::{Config, Dot, Durable, Key, Op, Ret, Sibling, View, Written};
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Orders writes by wall clock.
pub type SyncWallClock = SyncLastWriter<true>;
/// Orders writes by a Lamport counter with no node id.
pub type SyncLamport = SyncLastWriter<false>;

/// A value, and the time of its write.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Entry {
    time: u64,
    sibling: Sibling,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Push { entries: Vec<(Key, Entry)> },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    Written { operation: RequestId, key: Key, entry: Entry },
    Pushed { key: Key, entry: Entry },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    Round,
}

/// A replica. It orders writes by wall clock if `WALL` is true, and otherwise by Lamport counter.
#[derive(Debug)]
pub struct SyncLastWriter<const WALL: bool> {
    me: NodeId,
    config: Config,
    table: Table,
    rounds: u16,
}

/// The latest value of each record, and the number of writes that this replica accepted.
#[derive(Debug, Default)]
struct Table {
    entries: BTreeMap<Key, Entry>,
    written: u64,
    /// The highest timestamp seen.
    latest: u64,
    done: BTreeMap<RequestId, Dot>,
}

impl Table {
    /// Stores `entry` if it is later than the current value, and returns whether it did.
    fn put(&mut self, key: Key, entry: Entry) -> bool {
        self.latest = entry.time.max(self.latest);
        let later = self.entries.get(&key).is_none_or(|there| entry.time > there.time);
        if later {
            self.entries.insert(key, entry);
        }
        later
    }

    fn apply(&mut self, record: &Record) {
        match *record {
            Record::Written { operation, key, entry } => {
                self.written += 1;
                self.done.insert(operation, entry.sibling.dot);
                self.put(key, entry);
            }
            Record::Pushed { key, entry } => {
                self.put(key, entry);
            }
        }
    }
}

impl<const WALL: bool> Node for SyncLastWriter<WALL> {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(me: NodeId, config: &Config) -> Self {
        Self { me, config: config.clone(), table: Table::default(), rounds: me.0 }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Cx<Self>) {
        log.iter().for_each(|record| self.table.apply(record));
        cx.set_background_timer(self.config.interval, Timer::Round);
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match op {
            Op::Read { key } => {
                let entry = self.table.entries.get(&key);
                cx.reply(request, Ret::Siblings(entry.map(|e| e.sibling).into_iter().collect()));
            }
            Op::Write { .. } | Op::Edit { .. } if self.table.done.contains_key(&request) => {
                cx.reply(request, Ret::Written(self.table.done[&request]));
            }
            Op::Write { key, value } | Op::Edit { key, value } => {
                let dot = Dot { node: self.me, nth: self.table.written + 1 };
                let time = match WALL {
                    true => cx.wall().as_nanos() as u64,
                    false => self.table.latest + 1,
                };
                let entry = Entry { time, sibling: Sibling { dot, value } };
                let record = Record::Written { operation: request, key, entry };
                self.table.apply(&record);
                cx.force(record);
                cx.reply(request, Ret::Written(dot));
            }
        }
    }

    fn on_message(&mut self, _: NodeId, Msg::Push { entries }: Msg, cx: &mut Cx<Self>) {
        for (key, entry) in entries {
            if self.table.put(key, entry) {
                cx.force(Record::Pushed { key, entry });
            }
        }
    }

    fn on_timer(&mut self, Timer::Round: Timer, cx: &mut Cx<Self>) {
        let others = self.config.replicas.saturating_sub(1).max(1);
        let next = NodeId((self.me.0 + 1 + self.rounds % others) % self.config.replicas);
        self.rounds = (self.rounds + 1) % others;
        let entries = self.table.entries.iter().map(|(key, entry)| (*key, *entry));
        cx.send(next, Msg::Push { entries: entries.collect() });
        cx.set_background_timer(self.config.interval, Timer::Round);
    }
}

impl<const WALL: bool> Observe for SyncLastWriter<WALL> {
    type Durable = Durable;
    type View = View;

    /// Computes the durable state from a log. Each write is reported as having read, and so being
    /// allowed to replace, the value that its replica held.
    fn durable(log: &[Record]) -> Durable {
        let (mut table, mut durable) = (Table::default(), Durable::default());
        for record in log {
            if let Record::Written { operation, key, entry: Entry { sibling, .. } } = *record {
                let there = table.entries.get(&key);
                let read = there.map(|there| there.sibling.dot).into_iter().collect();
                durable.writes.push(Written { operation, key, sibling, read });
            }
            table.apply(record);
        }
        let siblings = |(key, entry): (Key, Entry)| (key, vec![entry.sibling]);
        durable.siblings = table.entries.into_iter().map(siblings).collect();
        durable
    }

    fn view(&self) -> View {
        View::default()
    }
}
