//! The lines of a report about failovers.
//!
//! In a *failover*, a server begins to answer again while another machine is out. Most bugs of a
//! replicated system need one, so a report says whether the search has reached any.

use crate::evidence::Fact;
use crate::evidence::rules::Searched;
use crate::kinds::AIMED_KINDS;
use explorer::trace::plural;
use explorer::{Field, field};

/// The failovers of a search.
pub(super) struct Failovers {
    /// The number of cases that have had one.
    pub(super) cases: u64,
    pub(super) longest_ms: u64,
}

impl Searched<'_> {
    pub(super) fn failovers(&self) -> Failovers {
        let mut failovers = Failovers { cases: 0, longest_ms: 0 };
        for (fact, count) in &self.totals.facts {
            if let Fact::Failover(took_ms) = fact {
                failovers.cases += count.cases;
                failovers.longest_ms = failovers.longest_ms.max(*took_ms);
            }
        }
        failovers
    }

    pub(super) fn failover_line(&self) -> Option<Field> {
        let Failovers { cases, longest_ms } = self.failovers();
        (cases > 0).then(|| {
            let all = plural(self.report.cases as usize, "case");
            let seconds = longest_ms as f64 / 1000.0;
            field!("failover", "in {cases} of {all}; the longest took {seconds:.1} s")
        })
    }

    /// Explains why a replicated system has had no failover. Returns `None` if the test sets
    /// `servers` or has `[requests]`.
    pub(super) fn unreached_failovers(&self) -> Option<String> {
        let groups = Vec::from_iter(self.totals.facts.keys().filter_map(|fact| match fact {
            Fact::Replicates(group) => Some(format!("`servers = {group:?}`")),
            _ => None,
        }));
        if groups.is_empty() || self.test.servers().is_some() || self.test.requests().is_some() {
            return None;
        }

        // `servers` helps only with the systematic search, which needs clients that can wait for
        // their calls.
        if self.test.has_sweep() {
            return Some(format!(
                "failovers: the search waits for them only if it chooses each client's server. \
                 Set {} in [workload]",
                groups.join(" or ")
            ));
        }
        let has_none = self.failovers().cases == 0 && !self.test.policy().clients_pick_servers;
        has_none
            .then(|| "failovers: no server began to answer again while another was out".to_owned())
    }

    /// Returns a warning if a search has aimed at failovers, and has passed without one.
    pub(super) fn failover_warning(&self) -> Option<String> {
        let is_search = self.report.cases > 1 && !self.kinds.only(AIMED_KINDS).is_empty();
        let has_aimed = is_search && self.test.servers().is_some() && self.has_replicas;
        let has_missed = self.report.findings.is_empty() && self.failovers().cases == 0;

        (has_aimed && has_missed).then(|| {
            "no case had a failover: no server began to answer again while another was out. A \
             system has none without a leader, or if nothing promotes its standby. If one takes \
             over a minute, set `fault_period`"
                .to_owned()
        })
    }
}
