//! Ranges of keys that move from server to server, and nobody counts how often.
//!
//! # What is claimed
//!
//! Consistent hashing "keeps data consistent", and re-distribution "restores consistency" when
//! nodes come and go: whoever a key now belongs to is sent its data, and serves it.
//!
//! # What is wrong
//!
//! A copy of the data that comes late looks like data that has just moved. The server that it
//! reaches has the range once more, as it was then, beside the one that has it now: two answer for
//! one key, and what was written since is not there. The old owner does stop first, and forces it;
//! what is missing is a number that says which move is the newer one.
//!
//! # The rules
//!
//! - Upon a move: tell the owner, and remember the new one.
//! - Who is told to give a range away forces that, and sends all that is in it.
//! - Who is sent a range and has none forces it, and serves it.
//! - Who is asked for a range that is not there says where it has gone.

use crate::sharded_kv::Shard;
use crate::sharded_kv::{Config, Op, Range, Ret, Role, Step, View};
use macros::Deserialize;
use node::{Cx, Map, Node, NodeId, Observe, RequestId};
use serde::Serialize;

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
    /// Where ranges are, or were when it last heard of them.
    owners: Map<Range, NodeId>,
    shards: Map<Range, Shard>,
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
        let owners: Map<Range, NodeId> = config.ranges().collect();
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
