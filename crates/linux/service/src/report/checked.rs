//! The lines of a pass that say what its cases have checked, and what they have left unchecked.
//!
//! A case is *unchecked* if it has passed without a result that could have been wrong, as when no
//! operation succeeded after its last fault.

use crate::evidence::rules::{HARD_HISTORY, Searched};
use crate::evidence::{Check, Count, Fact, Hit};
use crate::test::Source;
use explorer::trace::plural;
use explorer::verbosity::details;
use explorer::{Field, field};
use world::parts::fault_word;

/// A kind of fault after which some cases have checked nothing.
pub(super) struct UncheckedFault {
    /// The kind's stored name.
    pub(super) kind: &'static str,
    pub(super) unchecked: Count,
    /// The number of cases that this kind has hit, checked or not.
    pub(super) cases: u64,
}

impl Searched<'_> {
    /// Returns report lines that say what the cases have checked, and what they have not.
    pub(crate) fn checked(&self) -> Vec<Field> {
        let mut lines = Vec::from_iter(self.checks_line());
        lines.extend(details(self.serial_results()).map(|line| Field::plain(format!("  {line}"))));
        lines.extend(self.mask_lines());
        lines.extend(details(self.late_line()));
        lines.extend(self.failover_line());
        lines.extend(self.cluster_lines());
        lines.extend(self.uncounted_lines());
        lines.extend(self.unfamiliar_line());
        lines.extend(self.saga_line());
        lines.extend(details(self.fault_period_line()));
        lines.extend(self.unchecked_lines());
        lines.extend(self.open_doubts().map(|doubt| field!("unchecked", "{doubt}")));

        for (fact, count) in &self.totals.facts {
            lines.extend(self.caveat_line(fact, count.cases));
        }
        if let Some(Count { cases, seed }) = self.totals.facts.get(&Fact::Undecided) {
            let all = self.cases_run();
            // A skipped case is undecided too, but has not run.
            let cases = cases.saturating_sub(self.totals.cases(&Fact::Skipped));
            lines.push(field!("unknown", "{cases} of {all} cases, first seed {seed}"));
        }
        lines
    }

    /// Returns the number of cases with each kind of check.
    pub(super) fn checks(&self) -> Vec<(&'static str, u64)> {
        let totals = self.totals;
        let judged = if self.test.requests().is_some() {
            "the replies and the state"
        } else {
            "the history"
        };
        let mut checks = vec![
            ("the test's own result", totals.checked_by(|check| *check == Check::End)),
            ("responses", totals.checked_by(|check| *check == Check::Body)),
            (judged, totals.checked_by(|check| *check == Check::History)),
            ("assertions", totals.checked_by(|check| matches!(check, Check::Assertion(_)))),
            ("exit statuses", totals.checked_by(|check| matches!(check, Check::Exit(_)))),
            ("availability", totals.cases(&Fact::Available)),
            ("only recovery", totals.checked_by(|check| *check == Check::Recovery)),
        ];
        checks.retain(|(_, cases)| *cases > 0);
        checks
    }

    fn checks_line(&self) -> Option<Field> {
        let mut checks = Vec::new();
        for (what, cases) in self.checks() {
            checks.push(format!("{what} in {}", plural(cases as usize, "case")));
        }
        (!checks.is_empty()).then(|| field!("checked", "{}", checks.join(", ")))
    }

    /// Formats when the faults of a system have begun and ended, at the latest.
    pub(super) fn fault_period_line(&self) -> Option<Field> {
        let Self { totals, test, .. } = self;
        if totals.last_fault == 0 || totals.faults_end == 0 || test.policy().source != Source::File
        {
            return None;
        }

        let last_s = totals.last_fault as f64 / 1e9;
        let end_s = totals.faults_end as f64 / 1e9;
        Some(field!(
            "faults",
            "began up to {last_s:.1} s into a case, and had ended by {end_s:.1} s; \
             `fault_period` sets that"
        ))
    }

    /// Returns each kind of fault after which a case has checked nothing.
    pub(super) fn unchecked_faults_by_kind(&self) -> Vec<UncheckedFault> {
        let mut faults = Vec::new();
        for hit in self.totals.checks.keys() {
            if let Some(Hit { kind, group: None }) = hit
                && let Some((unchecked, cases)) = self.totals.unchecked(hit)
            {
                faults.push(UncheckedFault { kind: kind.name(), unchecked, cases });
            }
        }
        faults
    }

    /// Returns lines for the unchecked cases, and for the operations that have never succeeded.
    fn unchecked_lines(&self) -> Vec<Field> {
        let mut lines = Vec::new();
        if let Some((unchecked, all)) = self.totals.unchecked(&None) {
            let line = |Count { cases, seed }, why: &str| {
                field!("unchecked", "{cases} of {all} cases, such as seed {seed}: {why}")
            };
            // A hard history may hide a violation, so those cases always get their own line.
            let hard = self.totals.facts.get(&Fact::HardHistory).copied();
            if hard.is_none_or(|hard| hard.cases < unchecked.cases) {
                lines.push(line(unchecked, self.commonest_cause()));
            }
            lines.extend(hard.map(|hard| line(hard, HARD_HISTORY)));
        }

        let mut faults = Vec::new();
        for UncheckedFault { kind, unchecked, cases } in self.unchecked_faults_by_kind() {
            faults.push(format!("{} {}/{cases}", fault_word(kind), unchecked.cases));
        }
        if !faults.is_empty() {
            lines.push(field!("unchecked", "after a fault (cases): {}", faults.join(", ")));
        }

        for (kind, (attempts, successes, _)) in &self.totals.operations {
            if *successes == 0 {
                lines.push(field!("unchecked", "{kind:?} succeeded in 0 of {attempts} attempts"));
            }
        }
        lines
    }

    /// Returns the line for a fact that limits what a pass shows, or `None` for other facts.
    /// `count` is the number of cases with the fact, and 0 if it occurred only in the setup.
    fn caveat_line(&self, fact: &Fact, count: u64) -> Option<Field> {
        let cases = plural(count as usize, "case");
        Some(match fact {
            Fact::Note(text) => field!("note", "{text}"),
            Fact::UnaskedRecovery => field!(
                "unchecked",
                "recovery in {cases}: add a `final`, or read $TRIBUNAL_PLAN in the \
                 client"
            ),
            _ if count == 0 => field!("assumed", "in the setup: {}", fact.assumption()?),
            _ => field!("assumed", "in {cases}: {}", fact.assumption()?),
        })
    }
}
