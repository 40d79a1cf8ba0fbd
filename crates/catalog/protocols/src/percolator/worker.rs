//! The worker, which runs transactions. It has no durable state.

use super::rows::{Rows, Stop};
use super::run::run;
use super::{
    Config, Context, Fate, Isolation, Lists, Msg, Op, Question, Ret, Row, Timer, Ts, Tx, Value,
    View, primary,
};
use crate::backoff::{doubled, jittered};
use node::{NodeId, RequestId};
use std::collections::{BTreeMap, BTreeSet};

/// The state of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// Waiting for `start_ts`.
    Starting,
    /// Waiting for rows.
    Reading,
    /// Waiting for locks.
    Locking,
    /// Waiting for `commit_ts`.
    Stamping,
    /// Waiting for the primary to commit.
    Committing { commit_ts: Ts },
    /// Backing off after a conflict.
    Pausing,
}

/// An operation in progress.
#[derive(Debug)]
struct Task {
    op: Op,
    phase: Phase,
    question: Question,
    tx: Tx,
    /// The rows whose tablets have not responded yet.
    missing: BTreeSet<Row>,
    /// The snapshot values read so far.
    lists: Lists,
    /// The values to write.
    writes: BTreeMap<Row, Value>,
    /// How many attempts have ended with a conflict.
    conflicts: u32,
    /// The number of retransmissions in this phase.
    repeats: u32,
}

/// Runs transactions for clients.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    tasks: BTreeMap<RequestId, Task>,
    /// The number of timestamp requests made in this incarnation.
    questions: u32,
}

impl Worker {
    pub(super) fn new(config: &Config) -> Self {
        Self { config: config.clone(), tasks: BTreeMap::new(), questions: 0 }
    }

    pub(super) fn view(&self) -> View {
        View { running: self.tasks.keys().copied().collect(), ..View::default() }
    }

    pub(super) fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        if self.tasks.contains_key(&request) {
            return; // a duplicate: one reply answers both
        }
        let task = Task {
            op,
            phase: Phase::Starting,
            question: Question { operation: request, life: cx.incarnation(), nth: 0 },
            tx: Tx { start_ts: 0, operation: request },
            missing: BTreeSet::new(),
            lists: Lists::new(),
            writes: BTreeMap::new(),
            conflicts: 0,
            repeats: 0,
        };
        self.tasks.insert(request, task);
        self.ask_time(request, Phase::Starting, cx);
    }

    pub(super) fn on_message(&mut self, msg: Msg, cx: &mut Context) {
        match msg {
            Msg::Timestamp { question, ts } => self.on_timestamp(question, ts, cx),
            Msg::Value { tx, row, value } => self.on_value(tx, row, value, cx),
            Msg::Locked { tx, row, by } => {
                cx.mark("a read met a lock");
                cx.send(self.tablet(primary(by)), Msg::Check { lock: by, tx, row });
            }
            Msg::Checked { lock, tx, row, fate } => self.on_checked(lock, tx, row, fate, cx),
            Msg::Prewritten { tx, row } => self.on_prewritten(tx, row, cx),
            // In any other phase, this answers a late duplicate.
            Msg::Conflict { tx, .. } => {
                let phase = self.running(tx).map(|task| task.phase);
                if matches!(phase, Some(Phase::Locking | Phase::Stamping)) {
                    self.begin_again(tx.operation, cx);
                }
            }
            Msg::Committed { tx } => self.on_committed(tx, cx),
            Msg::Gone { tx } => {
                let phase = self.running(tx).map(|task| task.phase);
                if matches!(phase, Some(Phase::Committing { .. })) {
                    self.begin_again(tx.operation, cx);
                }
            }
            _ => {} // for another role: the cluster is misconfigured
        }
    }

    /// Returns the task if `tx` is its current attempt.
    fn running(&mut self, tx: Tx) -> Option<&mut Task> {
        self.tasks.get_mut(&tx.operation).filter(|task| task.tx == tx)
    }

    /// Returns the tablet server that stores `row`.
    fn tablet(&self, row: Row) -> NodeId {
        let place = match row {
            Row::Key(key) => key.0.into(),
            Row::Answer(operation) => operation.client.0 as usize + operation.call as usize,
        };
        self.config.tablets[place % self.config.tablets.len()]
    }

    /// Requests a new timestamp from the oracle.
    fn ask_time(&mut self, request: RequestId, phase: Phase, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        self.questions += 1;
        task.question.nth = self.questions;
        self.enter(request, phase, cx);
    }

    fn enter(&mut self, request: RequestId, phase: Phase, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        (task.phase, task.repeats) = (phase, 0);
        self.ask(request, cx);
    }

    /// Sends or resends the current phase's requests.
    fn ask(&self, request: RequestId, cx: &mut Context) {
        let Some(task) = self.tasks.get(&request) else { return };
        let (tx, primary) = (task.tx, primary(task.tx));
        let is_locked = !task.missing.contains(&primary);
        match task.phase {
            Phase::Locking | Phase::Stamping if is_locked && task.repeats > 0 => {
                self.prewrite(task, primary, cx);
            }
            _ => {}
        }
        match task.phase {
            Phase::Starting | Phase::Stamping => {
                cx.send(self.config.oracle, Msg::GetTimestamp { question: task.question });
            }
            Phase::Reading => {
                for &row in &task.missing {
                    cx.send(self.tablet(row), Msg::Get { tx, row });
                }
            }
            Phase::Locking if !is_locked => self.prewrite(task, primary, cx),
            Phase::Locking => task.missing.iter().for_each(|row| self.prewrite(task, *row, cx)),
            Phase::Committing { commit_ts } => {
                cx.send(self.tablet(primary), Msg::Commit { tx, row: primary, commit_ts });
            }
            Phase::Pausing => {}
        }
        cx.set_timer(doubled(self.config.patience, task.repeats), Timer::Next(request));
    }

    fn prewrite(&self, task: &Task, row: Row, cx: &mut Context) {
        let Some(value) = task.writes.get(&row).cloned() else { return };
        cx.send(self.tablet(row), Msg::Prewrite { tx: task.tx, row, value });
    }

    pub(super) fn on_next(&mut self, request: RequestId, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        task.repeats += 1;
        match task.phase {
            Phase::Pausing => self.ask_time(request, Phase::Starting, cx),
            _ => self.ask(request, cx),
        }
    }

    fn on_timestamp(&mut self, question: Question, ts: Ts, cx: &mut Context) {
        let request = question.operation;
        let Some(task) = self.tasks.get_mut(&request) else { return };
        if task.question != question {
            return;
        }
        let next = match task.phase {
            Phase::Starting => {
                task.tx.start_ts = ts;
                task.missing = task.op.keys().into_iter().map(Row::Key).collect();
                if !task.op.only_reads() {
                    task.missing.insert(primary(task.tx));
                }
                Phase::Reading
            }
            Phase::Stamping => Phase::Committing { commit_ts: ts },
            _ => return, // a duplicate
        };
        self.enter(request, next, cx);
    }

    fn on_value(&mut self, tx: Tx, row: Row, value: Option<Value>, cx: &mut Context) {
        let Some(task) = self.running(tx) else { return };
        if task.phase != Phase::Reading || !task.missing.remove(&row) {
            return; // a duplicate
        }
        match (row, value) {
            (_, Some(Value::Answer(ret))) => {
                cx.mark("an operation was found done");
                return self.reply(tx.operation, ret, cx);
            }
            (Row::Key(key), Some(Value::List(list))) => _ = task.lists.insert(key, list),
            (Row::Key(key), None) => _ = task.lists.insert(key, Vec::new()),
            (Row::Answer(_), _) => {}
        }
        if task.missing.is_empty() {
            self.run(tx.operation, cx);
        }
    }

    /// Runs the operation once all requested rows have arrived.
    fn run(&mut self, request: RequestId, cx: &mut Context) {
        let isolation = self.config.isolation;
        let Some(task) = self.tasks.get_mut(&request) else { return };
        let read = std::mem::take(&mut task.lists);
        let mut rows = Rows::new(&read);
        let ret = match run(&task.op, request, &mut rows) {
            Ok(ret) => ret,
            Err(Stop::Unread(key)) => {
                task.lists = read;
                task.missing = [Row::Key(key)].into_iter().collect();
                return self.enter(request, Phase::Reading, cx);
            }
            Err(Stop::Refused(why)) => {
                cx.mark("refused");
                return self.fail(request, why, cx);
            }
        };
        if task.op.only_reads() {
            return self.reply(request, ret, cx);
        }
        let mut lists = match isolation {
            Isolation::Snapshot => Lists::new(),
            Isolation::Serializable => rows.relied_on,
        };
        lists.extend(rows.written);
        let lists = lists.into_iter().map(|(key, list)| (Row::Key(key), Value::List(list)));
        task.writes = lists.chain([(primary(task.tx), Value::Answer(ret))]).collect();
        task.missing = task.writes.keys().copied().collect();
        self.enter(request, Phase::Locking, cx);
    }

    fn on_prewritten(&mut self, tx: Tx, row: Row, cx: &mut Context) {
        let Some(task) = self.running(tx) else { return };
        if task.phase != Phase::Locking || !task.missing.remove(&row) {
            return; // a duplicate
        }
        if task.missing.is_empty() {
            self.ask_time(tx.operation, Phase::Stamping, cx);
        } else if row == primary(tx) {
            self.ask(tx.operation, cx);
        }
    }

    fn on_committed(&mut self, tx: Tx, cx: &mut Context) {
        let Some(task) = self.running(tx) else { return };
        let Phase::Committing { commit_ts } = task.phase else { return };
        let mut writes = std::mem::take(&mut task.writes);
        if let Some(Value::Answer(ret)) = writes.remove(&primary(tx)) {
            self.reply(tx.operation, ret, cx);
        }
        for row in writes.into_keys() {
            cx.send(self.tablet(row), Msg::Commit { tx, row, commit_ts });
        }
    }

    /// Rolls back this attempt, then backs off or fails.
    fn begin_again(&mut self, request: RequestId, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        task.conflicts += 1;
        task.phase = Phase::Pausing;
        let (tx, conflicts) = (task.tx, task.conflicts);
        for row in std::mem::take(&mut task.writes).into_keys() {
            cx.send(self.tablet(row), Msg::RollBack { tx, row });
        }
        if conflicts >= self.config.attempts {
            cx.mark("given up after conflicts");
            return self.fail(request, "too many conflicts", cx);
        }
        let pause = jittered(self.config.backoff, conflicts - 1, cx.rng());
        cx.set_timer(pause, Timer::Next(request));
    }

    /// Resolves another transaction's lock on a row, then reads the row again.
    fn on_checked(&mut self, lock: Tx, tx: Tx, row: Row, fate: Fate, cx: &mut Context) {
        let tablet = self.tablet(row);
        match fate {
            Fate::Committed { commit_ts } => {
                cx.mark("a read rolled another one forward");
                cx.send(tablet, Msg::Commit { tx: lock, row, commit_ts });
            }
            Fate::RolledBack => cx.send(tablet, Msg::RollBack { tx: lock, row }),
            Fate::Alive => {}
        }
        let backoff = self.config.backoff;
        let Some(task) = self.running(tx) else { return };
        match task.phase {
            Phase::Reading if fate == Fate::Alive => {
                task.repeats = 0; // the tablet responded, so reset the backoff
                cx.set_timer(backoff, Timer::Next(tx.operation));
            }
            Phase::Reading => cx.send(tablet, Msg::Get { tx, row }),
            _ => {}
        }
    }

    fn reply(&mut self, request: RequestId, ret: Ret, cx: &mut Context) {
        self.tasks.remove(&request);
        cx.cancel_timer(Timer::Next(request));
        cx.reply(request, ret);
    }

    fn fail(&mut self, request: RequestId, reason: &'static str, cx: &mut Context) {
        self.tasks.remove(&request);
        cx.cancel_timer(Timer::Next(request));
        cx.fail(request, reason);
    }
}
