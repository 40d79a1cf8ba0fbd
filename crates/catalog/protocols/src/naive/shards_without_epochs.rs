//! Key ranges that move between servers without epoch numbers.
//!
//! # The bug
//!
//! A delayed duplicate of a transfer looks like a new one. Its receiver serves the range again,
//! with stale data, alongside the current owner. The old owner does durably stop serving before
//! each transfer; what is missing is a number that orders the moves.
//!
//! # Rules
//!
//! - On a move: notify the current owner, and remember the new owner.
//! - A server told to give up a range forces a record of that, then sends the range's data.
//! - A server that receives a range that it does not have forces the range's data to its log, then
//!   serves the range.
//! - A server asked for a range it does not have redirects to the last known owner.

use crate::sharded_kv::Shard;
use crate::sharded_kv::{Config, Op, Range, Ret, Role, Step, View};
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Give { range: Range, to: NodeId },
    Take { range: Range, shard: Shard },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    Written { request: RequestId, key: u8, value: u32 },
    Given { range: Range, to: NodeId },
    Taken { range: Range, shard: Shard },
}

/// One node of the store.
#[derive(Debug)]
pub struct ShardsWithoutEpochs {
    me: NodeId,
    config: Config,
    /// The last known owner of each range.
    owners: BTreeMap<Range, NodeId>,
    shards: BTreeMap<Range, Shard>,
}

impl ShardsWithoutEpochs {
    fn apply(&mut self, record: &Record) {
        match record {
            Record::Written { request, key, value } => {
                if let Some(shard) = self.shards.get_mut(&Range::of(*key)) {
                    shard.write(*request, *key, *value);
                }
            }
            Record::Given { range, to } => {
                self.owners.insert(*range, *to);
                self.shards.remove(range);
            }
            Record::Taken { range, shard } => {
                self.owners.insert(*range, self.me);
                self.shards.insert(*range, shard.clone());
            }
        }
    }

    fn force(&mut self, record: Record, cx: &mut Cx<Self>) {
        self.apply(&record);
        cx.force(record);
    }
}

impl Node for ShardsWithoutEpochs {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = ();

    fn new(me: NodeId, config: &Config) -> Self {
        let owners: BTreeMap<Range, NodeId> = config.ranges().collect();
        let own = owners.iter().filter(|(_, owner)| **owner == me);
        let shards = own.map(|(range, _)| (*range, Shard::default())).collect();
        Self { me, config: config.clone(), owners, shards }
    }

    fn on_start(&mut self, log: &[Record], _: &mut Cx<Self>) {
        log.iter().for_each(|record| self.apply(record));
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        let owner = self.owners.get(&op.range()).copied();
        match (op, self.shards.get(&op.range())) {
            (Op::Move { range, to }, _) if self.config.role == Role::Authority => {
                if let Some(owner) = owner.filter(|owner| *owner != to) {
                    cx.send(owner, Msg::Give { range, to });
                }
                self.owners.insert(range, to);
                cx.reply(request, Ret::Moves);
            }
            (Op::Move { .. }, _) => cx.retry(request, Some(self.config.authority)),
            (Op::Read { key }, Some(shard)) => cx.reply(request, shard.read(key)),
            (Op::Write { key, value }, Some(shard)) => {
                if shard.last.get(&request.client) < Some(&request.call) {
                    self.force(Record::Written { request, key, value }, cx);
                }
                cx.reply(request, Ret::Written);
            }
            (_, None) => cx.retry(request, owner),
        }
    }

    fn on_message(&mut self, _: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::Give { range, to } => {
                if let Some(shard) = self.shards.get(&range).cloned() {
                    self.force(Record::Given { range, to }, cx);
                    cx.send(to, Msg::Take { range, shard });
                }
            }
            Msg::Take { range, shard } => {
                if !self.shards.contains_key(&range) {
                    self.force(Record::Taken { range, shard }, cx);
                }
            }
        }
    }

    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

impl Observe for ShardsWithoutEpochs {
    type Durable = Vec<Step>;
    type View = View;

    fn durable(log: &[Record]) -> Vec<Step> {
        let step = |record: &Record| match record {
            Record::Written { key, value, .. } => Step::Wrote { key: *key, value: *value },
            Record::Given { range, .. } => Step::Gave { range: *range },
            Record::Taken { range, shard } => {
                Step::Took { range: *range, cells: shard.cells.clone() }
            }
        };
        log.iter().map(step).collect()
    }

    fn view(&self) -> View {
        View { owners: self.owners.clone(), ..View::default() }
    }
}
