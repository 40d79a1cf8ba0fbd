//! Chooses the log lines of a trace: errors, and the last output of a machine that stops answering.
//!
//! Programs print free text, so errors are recognized by their words.

use super::{Chooser, Reason, is_operation};
use crate::narration::without_digits;
use explorer::output::one_line;
use explorer::trace::parts::{FxHashSet, Line, Rank, log_events};
use serde_json::Value;
use world::{EventKind, TraceEvent};

/// The limit for each of three sets of errors: the first, the last and the uncaught ones.
const MAX_ERRORS: usize = 4;
/// How many of the first errors are as important as a change of data.
const MAX_FIRST_ERRORS: usize = 2;
/// The maximum number of log lines shown for a machine that has stopped answering.
const MAX_LAST_WORDS: usize = 3;
/// The maximum number of log lines shown that are not errors.
const MAX_OTHERS: usize = 8;

/// Returns a line for each log event.
pub(super) fn lines(events: &[TraceEvent]) -> impl Iterator<Item = Line> {
    log_events(events).into_iter().map(|index| {
        let log = &events[index];
        let text = message_first(&log.text).unwrap_or_else(|| log.text.clone());
        Line::new(index, log, Rank::Minor, text)
    })
}

/// Reorders a JSON log line so that its level and message come first and survive truncation.
/// Returns `None` if the line is not a JSON object with both.
fn message_first(line: &str) -> Option<String> {
    let mut fields: serde_json::Map<_, _> = serde_json::from_str(line).ok()?;
    let mut take = |keys: &[&str]| keys.iter().find_map(|key| fields.remove(*key));
    let message = take(&["msg", "message", "event"])?;
    let level = take(&["level", "severity", "levelname"])?;

    // pino and bunyan use numeric levels.
    let level = match level.as_u64() {
        Some(50..) => "error",
        Some(40..) => "warn",
        _ => level.as_str().unwrap_or("info"),
    };
    fields.retain(|key, _| !["time", "ts", "timestamp", "pid", "hostname"].contains(&&**key));
    Some(one_line(&format!("{level}: {} {}", message.as_str()?, Value::from(fields))))
}

/// Returns whether a log line reports a problem and is not a stack frame.
pub(super) fn is_error(line: &str) -> bool {
    const WORDS: [&str; 10] = [
        "critical",
        "emerg",
        "error",
        "fatal",
        "panic",
        "exception",
        "warn",
        "corrupt",
        "fail",
        "lost",
    ];

    let line = line.to_lowercase();
    // Python joins the tracebacks of chained exceptions with these words.
    let is_frame = line.starts_with(char::is_whitespace) || line.contains("the above exception");
    !is_frame && WORDS.iter().any(|word| line.contains(word))
}

/// Returns whether a log line says that an error has ended a thread or a task.
fn is_uncaught(line: &str) -> bool {
    const PHRASES: [&str; 5] =
        ["exception in thread", "never retrieved", "panicked at", "uncaught", "unhandled"];

    let line = line.to_lowercase();
    !line.starts_with(char::is_whitespace) && PHRASES.iter().any(|phrase| line.contains(phrase))
}

impl Chooser<'_> {
    /// Adds the errors that follow the first call or fault, and the last other log lines.
    pub(super) fn add_logs(&mut self) {
        let logs = self.new_logs();
        let (errors, mut others): (Vec<usize>, Vec<usize>) =
            logs.iter().partition(|line| is_error(&self.lines[**line].text));
        self.add_errors(&errors);

        // Skip stack frames, which would use up the limits below.
        let is_frame = |line: &usize| self.lines[*line].text.starts_with(' ');
        others.retain(|line| !is_frame(line));

        // The last output of a machine that has stopped answering often explains why.
        let silent = self.silent_machine();
        let mut last_words = logs;
        last_words.retain(|line| Some(self.lines[*line].node) == silent && !is_frame(line));

        self.promote(last_words.into_iter().rev().take(MAX_LAST_WORDS), Reason::Context);
        self.promote(others.into_iter().rev().take(MAX_OTHERS), Reason::Background);
    }

    /// Returns the log lines after the first call or fault that repeat no earlier line.
    fn new_logs(&self) -> Vec<usize> {
        let is_start =
            |line: &usize| matches!(self.event(*line).what, EventKind::Fault | EventKind::Invoke);
        let start = (0..self.lines.len()).find(is_start).unwrap_or(0);

        // A restarted program prints its banner again.
        let shape = |line: usize| (self.lines[line].node, without_digits(&self.lines[line].text));
        let banners: FxHashSet<_> = (0..start).map(shape).collect();

        let logs = (start..self.lines.len()).filter(|line| self.event(*line).is_log());
        logs.filter(|line| self.groups[*line] == *line && !banners.contains(&shape(*line)))
            .collect()
    }

    fn add_errors(&mut self, errors: &[usize]) {
        // A process that survives an uncaught error often stops doing part of its job.
        let uncaught = errors.iter().copied().filter(|line| is_uncaught(&self.lines[*line].text));
        self.promote(Vec::from_iter(uncaught.take(MAX_ERRORS)), Reason::Context);

        // The first errors are closest to the cause, and the last ones to the symptom.
        let errors = || errors.iter().copied();
        self.promote(errors().take(MAX_FIRST_ERRORS), Reason::Change);
        self.promote(errors().take(MAX_ERRORS), Reason::Related);
        self.promote(errors().rev().take(MAX_ERRORS), Reason::Related);
    }

    /// Returns the machine that has not answered at the end: the one that got the clients' last
    /// request, or else the victim of the last fault if the last operation has failed.
    fn silent_machine(&self) -> Option<usize> {
        let is_request =
            |event: &TraceEvent| event.what == EventKind::Send && event.incarnation == 0;
        let last_message =
            self.events.iter().rfind(|event| is_request(event) || event.what == EventKind::Reply);
        if let Some(request) = last_message.filter(|event| is_request(event))
            && let Some(server) = request.peer
        {
            return Some(server.index());
        }

        let last_operation = self.events.iter().rfind(|event| is_operation(event))?;
        let last_fault = self.events.iter().rfind(|event| event.what == EventKind::Fault)?;
        (last_operation.what != EventKind::Ok).then_some(last_fault.node.index())
    }
}
