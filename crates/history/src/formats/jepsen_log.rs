//! Reads operations from Jepsen's log or console output: process, type, function, value and error.
//! The prefix of each line varies between versions and users.
//!
//! ```text
//! INFO  jepsen.util - 3 :invoke :cas [4 2]
//! 2026-01-31 12:00:00,545{GMT} INFO [jepsen worker 3] jepsen.util: 3 :info :cas [4 2] :timed-out
//! 3 :invoke :cas [4 2]
//! ```

use super::number::is_number;
use super::operation::{answered, function};
use super::syntax::{Syntax, first, only};
use crate::recorded::{Kind, Misread, Problem, Process, Recorded, start_of};
use crate::value::Value;
use std::borrow::Cow;

/// The loggers that print operations. A truncated operation from them is an error, not other
/// output.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// Returns whether a line records an operation.
pub(crate) fn is_operation(line: &str) -> bool {
    payload(&message(line)).is_some()
}

/// Parses the operations of a log, skipping other messages, stack traces and results. A text with
/// only such lines is an error.
pub(crate) fn recorded(text: &str) -> impl Iterator<Item = Result<Recorded<'_>, Misread>> {
    let mut operations = text
        .lines()
        .zip(1..)
        .filter_map(|(text, line)| match message(text) {
            Cow::Borrowed(text) => Some(operation(payload(text)?, line)),
            Cow::Owned(text) => Some(operation(payload(&text)?, line).map(Recorded::into_owned)),
        })
        .peekable();
    let none = operations.peek().is_none();
    let other = text.lines().zip(1..).find(|(line, _)| none && !line.trim().is_empty());
    let other = other.map(|(text, line)| {
        let expected = "a line such as \"INFO  jepsen.util - 0 :invoke :read nil\"";
        Err(Misread { line, problem: Problem::Text { found: start_of(text), expected } })
    });
    other.into_iter().chain(operations)
}

/// Returns a line, or its `message` field if it is a JSON object.
fn message(line: &str) -> Cow<'_, str> {
    let is_json = line.starts_with('{') && line.contains("\"message\"");
    let log = is_json.then(|| only(line, Syntax::Json).ok()).flatten();
    let message = log.and_then(|log| Some(log.get("message")?.word()?.to_owned()));
    message.map_or(Cow::Borrowed(line), Cow::Owned)
}

/// Returns the operation in a line, starting at its process. It may be truncated.
fn payload(line: &str) -> Option<&str> {
    for (at, _) in line.match_indices(':') {
        let kind = line[at + 1..].split(char::is_whitespace).next().and_then(Kind::of);
        let before = line[..at].trim_end();
        if kind.is_none() || before.len() == at || before.is_empty() {
            continue;
        }
        let process = before.rsplit(char::is_whitespace).next().unwrap_or_default();
        let process = before.len() - process.len();
        let logger = before[..process].trim_end();
        let name = logger.rsplit(char::is_whitespace).next().unwrap_or_default();
        let told = logger.is_empty() || name.ends_with([':', '-']) || name.contains('.');
        return told.then(|| &line[process..]);
    }
    let logger = LOGGERS.iter().find_map(|logger| Some(line.split_once(logger)?.1));
    let said = logger.unwrap_or(line).trim_start_matches([':', ' ', '-', '\t']);
    let (process, rest) = word(said)?;
    let half = is_number(process) && rest.trim_start().starts_with(':');
    (half || logger.is_some() && is_number(process) && rest.trim().is_empty()).then_some(said)
}

fn operation(payload: &str, line: usize) -> Result<Recorded<'_>, Misread> {
    let wrong = |found: &str, expected| Misread {
        line,
        problem: Problem::Text { found: start_of(found), expected },
    };
    let expected = "a process, :invoke, :ok, :fail or :info, an :f and a value";
    let (process, rest) = word(payload).ok_or_else(|| wrong(payload, expected))?;
    let (kind, rest) = word(rest).ok_or_else(|| wrong(payload, expected))?;
    let kind = kind.strip_prefix(':').and_then(Kind::of).ok_or_else(|| wrong(payload, expected))?;
    let process = process.trim_start_matches(':');
    let process = Process::of(Value::Text(Cow::Borrowed(process))).unwrap_or(Process::Unnamed);
    let recorded = |kind, f, value| Recorded {
        line,
        kind,
        process: process.clone(),
        f,
        key: None,
        value,
        time: None,
    };
    // A nemesis entry can have any form.
    if !process.is_client() {
        return Ok(recorded(Kind::Info, Cow::Borrowed(rest.trim()), Value::Nil));
    }
    let (f, rest) = word(rest).ok_or_else(|| wrong(payload, expected))?;
    let f = function(Cow::Borrowed(f.trim_matches('"')));
    let (rest, at) = (rest.trim_end(), |misread: Misread| Misread { line, ..misread });
    let (value, error) = match kind {
        Kind::Invoke => (only(rest, Syntax::Edn).map_err(at)?, ""),
        Kind::Ok => first(rest).map_err(at)?,
        // Their value is not used, and may be an exception that does not parse.
        Kind::Fail | Kind::Info => first(rest).unwrap_or((Value::Nil, rest)),
    };
    if rest.trim().is_empty() || kind == Kind::Ok && !error.is_empty() && !error.starts_with('\t') {
        return Err(wrong(if error.is_empty() { "nothing" } else { error.trim() }, "one value"));
    }
    let (kind, value) = answered(kind, &f, value, &Value::Text(Cow::Borrowed(error)));
    Ok(recorded(kind, f, value))
}

/// Splits off the first word.
fn word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let end = text.find(char::is_whitespace).unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}
