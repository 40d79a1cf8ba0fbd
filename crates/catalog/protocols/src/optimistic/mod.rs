//! Optimistic locking: a write succeeds only if the row still has the version that was read.
//!
//! One *store* holds the rows. Stateless *workers* run read-modify-write for clients.
//!
//! # Worker
//!
//! - On a request: `Read` the row, which also reports whether this operation is already done.
//! - **6.1** On `Row`: compute the result, then `Update … WHERE item = ? AND version = ?`.
//! - **6.2** On `Conflict`: back off exponentially and repeat the *whole* read, compute and write.
//!   Fail after too many conflicts.
//! - **6.3** On a timeout the outcome is unknown: before writing again, read to find out whether
//!   the operation was applied. Also double the timeout so that a slow network cannot fail every
//!   attempt.
//! - On `Done`: reply with its result.
//!
//! # Store
//!
//! - On `Read`: return the row and its version, or `Done` if the operation was already applied.
//! - **6.5** On `Update`: if the version (not the value) matches, force (log and sync) one record
//!   with the row, the next version, the operation's id and its result, and answer `Done`. An
//!   operation that was already applied gets the same `Done` again. Any other operation whose
//!   version does not match gets `Conflict`.
//!
//! # Costs
//!
//! An update without conflict takes 4 messages and 1 force. A read takes 2 messages.
//!
//! # Deviations
//!
//! - Attempts are numbered, and responses to other attempts are ignored. A late `Conflict` would
//!   otherwise end an attempt whose write is in flight.
//! - The store keeps operation ids forever. `idempotency` shows how to expire them.
//!
//! # Guarantees
//!
//! Under any loss, duplication, reordering, pause, crash and power loss: each row is linearizable,
//! every operation takes effect at most once, and a failed one never does.
//!
//! The protocol cannot bound latency under contention, keep an invariant across rows, or serve
//! while the store is down.

#[cfg(test)]
mod tests;

use super::stock::{Config, Durable, Item, Op, Ret, Role, Row, View, Written};
use crate::backoff::{doubled, jittered};
use node::{Cx, Incarnation, Node, NodeId, Observe, RequestId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A row's version: the number of times that it has been written.
pub type Version = u64;

/// Identifies one read-modify-write attempt.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Attempt {
    /// The client request that this attempt serves.
    pub operation: RequestId,
    /// The worker's incarnation, within which `nth` counts attempts.
    pub life: Incarnation,
    /// The sequence number within that incarnation.
    pub nth: u32,
}

/// A conditional write of a row.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Update {
    pub item: Item,
    /// The version that was read. The write succeeds only if the row still has it.
    pub expected: Version,
    /// The new row.
    pub row: Row,
    /// The response to the client.
    pub ret: Ret,
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Msg {
    /// Worker to store: read the row, and check whether the operation is already done.
    Read { attempt: Attempt, item: Item },
    /// Store to worker: the row and its version. The operation is not done yet.
    Row { attempt: Attempt, row: Row, version: Version },
    /// Worker to store: write the row if its version is still `update.expected`.
    Update { attempt: Attempt, update: Update },
    /// Store to worker: the operation was applied, now or earlier, with this result.
    Done { attempt: Attempt, ret: Ret },
    /// Store to worker: the row's version has changed, so nothing was written.
    Conflict { attempt: Attempt },
}

/// A record in the store's log.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Record {
    /// An operation wrote a row and incremented its version.
    Updated { operation: RequestId, update: Update },
}

/// A worker's timer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub enum Timer {
    /// An operation's current wait is over: its computation, its backoff or its response timeout.
    Next(RequestId),
}

/// A node of an inventory service.
#[derive(Debug)]
pub enum Optimistic {
    Store(Store),
    Worker(Worker),
}

type Context = Cx<Optimistic>;

/// Stores versioned rows and the results of finished operations.
#[derive(Debug, Default)]
pub struct Store {
    rows: BTreeMap<Item, (Row, Version)>,
    done: BTreeMap<RequestId, Ret>,
}

impl Store {
    fn row(&self, item: Item) -> (Row, Version) {
        self.rows.get(&item).copied().unwrap_or((Row::OPENING, 0))
    }

    fn apply(&mut self, record: &Record) {
        let Record::Updated { operation, update } = *record;
        self.rows.insert(update.item, (update.row, update.expected + 1));
        self.done.insert(operation, update.ret);
    }

    fn on_read(&self, from: NodeId, attempt: Attempt, item: Item, cx: &mut Context) {
        if let Some(&ret) = self.done.get(&attempt.operation) {
            cx.mark("a read found its operation done");
            return cx.send(from, Msg::Done { attempt, ret });
        }
        let (row, version) = self.row(item);
        cx.send(from, Msg::Row { attempt, row, version });
    }

    fn on_update(&mut self, from: NodeId, attempt: Attempt, update: Update, cx: &mut Context) {
        let operation = attempt.operation;
        if let Some(&ret) = self.done.get(&operation) {
            cx.mark("a write found its operation done");
            return cx.send(from, Msg::Done { attempt, ret });
        }
        let (_, version) = self.row(update.item);
        if version != update.expected {
            cx.mark("a write met another version");
            return cx.send(from, Msg::Conflict { attempt });
        }
        let record = Record::Updated { operation, update };
        self.apply(&record);
        cx.force(record);
        cx.send(from, Msg::Done { attempt, ret: update.ret });
    }
}

/// The state of an operation.
#[derive(Clone, Copy, Debug)]
enum Phase {
    /// Waiting for the row.
    Reading,
    /// Computing the new row.
    Computing { row: Row, version: Version },
    /// Waiting for the response to the write.
    Writing,
    /// Backing off after a conflict.
    Pausing,
}

/// An operation in progress.
#[derive(Clone, Copy, Debug)]
struct Task {
    op: Op,
    attempt: Attempt,
    phase: Phase,
    /// The number of conflicts so far. `unanswered` counts timeouts.
    conflicts: u32,
    unanswered: u32,
}

/// Runs client operations against the store.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    tasks: BTreeMap<RequestId, Task>,
    /// The number of attempts made in this incarnation.
    attempts: u32,
}

impl Worker {
    fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        if self.tasks.contains_key(&request) {
            return; // a duplicate: one reply answers both
        }
        let attempt = Attempt { operation: request, life: cx.incarnation(), nth: 0 };
        let task = Task { op, attempt, phase: Phase::Reading, conflicts: 0, unanswered: 0 };
        self.tasks.insert(request, task);
        self.read(request, cx);
    }

    /// Starts the next attempt with a fresh read.
    fn read(&mut self, request: RequestId, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        self.attempts += 1;
        task.attempt.nth = self.attempts;
        task.phase = Phase::Reading;
        let attempt = task.attempt;
        cx.send(self.config.store, Msg::Read { attempt, item: task.op.item() });
        let patience = doubled(self.config.patience, task.unanswered);
        cx.set_timer(patience, Timer::Next(request));
    }

    fn on_row(&mut self, attempt: Attempt, row: Row, version: Version, cx: &mut Context) {
        let Some(task) = self.current(attempt) else { return };
        if task.op.only_reads() {
            return self.reply(attempt.operation, Ret::Row(row), cx);
        }
        if matches!(task.phase, Phase::Reading) {
            task.phase = Phase::Computing { row, version };
            cx.set_timer(self.config.think, Timer::Next(attempt.operation));
        }
    }

    /// Writes the updated row, on the condition that its version is unchanged.
    fn write(&mut self, request: RequestId, row: Row, expected: Version, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        let item = task.op.item();
        let Some((row, ret)) = row.after(task.op) else {
            cx.mark("sold out");
            return self.fail(request, "sold out", cx);
        };
        task.phase = Phase::Writing;
        let update = Update { item, expected, row, ret };
        cx.send(self.config.store, Msg::Update { attempt: task.attempt, update });
        let patience = doubled(self.config.patience, task.unanswered);
        cx.set_timer(patience, Timer::Next(request));
    }

    /// Backs off before the next attempt, or fails after too many conflicts.
    fn on_conflict(&mut self, attempt: Attempt, cx: &mut Context) {
        let (attempts, backoff) = (self.config.attempts, self.config.backoff);
        let Some(task) = self.current(attempt) else { return };
        if !matches!(task.phase, Phase::Writing) {
            return; // a duplicate
        }
        task.conflicts += 1;
        if task.conflicts >= attempts {
            cx.mark("given up after conflicts");
            return self.fail(attempt.operation, "too many conflicts", cx);
        }
        task.phase = Phase::Pausing;
        let pause = jittered(backoff, task.conflicts - 1, cx.rng());
        cx.set_timer(pause, Timer::Next(attempt.operation));
    }

    fn on_next(&mut self, request: RequestId, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        match task.phase {
            Phase::Computing { row, version } => self.write(request, row, version, cx),
            Phase::Pausing => self.read(request, cx),
            Phase::Reading => {
                task.unanswered += 1;
                self.read(request, cx);
            }
            Phase::Writing => {
                cx.mark("a write was not answered");
                task.unanswered += 1;
                self.read(request, cx);
            }
        }
    }

    /// Returns the task if `attempt` is its current attempt.
    fn current(&mut self, attempt: Attempt) -> Option<&mut Task> {
        self.tasks.get_mut(&attempt.operation).filter(|task| task.attempt == attempt)
    }

    fn reply(&mut self, request: RequestId, ret: Ret, cx: &mut Context) {
        if self.tasks.remove(&request).is_some() {
            cx.cancel_timer(Timer::Next(request));
            cx.reply(request, ret);
        }
    }

    fn fail(&mut self, request: RequestId, reason: &'static str, cx: &mut Context) {
        self.tasks.remove(&request);
        cx.cancel_timer(Timer::Next(request));
        cx.fail(request, reason);
    }
}

impl Node for Optimistic {
    type Config = Config;
    type Op = Op;
    type Ret = Ret;
    type Msg = Msg;
    type Record = Record;
    type Timer = Timer;

    fn new(_: NodeId, config: &Config) -> Self {
        match config.role {
            Role::Store => Self::Store(Store::default()),
            Role::Worker => {
                Self::Worker(Worker { config: config.clone(), tasks: BTreeMap::new(), attempts: 0 })
            }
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
            (Self::Store(store), Msg::Read { attempt, item }) => {
                store.on_read(from, attempt, item, cx);
            }
            (Self::Store(store), Msg::Update { attempt, update }) => {
                store.on_update(from, attempt, update, cx);
            }
            (Self::Worker(worker), Msg::Row { attempt, row, version }) => {
                worker.on_row(attempt, row, version, cx);
            }
            (Self::Worker(worker), Msg::Done { attempt, ret }) => {
                worker.reply(attempt.operation, ret, cx); // whichever attempt it was
            }
            (Self::Worker(worker), Msg::Conflict { attempt }) => worker.on_conflict(attempt, cx),
            (_, _) => {} // for another role: the cluster is misconfigured
        }
    }

    fn on_timer(&mut self, Timer::Next(request): Timer, cx: &mut Context) {
        if let Self::Worker(worker) = self {
            worker.on_next(request, cx);
        }
    }
}

impl Observe for Optimistic {
    type Durable = Durable;
    type View = View;

    fn durable(log: &[Record]) -> Durable {
        let written = log.iter().map(|record| {
            let Record::Updated { operation, update: Update { item, row, .. } } = *record;
            Written { operation, item, row }
        });
        Durable { written: written.collect() }
    }

    fn view(&self) -> View {
        match self {
            Self::Store(_) => View::default(),
            Self::Worker(worker) => {
                View { running: worker.tasks.keys().copied().collect(), ..View::default() }
            }
        }
    }
}
