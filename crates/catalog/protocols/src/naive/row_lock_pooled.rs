//! A session-level database lock (`GET_LOCK`, `pg_advisory_lock`) used through a connection pool.
//!
//! # The bug
//!
//! The lock belongs to the session and is reentrant. Two tasks that share a pooled session are both
//! granted it. No fault is needed. And when the store restarts, the session loses its locks, but
//! the writes continue on another connection in a separate transaction.
//!
//! # Rules
//!
//! - On a request: `Lock` the row's name on the pooled session.
//! - On `Locked`: read the row on any connection, compute, and write it in its own transaction.
//! - On `Written`: reply and `Unlock`.
//! - The store grants a lock that is free **or held by the same session**; other requests wait.

use super::optimistic_get_set::Timer;
use super::stock::{Config, Durable, Item, Op, Ret, Role, Row, View, Written};
use node::{Cx, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    Lock { request: RequestId, op: Op },
    Locked { request: RequestId, op: Op },
    Read { request: RequestId, op: Op },
    Value { request: RequestId, op: Op, row: Row },
    Write { request: RequestId, op: Op, row: Row, ret: Ret },
    Written { request: RequestId, op: Op, ret: Ret },
    Unlock { item: Item },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    Written { request: RequestId, item: Item, row: Row },
}

/// A reentrant lock held by a session.
#[derive(Debug, Default)]
struct Lock {
    held: Option<(NodeId, u32)>,
    waiting: VecDeque<(NodeId, RequestId, Op)>,
}

/// A node of an inventory service.
#[derive(Debug)]
pub struct RowLockPooled {
    config: Config,
    rows: BTreeMap<Item, Row>,
    /// Store: the session locks. Each worker's pool has a single session.
    locks: BTreeMap<Item, Lock>,
}

impl RowLockPooled {
    /// Grants the lock to the next waiter if it is free or held by the same session.
    fn grant(&mut self, item: Item, cx: &mut Cx<Self>) {
        let lock = self.locks.entry(item).or_default();
        while let Some((session, request, op)) = lock.waiting.front().copied() {
            match &mut lock.held {
                Some((holder, times)) if *holder == session => *times += 1,
                Some(_) => return,
                None => lock.held = Some((session, 1)),
            }
            lock.waiting.pop_front();
            cx.send(session, Msg::Locked { request, op });
        }
    }

    fn unlock(&mut self, session: NodeId, item: Item, cx: &mut Cx<Self>) {
        let lock = self.locks.entry(item).or_default();
        if let Some((holder, times)) = &mut lock.held
            && *holder == session
        {
            *times -= 1;
            if *times == 0 {
                lock.held = None;
            }
            self.grant(item, cx);
        }
    }
}

impl Node for RowLockPooled {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        Self { config: config.clone(), rows: BTreeMap::new(), locks: BTreeMap::new() }
    }

    fn on_start(&mut self, log: &[Record], _: &mut Cx<Self>) {
        for Record::Written { item, row, .. } in log {
            self.rows.insert(*item, *row);
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Cx<Self>) {
        match self.config.role {
            Role::Worker if op.only_reads() => {
                cx.send(self.config.store, Msg::Read { request, op });
            }
            Role::Worker => cx.send(self.config.store, Msg::Lock { request, op }),
            Role::Store => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Cx<Self>) {
        match msg {
            Msg::Lock { request, op } => {
                let lock = self.locks.entry(op.item()).or_default();
                let own = lock.held.is_some_and(|(holder, _)| holder == from);
                match own {
                    true => lock.waiting.push_front((from, request, op)),
                    false => lock.waiting.push_back((from, request, op)),
                }
                self.grant(op.item(), cx);
            }
            Msg::Locked { request, op } => cx.send(from, Msg::Read { request, op }),
            Msg::Read { request, op } => {
                let row = self.rows.get(&op.item()).copied().unwrap_or(Row::OPENING);
                cx.send(from, Msg::Value { request, op, row });
            }
            Msg::Value { request, op, row } if op.only_reads() => cx.reply(request, Ret::Row(row)),
            Msg::Value { request, op, row } => {
                cx.set_timer(self.config.think, Timer::Computed { request, op, row });
            }
            Msg::Write { request, op, row, ret } => {
                self.rows.insert(op.item(), row); // whoever has the lock
                cx.force(Record::Written { request, item: op.item(), row });
                cx.send(from, Msg::Written { request, op, ret });
            }
            Msg::Written { request, op, ret } => {
                cx.reply(request, ret);
                cx.send(from, Msg::Unlock { item: op.item() });
            }
            Msg::Unlock { item } => self.unlock(from, item, cx),
        }
    }

    fn on_timer(&mut self, Timer::Computed { request, op, row }: Timer, cx: &mut Cx<Self>) {
        match row.after(op) {
            Some((row, ret)) => {
                cx.send(self.config.store, Msg::Write { request, op, row, ret });
            }
            None => {
                cx.fail(request, "sold out");
                cx.send(self.config.store, Msg::Unlock { item: op.item() });
            }
        }
    }
}

impl Observe for RowLockPooled {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let written = log.iter().map(|Record::Written { request, item, row }| Written {
            operation: *request,
            item: *item,
            row: *row,
        });
        Durable { written: written.collect() }
    }

    fn view(&self) -> View {
        View::default()
    }
}
