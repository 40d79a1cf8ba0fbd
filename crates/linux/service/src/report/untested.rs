//! The lines of a pass that say what it has not exercised.
//!
//! Coverage that the test asked for but did not get is always shown, because the pass may then be
//! false. Coverage that it did not ask for, or that almost no test gets, needs `--verbose`.

use super::not_exercised;
use crate::evidence::Fact;
use crate::evidence::rules::{NETWORK_FAULTS, NO_TRAFFIC, Searched};
use crate::execution;
use crate::kinds::{ALL_KINDS, REPEATS, UNTESTED_CORRUPTION, UNTESTED_DIRECTORY_ORDER};
use explorer::verbosity::details;
use explorer::{Field, field};
use world::parts::{DiskModel, fault_word, fault_words};
use world::{FaultKind, Faults};

const NO_REPEATS: &str = "duplicates: no request was repeated. If your server takes a key, use \
    `trial.requests`, with the default faults or `retry`";

impl Searched<'_> {
    /// Returns report lines that list what a search has not tested.
    pub(crate) fn untested(&self) -> Vec<Field> {
        let mut lines = self.missed_lines();
        lines.extend(details(self.unlisted_kinds_line()));
        lines
    }

    /// Returns lines for what the test should have reached, and has not.
    pub(super) fn missed_lines(&self) -> Vec<Field> {
        let mut missed = Vec::from_iter(self.unreached_failovers());
        missed.extend(self.uncanceled_sagas());
        missed.extend(self.missed_kinds());

        for fact in self.totals.facts.keys() {
            if let Fact::Fallback(call) = fact {
                missed.push(format!("{call}: it fails with ENOSYS, as on an older kernel"));
            }
        }
        if !self.test.policy().requires_assertions {
            missed
                .extend(self.unreached_assertions().map(|id| {
                    format!("the assertion {id:?}: it was never reached, or never true")
                }));
            if self.kinds.only(REPEATS).is_empty() {
                missed.push(NO_REPEATS.into());
            }
        }
        if self.lacks_availability() {
            missed.push("`available_during`: no operation ended under its faults alone".into());
        }
        missed.iter().map(|what| not_exercised(what)).collect()
    }

    /// Describes the test's kinds of faults that no case had, or that had no effect.
    fn missed_kinds(&self) -> Vec<String> {
        let drawn = &self.report.faults;
        // A script may have injected such a kind nevertheless.
        let source = if self.totals.has(&Fact::ScriptedFault) { "generated " } else { "" };

        let mut missed = Vec::new();
        for (kind, _) in drawn.iter().filter(|(_, tally)| tally.effective == 0) {
            missed.push(format!("{source}{}: it took effect in no case", fault_word(kind)));
        }

        let listed = self.kinds.iter().map(FaultKind::name);
        let undrawn: Vec<_> =
            listed.filter(|kind| !drawn.contains_key(*kind)).map(fault_word).collect();
        if !undrawn.is_empty() {
            missed.push(format!("the {source}kinds that no case had: {}", undrawn.join(", ")));
        }

        let has_network_faults = NETWORK_FAULTS.iter().any(|kind| drawn.contains_key(kind.name()));
        if has_network_faults && !self.totals.has(&Fact::Traffic) {
            missed.push(format!("network faults: {NO_TRAFFIC}"));
        }
        missed
    }

    /// Returns the line with the kinds of faults that the test could add.
    pub(super) fn unlisted_kinds_line(&self) -> Option<Field> {
        // Requests are duplicated and repeated whatever `faults` lists.
        let implied = if self.test.requests().is_some() { REPEATS } else { Faults::NONE };
        let unlisted = ALL_KINDS.without(self.kinds.and(implied));
        if unlisted.is_empty() || self.test.relays_clients() {
            return None;
        }

        let words = fault_words(unlisted, ", ");
        Some(not_exercised(&format!("the kinds that are not in `faults`: {words}")))
    }

    /// Returns report lines that list what a test without machines has not tested.
    pub(crate) fn untested_alone(&self) -> Vec<Field> {
        let mut untested = Vec::from_iter(details([self.untested_races()]));
        if !self.kinds.has(FaultKind::Pause) {
            untested.push("long preemptions, as on a loaded host: the fault `pause` adds them");
        } else if !self.totals.has(&Fact::LongPreemption) {
            untested.push("pause: it took effect in no case");
        }
        untested.into_iter().map(not_exercised).chain(self.stepping_gap()).collect()
    }

    /// Returns report lines that list what trials never test, or what this host cannot.
    pub(crate) fn limits(&self) -> Vec<Field> {
        let mut lines = Vec::from_iter(details(self.general_limits()).map(not_exercised));

        let disk = self.test.machines.disk;
        if !matches!(disk, DiskModel::Default | DiskModel::Posix) {
            lines
                .push(not_exercised(&format!("disk states that were observed, but not on {disk}")));
        }

        lines.extend(self.stepping_gap());
        for gap in execution::gaps() {
            lines.push(field!("not on this host", "{gap}"));
        }
        lines
    }

    /// Returns the limits that nearly all trials share.
    pub(super) fn general_limits(&self) -> Vec<&'static str> {
        let mut limits = vec![self.untested_races()];
        if self.test.machines.disk != DiskModel::Posix {
            limits.push(UNTESTED_DIRECTORY_ORDER);
        }
        limits.push(UNTESTED_CORRUPTION);
        limits
    }
}
