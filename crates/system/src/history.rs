//! The history of a run, as JSON lines for the checkers.

use crate::json;
use check::{Check, Judgement};
use explorer::Verdict;
use serde_json::Value;
use service::driver::{self, Driver, Fact, one_line};
use std::collections::BTreeMap;
use std::time::Duration;

/// The invocations and completions so far, in the order in which they happened.
#[derive(Clone, Default)]
pub(crate) struct History {
    pub(crate) entries: Vec<Entry>,
    /// The number of processes that each client has had.
    processes: BTreeMap<u16, u32>,
}

#[derive(Clone)]
pub(crate) struct Entry {
    /// An object with Jepsen's fields.
    pub(crate) fields: Value,
    pub(crate) at: Duration,
    pub(crate) client: u16,
    /// The id of its operation's call.
    pub(crate) call: u32,
    /// Where it comes from, for an error.
    pub(crate) source: String,
}

impl History {
    /// Returns a new process for a client. Those of client 2 are 2, 102, 202 and so on.
    pub(crate) fn new_process(&mut self, client: u16) -> u32 {
        let count = self.processes.entry(client).or_default();
        *count += 1;
        100 * (*count - 1) + u32::from(client)
    }

    /// Returns the checker's verdict, and adds what it has checked to the case's evidence.
    pub(crate) async fn judge(&self, driver: &Driver, check: &Check) -> Verdict {
        let Judgement { verdict, checked, mut operations, unjudged, assumptions, .. } =
            self.check(driver, check).await;
        match checked {
            Ok(line) => {
                let mut rest = self.entries.iter().skip(line.saturating_sub(1));
                if let Some(Entry { fields, at, .. }) = rest.next() {
                    let end = rest.find(|it| it.fields["process"] == fields["process"]);
                    driver.checked(driver::Check::History, *at, end.map_or(*at, |it| it.at));
                }
            }
            Err(why) => driver.add_fact(Fact::Unchecked(one_line(&why))),
        }
        // A success of the setup or of `final` does not stand for the clients' own.
        for (f, (_, successes)) in &mut operations {
            let is_it =
                |it: &&Entry| it.fields["f"].as_str().is_some_and(|it| it.eq_ignore_ascii_case(f));
            let (clients, others): (Vec<_>, Vec<_>) =
                self.entries.iter().filter(is_it).partition(|it| it.client < driver.client_count());
            let others =
                others.iter().filter(|it| it.fields["type"] == "ok" && !clients.is_empty());
            *successes = successes.saturating_sub(others.count() as u32);
        }
        driver.count_operations(operations);
        unjudged.into_iter().for_each(|f| driver.add_fact(Fact::Unjudged(f)));
        assumptions.iter().for_each(|what| driver.add_fact(Fact::Assumed(one_line(what))));
        verdict
    }

    /// Attaches the history to the run, and returns its text.
    pub(crate) fn attach(&self, driver: &Driver, check: Option<&Check>) -> String {
        let line = |Entry { fields, client, .. }: &Entry| {
            let mut fields = fields.clone();
            fields["label"] = driver.client_name(*client).into();
            json::text(&fields) + "\n"
        };
        let text: String = self.entries.iter().map(line).collect();
        if !text.is_empty() {
            driver.keep_history(check.map_or("", |check| &check.flags), &text);
        }
        text
    }

    /// Runs the checker. A line that it cannot read ends the run.
    pub(crate) async fn check(&self, driver: &Driver, check: &Check) -> Judgement {
        let misread = match check.judge(&self.attach(driver, Some(check))) {
            Ok(mut judgement) => {
                if let Verdict::Violated(anomaly) = &mut judgement.verdict {
                    anomaly.message =
                        anomaly.message.lines().map(one_line).collect::<Vec<_>>().join("\n");
                }
                let cited =
                    judgement.cited.iter().filter_map(|it| self.entries.get(it.wrapping_sub(1)));
                cited.for_each(|entry| driver.cite(entry.call));
                return judgement;
            }
            Err(misread) => misread,
        };
        let why = match self.entries.get(misread.line.wrapping_sub(1)) {
            Some(Entry { fields, source, .. }) => {
                let problem = one_line(&misread.problem.to_string());
                format!("{source}: {problem}\n    │ {}", one_line(&json::text(fields)))
            }
            None => format!("the history: {misread}"),
        };
        driver.refuse(why).await
    }
}
