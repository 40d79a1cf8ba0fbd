//! The history of a run, as JSON lines for the checkers.

use check::{Check, Judgement};
use explorer::Verdict;
use explorer::output::one_line;
use oracle::json;
use serde_json::Value;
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
    /// The number of entries before the requests that only decide recovery.
    sealed: Option<usize>,
}

#[derive(Clone)]
pub(crate) struct Entry {
    /// An object with Jepsen's fields.
    pub(crate) fields: Value,
    pub(crate) at: Duration,
    pub(crate) by: Role,
    /// Its column: that of a client, or one of the body's.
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

    /// Returns the checker's verdict, and reports what it has seen.
    pub(crate) async fn judge(&self, driver: &Driver, check: &Check) -> Verdict {
        let Judgement { verdict, checked, operations, unjudged, assumptions, .. } =
            self.check(driver, check).await;
        match checked {
            Ok(line) => {
                let mut rest = self.entries.iter().skip(line.saturating_sub(1));
                if let Some(Entry { fields, at, .. }) = rest.next() {
                    let end = rest.find(|it| it.fields["process"] == fields["process"]);
                    let [start, end] = [*at, end.map_or(*at, |it| it.at)].map(nanos);
                    driver.evidence().report(Event::Judged { start, end });
                }
            }
            Err(why) => driver.evidence().report(Event::Unchecked(one_line(&why))),
        }
        for (line, Entry { fields, at, by, .. }) in (1..).zip(&self.entries) {
            let (used, by) = (operations.get(&line), *by);
            if fields["type"] == "invoke" {
                driver.evidence().report_at(
                    *at,
                    Event::Attempt { by, kind: used.map(|used| used.kind.clone()) },
                );
            } else if let Some(used) = used.filter(|it| it.is_success) {
                driver.evidence().report_at(*at, Event::Success { by, kind: used.kind.clone() });
            }
        }
        unjudged.into_iter().for_each(|f| driver.evidence().add_fact(Fact::Unjudged(f)));
        assumptions
            .iter()
            .for_each(|what| driver.evidence().add_fact(Fact::Assumed(one_line(what))));
        verdict
    }

    /// Records that later entries only decide recovery.
    pub(crate) fn seal(&mut self) {
        self.sealed = Some(self.entries.len());
    }

    pub(crate) fn drop_added(&mut self) {
        self.entries.truncate(self.sealed.unwrap_or(usize::MAX));
    }

    pub(crate) fn text(&self, driver: &Driver) -> String {
        let line = |Entry { fields, client, .. }: &Entry| {
            let mut fields = fields.clone();
            fields["label"] = driver.clients().name(*client).into();
            json::text(&fields) + "\n"
        };
        self.entries.iter().map(line).collect()
    }

    /// Attaches the history to the run, and returns its text.
    pub(crate) fn attach(&self, driver: &Driver, check: Option<&Check>) -> String {
        let text = self.text(driver);
        if !text.is_empty() {
            driver.story().keep_history(check.map_or("", |check| &check.flags), &text);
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
                cited.for_each(|entry| driver.story().cite(entry.call));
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
