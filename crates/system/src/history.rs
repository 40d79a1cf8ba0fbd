//! The history of a run, as JSON lines for the checkers.

use crate::json;
use crate::subject::Evidence;
use check::Check;
use explorer::Verdict;
use serde_json::Value;
use service::driver::Driver;
use std::collections::{BTreeMap, BTreeSet};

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

    /// Returns the checker's verdict. A history with nothing to check holds, but is no evidence.
    pub(crate) async fn judge(&self, driver: &Driver, check: &Check) -> Verdict {
        let text: String = self.entries.iter().map(|it| json::text(&it.fields) + "\n").collect();
        match check.judge(&text) {
            Ok(Some(verdict)) if !self.has_only_new_keys() => {
                driver.mark(Evidence::Judged.mark());
                verdict
            }
            Ok(_) => Verdict::Holds,
            Err(misread) => {
                let why = match self.entries.get(misread.line.wrapping_sub(1)) {
                    Some(Entry { fields, source }) => {
                        format!("{source}: {}\n    │ {:.300}", misread.problem, fields.to_string())
                    }
                    None => format!("the history: {misread}"),
                };
                driver.refuse(why).await
            }
        }
    }

    /// Returns whether several operations have a key, and no two the same. The checker would take
    /// those for request ids on one object, and so shrinking could invent a violation.
    fn has_only_new_keys(&self) -> bool {
        let invocations = self.entries.iter().filter(|it| it.fields["type"] == "invoke");
        let mut keys = invocations.filter_map(|it| it.fields.get("key").or(it.fields.get("k")));
        let mut seen = BTreeSet::new();
        keys.all(|key| seen.insert(key.to_string())) && seen.len() > 1
    }
}

/// Formats a value for a story, without quotes.
pub(crate) fn terse(value: &Value) -> String {
    json::text(value).replace('"', "")
}
