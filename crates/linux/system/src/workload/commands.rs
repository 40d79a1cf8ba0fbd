//! Runs `write` and `read`, or `add` and `read`, in place of a client program.
//!
//! The hard part is to know whether a command has worked, because `curl` and `redis-cli` exit with
//! 0 after an error reply. Taking that for a success would report a lost write that was never
//! accepted. No rule may rest on an error's wording. So a result counts only if all of these hold,
//! and otherwise its outcome is unknown, which no checker objects to:
//!
//! - The command has exited with 0.
//! - Each of its requests has a reply, which is no error, as far as its protocol has a decoder.
//! - It *looks* like a known success. Before the faults, one update is made and read back. Those
//!   two are the *samples*. Later commands must print the same words, apart from those with digits.
//!   That catches an error in a 200, or in a protocol without a decoder.

use super::Run;
use super::plan::Line;
use explorer::output::{describe_output, one_line};
use serde_json::{Value, json};
use service::driver::{Assignment, CallRole, Fact, Transcript, masked};
use std::process::Output;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use wire::http;

/// How long a command may take, unless the file has a `call_timeout`.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long the sample of an update may take to become visible.
const REPLICATION_TIME: Duration = Duration::from_secs(1);
const SEVERAL_NUMBERS: &str = "`read` has printed several numbers, which counts as a failure, \
    because `write` replaces one value. If your update adds to a set, name it `add`";

/// What a command prints and receives, apart from its data.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Look {
    /// The words without digits: of standard error, and for an update also of standard output.
    words: Vec<String>,
    /// Whether it has read anything from a server.
    has_reply: bool,
}

/// The looks of an update and of a read that are known to have worked.
pub(super) struct Samples {
    update: Look,
    read: Look,
}

impl Samples {
    /// Runs an update, and then a read that must show it. An error says what has happened instead.
    pub(super) async fn take(update: &Attempt<'_>, read: &Attempt<'_>) -> Result<Self, String> {
        let key = update.key();
        let written = update.try_once(None).await.map_err(|why| format!("`{key}` {why}"))?;

        // A replica may take a moment to show it.
        let mut seen = Value::Null;
        for pause in [Duration::ZERO, REPLICATION_TIME] {
            sleep(pause).await;
            let shown = read.try_once(None).await.map_err(|why| format!("`read` {why}"))?;
            let elements = shown.value.as_array().map_or(&[][..], Vec::as_slice);
            if shown.value == written.value || elements.contains(&written.value) {
                return Ok(Self { update: written.look, read: shown.look });
            }
            seen = shown.value;
        }
        Err(format!(
            "`read` shows {seen} after `{key}` of {}, which {}",
            written.value, written.printed
        ))
    }
}

/// A command that seems to have worked.
struct Success {
    /// What it has written or read.
    value: Value,
    look: Look,
    /// Its output, for a message.
    printed: String,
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

    pub(super) fn value(&self) -> Value {
        self.value.into()
    }

    fn is_update(&self) -> bool {
        self.assignment.role == CallRole::Update
    }

    /// Returns its key in the file, which is also its function in the history.
    fn key(&self) -> &'static str {
        match self.assignment.role {
            CallRole::Read => "read",
            CallRole::Update if self.run.workload.add.is_some() => "add",
            CallRole::Update => "write",
        }
    }

    /// Returns the history's line for its start.
    pub(super) fn invocation(&self) -> String {
        let value = self.is_update().then_some(self.value);
        json!({ "type": "invoke", "f": self.key(), "value": value }).to_string()
    }

    /// Returns the history's line for its end.
    pub(super) fn completion(result: Result<Value, String>) -> String {
        match result {
            Ok(value) => json!({ "type": "ok", "value": value }).to_string(),
            Err(why) => json!({ "type": "info", "error": why }).to_string(),
        }
    }

    /// Runs the command, and returns its value if it has certainly worked.
    pub(super) async fn perform(&self, client: Option<u16>) -> Result<Value, String> {
        let success = self.try_once(client).await?;
        let samples = self.run.samples.get().expect("the samples come before the clients");
        let sample = if self.is_update() { &samples.update } else { &samples.read };

        if success.look != *sample {
            return Err(format!("{}, unlike a success", success.printed));
        }
        Ok(success.value)
    }

    /// Runs the command, and judges it by all but its look. An error says what it has done instead.
    async fn try_once(&self, client: Option<u16>) -> Result<Success, String> {
        let Run { driver, workload, file, .. } = self.run;
        let script = if self.is_update() { workload.update() } else { workload.read.as_ref() };
        let mut command = self.run.command(script.map(|script| script.get_ref().as_str()));
        command.env("TRIBUNAL_SERVER", driver.name(self.assignment.server));
        if self.is_update() {
            command.env("TRIBUNAL_VALUE", self.value.to_string());
        }

        let start = driver.now();
        let limit = file.call_timeout.as_ref().map_or(TIMEOUT, |time| time.get_ref().0);
        let recorded = timeout(limit, driver.commands().exec_recorded(client, &command)).await;
        let recorded = recorded.map_err(|_| format!("gets no answer within {limit:?}"))?;

        let output = &recorded.output;
        match output.status.code() {
            Some(0) => {}
            // A shell exits with these if it cannot execute or find a program.
            Some(126 | 127) => {
                let why = format!(
                    "`{}` needs a missing program: it ends with {}",
                    self.key(),
                    describe_output(output)
                );
                return driver.refuse(why).await;
            }
            _ => return Err(format!("ends with {}, and {}", output.status, printed(output))),
        }

        let was_disturbed = driver.faults().has_struck_since(start);
        for connection in &recorded.connections {
            check_replies(connection, was_disturbed)?;
        }

        let stdout = String::from_utf8_lossy(&output.stdout);
        let mut words = words_of(&String::from_utf8_lossy(&output.stderr));
        let value = if self.is_update() {
            words.extend(words_of(&stdout));
            self.value()
        } else {
            let value = parse_read(&stdout, workload.add.is_some());
            if value.is_none() && parse_read(&stdout, true).is_some() {
                driver.evidence().add_fact(Fact::Warning(SEVERAL_NUMBERS.to_owned()));
            }
            value.ok_or_else(|| format!("{}, which is no number", printed(output)))?
        };

        // `curl` without `-L` exits with 0 when a follower sends it to the leader.
        let last = recorded.connections.last();
        let response = last.and_then(|last| http::responses(&last.sent, &last.read).pop()?);
        if let Some(redirect) = response.filter(|response| response.status >= 300) {
            return Err(format!("does not follow the redirect {}", redirect.status));
        }

        let has_reply = recorded.connections.iter().any(|connection| !connection.read.is_empty());
        Ok(Success { value, look: Look { words, has_reply }, printed: printed(output) })
    }
}

/// Says on one line what a command has printed last.
fn printed(Output { stdout, stderr, .. }: &Output) -> String {
    let text =
        String::from_utf8_lossy(if stderr.trim_ascii().is_empty() { stdout } else { stderr });
    match text.trim().lines().next_back() {
        Some(line) => format!("prints `{}`", one_line(&masked(line))),
        None => "prints nothing".to_owned(),
    }
}

/// Checks that a server has answered each request of a connection without an error.
fn check_replies(
    Transcript { sent, read, .. }: &Transcript,
    was_disturbed: bool,
) -> Result<(), String> {
    let mut responses = http::responses(sent, read);
    if let Some(last) = responses.pop() {
        let Some(last) = last else { return Err("gets no complete reply".to_owned()) };
        // A body without a length ends with its connection, so a fault cuts it without a sign.
        if last.is_unframed && was_disturbed {
            return Err("gets a reply that a fault may have cut short".to_owned());
        }
    }

    for exchange in wire::Decoder::default().decode(sent, read) {
        // A challenge for credentials or a greeting may fail, and the request still work.
        let is_challenge =
            exchange.reply.as_ref().is_some_and(|reply| reply.text.starts_with("401 "));
        if exchange.intent == history::Intent::Session || is_challenge && !responses.is_empty() {
            continue;
        }
        match exchange.reply {
            Some(reply) if exchange.is_error => {
                return Err(format!("gets the reply {}", reply.text.trim_end()));
            }
            Some(_) => {}
            None => return Err("gets no complete reply".to_owned()),
        }
    }
    Ok(())
}

/// Returns the words of a text that have no digit. The others may be values, times or ids.
fn words_of(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| !letter.is_alphanumeric());
    words
        .filter(|word| !word.is_empty() && !word.contains(char::is_numeric))
        .map(str::to_owned)
        .collect()
}

/// Parses what `read` has printed: the elements of a set, or a register's value. Nothing is nil.
fn parse_read(text: &str, is_set: bool) -> Option<Value> {
    let numbers: Vec<i64> =
        text.split_whitespace().map(str::parse).collect::<Result<_, _>>().ok()?;
    match numbers[..] {
        _ if is_set => Some(numbers.into()),
        [] => Some(Value::Null),
        [number] => Some(number.into()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(sent: &str, read: &str) -> Result<(), String> {
        let connection = Transcript { stream: 1, sent: sent.into(), read: read.into() };
        check_replies(&connection, true)
    }

    #[test]
    fn an_error_or_a_missing_reply_is_no_success() {
        let add = "*3\r\n$4\r\nSADD\r\n$1\r\ns\r\n$1\r\n7\r\n";
        assert_eq!(check(add, ":1\r\n"), Ok(()));
        assert!(check(add, "-READONLY replica\r\n").is_err());
        assert!(check(add, "").is_err());

        let put = "PUT /k HTTP/1.1\r\nContent-Length: 1\r\n\r\n7";
        assert_eq!(check(put, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"), Ok(()));
        assert!(check(put, "HTTP/1.1 503 Busy\r\nContent-Length: 0\r\n\r\n").is_err());
        assert!(check(put, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n12").is_err());
        assert!(check(put, "HTTP/1.0 200 OK\r\n\r\n12").is_err());
    }

    #[test]
    fn a_look_ignores_values_but_not_errors() {
        assert_eq!(words_of(r#"{"revision":"7"}"#), words_of(r#"{"revision":"12"}"#));
        assert_ne!(words_of(r#"{"revision":"7"}"#), words_of(r#"{"error":"7"}"#));
    }

    #[test]
    fn a_read_prints_only_numbers() {
        assert_eq!(parse_read("\n", false), Some(Value::Null));
        assert_eq!(parse_read("7\r\n", false), Some(json!(7)));
        assert_eq!(parse_read("7\n8\n", false), None);
        assert_eq!(parse_read("7\n8\n", true), Some(json!([7, 8])));
        assert_eq!(parse_read("", true), Some(json!([])));
        assert_eq!(parse_read("LOADING 7", true), None);
    }
}
