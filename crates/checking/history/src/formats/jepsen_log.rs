//! Reads operations from Jepsen's log or console output: process, type, function, value and error.
//! The prefix of each line varies between versions and users.
//!
//! ```text
//! INFO  jepsen.util - 3 :invoke :cas [4 2]
//! 2026-01-31 12:00:00,545{GMT} INFO [jepsen worker 3] jepsen.util: 3 :info :cas [4 2] :timed-out
//! 3 :invoke :cas [4 2]
//! ```

use super::failure::observe_failed_cas;
use super::number::is_number;
use super::operation::{DEFAULT_FUNCTION, function, unexpected};
use super::processes::Processes;
use super::syntax::{Syntax, is_elided};
use super::values::{first, only};
use crate::recorded::{Assumptions, Entry, Kind, Misread, Problem, Process, Recorded};
use crate::value::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The loggers that print operations. A truncated operation from one of them is an error, rather
/// than unrelated output to skip.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// The fields in which structured logs keep their text.
const MESSAGES: [&str; 4] = ["message", "msg", "log", "MESSAGE"];

const EXAMPLE: &str = "a line such as \"INFO  jepsen.util - 0 :invoke :read nil\"";

/// Returns whether a line records an operation, or looks like a malformed one.
pub(crate) fn is_operation(line: &str) -> bool {
    let line = message(line);
    payload(&line, &BTreeSet::new()).is_some() || resembles_operation(&line)
}

/// Parses the operations of a log, skipping other messages, stack traces and test results. A log
/// that has text but no operations is an error.
pub(crate) fn entries<'a>(
    text: &'a str,
    assumptions: &Assumptions,
) -> impl Iterator<Item = Result<Entry<'a>, Misread>> + use<'a> {
    let mut log = Log {
        assumptions: assumptions.clone(),
        processes: Processes::new(assumptions.clone()),
        named: BTreeSet::new(),
        has_operations: false,
    };
    let entries = text.lines().zip(1..).filter_map(move |(text, line)| {
        let entry = match message(text) {
            Cow::Borrowed(text) => log.line(text, line)?,
            Cow::Owned(text) => log.line(&text, line)?.map(Entry::into_owned),
        };
        Some(entry.map_err(|problem| Misread { line, problem }))
    });
    let mut entries = entries.peekable();
    let other = match entries.peek() {
        None => text.lines().zip(1..).find(|(line, _)| !line.trim().is_empty()),
        Some(_) => None,
    };
    let other = other.map(|(text, line)| Misread { line, problem: unexpected(&text, EXAMPLE) });
    other.map(Err).into_iter().chain(entries)
}

/// Returns a line, or its message if it is a JSON object.
pub(crate) fn message(line: &str) -> Cow<'_, str> {
    let is_json = line.starts_with('{') && line.trim_end().ends_with('}');
    let log = is_json.then(|| only(line, Syntax::Json).ok()).flatten();
    let message = log
        .and_then(|log| Some(MESSAGES.iter().find_map(|field| log.get(field)?.word())?.to_owned()));
    message.map_or(Cow::Borrowed(line), Cow::Owned)
}

/// The state that is needed to read the lines of one log, in order.
struct Log {
    assumptions: Assumptions,
    processes: Processes,
    /// The clients that have a name instead of a number.
    named: BTreeSet<String>,
    has_operations: bool,
}

impl Log {
    /// Parses a line. Returns `None` if it is unrelated output.
    fn line<'a>(&mut self, text: &'a str, line: usize) -> Option<Result<Entry<'a>, Problem>> {
        if let Some(payload) = payload(text, &self.named) {
            self.has_operations = true;
            return Some(self.operation(payload, line));
        }
        if resembles_operation(text) {
            return Some(Err(unexpected(&text.trim(), EXAMPLE)));
        }
        if self.has_operations && text.contains("jepsen.core") && text.contains("Running test") {
            return Some(Err(unexpected(&"the start of a second test", "the log of one test")));
        }
        if text.starts_with("{:") && text.contains(":type :invoke") {
            self.assumptions.note("operation maps in the log are not part of the history");
        }
        None
    }

    fn operation<'a>(&mut self, payload: &'a str, line: usize) -> Result<Entry<'a>, Problem> {
        let expected = "a process, :invoke, :ok, :fail or :info, an :f and a value";
        let wrong = || unexpected(&payload, expected);
        let (name, rest) = word(payload).ok_or_else(wrong)?;
        let (kind, rest) = word(rest).ok_or_else(wrong)?;
        let kind = Kind::parse_lenient(kind).ok_or_else(wrong)?;
        let process = Value::Text(Cow::Borrowed(name.trim_start_matches(':').trim_matches('"')));
        let process = Process::of(process).filter(|_| name != "nil").unwrap_or(Process::Unnamed);
        let process = self.processes.identify(process, Some(kind));
        if !process.is_client() {
            return Ok(nemesis(line, process, rest));
        }
        if matches!(process, Process::Other(_)) && !self.named.contains(name) {
            self.named.insert(name.to_owned());
        }
        let (f, rest) = word(rest).filter(|(f, _)| !f.starts_with('[')).ok_or_else(wrong)?;
        let f = if f == "nil" {
            self.assumptions.note(DEFAULT_FUNCTION);
            Cow::Borrowed("txn")
        } else {
            function(Cow::Borrowed(f.trim_matches('"')))
        };
        let rest = rest.trim_end();
        let completed = matches!(kind, Kind::Fail | Kind::Info);
        let (value, after) = match first(rest) {
            _ if rest.is_empty() => return Err(unexpected(&"nothing", "one value")),
            Ok(parsed) => parsed,
            // The value of a `:fail` or `:info` is unused. It may be an exception that does not
            // parse.
            Err(_) if completed => (Value::Nil, rest),
            Err(misread) => return Err(misread.problem),
        };
        if !completed && !after.is_empty() && !after.starts_with('\t') || resembles_operation(after)
        {
            return Err(unexpected(&after.trim(), "one value"));
        }
        if !completed && is_elided(&value) {
            return Err(unexpected(&rest.trim(), "a value without `...`"));
        }
        let recorded = Recorded { line, kind, process, f, key: None, value, time: None };
        if recorded.process == Process::Unnamed {
            self.processes.pair_unnamed(&recorded, None)?;
        }
        let mut entry = Entry { recorded, error: error(after), is_final: false, index: None };
        observe_failed_cas(&mut entry, &self.assumptions);
        Ok(entry)
    }
}

/// Creates the entry for a line of the nemesis (Jepsen's fault injector), whose function and value
/// can have any form.
fn nemesis<'a>(line: usize, process: Process<'a>, rest: &'a str) -> Entry<'a> {
    let parsed = first(rest).ok().and_then(|(f, rest)| Some((f, first(rest).ok()?.0)));
    let (f, value) = match parsed {
        Some((Value::Word(f) | Value::Text(f), value)) => (f, value),
        Some((f, value)) => (Cow::Owned(f.to_string()), value),
        None => (Cow::Borrowed(rest.trim()), Value::Nil),
    };
    Recorded { line, kind: Kind::Info, process, f, key: None, value, time: None }.into()
}

/// Parses the error column, whose strings may lack quotes. `history.txt` never quotes them, as in
/// `[:precondition-failed expected 1, but had 2]`, and `jepsen.log` quotes only nested ones.
pub(crate) fn error(text: &str) -> Value<'_> {
    let text = text.trim();
    let named = text.strip_prefix("[:").and_then(|rest| rest.split_once(' '));
    if let Some((name, details)) = named
        && details.starts_with(char::is_alphabetic)
        && details != "nil]"
    {
        let details = details.trim_suffix(']');
        return Value::List(vec![Value::Word(name.into()), Value::Text(details.into())]);
    }
    match text {
        "" => Value::Nil,
        _ if text.starts_with(char::is_alphabetic) => Value::Text(text.into()),
        _ => only(text, Syntax::Edn)
            .or_else(|_| only(text, Syntax::Loose))
            .unwrap_or(Value::Text(text.into())),
    }
}

/// Returns the part of a line that holds an operation, starting at its process. The operation may
/// be truncated. `named` holds the non-numeric client names seen so far.
fn payload<'a>(line: &'a str, named: &BTreeSet<String>) -> Option<&'a str> {
    // The last two words, the text from the last one on, and the number of open braces before it.
    let (mut logger, mut process, mut from_process, mut braces) = ("", "", "", 0_isize);
    let mut rest = line;
    while let Some((current, after)) = word(rest) {
        let tabbed = rest.starts_with('\t') && after.starts_with('\t');
        // Without its colon, `info` is more likely the level of a message.
        let is_column = tabbed && logger.is_empty() && process.parse::<u16>().is_ok();
        let kind = if current.starts_with(':') {
            Kind::parse_lenient(current)
        } else {
            Kind::of(current).filter(|_| is_column)
        };
        if let Some(kind) = kind.filter(|_| !process.is_empty() && (braces <= 0 || tabbed)) {
            let has_f = tabbed || after.trim_start().starts_with([':', '"']);
            let after_logger =
                logger.is_empty() || logger.ends_with([':', '-']) || logger.contains('.');
            // The process may follow the prefix without a space: `[main]0`.
            let prefix = process.trim_end_matches(|c: char| c.is_ascii_digit());
            let numbered = prefix.len() < process.len()
                && (matches!(prefix, "" | "-") || prefix.ends_with([']', ')', ':', '>', '|']));
            if numbered && (has_f || after_logger) {
                return Some(&from_process[if prefix == "-" { 0 } else { prefix.len() }..]);
            }
            let is_known = process.ends_with("nemesis") || named.contains(process);
            let is_key = process.ends_with(":type");
            if has_f && !is_key && (tabbed || after_logger || is_known || kind == Kind::Invoke) {
                return Some(from_process);
            }
        }
        braces += current.matches('{').count() as isize - current.matches('}').count() as isize;
        (logger, process, from_process, rest) = (process, current, rest.trim_start(), after);
    }
    let logger = LOGGERS.iter().find_map(|logger| Some(line.split_once(logger)?.1));
    let said = logger.unwrap_or(line).trim_start_matches([':', ' ', '-', '\t']);
    let (process, rest) = word(said)?;
    // A printed map may have a line such as `  1 :a,`.
    let is_entry = line.starts_with(' ') && line.trim_end().ends_with([',', '}']);
    let half = rest.trim_start().starts_with(':') && (logger.is_some() || !is_entry);
    (is_number(process) && (half || logger.is_some() && rest.trim().is_empty())).then_some(said)
}

/// Returns whether a text has a number, an event type and a keyword in a row, as in `3 :ok :read`,
/// whatever separates them. Such a line must not be skipped as unrelated output.
fn resembles_operation(text: &str) -> bool {
    /// The possible column separators. The first three are how some loggers escape a tab.
    const SEPARATORS: [&str; 8] = ["\\t", "#011", "^I", "\t", " ", ",", "|", ";"];
    let trim = |mut text: &str, strip: for<'t> fn(&'t str, &str) -> Option<&'t str>| {
        let length = text.len();
        while let Some(rest) = SEPARATORS.iter().find_map(|separator| strip(text, separator)) {
            text = rest;
        }
        length - text.len()
    };
    text.match_indices(':').any(|(at, _)| {
        let (before, rest) = (&text[..at], &text[at + 1..]);
        let (kind, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_alphabetic).count());
        if Kind::of(kind).is_none() || after.is_empty() {
            // The type may be misspelled or truncated.
            let process = before.strip_suffix('\t');
            return process.is_some_and(|text| text.ends_with(|c: char| c.is_ascii_digit()));
        }
        let left = trim(before, |text, separator| text.strip_suffix(separator));
        let right = trim(after, |text, separator| text.strip_prefix(separator));
        left > 0
            && right > 0
            && before[..at - left].ends_with(|c: char| c.is_ascii_digit() || c == ']')
            && after[right..].starts_with(':')
    })
}

/// Splits off the first word.
fn word(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    let end = text.find(char::is_whitespace).unwrap_or(text.len());
    (end > 0).then(|| text.split_at(end))
}
