//! Reports a search's changes of cluster members, `admin` commands and digests.

use super::Fact;
use super::rules::Searched;
use explorer::trace::plural;
use explorer::{Field, field};
use serde_json::{Value, json};

const COMPARED: Fact = Fact::Digests { are_compared: true };

impl Searched<'_> {
    /// Returns report lines that count the changes of members, the digests and the commands.
    pub(crate) fn cluster_lines(&self) -> Vec<Field> {
        let all = plural(self.report.cases as usize, "case");
        let counted = [
            (Fact::Replaced, "replaced a member"),
            (Fact::Removed, "removed a member"),
            (COMPARED, "compared the servers' digests"),
        ];

        let reached = counted.iter().filter(|(fact, _)| self.totals.cases(fact) > 0);
        let mut lines = Vec::from_iter(reached.map(|(fact, what)| {
            Field::plain(format!("  {what} in {} of {all}", self.totals.cases(fact)))
        }));
        lines.extend(self.test.admin().iter().filter_map(|name| self.admin_line(name)));
        lines
    }

    /// Counts the runs of an `admin` command. The report has another line for any operation that
    /// has never succeeded.
    fn admin_line(&self, name: &str) -> Option<Field> {
        match self.totals.operations.get(name) {
            None => Some(field!(
                "not exercised",
                "the command {name:?}: no case ran it amid the faults"
            )),
            Some((_, 0, _)) => None,
            Some((runs, successes, _)) => {
                Some(field!("admin", "{name:?} succeeded in {successes} of {runs} attempts"))
            }
        }
    }

    /// Returns the numbers of cases with each change of members, as JSON.
    pub(crate) fn members_json(&self) -> Value {
        let [replaced, removed] =
            [Fact::Replaced, Fact::Removed].map(|fact| self.totals.cases(&fact));
        json!({ "replaced": replaced, "removed": removed })
    }

    /// Returns the number of cases that have compared digests.
    pub(crate) fn compared_digests(&self) -> u64 {
        self.totals.cases(&COMPARED)
    }
}
