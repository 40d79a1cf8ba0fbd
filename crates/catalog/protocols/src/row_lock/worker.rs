//! The worker, which runs each attempt on its own connection.

use super::{Answer, Attempt, Conn, Context, Msg, Statement, Timer};
use super::{Config, Op, Ret, Row, View};
use crate::backoff::doubled;
use node::RequestId;
use std::collections::BTreeMap;
use std::time::Duration;

/// The state of an operation.
#[derive(Clone, Copy, Debug)]
enum Phase {
    /// Waiting for a connection.
    Connecting,
    /// Waiting for a read without a lock.
    Reading,
    /// Waiting for the row's lock.
    Locking,
    /// Computing the new row.
    Computing { row: Row },
    /// Waiting for the response to UPDATE.
    Updating { ret: Ret },
    /// Waiting for the response to COMMIT.
    Committing { ret: Ret },
}

/// An operation in progress.
#[derive(Clone, Copy, Debug)]
struct Task {
    op: Op,
    attempt: Attempt,
    phase: Phase,
    /// How many attempts have ended without an answer.
    unanswered: u32,
    /// The attempt's connection, and the number of statements sent on it.
    conn: Option<(Conn, u32)>,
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
    pub(super) fn new(config: &Config) -> Self {
        Self { config: config.clone(), tasks: BTreeMap::new(), attempts: 0 }
    }

    pub(super) fn on_request(&mut self, request: RequestId, op: Op, cx: &mut Context) {
        if self.tasks.contains_key(&request) {
            return; // a duplicate: one reply answers both
        }
        let attempt = Attempt { operation: request, life: cx.incarnation(), nth: 0 };
        let task = Task { op, attempt, phase: Phase::Connecting, unanswered: 0, conn: None };
        self.tasks.insert(request, task);
        self.connect(request, cx);
    }

    /// Starts the next attempt on a new connection.
    fn connect(&mut self, request: RequestId, cx: &mut Context) {
        self.close(request, cx);
        let Some(task) = self.tasks.get_mut(&request) else { return };
        self.attempts += 1;
        task.attempt.nth = self.attempts;
        task.phase = Phase::Connecting;
        let attempt = task.attempt;
        let patience = self.patience(request);
        cx.send(self.config.store, Msg::Open { attempt, idle: self.config.think + patience });
        cx.set_timer(patience, Timer::Next(request));
    }

    /// Sends the first statement: SELECT … FOR UPDATE, or a plain SELECT for a read.
    pub(super) fn on_opened(&mut self, attempt: Attempt, conn: Conn, cx: &mut Context) {
        let store = self.config.store;
        match self.current(attempt) {
            Some(task) if matches!(task.phase, Phase::Connecting) => {
                task.conn = Some((conn, 0));
                let item = task.op.item();
                let (phase, statement) = match task.op.only_reads() {
                    true => (Phase::Reading, Statement::Select { item }),
                    false => (Phase::Locking, Statement::SelectForUpdate { item }),
                };
                self.run(attempt, phase, statement, cx);
            }
            Some(task) if task.conn.is_some_and(|(own, _)| own == conn) => {} // a duplicate
            _ => cx.send(store, Msg::Close { conn }),                         // no longer needed
        }
    }

    pub(super) fn on_ran(&mut self, attempt: Attempt, answer: Answer, cx: &mut Context) {
        let request = attempt.operation;
        let Some(task) = self.current(attempt) else { return };
        match (task.phase, answer) {
            (Phase::Reading, Answer::Row(row)) => self.reply(request, Ret::Row(row), cx),
            (Phase::Locking, Answer::Locked { done: Some(ret), .. }) => {
                cx.mark("a transaction found its operation done");
                self.reply(request, ret, cx);
            }
            (Phase::Locking, Answer::Locked { row, done: None }) => {
                task.phase = Phase::Computing { row };
                cx.set_timer(self.config.think, Timer::Next(request));
            }
            (Phase::Updating { ret }, Answer::Updated) => {
                self.run(attempt, Phase::Committing { ret }, Statement::Commit, cx);
            }
            (Phase::Committing { ret }, Answer::Committed) => self.reply(request, ret, cx),
            _ => {} // a duplicate
        }
    }

    fn update(&mut self, request: RequestId, row: Row, cx: &mut Context) {
        let Some(task) = self.tasks.get(&request) else { return };
        let Some((row, ret)) = row.after(task.op) else {
            cx.mark("sold out");
            self.end(request, cx);
            return cx.fail(request, "sold out");
        };
        self.run(task.attempt, Phase::Updating { ret }, Statement::Update { row, ret }, cx);
    }

    pub(super) fn on_closed(&mut self, attempt: Attempt, cx: &mut Context) {
        if let Some(task) = self.current(attempt) {
            task.unanswered += 1;
            self.connect(attempt.operation, cx);
        }
    }

    pub(super) fn on_next(&mut self, request: RequestId, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        match task.phase {
            Phase::Computing { row } => return self.update(request, row, cx),
            Phase::Locking => cx.mark("a lock was not granted in time"),
            Phase::Committing { .. } => cx.mark("a COMMIT was not answered"),
            Phase::Connecting | Phase::Reading | Phase::Updating { .. } => {}
        }
        task.unanswered += 1;
        self.connect(request, cx);
    }

    /// Sends a statement on the attempt's connection.
    fn run(&mut self, attempt: Attempt, phase: Phase, statement: Statement, cx: &mut Context) {
        let request = attempt.operation;
        let Some(task) = self.tasks.get_mut(&request) else { return };
        let Some((conn, sent)) = &mut task.conn else { return };
        let (conn, nth) = (*conn, *sent);
        *sent += 1;
        task.phase = phase;
        cx.send(self.config.store, Msg::Run { conn, nth, attempt, statement });
        cx.set_timer(self.patience(request), Timer::Next(request));
    }

    /// Returns the response timeout. It doubles after each timeout, so that a slow network cannot
    /// fail every attempt.
    fn patience(&self, request: RequestId) -> Duration {
        let unanswered = self.tasks.get(&request).map_or(0, |task| task.unanswered);
        doubled(self.config.patience, unanswered)
    }

    fn close(&mut self, request: RequestId, cx: &mut Context) {
        let conn = self.tasks.get_mut(&request).and_then(|task| task.conn.take());
        if let Some((conn, _)) = conn {
            cx.send(self.config.store, Msg::Close { conn });
        }
    }

    /// Returns the task if `attempt` is its current attempt.
    fn current(&mut self, attempt: Attempt) -> Option<&mut Task> {
        self.tasks.get_mut(&attempt.operation).filter(|task| task.attempt == attempt)
    }

    fn reply(&mut self, request: RequestId, ret: Ret, cx: &mut Context) {
        self.end(request, cx);
        cx.reply(request, ret);
    }

    fn end(&mut self, request: RequestId, cx: &mut Context) {
        self.close(request, cx);
        self.tasks.remove(&request);
        cx.cancel_timer(Timer::Next(request));
    }

    pub(super) fn view(&self) -> View {
        View { running: self.tasks.keys().copied().collect(), ..View::default() }
    }
}
