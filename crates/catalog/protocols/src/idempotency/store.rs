//! The store, which keeps the accounts and one row per idempotency key in the same log.

use super::{Context, Msg, Outcome, Record, Timer};
use crate::backoff::doubled;
use crate::idempotency::{Config, Key, Op, Ret, View};
use node::{NodeId, RequestId};
use std::collections::BTreeMap;
use std::time::Duration;

/// The state of a key's row.
#[derive(Clone, Copy, Debug)]
enum State {
    /// In progress. `by` is the request that started it, or `None` after a takeover or a restart of
    /// the store.
    Running { fence: u32, by: Option<RequestId> },
    /// Finished at `since`, with this stored reply.
    Done { ret: Ret, since: Duration },
}

#[derive(Clone, Copy, Debug)]
struct Row {
    op: Op,
    state: State,
}

/// Stores the accounts and idempotency keys.
#[derive(Debug)]
pub struct Store {
    config: Config,
    rows: BTreeMap<Key, Row>,
    /// Each account's credits, in order. A receipt is a position in this list, from 1.
    statements: BTreeMap<u16, Vec<(Key, u32)>>,
    /// Each tenant's watermark: keys up to this number have expired.
    expired: BTreeMap<u16, u32>,
}

impl Store {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            config: config.clone(),
            rows: BTreeMap::new(),
            statements: BTreeMap::new(),
            expired: BTreeMap::new(),
        }
    }

    pub(super) fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        let since = cx.now();
        for record in log {
            match *record {
                Record::Started { op, fence } => {
                    let state = State::Running { fence, by: None };
                    self.rows.insert(op.key, Row { op, state });
                }
                Record::Done { op, ret } => self.done(op, ret, since),
                Record::Credited { key, amount } => self.credit(key, amount),
                Record::Expired { through } => {
                    self.expired.insert(through.tenant, through.number);
                    self.throw_away();
                }
                Record::Charged { .. } => {} // a provider's
            }
        }
        for (key, row) in &self.rows {
            if let State::Running { fence, .. } = row.state {
                cx.mark("a restarted store found a payment begun");
                cx.set_background_timer(self.lease(fence), Timer::Lease(*key));
            }
        }
        cx.set_background_timer(self.config.ttl, Timer::Sweep);
    }

    /// Atomically inserts or reads the key's row.
    pub(super) fn on_begin(&mut self, from: NodeId, request: RequestId, op: Op, cx: &mut Context) {
        let answer = |ret| Msg::Answer { request, ret };
        if self.is_expired(op.key) {
            cx.mark("a retry came after its key had expired");
            return cx.send(from, answer(Ret::Expired));
        }
        match self.rows.get(&op.key) {
            None if op.body.by_card => {
                cx.force(Record::Started { op, fence: 1 });
                let state = State::Running { fence: 1, by: Some(request) };
                self.rows.insert(op.key, Row { op, state });
                cx.set_timer(self.lease(1), Timer::Lease(op.key));
                cx.send(from, Msg::Started { op, fence: 1 });
            }
            None => {
                let ret = self.finish(op, Outcome::Charged, cx);
                cx.send(from, answer(ret));
            }
            Some(row) if row.op.body != op.body => {
                cx.mark("a key came with another request");
                cx.send(from, answer(Ret::Mismatch));
            }
            Some(Row { state: State::Done { ret, .. }, .. }) => {
                cx.mark("a stored reply was given again");
                cx.send(from, answer(*ret));
            }
            Some(Row { state: State::Running { fence, by }, .. }) if *by == Some(request) => {
                cx.send(from, Msg::Started { op, fence: *fence });
            }
            Some(Row { state: State::Running { .. }, .. }) => {
                cx.mark("a copy met a payment under way");
                cx.send(from, answer(Ret::InProgress));
            }
        }
    }

    /// Completes a payment, unless the worker's fence is stale.
    pub(super) fn on_finish(
        &mut self,
        from: NodeId,
        key: Key,
        fence: u32,
        outcome: Outcome,
        cx: &mut Context,
    ) {
        let Some(Row { op, state }) = self.rows.get(&key).copied() else {
            return cx.send(from, Msg::Superseded { key, fence }); // done, and thrown away
        };
        match state {
            State::Done { ret, .. } => cx.send(from, Msg::Finished { op, ret }),
            State::Running { fence: current, .. } if current == fence => {
                let ret = self.finish(op, outcome, cx);
                cx.cancel_timer(Timer::Lease(key));
                cx.send(from, Msg::Finished { op, ret });
            }
            State::Running { .. } => {
                cx.mark("an overtaken worker was refused");
                cx.send(from, Msg::Superseded { key, fence });
            }
        }
    }

    /// Finishes a payment and returns its reply. The key, the reply and any credit are logged
    /// atomically, as one record.
    fn finish(&mut self, op: Op, outcome: Outcome, cx: &mut Context) -> Ret {
        let lines = self.statements.get(&op.key.tenant).map_or(0, Vec::len);
        let ret = match outcome {
            Outcome::Charged => Ret::Paid { receipt: lines as u32 + 1 },
            Outcome::Declined => Ret::Declined,
        };
        cx.force(Record::Done { op, ret });
        self.done(op, ret, cx.now());
        ret
    }

    fn done(&mut self, op: Op, ret: Ret, since: Duration) {
        if let Ret::Paid { .. } = ret {
            self.credit(op.key, op.body.amount);
        }
        self.rows.insert(op.key, Row { op, state: State::Done { ret, since } });
    }

    fn credit(&mut self, key: Key, amount: u32) {
        self.statements.entry(key.tenant).or_default().push((key, amount));
    }

    /// Returns the lease duration for `fence`. It doubles with each takeover, so that slow workers
    /// cannot preempt each other forever.
    fn lease(&self, fence: u32) -> Duration {
        doubled(self.config.lease, fence - 1)
    }

    /// Hands a row whose lease has expired to another worker, with a higher fence.
    pub(super) fn on_lease(&mut self, key: Key, cx: &mut Context) {
        let Some(Row { op, state: State::Running { fence, .. } }) = self.rows.get(&key).copied()
        else {
            return;
        };
        let fence = fence + 1;
        cx.mark("a payment was taken over");
        cx.force(Record::Started { op, fence });
        self.rows.insert(key, Row { op, state: State::Running { fence, by: None } });
        cx.set_background_timer(self.lease(fence), Timer::Lease(key));
        let worker = self.config.workers[fence as usize % self.config.workers.len()];
        cx.send(worker, Msg::Started { op, fence });
    }

    /// Deletes finished rows whose TTL has passed, and compacts the log.
    pub(super) fn on_sweep(&mut self, cx: &mut Context) {
        let now = cx.now();
        for (key, row) in &self.rows {
            if let State::Done { since, .. } = row.state
                && since + self.config.ttl <= now
            {
                let through = self.expired.entry(key.tenant).or_default();
                *through = (*through).max(key.number);
            }
        }
        if self.throw_away() {
            cx.snapshot(self.records());
        }
        cx.set_background_timer(self.config.ttl, Timer::Sweep);
    }

    fn is_expired(&self, key: Key) -> bool {
        self.expired.get(&key.tenant).is_some_and(|through| key.number <= *through)
    }

    /// Drops the finished rows below the watermark. Running rows are kept.
    fn throw_away(&mut self) -> bool {
        let before = self.rows.len();
        let expired = &self.expired;
        self.rows.retain(|key, row| {
            matches!(row.state, State::Running { .. })
                || expired.get(&key.tenant).is_none_or(|through| key.number > *through)
        });
        self.rows.len() < before
    }

    /// Returns the whole state as a compacted log. A successful payment appears once, in the order
    /// of its account's credits: as `Done` if its row still exists, otherwise as `Credited`.
    fn records(&self) -> Vec<Record> {
        let mut records = Vec::new();
        for (tenant, number) in &self.expired {
            let through = Key { tenant: *tenant, number: *number };
            records.push(Record::Expired { through });
        }
        for (key, amount) in self.statements.values().flatten() {
            match self.rows.get(key) {
                Some(Row { op, state: State::Done { ret, .. } }) => {
                    records.push(Record::Done { op: *op, ret: *ret });
                }
                _ => records.push(Record::Credited { key: *key, amount: *amount }),
            }
        }
        for row in self.rows.values() {
            match row.state {
                State::Running { fence, .. } => {
                    records.push(Record::Started { op: row.op, fence });
                }
                State::Done { ret: Ret::Declined, .. } => {
                    records.push(Record::Done { op: row.op, ret: Ret::Declined });
                }
                State::Done { .. } => {} // its line says it
            }
        }
        records
    }

    pub(super) fn view(&self) -> View {
        let runs = |row: &Row| matches!(row.state, State::Running { .. });
        let running = self.rows.iter().filter(|(_, row)| runs(row)).map(|(key, _)| *key);
        View { running: running.collect() }
    }
}
