//! The authority, which assigns each range an owner and an epoch.

use super::{Config, Context, Msg, Owner, Range, Record, Ret, Timer, View, first_owners};
use node::{NodeId, RequestId};
use std::collections::BTreeMap;

/// Assigns ranges to servers, with a new epoch for every move.
#[derive(Debug)]
pub struct Authority {
    config: Config,
    owners: BTreeMap<Range, Owner>,
    /// The previous owner of each range whose move is not yet confirmed.
    open: BTreeMap<Range, NodeId>,
}

impl Authority {
    pub(super) fn new(config: &Config) -> Self {
        Self { config: config.clone(), owners: first_owners(config), open: BTreeMap::new() }
    }

    pub(super) fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        log.iter().for_each(|record| self.apply(record));
        for range in self.open.keys().copied().collect::<Vec<_>>() {
            self.tell(range, cx);
        }
    }

    /// Applies a log record to the in-memory state. Called both for new records and during
    /// recovery.
    fn apply(&mut self, record: &Record) {
        match *record {
            Record::Assigned { range, owner } => {
                if let Some(before) = self.owners.insert(range, owner) {
                    self.open.insert(range, before.node);
                }
            }
            Record::Settled { range } => _ = self.open.remove(&range),
            _ => {} // only servers log these
        }
    }

    /// Assigns a range to a new owner in its next epoch.
    pub(super) fn on_move(
        &mut self,
        from: NodeId,
        request: RequestId,
        range: Range,
        to: NodeId,
        cx: &mut Context,
    ) {
        let Some(owner) = self.owners.get(&range).copied() else { return };
        if owner.node != to {
            if self.open.contains_key(&range) {
                return cx.mark("a move waited for the one before");
            }
            let record =
                Record::Assigned { range, owner: Owner { epoch: owner.epoch + 1, node: to } };
            self.apply(&record);
            cx.force(record);
            self.tell(range, cx);
        }
        cx.send(from, Msg::Answer { request, ret: Some(Ret::Moves) });
    }

    /// Tells the previous owner to give up the range, and sets the resend timer.
    pub(super) fn tell(&mut self, range: Range, cx: &mut Context) {
        if let (Some(before), Some(owner)) = (self.open.get(&range), self.owners.get(&range)) {
            cx.send(*before, Msg::Give { range, owner: *owner });
            cx.set_timer(self.config.resend, Timer::Gave(range));
        }
    }

    pub(super) fn on_gave(&mut self, range: Range, epoch: u32, cx: &mut Context) {
        let newest = self.owners.get(&range).is_some_and(|owner| owner.epoch == epoch);
        if newest && self.open.contains_key(&range) {
            let record = Record::Settled { range };
            self.apply(&record);
            cx.persist(record);
            cx.cancel_timer(Timer::Gave(range));
        }
    }

    pub(super) fn view(&self) -> View {
        View {
            owners: self.owners.iter().map(|(range, owner)| (*range, owner.node)).collect(),
            moving: self.open.keys().copied().collect(),
            ..View::default()
        }
    }
}
