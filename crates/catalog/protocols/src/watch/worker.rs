//! The worker, which runs each attempt on its own connection.

use super::{Attempt, Command, Conn, Context, Key, Msg, Reply, Timer, Value};
use super::{Config, Op, Ret, Row, View};
use crate::backoff::{doubled, jittered};
use node::RequestId;
use std::collections::BTreeMap;

/// The state of an operation.
#[derive(Clone, Copy, Debug)]
enum Phase {
    /// Waiting for a connection.
    Connecting,
    /// Waiting for the watched values.
    Reading,
    /// Computing the new row.
    Computing { row: Row },
    /// Waiting for the response to EXEC.
    Executing { ret: Ret },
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
    /// The attempt's connection, and the number of pipelines sent on it.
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
        let phase = Phase::Connecting;
        let task = Task { op, attempt, phase, conflicts: 0, unanswered: 0, conn: None };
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
        cx.send(self.config.store, Msg::Open { attempt: task.attempt });
        self.wait(request, cx);
    }

    /// Sends WATCH, and reads the watched keys.
    pub(super) fn on_opened(&mut self, attempt: Attempt, conn: Conn, cx: &mut Context) {
        let store = self.config.store;
        match self.current(attempt) {
            Some(task) if matches!(task.phase, Phase::Connecting) => {
                task.phase = Phase::Reading;
                task.conn = Some((conn, 0));
                let row = Key::Row(task.op.item());
                let answer = Key::Answer(attempt.operation);
                let watch = Command::Watch(vec![row, answer]);
                self.send(attempt, vec![watch, Command::Get(answer), Command::Get(row)], cx);
            }
            Some(task) if task.conn.is_some_and(|(own, _)| own == conn) => {} // a duplicate
            _ => cx.send(store, Msg::Close { conn }),                         // no longer needed
        }
    }

    pub(super) fn on_replies(&mut self, attempt: Attempt, replies: &[Reply], cx: &mut Context) {
        let request = attempt.operation;
        let most = self.config.attempts;
        let Some(task) = self.current(attempt) else { return };
        match (task.phase, replies) {
            (Phase::Reading, [Reply::Ok, Reply::Value(Some(Value::Answer(ret))), _]) => {
                cx.mark("a read found its operation done");
                self.reply(request, *ret, cx);
            }
            (Phase::Reading, [Reply::Ok, Reply::Value(None), Reply::Value(row)]) => {
                let row = match row {
                    Some(Value::Row(row)) => *row,
                    _ => Row::OPENING,
                };
                if task.op.only_reads() {
                    return self.reply(request, Ret::Row(row), cx);
                }
                // There is no stored result, so the last conflict was another writer's. That also
                // spoiled this operation's unanswered EXECs.
                if task.conflicts >= most {
                    cx.mark("given up after conflicts");
                    return self.fail(request, "too many conflicts", cx);
                }
                task.phase = Phase::Computing { row };
                cx.set_timer(self.config.think, Timer::Next(request));
            }
            (Phase::Executing { ret }, [.., Reply::Executed]) => self.reply(request, ret, cx),
            (Phase::Executing { .. }, [.., Reply::Nil]) => self.on_conflict(request, cx),
            _ => {} // a duplicate
        }
    }

    /// Applies the operation to `row`, and sends a pipeline of MULTI, a SET of the new row, a SET
    /// of the result, and EXEC.
    fn execute(&mut self, request: RequestId, row: Row, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        let Some((row, ret)) = row.after(task.op) else {
            cx.mark("sold out");
            return self.fail(request, "sold out", cx);
        };
        task.phase = Phase::Executing { ret };
        let attempt = task.attempt;
        let write = Command::Set(Key::Row(task.op.item()), Value::Row(row));
        let answer = Command::Set(Key::Answer(request), Value::Answer(ret));
        self.send(attempt, vec![Command::Multi, write, answer, Command::Exec], cx);
    }

    /// Backs off before the next attempt.
    fn on_conflict(&mut self, request: RequestId, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&request) else { return };
        task.conflicts += 1;
        task.phase = Phase::Pausing;
        let pause = jittered(self.config.backoff, task.conflicts - 1, cx.rng());
        cx.set_timer(pause, Timer::Next(request));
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
            Phase::Computing { row } => self.execute(request, row, cx),
            Phase::Pausing => self.connect(request, cx),
            Phase::Connecting | Phase::Reading => {
                task.unanswered += 1;
                self.connect(request, cx);
            }
            Phase::Executing { .. } => {
                cx.mark("an EXEC was not answered");
                task.unanswered += 1;
                self.connect(request, cx);
            }
        }
    }

    /// Sends a pipeline on the attempt's connection.
    fn send(&mut self, attempt: Attempt, commands: Vec<Command>, cx: &mut Context) {
        let Some(task) = self.tasks.get_mut(&attempt.operation) else { return };
        let Some((conn, sent)) = &mut task.conn else { return };
        let (conn, nth) = (*conn, *sent);
        *sent += 1;
        cx.send(self.config.store, Msg::Pipeline { conn, nth, attempt, commands });
        self.wait(attempt.operation, cx);
    }

    /// Sets the response timeout. It doubles after each timeout, so that a slow network cannot fail
    /// every attempt.
    fn wait(&self, request: RequestId, cx: &mut Context) {
        let Some(task) = self.tasks.get(&request) else { return };
        let patience = doubled(self.config.patience, task.unanswered);
        cx.set_timer(patience, Timer::Next(request));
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

    fn fail(&mut self, request: RequestId, reason: &'static str, cx: &mut Context) {
        self.end(request, cx);
        cx.fail(request, reason);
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
