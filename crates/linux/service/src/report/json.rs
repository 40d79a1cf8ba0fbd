//! The object `evidence` of a report in JSON.
//!
//! Programs read it, so it has the same contents with and without `--verbose`, and kinds of faults
//! have their stored names.

use super::checked::UncheckedFault;
use super::failovers::Failovers;
use crate::evidence::Fact;
use crate::evidence::rules::Searched;
use explorer::Field;
use serde_json::{Value, json};

impl Searched<'_> {
    /// Returns what [`Self::checked`] and [`Self::untested`] say, as JSON.
    pub(crate) fn json(&self) -> Value {
        let totals = self.totals;

        let mut faults = Vec::new();
        for UncheckedFault { kind, unchecked, cases } in self.unchecked_faults_by_kind() {
            let seed = unchecked.seed.to_string();
            faults.push((
                kind,
                json!({ "cases": cases, "unchecked": unchecked.cases, "seed": seed }),
            ));
        }
        let operations = totals.operations.iter().map(|(kind, (attempts, successes, _))| {
            (kind, json!({ "attempts": attempts, "successes": successes }))
        });
        let assumed = totals.facts.keys().filter_map(Fact::assumption);
        let Failovers { cases, longest_ms } = self.failovers();
        let mut serial = Vec::from_iter(self.serial_results().map(str::to_owned));
        serial.extend(self.mask_lines().iter().map(Field::unindented));

        json!({
            "limits": self.all_limits(),
            "failovers": { "cases": cases, "longest_ms": longest_ms },
            "sites": self.sites_json(),
            "longest_gap_s": self.longest_gap_s(),
            "members": self.members_json(),
            "digests": self.compared_digests(),
            "uncounted": self.uncounted_json(),
            "settings": self.settings_json(),
            "variations": Value::from_iter(self.variations()),
            "invariants": Value::from_iter(self.compared()),
            "checked": Value::from_iter(self.checks()),
            "unchecked": totals.unchecked(&None).map_or(0, |(count, _)| count.cases),
            "unjudged": Value::from_iter(self.open_doubts()),
            "unchecked_faults": Value::from_iter(faults),
            "operations": Value::from_iter(operations),
            "assumed": Value::from_iter(assumed),
            "serial": serial,
            "ignored": self.report.known.iter().map(|finding| finding.count).sum::<u64>(),
        })
    }

    /// Returns the lines about the search's limits.
    fn all_limits(&self) -> Vec<String> {
        let mut lines = Vec::from_iter(self.late_line());
        lines.extend(self.fault_period_line());
        lines.extend(self.missed_lines());
        lines.extend(self.unlisted_kinds_line());
        lines.extend(self.general_limits().into_iter().map(Field::plain));
        lines.iter().map(Field::unindented).collect()
    }
}
