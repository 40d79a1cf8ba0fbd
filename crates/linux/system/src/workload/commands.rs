//! Runs `write` and `read`, or `add` and `read`, in place of a client program.
//!
//! The hard part is to know whether a command has worked, because `curl` and `redis-cli` exit with
//! 0 after an error reply. Taking that for a success would report a lost write that was never
//! accepted. So an operation *counts* as a success only on evidence: its exit status, the replies
//! that it received, and a match with the *samples*, the outputs of the same commands before the
//! faults. Any other operation gets an unknown outcome, which every checker accepts. That could
//! hide a bug, so `uncounted` lists those operations in the report.

use super::Run;
use super::ended::Ended;
use super::plan::Line;
use super::uncounted::{Cause, NO_VALUE, Uncounted};
use node::NodeId;
use serde_json::{Value, json};
use service::driver::{Assignment, CallRole, Fact};
use std::time::Duration;

/// How long a command may take, unless the file has a `call_timeout`.
const TIMEOUT: Duration = Duration::from_secs(2);
const SEVERAL_NUMBERS: &str = "`read` prints several numbers, although `write` replaces one value, \
    so no checker sees them. If your update adds to a set, name it `add`";

/// An operation that has certainly worked.
pub(super) struct Success {
    /// The value that was written or read.
    pub(super) value: Value,
    /// Whether the success is known only because a later read returned the value. The update's own
    /// output may even have been an error.
    pub(super) is_read_back: bool,
}

/// One run of `write`, `add` or `read`.
pub(super) struct Attempt<'a> {
    run: &'a Run<'a>,
    assignment: Assignment,
    /// The value of an update. It is unique, so that a checker can tell which update a read shows.
    value: u32,
}

impl<'a> Attempt<'a> {
    pub(super) fn new(run: &'a Run<'a>, line: Line) -> Self {
        let assignment = line.assignment.expect("a file with commands has `servers`");
        Self { run, assignment, value: line.number + 1 }
    }

    /// Returns a read from a server, which is no line of the plan.
    pub(super) fn read_from(run: &'a Run<'a>, server: NodeId) -> Self {
        Self { run, assignment: Assignment { role: CallRole::Read, server }, value: NO_VALUE }
    }

    pub(super) fn value(&self) -> Value {
        self.value.into()
    }

    fn is_update(&self) -> bool {
        self.assignment.role == CallRole::Update
    }

    /// Returns its key in the file, which is also its function in the history.
    pub(super) fn key(&self) -> &'static str {
        match self.assignment.role {
            CallRole::Update if self.run.workload.add.is_some() => "add",
            CallRole::Update => "write",
            _ => "read",
        }
    }

    /// Returns the history's line for its start.
    pub(super) fn invocation(&self) -> String {
        let value = self.is_update().then_some(self.value);
        json!({ "type": "invoke", "f": self.key(), "value": value }).to_string()
    }

    /// Returns the history's line for its end.
    pub(super) fn completion(result: Result<Success, String>) -> String {
        match result {
            Ok(Success { value, is_read_back: true }) => {
                json!({ "type": "ok", "value": value, "read_back": true }).to_string()
            }
            Ok(Success { value, .. }) => json!({ "type": "ok", "value": value }).to_string(),
            Err(why) => json!({ "type": "info", "error": why }).to_string(),
        }
    }

    /// Returns whether the result of a read has this update's value.
    pub(super) fn is_shown_by(&self, result: &Value) -> bool {
        let elements = result.as_array().map_or(&[][..], Vec::as_slice);
        *result == self.value() || elements.contains(&self.value())
    }

    /// Runs the command, and returns its value if it has certainly worked.
    pub(super) async fn perform(&self, client: Option<u16>) -> Result<Success, String> {
        let result = match self.is_update() {
            true => self.update(client).await,
            false => self.read(client).await.map(|value| Success { value, is_read_back: false }),
        };

        self.run.note_result(self.key(), self.value, result.as_ref().err());
        result.map_err(|uncounted| uncounted.text)
    }

    async fn update(&self, client: Option<u16>) -> Result<Success, Uncounted> {
        let success = Success { value: self.value(), is_read_back: false };
        let ended = self.execute(client).await?;
        self.check_update(&ended)?;
        if self.run.workload.success.is_some() {
            return Ok(success);
        }

        let Err(uncounted) = self.run.samples().judge_update(&ended) else { return Ok(success) };

        // A success can print an output that no sample had, such as the next term after an
        // election. If a read returns the update's value, the update has taken effect, whatever it
        // printed.
        if uncounted.cause == Cause::Unfamiliar {
            let result = Self::read_from(self.run, self.assignment.server).read(client).await;
            if result.is_ok_and(|result| self.is_shown_by(&result)) {
                return Ok(Success { is_read_back: true, ..success });
            }
        }
        Err(uncounted)
    }

    async fn read(&self, client: Option<u16>) -> Result<Value, Uncounted> {
        let ended = self.execute(client).await?;
        let samples = self.run.samples();
        if samples.shows_missing_key(&ended) {
            return Ok(if self.run.workload.add.is_some() { json!([]) } else { Value::Null });
        }

        ended.check()?;
        samples.judge_read(&ended, self.parse(&ended))
    }

    /// Checks an update's exit status and replies, without comparing its output with the samples.
    /// If the file has `success`, that text is checked in place of the replies.
    pub(super) fn check_update(&self, ended: &Ended) -> Result<(), Uncounted> {
        let Some(success) = &self.run.workload.success else { return ended.check() };

        // The user's rule replaces all others, so it also helps where an error reply is expected.
        ended.check_status()?;
        let text = ended.text();
        if success.get_ref().0.iter().any(|wanted| text.contains(wanted)) {
            return Ok(());
        }
        Err(Uncounted::failed(format!("{}, without the text of `success`", ended.printed())))
    }

    /// Checks a read's exit status and replies, and parses its result. The samples are not used.
    pub(super) fn check_read(&self, ended: &Ended) -> Result<Value, Uncounted> {
        ended.check()?;
        let no_number = || Uncounted::failed(format!("{}, which is no number", ended.printed()));
        self.parse(ended).ok_or_else(no_number)
    }

    fn parse(&self, ended: &Ended) -> Option<Value> {
        let stdout = String::from_utf8_lossy(&ended.output.stdout);
        let is_set = self.run.workload.add.is_some();
        let result = if is_set { parse_set(&stdout) } else { parse_register(&stdout) };
        if result.is_none() && parse_set(&stdout).is_some() {
            self.run.driver.evidence().add_fact(Fact::doubtful("outputs", SEVERAL_NUMBERS));
        }
        result
    }

    /// Runs the command to its end, unless that takes too long.
    pub(super) async fn execute(&self, client: Option<u16>) -> Result<Ended, Uncounted> {
        let Run { workload, system, .. } = self.run;
        let script = if self.is_update() { workload.update() } else { workload.read.as_ref() };
        let script = script.expect("a file with one of the commands has both");
        let mut command = self.run.command_at(script, self.assignment.server);
        if self.is_update() {
            command.env("TRIBUNAL_VALUE", self.value.to_string());
        }

        let limit = system.file.call_timeout.as_ref().map_or(TIMEOUT, |time| time.get_ref().0);
        let recorded = self.run.driver.commands().exec_recorded(client, &command);
        self.run.await_end(self.key(), limit, !self.is_update(), recorded).await
    }
}

fn parse_numbers(text: &str) -> Option<Vec<i64>> {
    text.split_whitespace().map(|word| word.parse().ok()).collect()
}

/// Parses the elements of a set, as `read` has printed them.
fn parse_set(text: &str) -> Option<Value> {
    parse_numbers(text).map(Value::from)
}

/// Parses a register's value, as `read` has printed it. An empty output is nil.
fn parse_register(text: &str) -> Option<Value> {
    match parse_numbers(text)?[..] {
        [] => Some(Value::Null),
        [number] => Some(number.into()),
        _ => None,
    }
}

#[test]
fn a_read_prints_only_numbers() {
    assert_eq!(parse_register("\n"), Some(Value::Null));
    assert_eq!(parse_register("7\r\n"), Some(json!(7)));
    assert_eq!(parse_register("7\n8\n"), None);
    assert_eq!(parse_set("7\n8\n"), Some(json!([7, 8])));
    assert_eq!(parse_set(""), Some(json!([])));
    assert_eq!(parse_set("LOADING 7"), None);
}
