//! Transactions over many rows on many servers, with snapshot isolation: Percolator.
//!
//! Peng and Dabek, *Large-scale Incremental Processing Using Distributed Transactions and
//! Notifications* (OSDI 2010), section 2. There is no coordinator: a transaction's outcome is
//! stored in one of its own rows, the *primary*, and any transaction that it blocks can look there.
//!
//! # Timestamp oracle
//!
//! - Upon `GetTimestamp`: the next one. They are reserved in blocks: the highest that may be given
//!   out is forced first, and a restarted oracle begins above it.
//!
//! # Worker
//!
//! - Upon a request: get `start_ts`, then `Get` every row that is read or written.
//! - When all are there: run the operation on them. If what it finds leads it to another row, `Get`
//!   that one as well, of the same moment, and run it again. If it writes nothing, reply.
//! - **12.1** `Prewrite` the primary, and when that is locked all other rows.
//! - **12.2** When all are locked: get `commit_ts` (**12.6**: whoever has read one of the rows
//!   without its lock is at an earlier moment), then `Commit` the primary. That is the decision:
//!   reply, and tell the other rows, once.
//! - Upon `Conflict`, or when the primary's lock is `Gone`: `RollBack` every row, and begin again
//!   with a new `start_ts`, after a random pause that doubles; after so many conflicts, fail.
//! - **12.3** Upon `Locked` by another one: `Check` its primary. If that is committed, `Commit` the
//!   row for it; if it is rolled back, `RollBack` the row; if it lives, wait and `Get` again.
//! - What is not answered is asked again, after twice the time each time: else a slow oracle has
//!   more to answer than it can, and is slower still.
//! - **12.5** While it waits with the primary locked, it sends that `Prewrite` again, which keeps
//!   the lock alive.
//!
//! # Tablet
//!
//! Each row has the paper's columns: *data* by `start_ts`, *write* by `commit_ts`, and one *lock*.
//!
//! - Upon `Get`: if the row is locked by a transaction that began earlier, `Locked`, because it may
//!   have committed before this one began. Else the last that was written by then.
//! - Upon `Prewrite`: `Conflict` if another one has the lock, or has written since `start_ts`, or
//!   if this one was rolled back here (**12.4**: a late copy must not lock again). Else force data
//!   and lock.
//! - Upon `Commit`: if the lock is there, write the row and take the lock away, for the primary by
//!   force. The primary says whether it is `Committed` or `Gone`.
//! - Upon `Check` of a primary: what became of it. If its lock is there and nobody has renewed it
//!   for `lock_ttl`, its worker is taken for dead: force the roll-back, then say so.
//!
//! # Serializable
//!
//! Snapshot isolation lets two transactions each read what the other writes (*write skew*). With
//! [`Isolation::Serializable`] a transaction that writes also writes back, as it was, what it has
//! only read (*promotion*: Fekete and others, *Making Snapshot Isolation Serializable*, TODS 2005):
//! then such two write the same row, and one of them conflicts.
//!
//! # What is built on it
//!
//! Three systems are operations of their own, each in a file: the metadata of a file system and
//! doctors on call rely on rows that they do not write, and need the option; parcels do not.
//!
//! # Costs
//!
//! Of a transaction that writes `w` keys and reads `r` others: 5w + 2r + 10 messages and w + 2
//! forces. Of one that only reads `r` keys: 2r + 2 messages. The oracle forces once for each block.
//!
//! # Deviations
//!
//! - The primary is always a row of the operation's own, with its answer: a request that comes
//!   again finds it, and is answered the same.
//! - Every row that is written is also read, so that a lock in the way is met, and cleaned up, by a
//!   `Get`, and never by a `Prewrite`.
//! - Whether a worker lives is judged by the time since its lock was renewed, on the clock of the
//!   primary's tablet. In the paper a lock has a wall clock's time, and workers a token in a lock
//!   service.
//! - That a row other than the primary is committed or rolled back is not forced: it is found out
//!   again.
//! - Old versions and roll-backs are kept for ever. Notifications are another matter.
//!
//! # Promises
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: transactions have strong
//! snapshot isolation (each sees all that had ended when it began), or with the option are strictly
//! serializable; an operation takes effect once, in all of its rows or in none. What a dead worker
//! has left is ended by whoever finds it.
//!
//! **Cannot**: be serializable without the option; end in a given time where many write one row;
//! keep a worker that is slower than `lock_ttl` from being rolled back; begin anything while the
//! oracle is down, or end it while a tablet is.

mod file_system;
mod on_call;
mod oracle;
mod parcels;
mod rows;
mod run;
mod tablet;
#[cfg(test)]
mod tests;
mod worker;

use super::transactions::{Config, Durable, Isolation, Lists, Op, Ret, Role, Row, Ts, Tx, View};
use macros::Deserialize;
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use oracle::Oracle;
use serde::Serialize;
use tablet::Tablet;
use worker::Worker;

/// What a worker asks the oracle: a late answer to another question does not count.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Question {
    /// For which operation.
    pub operation: RequestId,
    /// The worker's life, and which of this life's.
    pub life: Incarnation,
    /// The number.
    pub nth: u32,
}

/// What a row has.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Value {
    /// A key's.
    List(Vec<i64>),
    /// An operation's.
    Answer(Ret),
}

/// What has become of a transaction, by its primary.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Fate {
    /// It has taken effect.
    Committed { commit_ts: Ts },
    /// It never will.
    RolledBack,
    /// Its worker is at it.
    Alive,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Worker to oracle: what time is it?
    GetTimestamp { question: Question },
    /// Oracle to worker: this, and it was never before.
    Timestamp { question: Question, ts: Ts },
    /// Worker to tablet: what has the row, when the transaction begins?
    Get { tx: Tx, row: Row },
    /// Tablet to worker: this; nothing if it was never written.
    Value { tx: Tx, row: Row, value: Option<Value> },
    /// Tablet to worker: that depends on this other transaction.
    Locked { tx: Tx, row: Row, by: Tx },
    /// Worker to tablet: lock the row, and keep what it is to have.
    Prewrite { tx: Tx, row: Row, value: Value },
    /// Tablet to worker: it is locked.
    Prewritten { tx: Tx, row: Row },
    /// Tablet to worker: it is not, and never will be.
    Conflict { tx: Tx, row: Row },
    /// Worker to tablet: write the row, and unlock it.
    Commit { tx: Tx, row: Row, commit_ts: Ts },
    /// Primary's tablet to worker: it is written.
    Committed { tx: Tx },
    /// Primary's tablet to worker: somebody has rolled it back.
    Gone { tx: Tx },
    /// Worker to tablet: unlock the row, and leave it as it is.
    RollBack { tx: Tx, row: Row },
    /// Worker to primary's tablet: what of this one, whose lock on a row `tx` has met?
    Check { lock: Tx, tx: Tx, row: Row },
    /// Primary's tablet to worker: this.
    Checked { lock: Tx, tx: Tx, row: Row, fate: Fate },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Oracle: it may have given out everything up to here.
    Reserved { ts: Ts },
    /// Tablet: data and lock of a row.
    Prewritten { tx: Tx, row: Row, value: Value },
    /// Tablet: the row is written, and not locked any more.
    Committed { tx: Tx, row: Row, commit_ts: Ts },
    /// Tablet: the row is not locked by this one, and never will be.
    RolledBack { tx: Tx, row: Row },
}

/// What workers wait for.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// An operation's next step, or to ask again.
    Next(RequestId),
}

/// One node of a store.
#[derive(Debug)]
pub enum Percolator {
    /// Gives out timestamps.
    Oracle(Oracle),
    /// Has a part of the rows.
    Tablet(Tablet),
    /// Runs transactions.
    Worker(Worker),
}

type Context = Cx<Percolator>;

/// The row that says what became of a transaction.
fn primary(tx: Tx) -> Row {
    Row::Answer(tx.operation)
}

impl Node for Percolator {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Oracle => Self::Oracle(Oracle::new(config)),
            Role::Tablet => Self::Tablet(Tablet::new(config)),
            Role::Worker => Self::Worker(Worker::new(config)),
        }
    }

    fn on_start(&mut self, log: &[Record], cx: &mut Context) {
        match self {
            Self::Oracle(oracle) => oracle.on_start(log),
            Self::Tablet(tablet) => tablet.on_start(log, cx),
            Self::Worker(_) => {}
        }
    }

    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        match self {
            Self::Worker(worker) => worker.on_request(request, op, cx),
            Self::Oracle(_) | Self::Tablet(_) => cx.retry(request, None),
        }
    }

    fn on_message(&mut self, from: NodeId, msg: Msg, cx: &mut Context) {
        match self {
            Self::Oracle(oracle) => oracle.on_message(from, msg, cx),
            Self::Tablet(tablet) => tablet.on_message(from, msg, cx),
            Self::Worker(worker) => worker.on_message(msg, cx),
        }
    }

    fn on_timer(&mut self, Timer::Next(request): Timer, cx: &mut Context) {
        if let Self::Worker(worker) = self {
            worker.on_next(request, cx);
        }
    }
}

impl Observe for Percolator {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = Durable::default();
        for record in log {
            match *record {
                Record::Reserved { .. } => {}
                Record::Prewritten { tx, row, ref value } => {
                    let list = match value {
                        Value::List(list) => list.clone(),
                        Value::Answer(_) => Vec::new(),
                    };
                    durable.locked.push((tx, row, list));
                }
                Record::Committed { tx, row, commit_ts } => {
                    durable.committed.push((tx, row, commit_ts));
                }
                Record::RolledBack { tx, row } => durable.rolled_back.push((tx, row)),
            }
        }
        durable
    }

    fn view(&self) -> View {
        match self {
            Self::Oracle(_) => View::default(),
            Self::Tablet(tablet) => tablet.view(),
            Self::Worker(worker) => worker.view(),
        }
    }
}
