//! Percolator: transactions across rows on many servers, with snapshot isolation.
//!
//! This follows Peng and Dabek, *Large-scale Incremental Processing Using Distributed Transactions
//! and Notifications* (OSDI 2010), section 2. There is no coordinator: a transaction's outcome is
//! stored in one of its rows, the *primary*, where any blocked transaction can look it up. Rows are
//! stored on *tablets*, and *workers* run the transactions. To *force* a record is to write it to
//! the log and sync it.
//!
//! # Timestamp oracle
//!
//! - On `GetTimestamp`: return the next timestamp. Timestamps are reserved in blocks, by forcing
//!   the end of a block before any of it is used. A restarted oracle starts above the last block.
//!
//! # Worker
//!
//! - On a request: get `start_ts`, then `Get` every row that is read or written.
//! - Run the operation. If it needs another row, `Get` that from the same snapshot and run it
//!   again. If it writes nothing, reply.
//! - **12.1** `Prewrite` the primary, then all other rows.
//! - **12.2** Once all are locked: get `commit_ts` and `Commit` the primary, which is the decision.
//!   Reply, and send `Commit` to the other rows without retrying.
//! - **12.6** `commit_ts` is taken after locking, so any reader that missed a lock has an older
//!   snapshot.
//! - On `Conflict`, or if the primary's lock is `Gone`: `RollBack` every row, back off
//!   exponentially, and retry with a new `start_ts`. Fail after too many conflicts.
//! - **12.3** On `Locked`: `Check` the other transaction's primary. `Commit` or `RollBack` the row
//!   to match, or wait and `Get` again if that transaction is still running.
//! - Requests are resent with a doubling timeout, so that retries cannot overload a slow oracle.
//! - **12.5** While waiting, resend the primary's `Prewrite` to keep its lock alive.
//!
//! # Tablet
//!
//! Each row has the paper's columns: *data* by `start_ts`, *write* by `commit_ts`, and one *lock*.
//!
//! - On `Get`: answer `Locked` if an older transaction holds the lock, since it may already have
//!   committed. Otherwise return the snapshot's value.
//! - On `Prewrite`: answer `Conflict` if another transaction holds the lock or has written since
//!   `start_ts`, or if this one was rolled back here (**12.4**). Otherwise force the data and the
//!   lock.
//! - On `Commit`: if the lock is there, write the row and unlock it. The primary forces this, and
//!   answers `Committed` or `Gone`.
//! - On `Check`: report the outcome. If the lock has not been renewed for `lock_ttl`, force a
//!   rollback first.
//!
//! # Serializability
//!
//! Snapshot isolation allows write skew. With [`Isolation::Serializable`], a writing transaction
//! also writes back the rows that it only read, so that such transactions conflict (*promotion*:
//! Fekete et al., *Making Snapshot Isolation Serializable*, TODS 2005). The file system and the
//! on-call rule need this option; parcel tracking does not.
//!
//! # Costs
//!
//! Writing `w` keys and reading `r` others takes 5w + 2r + 10 messages and w + 2 forces. A
//! read-only transaction takes 2r + 2 messages. The oracle forces once per block.
//!
//! # Deviations
//!
//! - The primary is a dedicated row that stores the operation's result, which deduplicates retries.
//! - Every written row is also read, so only `Get` has to resolve stale locks.
//! - A lock expires by the primary tablet's clock. The paper uses wall-clock times and a lock
//!   service.
//! - Commits and rollbacks of secondary rows are not forced, since the primary can restore them.
//! - Old versions and rollbacks are kept forever. The paper's notifications are not implemented.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: transactions have strong
//! snapshot isolation, or strict serializability with the option. Each operation takes effect
//! atomically and at most once. A dead worker's locks are resolved by whoever finds them.
//!
//! The protocol cannot bound latency under contention, protect a worker slower than `lock_ttl` from
//! rollback, or proceed while the oracle or a needed tablet is down.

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
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use oracle::Oracle;
use serde::{Deserialize, Serialize};
use tablet::Tablet;
use worker::Worker;

/// Identifies a timestamp request, so that late responses to earlier ones are ignored.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Question {
    pub operation: RequestId,
    /// The worker's incarnation. `nth` restarts with each incarnation.
    pub life: Incarnation,
    /// The sequence number within that incarnation.
    pub nth: u32,
}

/// The value of a row.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Value {
    /// The list stored under a key.
    List(Vec<i64>),
    /// The result of a finished operation.
    Answer(Ret),
}

/// A transaction's status, according to its primary.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Fate {
    Committed {
        commit_ts: Ts,
    },
    RolledBack,
    /// Still in progress.
    Alive,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Worker to oracle: requests a timestamp.
    GetTimestamp { question: Question },
    /// Oracle to worker: a new, unique timestamp.
    Timestamp { question: Question, ts: Ts },
    /// Worker to tablet: read the row at the transaction's snapshot.
    Get { tx: Tx, row: Row },
    /// Tablet to worker: the value, or `None` if the row was never written.
    Value { tx: Tx, row: Row, value: Option<Value> },
    /// Tablet to worker: the row is locked by another transaction.
    Locked { tx: Tx, row: Row, by: Tx },
    /// Worker to tablet: lock the row and stage its new value.
    Prewrite { tx: Tx, row: Row, value: Value },
    /// Tablet to worker: the prewrite succeeded, and the row is locked.
    Prewritten { tx: Tx, row: Row },
    /// Tablet to worker: the row cannot be locked.
    Conflict { tx: Tx, row: Row },
    /// Worker to tablet: write the row, and unlock it.
    Commit { tx: Tx, row: Row, commit_ts: Ts },
    /// Primary's tablet to worker: the transaction has committed.
    Committed { tx: Tx },
    /// Primary's tablet to worker: the commit failed, because the transaction was rolled back.
    Gone { tx: Tx },
    /// Worker to tablet: unlock the row without changing its value.
    RollBack { tx: Tx, row: Row },
    /// Worker to primary's tablet: asks for the status of the transaction `lock`, whose lock on
    /// `row` is blocking `tx`.
    Check { lock: Tx, tx: Tx, row: Row },
    /// Primary's tablet to worker: the status of `lock`.
    Checked { lock: Tx, tx: Tx, row: Row, fate: Fate },
}

/// A log record.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// Oracle: timestamps up to this one are reserved.
    Reserved { ts: Ts },
    /// Tablet: a row's staged value and lock.
    Prewritten { tx: Tx, row: Row, value: Value },
    /// Tablet: the row's write is committed, and its lock is released.
    Committed { tx: Tx, row: Row, commit_ts: Ts },
    /// Tablet: the transaction is rolled back here, and may not lock the row again.
    RolledBack { tx: Tx, row: Row },
}

/// A worker's timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// Runs an operation's next step, or retransmits.
    Next(RequestId),
}

/// A Percolator node.
#[derive(Debug)]
pub enum Percolator {
    Oracle(Oracle),
    Tablet(Tablet),
    Worker(Worker),
}

type Context = Cx<Percolator>;

/// Returns the primary row, which records a transaction's outcome.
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
