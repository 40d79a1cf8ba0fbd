//! The history of a run, as JSON lines for the checkers.
//!
//! A checker sees only that text, and refers to operations by line number. This module maps line
//! numbers back to times and calls. Those serve as the evidence for a pass, and in the *trace*, the
//! report's account of a failure.

mod related;

use check::{Check, Judgement};
use explorer::Verdict;
use explorer::output::one_line;
use serde_json::Value;
use serial_oracle::json;
use service::driver::{Driver, Event, Fact, Role};
use std::collections::BTreeMap;
use std::time::Duration;
use world::parts::nanos;

/// The invocations and completions so far, in the order in which they happened.
#[derive(Clone, Default)]
pub(crate) struct History {
    pub(crate) entries: Vec<Entry>,
    /// The number of processes that each client has had.
    processes: BTreeMap<u16, u32>,
    /// The number of entries when the recovery phase began to add requests, or `None` before that.
    sealed: Option<usize>,
}

/// An invocation or a completion.
#[derive(Clone)]
pub(crate) struct Entry {
    /// An object with Jepsen's fields.
    pub(crate) fields: Value,
    pub(crate) at: Duration,
    pub(crate) by: Role,
    /// The number of its client. The setup, the script and `final` are numbered after the clients.
    pub(crate) client: u16,
    /// The id of its operation's call.
    pub(crate) call: u32,
    /// The command and the line that produced the entry, for error messages.
    pub(crate) source: String,
}

impl History {
    /// Returns a new process for a client. Those of client 2 are 2, 102, 202 and so on.
    pub(crate) fn new_process(&mut self, client: u16) -> u32 {
        let count = self.processes.entry(client).or_default();
        *count += 1;
        100 * (*count - 1) + u32::from(client)
    }

    /// Returns the checker's verdict, and records as evidence which operations were checked.
    pub(crate) async fn judge(&self, driver: &Driver, check: &Check) -> Verdict {
        let judgement = self.check(driver, check).await;
        let evidence = driver.evidence();

        match &judgement.checked {
            Ok(line) => {
                if let Some(event) = self.judged_operation(*line) {
                    evidence.report(event);
                }
            }
            Err(why) => evidence.report(Event::Unchecked(one_line(why))),
        }
        self.report_operations(driver, &judgement);

        for function in judgement.unjudged {
            evidence.add_fact(Fact::Unjudged(function));
        }
        for assumption in &judgement.assumptions {
            evidence.add_fact(Fact::Assumed(one_line(assumption)));
        }
        judgement.verdict
    }

    /// Returns the event which says that the checker has judged the operation invoked on a line.
    fn judged_operation(&self, line: usize) -> Option<Event> {
        let mut rest = self.entries.iter().skip(line.saturating_sub(1));
        let invocation = rest.next()?;

        // A process has one operation at a time, so its next entry is the completion.
        let completion = rest.find(|entry| entry.fields["process"] == invocation.fields["process"]);
        let end = completion.unwrap_or(invocation).at;
        Some(Event::Judged { start: nanos(invocation.at), end: nanos(end) })
    }

    /// Reports each attempt and each success, with the kind that the checker has given it.
    fn report_operations(&self, driver: &Driver, judgement: &Judgement) {
        for (line, entry) in (1..).zip(&self.entries) {
            let operation = judgement.operations.get(&line);

            if entry.fields["type"] == "invoke" {
                let kind = operation.map(|operation| operation.kind.clone());
                driver.evidence().report_at(entry.at, Event::Attempt { by: entry.by, kind });
            } else if let Some(operation) = operation
                && operation.is_success
            {
                let kind = operation.kind.clone();
                driver.evidence().report_at(entry.at, Event::Success { by: entry.by, kind });
            }
        }
    }

    /// Returns whether the latest entry is a success.
    pub(crate) fn ends_with_success(&self) -> bool {
        self.entries.last().is_some_and(|entry| entry.fields["type"] == "ok")
    }

    /// Marks the end of the checked history. Later entries serve only the check of recovery.
    pub(crate) fn seal(&mut self) {
        self.sealed = Some(self.entries.len());
    }

    /// Removes the entries since the [seal](Self::seal), if there is one.
    pub(crate) fn drop_added(&mut self) {
        self.entries.truncate(self.sealed.unwrap_or(usize::MAX));
    }

    /// Returns one line of JSON for each entry, labeled with the name of its client.
    pub(crate) fn text(&self, driver: &Driver) -> String {
        let mut text = String::new();
        for entry in &self.entries {
            let mut fields = entry.fields.clone();
            fields["label"] = driver.clients().name(entry.client).into();
            text += &json::text(&fields);
            text.push('\n');
        }
        text
    }

    /// Attaches the history to the run, and returns its text.
    pub(crate) fn attach(&self, driver: &Driver, check: Option<&Check>) -> String {
        let text = self.text(driver);
        if !text.is_empty() {
            driver.trace().keep_history(check.map_or("", |check| &check.flags), &text);
        }
        text
    }

    /// Runs the checker. A line that it cannot read ends the run.
    pub(crate) async fn check(&self, driver: &Driver, check: &Check) -> Judgement {
        let text = self.attach(driver, Some(check));
        let mut judgement = match check.judge(&text) {
            Ok(judgement) => judgement,
            Err(misread) => {
                let why = match self.on_line(misread.line) {
                    Some(entry) => entry.describe_mistake(&misread.problem.to_string()),
                    None => format!("the history: {misread}"),
                };
                return driver.refuse(why).await;
            }
        };

        // The message quotes the programs' values, which may be long or have control characters.
        if let Verdict::Violated(anomaly) = &mut judgement.verdict {
            let lines: Vec<_> = anomaly.message.lines().map(one_line).collect();
            anomaly.message = lines.join("\n");
            // The checker numbers its calls by their lines.
            for call in &mut checkers::Details::edit(anomaly).calls {
                *call = call.and_then(|line| Some(self.on_line(line as usize)?.call));
            }
        }

        for entry in judgement.cited.iter().filter_map(|line| self.on_line(*line)) {
            driver.trace().cite(entry.call);
        }
        for call in related::calls(&self.entries, &judgement) {
            driver.trace().relate(call);
        }
        judgement
    }

    /// Returns the entry on a line of the [text](Self::text). The first line is 1.
    fn on_line(&self, line: usize) -> Option<&Entry> {
        self.entries.get(line.checked_sub(1)?)
    }
}

impl Entry {
    /// Says where an entry that the checker cannot read comes from, and quotes it.
    fn describe_mistake(&self, problem: &str) -> String {
        let quote = one_line(&json::text(&self.fields));
        format!("{}: {}\n    │ {quote}", self.source, one_line(problem))
    }
}
