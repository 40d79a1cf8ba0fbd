//! The warnings of a report: signs that a test is weaker than its author thinks, or that its system
//! has a flaw which the test allows. Each says what to change.

use crate::evidence::rules::Campaign;
use crate::evidence::{Count, Fact};
use explorer::story::plural;

impl Campaign<'_> {
    /// Returns the warnings about mistakes that may have weakened the test.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (fact, count) in &self.totals.facts {
            warnings.extend(self.warning_about(fact, count));
        }
        warnings.extend(self.saga_warning());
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
            Fact::SlowRecovery if self.options.servers.is_some() => Some(format!(
                "recovery was slow {cases}: some of the last operations got their answers only \
                 when they were repeated, and those answers were not checked. If that is \
                 intended, set `recovery_time` in [workload]"
            )),
            Fact::SlowRecovery => Some(format!(
                "recovery was slow {cases}: final got its answers only when it was repeated, \
                 so they were not checked. Make it retry, because a pooled connection may be \
                 dead, or set `recovery_time` in [workload]"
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

    /// Returns a warning if a test of sagas has passed without canceling a request.
    fn saga_warning(&self) -> Option<String> {
        let is_untested = self.has_sagas() && !self.totals.has(&Fact::Canceled);
        (is_untested && self.report.findings.is_empty()).then(|| {
            "no request was canceled in any case, so compensation is untested. Check that \
             `canceled` fits a row of `state`, and list a request whose last step is refused"
                .to_owned()
        })
    }

    /// Returns the keys of `unsimulated` that have certainly had no effect.
    fn unused_assumptions(&self) -> Vec<&str> {
        let Self { report, totals, options, .. } = self;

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
        let mut keys: Vec<&str> = options.unsimulated.iter().map(|(key, _)| *key).collect();
        if !used.iter().all(|call| keys.contains(call)) {
            return Vec::new();
        }
        keys.retain(|key| !used.contains(key));
        keys
    }
}
