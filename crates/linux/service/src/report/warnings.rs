//! The warnings of a report: signs that a test could be stronger, or that its system has a flaw
//! which the test allows. Each says what to change. Anything that could hide a violation is a
//! [doubt](crate::evidence::doubts) instead.

use crate::evidence::rules::Searched;
use crate::evidence::{Count, Fact};
use explorer::trace::plural;

impl Searched<'_> {
    /// Returns the warnings about mistakes that may have weakened the test.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (fact, count) in &self.totals.facts {
            warnings.extend(self.warning_about(fact, count));
        }
        warnings.extend(self.failover_warning());

        for key in self.unused_assumptions() {
            warnings.push(format!(
                "`unsimulated` has {key:?}, but this search met no such unsimulated call"
            ));
        }
        warnings
    }

    fn warning_about(&self, fact: &Fact, Count { cases, seed }: &Count) -> Option<String> {
        let cases = format!("in {}, such as seed {seed}", plural(*cases as usize, "case"));
        match fact {
            Fact::Unreachable(what) | Fact::Warning(what) => Some(what.clone()),
            Fact::SlowRecovery => Some(format!(
                "recovery was slow {cases}: final got its answers only when it was repeated. Make \
                 it retry, because a pooled connection may be dead, or set `recovery_time` in \
                 [workload]"
            )),
            Fact::SlowState => Some(format!(
                "recovery was slow {cases}: the results matched a serial run only after an \
                 extra wait, or further attempts. If that is intended, raise `recovery_time` \
                 in [workload]"
            )),
            Fact::FailedRequest { request, quote } => Some(format!(
                "`{request}` failed without any fault {cases}. To make that a violation, set \
                 `available_during = \"none\"` at the top of the file\n{quote}"
            )),
            Fact::RepliesDiffer { requests, quote } => Some(format!(
                "only successful replies differ for {requests}, {cases}. To make that a \
                 violation, set `replies = true` in [workload]\n{quote}"
            )),
            Fact::Lost { group, quote } => Some(format!(
                "a machine of {group} stayed down after damage to its disk, {cases}. \
                 `may_lose` allows that\n  {quote}"
            )),
            Fact::KeepsExiting(name) => {
                Some(format!("{name} still exited with errors after the faults had ended, {cases}"))
            }
            _ => None,
        }
    }

    /// Returns the keys of `unsimulated` that have certainly had no effect.
    fn unused_assumptions(&self) -> Vec<&str> {
        let Self { report, totals, test, .. } = self;

        // A run that is aborted returns no facts.
        let all_passed =
            report.unknown == 0 && report.findings.is_empty() && report.known.is_empty();
        if report.cases == 0 || !all_passed {
            return Vec::new();
        }

        let mut used = Vec::new();
        for fact in totals.facts.keys() {
            if let Fact::Unsimulated(call, _) = fact {
                used.push(call.as_str());
            }
        }

        // A use that is recorded under a description of its flag, not under a key, may have matched
        // any key. Then no key is certainly unused.
        let mut keys: Vec<&str> = test.machines.unsimulated.iter().map(|(key, _)| &**key).collect();
        if !used.iter().all(|call| keys.contains(call)) {
            return Vec::new();
        }
        keys.retain(|key| !used.contains(key));
        keys
    }
}
