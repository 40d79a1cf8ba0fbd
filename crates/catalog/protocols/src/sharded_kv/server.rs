//! The server, which stores the ranges that it owns and remembers who owns the others.

use super::{
    Config, Context, Msg, Op, Owner, Range, Record, Ret, Shard, Timer, View, first_owners,
};
use node::{NodeId, RequestId};
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Serves the ranges that it owns.
#[derive(Debug)]
pub struct Server {
    me: NodeId,
    config: Config,
    /// The newest known owner of each range. This server appears as a range's owner only while it
    /// serves that range.
    owners: BTreeMap<Range, Owner>,
    /// The data of the ranges being served or handed over.
    shards: BTreeMap<Range, Shard>,
}

impl Server {
    pub(super) fn new(me: NodeId, config: &Config) -> Self {
        let owners = first_owners(config);
        let own = owners.iter().filter(|(_, owner)| owner.node == me);
        let shards = own.map(|(range, _)| (*range, Shard::default())).collect();
        Self { me, config: config.clone(), owners, shards }
    }

    /// Replays the log and resumes unfinished handovers.
    pub(super) fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        log.iter().for_each(|record| self.apply(record));
        for range in self.moving() {
            cx.mark("a restarted server went on with a move");
            self.hand_over(range, cx);
        }
    }

    /// Applies a log record to the in-memory state. Called both for new records and during
    /// recovery.
    fn apply(&mut self, record: &Record) {
        match record {
            Record::Written { request, key, value } => {
                if let Some(shard) = self.shards.get_mut(&Range::of(*key)) {
                    shard.write(*request, *key, *value);
                }
            }
            Record::Released { range, owner } => _ = self.owners.insert(*range, *owner),
            Record::Acquired { range, epoch, shard } => {
                self.owners.insert(*range, Owner { epoch: *epoch, node: self.me });
                self.shards.insert(*range, shard.clone());
            }
            Record::HandedOver { range } => _ = self.shards.remove(range),
            Record::Assigned { .. } | Record::Settled { .. } => {} // authority records
        }
    }

    fn force(&mut self, record: Record, cx: &mut Context) {
        self.apply(&record);
        cx.force(record);
    }

    /// Serves a request if this server owns its range, or redirects the router if a newer owner is
    /// known. Otherwise the range has not arrived yet, and the request is ignored.
    pub(super) fn on_ask(
        &mut self,
        from: NodeId,
        request: RequestId,
        op: Op,
        epoch: u32,
        cx: &mut Context,
    ) {
        let range = op.range();
        match self.owners.get(&range).copied() {
            Some(owner) if owner.node == self.me => self.serve(from, request, op, cx),
            Some(owner) if owner.epoch > epoch => cx.send(from, Msg::Moved { range, owner }),
            _ => cx.mark("a client came before its range"),
        }
    }

    fn serve(&mut self, from: NodeId, request: RequestId, op: Op, cx: &mut Context) {
        let Some(shard) = self.shards.get(&op.range()) else { return };
        let ret = match op {
            Op::Read { key } => Some(shard.read(key)),
            Op::Write { key, value } => {
                match shard.last.get(&request.client).cmp(&Some(&request.call)) {
                    Ordering::Less => {
                        self.force(Record::Written { request, key, value }, cx);
                        Some(Ret::Written)
                    }
                    Ordering::Equal => {
                        cx.mark("a write came again");
                        Some(Ret::Written)
                    }
                    Ordering::Greater => None,
                }
            }
            Op::Move { .. } => return, // only the authority handles moves
        };
        cx.send(from, Msg::Answer { request, ret });
    }

    /// Stops serving a range, forces a `Released` record, and starts the handover.
    pub(super) fn on_give(&mut self, from: NodeId, range: Range, next: Owner, cx: &mut Context) {
        let Some(owner) = self.owners.get(&range).copied() else { return };
        if owner.epoch < next.epoch {
            if owner.node != self.me {
                return cx.mark("a range was to go on before it had come");
            }
            self.force(Record::Released { range, owner: next }, cx);
            self.hand_over(range, cx);
        }
        cx.send(from, Msg::Gave { range, epoch: next.epoch });
    }

    /// Sends a range to its next owner, and sets the resend timer.
    pub(super) fn hand_over(&mut self, range: Range, cx: &mut Context) {
        let Some(Owner { epoch, node }) = self.owners.get(&range).copied() else { return };
        let Some(shard) = self.shards.get(&range).filter(|_| node != self.me) else { return };
        cx.send(node, Msg::Take { range, epoch, shard: shard.clone() });
        cx.set_timer(self.config.resend, Timer::Taken(range));
    }

    /// Syncs a received range to the log, then starts serving it.
    pub(super) fn on_take(
        &mut self,
        from: NodeId,
        range: Range,
        epoch: u32,
        shard: Shard,
        cx: &mut Context,
    ) {
        if self.owners.get(&range).is_some_and(|owner| owner.epoch < epoch) {
            self.force(Record::Acquired { range, epoch, shard }, cx);
        } else {
            cx.mark("a range came again");
        }
        cx.send(from, Msg::Taken { range, epoch });
    }

    pub(super) fn on_taken(&mut self, range: Range, epoch: u32, cx: &mut Context) {
        let newest = self.owners.get(&range).is_some_and(|owner| owner.epoch == epoch);
        if newest && self.moving().contains(&range) {
            let record = Record::HandedOver { range };
            self.apply(&record);
            cx.persist(record);
            cx.cancel_timer(Timer::Taken(range));
        }
    }

    /// Returns the ranges that this server has released but whose handover is unacknowledged.
    fn moving(&self) -> Vec<Range> {
        let mine = |range: &Range| self.owners.get(range).is_some_and(|own| own.node == self.me);
        self.shards.keys().copied().filter(|range| !mine(range)).collect()
    }

    pub(super) fn view(&self) -> View {
        View {
            owners: self.owners.iter().map(|(range, owner)| (*range, owner.node)).collect(),
            moving: self.moving(),
            ..View::default()
        }
    }
}
