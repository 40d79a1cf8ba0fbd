//! Redis transactions (WATCH, MULTI, EXEC): the write is dropped if a watched key has changed.
//!
//! One *store* holds keys and runs commands on *connections*. Stateless *workers* serve clients. To
//! *force* a record is to write it to the log and sync it.
//!
//! # Worker
//!
//! **6.4** Each attempt at an operation uses its own connection. On a shared one, another task's
//! EXEC would end the watch.
//!
//! - On a request: open a connection, then `WATCH` and `GET` the row and this operation's stored
//!   result.
//! - **6.3** If there is a stored result, reply with it.
//! - Otherwise compute, then `MULTI`, `SET` both and `EXEC`. On `Executed`: reply.
//! - **6.2** On `Nil`: back off exponentially and repeat *everything* on a new connection. After
//!   too many conflicts, read once more before failing, since the worker's own delayed EXEC may
//!   have caused the last one.
//! - On a timeout or a closed connection the outcome is unknown. Retry with twice the timeout. This
//!   is safe because the result is looked up first.
//!
//! # Store
//!
//! - On `Open`: create a connection with a unique id.
//! - Commands come in numbered pipelines. A duplicate is not run again, and a gap in the numbers
//!   closes the connection.
//! - **6.5** `WATCH` remembers keys. Any write to one spoils the watch, even with the same value.
//! - After `MULTI`, `SET` is queued.
//! - `EXEC` ends the watch. If it was spoiled, drop the queue and answer `Nil`. Otherwise force the
//!   queue in one record and answer `Executed`.
//!
//! # Costs
//!
//! An update without conflict takes 7 messages and 1 force. A read takes 5 messages.
//!
//! # Deviations
//!
//! - Attempts are numbered, and responses to other attempts are ignored.
//! - The store syncs before it acknowledges, like `appendfsync always`.
//! - SET works only inside MULTI.
//! - Idle connections never time out, as with Redis's default `timeout 0`.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: each row is linearizable,
//! every operation takes effect at most once, and a failed one never does.
//!
//! The protocol cannot bound latency under contention, protect a task that shares its connection,
//! or serve while the store is down.

mod store;
#[cfg(test)]
mod tests;
mod worker;

use super::stock::{Config, Durable, Item, Op, Ret, Role, Row, View, Written};
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use store::Store;
use worker::Worker;

/// A key in the store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub enum Key {
    /// The key of an item's row.
    Row(Item),
    /// The key of a finished operation's result.
    Answer(RequestId),
}

/// A value in the store.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Value {
    Row(Row),
    Answer(Ret),
}

/// A Redis command.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Makes the next EXEC fail if any of these keys is written.
    Watch(Vec<Key>),
    /// Reads a key.
    Get(Key),
    /// Starts queueing commands for EXEC.
    Multi,
    /// Queues a write.
    Set(Key, Value),
    /// Applies the queued writes atomically, unless a watched key has changed.
    Exec,
}

/// The reply to a command.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The reply to WATCH and MULTI.
    Ok,
    /// The reply to GET.
    Value(Option<Value>),
    /// The reply to SET.
    Queued,
    /// The reply to EXEC: every command ran.
    Executed,
    /// The reply to EXEC: a watched key was written, so no command ran.
    Nil,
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
    /// Worker to store: open a connection.
    Open { attempt: Attempt },
    /// Store to worker: the new connection.
    Opened { attempt: Attempt, conn: Conn },
    /// Worker to store: run these commands in order.
    Pipeline { conn: Conn, nth: u32, attempt: Attempt, commands: Vec<Command> },
    /// Store to worker: the reply to each command.
    Replies { attempt: Attempt, replies: Vec<Reply> },
    /// Worker to store: close the connection.
    Close { conn: Conn },
    /// Store to worker: the connection no longer exists.
    Closed { attempt: Attempt },
}

/// A record in the store's log.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// The writes of one EXEC, in one atomic record.
    Executed { sets: Vec<(Key, Value)> },
}

/// A worker's timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// An operation's next step.
    Next(RequestId),
}

/// A node of an inventory service.
#[derive(Debug)]
pub enum Watch {
    Store(Store),
    Worker(Worker),
}

type Context = Cx<Watch>;

impl Node for Watch {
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
            (Self::Store(store), Msg::Open { attempt }) => store.on_open(from, attempt, cx),
            (Self::Store(store), Msg::Pipeline { conn, nth, attempt, commands }) => {
                store.on_pipeline(from, (conn, nth), attempt, commands, cx);
            }
            (Self::Store(store), Msg::Close { conn }) => store.on_close(conn),
            (Self::Worker(worker), Msg::Opened { attempt, conn }) => {
                worker.on_opened(attempt, conn, cx);
            }
            (Self::Worker(worker), Msg::Replies { attempt, replies }) => {
                worker.on_replies(attempt, &replies, cx);
            }
            (Self::Worker(worker), Msg::Closed { attempt }) => worker.on_closed(attempt, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, Timer::Next(request): Timer, cx: &mut Context) {
        if let Self::Worker(worker) = self {
            worker.on_next(request, cx);
        }
    }
}

impl Observe for Watch {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let mut durable = Durable::default();
        for Record::Executed { sets } in log {
            let row = sets.iter().find_map(|set| match *set {
                (Key::Row(item), Value::Row(row)) => Some((item, row)),
                _ => None,
            });
            let operation = sets.iter().find_map(|(key, _)| match *key {
                Key::Answer(operation) => Some(operation),
                Key::Row(_) => None,
            });
            if let (Some((item, row)), Some(operation)) = (row, operation) {
                durable.written.push(Written { operation, item, row });
            }
        }
        durable
    }

    fn view(&self) -> View {
        match self {
            Self::Store(_) => View::default(),
            Self::Worker(worker) => worker.view(),
        }
    }
}
