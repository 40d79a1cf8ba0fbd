//! Pessimistic row locks (`SELECT … FOR UPDATE`): the lock and the update belong to one
//! transaction.
//!
//! One *store* holds the rows and runs statements on *connections*. Stateless *workers* serve
//! clients. The lock needs no lease or fence, because it lives with the data and ends with the
//! transaction. To *force* a record is to write it to the log and sync it.
//!
//! # Worker
//!
//! Each attempt at an operation uses its own connection.
//!
//! - On a request: open a connection, and `SELECT … FOR UPDATE` the row along with any stored
//!   result of this operation.
//! - **6.3** If there is a stored result, reply with it.
//! - Otherwise compute, `UPDATE` the row and the result, and `COMMIT`. On `Committed`: reply.
//! - On a timeout or a closed connection the outcome is unknown. Retry on a new connection with
//!   twice the timeout. This is safe because the result is looked up under the lock.
//!
//! # Store
//!
//! - On `Open`: create a connection with a unique id.
//! - Statements are numbered. A duplicate is not run again, and a gap in the numbers closes the
//!   connection.
//! - `SELECT … FOR UPDATE` begins a transaction and queues for the lock. It returns the row **as of
//!   when the lock is granted**.
//! - `UPDATE` is buffered in the transaction.
//! - `COMMIT` forces the row, the operation's id and its result in one record, **then** releases
//!   the lock.
//! - A closed or idle connection rolls back and releases its lock.
//!
//! A transaction locks one row, so there are no deadlocks.
//!
//! # Costs
//!
//! An update takes 9 messages and 1 force. A read takes no lock and 5 messages.
//!
//! # Deviations
//!
//! - Attempts are numbered, and responses to other attempts are ignored.
//! - `BEGIN` is part of the locking statement.
//! - The store keeps operation ids forever. `idempotency` shows how to expire them.
//! - Nodes have no sockets, so the store detects a broken connection by a gap or an idle timeout.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: each row is linearizable,
//! every operation takes effect at most once, and a failed one never does.
//!
//! The lock cannot protect work on another connection or store (`naive::row_lock_pooled`), free a
//! silent holder's lock before its idle timeout, or serve while the store is down.

mod store;
#[cfg(test)]
mod tests;
mod worker;

use super::stock::{Config, Durable, Item, Op, Ret, Role, Row, View, Written};
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use store::Store;
use worker::Worker;

/// A SQL statement.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Statement {
    /// SELECT: returns the last committed version of the row.
    Select { item: Item },
    /// BEGIN and SELECT … FOR UPDATE: locks the row and returns it.
    SelectForUpdate { item: Item },
    /// UPDATE: sets the locked row and the operation's result.
    Update { row: Row, ret: Ret },
    /// COMMIT.
    Commit,
}

/// The result of a statement.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Answer {
    /// The result of a SELECT.
    Row(Row),
    /// The result of SELECT … FOR UPDATE. `done` is the operation's stored result, if it has one.
    Locked { row: Row, done: Option<Ret> },
    /// The result of an UPDATE.
    Updated,
    /// The result of a COMMIT.
    Committed,
}

/// The id of a connection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Conn {
    /// The store's incarnation.
    pub life: Incarnation,
    /// The connection's number in that incarnation.
    pub number: u32,
}

/// Identifies one attempt at an operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Attempt {
    /// The request that caused it.
    pub operation: RequestId,
    /// The worker's incarnation. `nth` restarts with each incarnation.
    pub life: Incarnation,
    /// The sequence number within that incarnation.
    pub nth: u32,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Worker to store: open a connection with this idle timeout.
    Open { attempt: Attempt, idle: Duration },
    /// Store to worker: the new connection.
    Opened { attempt: Attempt, conn: Conn },
    /// Worker to store: run this statement, which is the connection's `nth`.
    Run { conn: Conn, nth: u32, attempt: Attempt, statement: Statement },
    /// Store to worker: the statement's result.
    Ran { attempt: Attempt, answer: Answer },
    /// Worker to store: close the connection.
    Close { conn: Conn },
    /// Store to worker: the connection no longer exists.
    Closed { attempt: Attempt },
}

/// A record in the store's log.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// A committed transaction. One record makes its row and its result atomic.
    Committed { operation: RequestId, item: Item, row: Row, ret: Ret },
}

/// A timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Worker: an operation's next step.
    Next(RequestId),
    /// Store: a connection's idle timeout.
    Idle(Conn),
}

/// A node of an inventory service.
#[derive(Debug)]
pub enum RowLock {
    Store(Store),
    Worker(Worker),
}

type Context = Cx<RowLock>;

impl Node for RowLock {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Store => Self::Store(Store::default()),
            Role::Worker => Self::Worker(Worker::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], _: &mut Context) {
        if let Self::Store(store) = self {
            log.iter().for_each(|record| store.apply(record));
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Worker(worker) => worker.on_request(request, op, cx),
            Self::Store(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match (self, msg) {
            (Self::Store(store), Msg::Open { attempt, idle }) => {
                store.on_open(from, attempt, idle, cx);
            }
            (Self::Store(store), Msg::Run { conn, nth, attempt, statement }) => {
                store.on_run(from, (conn, nth), attempt, statement, cx);
            }
            (Self::Store(store), Msg::Close { conn }) => store.end(conn, cx),
            (Self::Worker(worker), Msg::Opened { attempt, conn }) => {
                worker.on_opened(attempt, conn, cx);
            }
            (Self::Worker(worker), Msg::Ran { attempt, answer }) => {
                worker.on_ran(attempt, answer, cx);
            }
            (Self::Worker(worker), Msg::Closed { attempt }) => worker.on_closed(attempt, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Context) {
        match (self, timer) {
            (Self::Worker(worker), Timer::Next(request)) => worker.on_next(request, cx),
            (Self::Store(store), Timer::Idle(conn)) => store.end(conn, cx),
            (_, _) => {} // a role receives only its own timers
        }
    }
}

impl Observe for RowLock {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let written = log.iter().map(|record| {
            let Record::Committed { operation, item, row, .. } = *record;
            Written { operation, item, row }
        });
        Durable { written: written.collect() }
    }

    fn view(&self) -> View {
        match self {
            Self::Store(store) => store.view(),
            Self::Worker(worker) => worker.view(),
        }
    }
}
