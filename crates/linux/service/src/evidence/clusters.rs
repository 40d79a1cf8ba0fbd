//! Reports a campaign's changes of cluster members, `admin` commands and digests.
//!
//! A cluster's test may replace or remove members, run an operator's commands, and compare a
//! *digest* that each server prints of its data. A campaign in which those have not worked has
//! checked less than its user expects, so its verdict is unknown.

use super::rules::{Campaign, Reason};
use super::{Count, Fact};
use explorer::story::plural;
use serde_json::{Value, json};

const COMPARED: Fact = Fact::Digests { are_compared: true };
const UNCOMPARED: Fact = Fact::Digests { are_compared: false };

impl Campaign<'_> {
    /// Returns a reason for an unknown verdict if a change of the members has never succeeded.
    pub(super) fn unfinished_changes(&self) -> Option<Reason> {
        self.totals.facts.iter().find_map(|(fact, Count { cases, seed })| {
            let Fact::Unreplaced(last) = fact else { return None };
            let text = format!(
                "in {}, a change of the members still failed two minutes after the faults. Either \
                 the cluster is stuck, or the change is not safe to repeat: {last}",
                plural(*cases as usize, "case")
            );
            self.unless_intended("replace", *seed, text)
        })
    }

    /// Returns a reason for an unknown verdict if, in more than half of the cases that asked for
    /// digests, fewer than two servers printed one.
    pub(super) fn uncompared_digests(&self) -> Option<Reason> {
        let Count { cases, seed } = *self.totals.facts.get(&UNCOMPARED)?;
        let all = cases + self.totals.cases(&COMPARED);
        if 2 * cases <= all {
            return None;
        }

        let text = format!("in {cases} of {all} cases, `digest` worked on fewer than two servers");
        self.unless_intended("digest", seed, text)
    }

    /// Returns report lines that count the changes of members, the digests and the commands.
    pub(crate) fn cluster_lines(&self) -> Vec<String> {
        let all = plural(self.report.cases as usize, "case");
        let counted = [
            (Fact::Replaced, "replaced a member"),
            (Fact::Removed, "removed a member"),
            (COMPARED, "compared the servers' digests"),
        ];

        let reached = counted.iter().filter(|(fact, _)| self.totals.cases(fact) > 0);
        let mut lines = Vec::from_iter(
            reached.map(|(fact, what)| format!("  {what} in {} of {all}", self.totals.cases(fact))),
        );
        for (fact, count) in &self.totals.facts {
            if let Fact::Unreplaced(last) = fact {
                let cases = count.cases;
                lines.push(format!("  unchecked  a replacement, in {cases} of {all}: {last}"));
            }
        }
        lines.extend(self.options.admin.iter().filter_map(|name| self.admin_line(name)));
        lines
    }

    /// Counts the runs of an `admin` command. The report has another line for any operation that
    /// has never succeeded.
    fn admin_line(&self, name: &str) -> Option<String> {
        match self.totals.operations.get(name) {
            None => Some(format!("  not exercised   the command {name:?}: no case ran it")),
            Some((_, 0, _)) => None,
            Some((runs, successes, _)) => {
                Some(format!("  admin    {name:?} succeeded in {successes} of {runs} attempts"))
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
