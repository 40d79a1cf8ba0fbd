//! Follows one client program, and records its operations.
//!
//! A program writes two lines of JSON for each operation to `$TRIBUNAL_HISTORY`, as in Jepsen: an
//! *invocation* of the type `invoke`, and then a *completion* of the type `ok`, `fail` (it had no
//! effect) or `info` (unknown). A *process* is a thread of the client with one operation at a time.
//! Each operation goes into the history for the checker, and into the *trace* that a report shows.
//!
//! The setup, the script and `final` are followed in the same way. [`turns`](super::turns) decides
//! when an operation may start.
//!
//! A test may have commands such as `write` and `read` instead of a program. Tribunal then formats
//! the same lines of JSON itself, so that one set of rules records the operations of both.

use super::commands::{Attempt, Success};
use super::plan::Line;
use super::transactions::Transaction;
use super::turns::Turns;
use super::{HISTORY, Run};
use crate::history::Entry;
use explorer::output::one_line;
use explorer::trace::plural;
use futures_util::future::maybe_done;
use node::NodeId;
use serde_json::Value;
use serial_oracle::json;
use service::Failure;
use service::driver::{Event, Operation, Role};
use std::collections::BTreeMap;
use std::future::pending;
use std::process::{Command, Output};
use std::time::Duration;

/// One run of a program, or of the commands that replace it.
pub(super) struct Client<'a> {
    run: &'a Run<'a>,
    role: Role,
    turns: &'a Turns<'a>,
    /// The number of lines that it has written.
    lines: u32,
    /// The number in the history of each `process` that the program has named.
    processes: BTreeMap<String, u32>,
    /// The operation that each of those processes has in progress.
    open: BTreeMap<u32, Open>,
}

/// An operation that has not completed.
struct Open {
    operation: Operation,
    /// The number of its invocation's line.
    line: u32,
    /// The fields of that line.
    fields: Value,
    start: Duration,
}

impl Open {
    fn call(&self) -> Call {
        Call { id: self.operation.id(), is_admin: self.fields["admin"] == true }
    }
}

/// A line that belongs in the history.
struct HistoryLine {
    fields: Value,
    /// The id of its operation's call.
    call: u32,
}

/// The call that a line starts or ends.
struct Call {
    id: u32,
    /// Whether its invocation has `"admin": true`. The checker must not see such an operation.
    is_admin: bool,
}

impl<'a> Client<'a> {
    pub(super) fn new(run: &'a Run<'a>, role: Role, turns: &'a Turns<'a>) -> Self {
        Self { run, role, turns, lines: 0, processes: BTreeMap::new(), open: BTreeMap::new() }
    }

    /// Returns its number in the history. The other commands come after the clients.
    fn number(&self) -> u16 {
        match self.role {
            Role::Client(number) => number,
            Role::Final => self.run.driver.clients().count(),
            Role::Setup => self.run.driver.clients().count() + 1,
            Role::Script => self.run.driver.clients().count() + 2,
        }
    }

    /// Runs the program, and records what it reports. Returns `None` if a fault has killed it.
    pub(super) async fn run(&mut self, command: &Command) -> Option<Output> {
        let driver = self.run.driver;
        let client = self.role.client();
        let turns = self.turns;

        let mut program = Box::pin(maybe_done(driver.commands().exec(self.role, command)));
        match client {
            Some(client) if driver.clients().is_loading() => {
                self.load(client, program.as_mut()).await;
            }
            _ => turns.start_when_due().await,
        }
        let whole_run = self.begin_whole_run().await;

        let run = self.run;
        let follow = async {
            // Dropping this future must kill the program.
            let mut program = program;
            loop {
                tokio::select! {
                    biased;
                    written = driver.reports().read_from(client, HISTORY) => {
                        self.record_lines(&written.text).await;
                    }
                    () = &mut program => break program.as_mut().take_output(),
                }
            }
        };
        let output = tokio::select! {
            biased;
            output = follow => output,
            never = turns.serve_plan() => never,
            never = run.repeat_requests(client, turns) => never,
            () = turns.crash() => None,
        };

        self.abandon_open_operations();
        if let Some(operation) = whole_run {
            let result = match output.as_ref().map(|output| output.status) {
                Some(status) if status.success() => Ok(status.to_string()),
                Some(status) => Err(Failure::Info(status.to_string())),
                None => Err(Failure::Info("killed".into())),
            };
            driver.calls().end(operation, result);
        }
        output
    }

    /// Begins one operation for the program's whole run, if the test has no checker. Such a program
    /// need not report operations, and the trace would then not show it at all.
    async fn begin_whole_run(&self) -> Option<Operation> {
        if self.run.workload.check.is_some() {
            return None;
        }

        let text = match self.role {
            Role::Setup => return None,
            Role::Script => "script".to_owned(),
            Role::Client(_) => format!("run {}", plural(self.turns.count.into(), "operation")),
            Role::Final => "final command".to_owned(),
        };
        let turn = self.turns.take_without_waiting().await;
        Some(self.run.driver.calls().begin(self.role.client(), turn, text))
    }

    /// Gives an unknown outcome to the operations that the program has left open at its exit.
    fn abandon_open_operations(&mut self) {
        for open in std::mem::take(&mut self.open).into_values() {
            self.run.note_response(self.role, &open.fields, open.start, &Value::Null);
            let outcome = Failure::Info("the client has exited".into());
            self.run.driver.calls().end(open.operation, Err(outcome));
        }
    }

    /// Stands in for a program, with one run of a command for each line of the plan.
    pub(super) async fn run_commands(&mut self) {
        let driver = self.run.driver;
        let turns = self.turns;
        match self.role {
            Role::Client(_) => driver.calls().note_independent_calls(),
            role => driver.commands().take_role(role),
        }
        driver.clients().bound().await;

        let mut crash = Box::pin(turns.crash());
        while let Some(line) = turns.next_line().await {
            let is_killed = tokio::select! {
                biased;
                () = self.perform(line) => false,
                () = &mut crash => true,
            };
            if is_killed {
                self.end(Err("ends with its client's crash".to_owned())).await;
                crash = Box::pin(turns.crash());
            }
        }
    }

    /// Runs the command for a line of the plan, and records its operation.
    async fn perform(&mut self, line: Line) {
        let client = self.role.client();
        if self.run.workload.transactions.is_some() {
            let transaction = Transaction::new(self.run, self.role, line);
            self.record_lines(&transaction.invocation()).await;
            self.record_lines(&transaction.perform(client).await).await;
        } else {
            let attempt = Attempt::new(self.run, line);
            self.record_lines(&attempt.invocation()).await;
            self.end(attempt.perform(client).await).await;
        }
    }

    /// Records the start of an operation that is no line of the plan.
    pub(super) async fn begin(&mut self, attempt: &Attempt<'_>, server: NodeId) {
        self.turns.server.set(Some(server));
        self.record_lines(&attempt.invocation()).await;
    }

    /// Records the end of the latest operation.
    pub(super) async fn end(&mut self, result: Result<Success, String>) {
        self.record_lines(&Attempt::completion(result)).await;
    }

    /// Runs the program during a *shared start*, a boot that many cases reuse. The program may load
    /// its interpreter then, but must not act before its case is known and its first call is taken.
    async fn load(&self, client: u16, program: impl Future) {
        let driver = self.run.driver;
        if self.run.workload.has_clients() {
            driver.clients().note_loading(client);
        }

        // A closed gate pauses the program when it first contacts a machine. A program that writes
        // a history needs no gate, because writing its first line blocks it.
        let set_gate_closed = |is_closed| driver.clients().gate(client, is_closed);
        set_gate_closed(self.run.workload.check.is_none());
        tokio::select! {
            biased;
            () = run_and_wait_forever(program) => {}
            () = driver.clients().bound() => {}
        }
        self.turns.start(driver.calls().is_paced()).await;
        set_gate_closed(false);
    }

    /// Records the lines of one write by a program, or a line that Tribunal has formatted for one
    /// of its own commands. Refuses the test if a line is invalid.
    async fn record_lines(&mut self, text: &str) {
        let first = self.lines + 1;
        for line in history::text::without_mark(text.as_bytes()).lines().map(str::trim) {
            self.lines += 1;
            if line.is_empty() {
                continue;
            }
            let source =
                format!("{}, line {} of $TRIBUNAL_HISTORY", self.role.describe(), self.lines);
            match self.record(line, first).await {
                Ok(None) => {}
                Ok(Some(HistoryLine { fields, call })) => {
                    self.run.history.borrow_mut().entries.push(Entry {
                        fields,
                        at: self.run.driver.now(),
                        by: self.role,
                        client: self.number(),
                        call,
                        source,
                    })
                }
                // The history has been judged by now, and later entries only decide recovery.
                Err(_) if self.run.driver.recovery().is_added() => {}
                Err(why) => {
                    self.run
                        .driver
                        .refuse(format!("{source}: {why}\n    │ {}", one_line(line)))
                        .await
                }
            }
        }
    }

    /// Records one line, and returns it in the form that the history needs. Returns `None` for an
    /// admin operation. `first` is the number of this write's first line.
    async fn record(&mut self, line: &str, first: u32) -> Result<Option<HistoryLine>, String> {
        let mut fields = parse_object(line)?;
        let own_name = fields["process"].to_string();
        let process = self.number_process(&own_name);
        fields["process"] = process.into();

        // The client has seen a refusal, but a copy of its request may have taken effect.
        if fields["type"] == "fail" && self.turns.has_copy.get() {
            fields["type"] = "info".into();
        }

        let call = self.start_or_end(process, &mut fields, first).await?;
        if self.open.is_empty() {
            self.turns.has_copy.set(false);
        }
        // An operation of unknown outcome never ends, so its process cannot go on. The program's
        // next operation under the same name gets a new number.
        if fields["type"] == "info" {
            self.processes.remove(&own_name);
        }

        self.set_time(&mut fields);
        Ok(if call.is_admin { None } else { Some(HistoryLine { fields, call: call.id }) })
    }

    /// Returns the history's number for a process of this program. Each program names its own
    /// processes, but the history needs numbers that are unique among all programs.
    fn number_process(&mut self, own_name: &str) -> u32 {
        let client = self.number();
        let fresh = || self.run.history.borrow_mut().new_process(client);
        *self.processes.entry(own_name.to_owned()).or_insert_with(fresh)
    }

    /// Gives a line the simulation's time, and removes its `index`. A program's own `time` and
    /// `index` would not compare with those of other programs.
    fn set_time(&self, fields: &mut Value) {
        fields["time"] = (self.run.driver.now().as_nanos() as u64).into();
        if let Some(object) = fields.as_object_mut() {
            object.remove("index");
        }
    }

    /// Starts or ends a process's operation. Its invocations and completions must alternate.
    async fn start_or_end(
        &mut self,
        process: u32,
        fields: &mut Value,
        first: u32,
    ) -> Result<Call, String> {
        let kind = fields["type"].as_str().unwrap_or_default().to_owned();
        match (&*kind, self.open.remove(&process)) {
            ("invoke", None) => Ok(self.invoke(process, fields).await),
            ("invoke", Some(Open { line, .. })) => Err(format!(
                "the operation of line {line} has not completed: end it with \"ok\", \"fail\" or \
                 \"info\", or give each thread its own \"process\""
            )),
            ("ok" | "fail" | "info", None) => Err("expected an \"invoke\" first".into()),
            // Both lines would get the same time, so the checker would see a wrong interval.
            ("ok" | "fail" | "info", Some(open)) if open.line >= first => {
                Err("the invocation came in the same write: flush after each line".into())
            }
            ("ok" | "fail" | "info", Some(open)) => {
                let call = open.call();
                self.complete(open, &kind, fields)?;
                Ok(call)
            }
            _ => Err(r#"expected a "type": "invoke", "ok", "fail" or "info""#.into()),
        }
    }

    /// Takes a call for a process's new operation, and adds that to the trace.
    async fn invoke(&mut self, process: u32, fields: &Value) -> Call {
        let is_busy = !self.open.is_empty();
        let turn = self.turns.take(is_busy).await;
        let mut text = describe(fields, &["key", "value"], json::show);
        if let Some(server) = self.turns.server.get() {
            text += &format!(" at {}", self.run.driver.name(server));
        }
        let operation = self.run.driver.calls().begin(self.role.client(), turn, text);
        let start = self.run.driver.now();

        if fields["admin"] == true {
            let kind = Some(json::word(&fields["f"]));
            self.run.driver.evidence().report(Event::Attempt { by: self.role, kind });
        }

        let open = Open { operation, line: self.lines, fields: fields.clone(), start };
        let call = open.call();
        self.open.insert(process, open);
        call
    }

    /// Ends an operation with a completion of this `kind`, which may leave out `f` and `key`.
    fn complete(&self, open: Open, kind: &str, fields: &mut Value) -> Result<(), String> {
        for name in ["f", "key"] {
            if let (None, Some(value)) = (fields.get(name), open.fields.get(name)) {
                fields[name] = value.clone();
            }
        }
        let driver = self.run.driver;
        if kind == "ok" && open.fields["admin"] == true {
            driver
                .evidence()
                .report(Event::Success { by: self.role, kind: json::word(&open.fields["f"]) });
        }
        if !fields["refused"].is_null() && !fields["refused"].is_boolean() {
            return Err(r#"expected true or false for "refused""#.into());
        }
        self.run.note_response(self.role, &open.fields, open.start, fields);

        let result = match kind {
            "ok" if fields["read_back"] == true && self.run.workload.update().is_some() => {
                Ok(format!(
                    "{}: its output was unlike a success, but a read shows it",
                    fields["value"]
                ))
            }
            "ok" => Ok(fields
                .get("value")
                .map_or_else(|| describe(fields, &[], json::show), json::show)),
            "fail" => Err(Failure::Fail(describe(fields, &["error"], json::word))),
            _ => Err(Failure::Info(describe(fields, &["error"], json::word))),
        };
        driver.calls().end(open.operation, result);
        Ok(())
    }
}

/// Runs a program, and stays pending after its exit. A `select!` can thus keep the program running
/// while it waits for something else, and an early exit does not end that wait.
async fn run_and_wait_forever(program: impl Future) {
    program.await;
    pending::<()>().await;
}

/// Parses a line of the history, which must be one JSON object.
fn parse_object(line: &str) -> Result<Value, String> {
    match json::parse(line) {
        Ok(fields) if fields.is_object() => Ok(fields),
        _ => Err(r#"expected one JSON object, such as {"type":"invoke","f":"read"}"#.into()),
    }
}

/// Formats an entry's function and some of its other fields for a trace.
fn describe(fields: &Value, names: &[&str], show: fn(&Value) -> String) -> String {
    let values = names.iter().map(|name| &fields[name]).filter(|value| !value.is_null());
    let words: Vec<_> =
        fields.get("f").map(json::word).into_iter().chain(values.map(show)).collect();
    words.join(" ").replace(char::is_control, " ")
}
