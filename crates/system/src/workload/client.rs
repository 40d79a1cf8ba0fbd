//! Follows one client program, and matches its operations with the calls of the case.
//!
//! The client starts at the time of its first call. In a paced case, the write of each later
//! invocation returns only at the time of the next call.

use super::{HISTORY, Role, Run};
use crate::history::{Entry, terse};
use crate::json;
use serde_json::Value;
use service::Failure;
use service::driver::{Operation, Turn, one_line};
use std::collections::BTreeMap;
use std::pin::pin;
use std::process::{Command, Output};

pub(super) struct Client<'a> {
    run: &'a Run<'a>,
    role: Role,
    /// The call at which it has started, until an operation takes that.
    first_turn: Option<Turn>,
    turns_left: u16,
    /// The number of lines that it has written.
    lines: u32,
    /// The history's process for each of its own.
    processes: BTreeMap<String, u32>,
    open: BTreeMap<u32, Open>,
}

/// An operation that has not completed.
struct Open {
    operation: Operation,
    /// The line and the fields of its invocation.
    line: u32,
    fields: Value,
}

impl<'a> Client<'a> {
    pub(super) fn new(run: &'a Run<'a>, role: Role, operations: u16) -> Self {
        let turns_left = run.driver.seed().and(role.client()).map_or(0, |_| operations);
        let processes = BTreeMap::new();
        Self { run, role, first_turn: None, turns_left, lines: 0, processes, open: BTreeMap::new() }
    }

    async fn turn(&mut self, waits: bool) -> Option<Turn> {
        if self.first_turn.is_some() || self.turns_left == 0 {
            return self.first_turn.take();
        }
        self.turns_left -= 1;
        self.run.driver.turn(self.role.client()?, waits).await
    }

    /// Runs the program, and records what it reports.
    pub(super) async fn run(&mut self, command: &Command) -> Output {
        let (driver, client, operations) = (self.run.driver, self.role.client(), self.turns_left);
        self.first_turn = self.turn(true).await;
        let whole = match self.role {
            _ if self.run.workload.check.is_some() => None,
            Role::Setup => None,
            Role::Client(_) => {
                Some(format!("run {}", explorer::story::plural(operations.into(), "operation")))
            }
            Role::Final => Some("final command".to_owned()),
        };
        let whole = whole.map(|text| driver.begin(client, self.first_turn.take(), text));
        let mut program = pin!(driver.exec(client, command));
        let output = loop {
            tokio::select! {
                biased;
                written = driver.read_from(client, HISTORY) => self.read(&written.text).await,
                output = &mut program => break output,
            }
        };
        for open in std::mem::take(&mut self.open).into_values() {
            driver.end(open.operation, Err(Failure::Info("the client has exited".into())));
        }
        if let Some(whole) = whole {
            let status = output.status.to_string();
            driver.end(
                whole,
                if output.status.success() { Ok(status) } else { Err(Failure::Info(status)) },
            );
        }
        output
    }

    /// Uses up the calls of a client that has made fewer operations than it was asked for.
    pub(super) async fn skip_unused_turns(&mut self) {
        while let Some(turn) = self.turn(self.run.driver.is_paced()).await {
            self.run.driver.skip(turn);
        }
    }

    /// Handles the lines of one write.
    async fn read(&mut self, text: &str) {
        let first = self.lines + 1;
        for line in text.lines().map(|line| line.trim_start_matches('\u{feff}').trim()) {
            self.lines += 1;
            if line.is_empty() {
                continue;
            }
            let source = format!("{}, line {} of $TRIBUNAL_HISTORY", self.role.name(), self.lines);
            match self.record(line, first).await {
                Ok(fields) => self.run.history.borrow_mut().entries.push(Entry {
                    fields,
                    at: self.run.driver.now(),
                    source,
                }),
                Err(why) => {
                    self.run
                        .driver
                        .refuse(format!("{source}: {why}\n    │ {}", one_line(line)))
                        .await
                }
            }
        }
    }

    /// Starts or ends an operation, and returns its entry. `first` is the first line of this write.
    async fn record(&mut self, line: &str, first: u32) -> Result<Value, String> {
        const EXAMPLE: &str = r#"expected one JSON object, such as {"type":"invoke","f":"read"}"#;
        let mut fields = json::parse(line).ok().filter(Value::is_object).ok_or(EXAMPLE)?;
        let own = fields["process"].to_string();
        let client = self.role.client().unwrap_or(self.run.workload.clients());
        let fresh = || self.run.history.borrow_mut().new_process(client);
        let process = *self.processes.entry(own.clone()).or_insert_with(fresh);
        fields["process"] = process.into();
        let kind = fields["type"].as_str().unwrap_or_default().to_owned();
        match (&*kind, self.open.remove(&process)) {
            ("invoke", None) => self.invoke(process, &fields).await,
            ("invoke", Some(Open { line, .. })) => {
                return Err(format!(
                    "the operation of line {line} has not completed: end it with \"ok\", \"fail\" \
                     or \"info\", or give each thread its own \"process\""
                ));
            }
            ("ok" | "fail" | "info", None) => return Err("expected an \"invoke\" first".into()),
            ("ok" | "fail" | "info", Some(open)) if open.line >= first => {
                return Err("the invocation came in the same write: flush after each line".into());
            }
            ("ok" | "fail" | "info", Some(open)) => self.complete(open, &kind, &mut fields),
            _ => return Err(r#"expected a "type": "invoke", "ok", "fail" or "info""#.into()),
        }
        // An operation of unknown outcome never ends, so its process cannot go on.
        if kind == "info" {
            self.processes.remove(&own);
        }
        fields["time"] = (self.run.driver.now().as_nanos() as u64).into();
        fields.as_object_mut().and_then(|fields| fields.remove("index"));
        Ok(fields)
    }

    async fn invoke(&mut self, process: u32, fields: &Value) {
        // A wait would also stall the client's other operations, if it has only one thread.
        let turn = match self.run.driver.is_paced() {
            true if !self.open.is_empty() => None,
            is_paced => self.turn(is_paced).await,
        };
        let text = describe(fields, &["f", "key", "value"]);
        let operation = self.run.driver.begin(self.role.client(), turn, text);
        self.open.insert(process, Open { operation, line: self.lines, fields: fields.clone() });
    }

    fn complete(&self, open: Open, kind: &str, fields: &mut Value) {
        for name in ["f", "key"] {
            if let (None, Some(value)) = (fields.get(name), open.fields.get(name)) {
                fields[name] = value.clone();
            }
        }
        let result = match kind {
            "ok" => Ok(fields.get("value").map(terse).unwrap_or_default()),
            "fail" => Err(Failure::Fail(describe(fields, &["f", "error"]))),
            _ => Err(Failure::Info(describe(fields, &["f", "error"]))),
        };
        self.run.driver.end(open.operation, result);
    }
}

/// Formats some fields of an entry for a story.
fn describe(fields: &Value, names: &[&str]) -> String {
    let values = names.iter().map(|name| &fields[name]).filter(|value| !value.is_null());
    values.map(terse).collect::<Vec<_>>().join(" ")
}
