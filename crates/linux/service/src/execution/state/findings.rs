//! The findings of a run, apart from the result of the test's body.
//!
//! The harness may reach a verdict of its own, as when a server exits. That ends the run. The rest
//! is *evidence* that the run has checked something: untimed *facts*, such as that a kind of fault
//! has hit, and the timed events of the [`Collector`].

use super::collector::Collector;
use super::export::Export;
use super::invariants::Invariants;
use crate::evidence::Fact;
use crate::evidence::judge::Event;
use crate::test::Test;
use checkers::{Anomaly, Verdict};
use std::collections::{BTreeMap, BTreeSet};

/// The findings of a run.
///
/// Only the first verdict is kept, because a later one is usually its consequence.
/// [`Fact::Unchecked`] is stored in the collector and not in `facts`, because its time matters.
#[derive(Default)]
pub(in crate::execution) struct Findings {
    verdict: Option<Verdict>,
    is_refused: bool,
    facts: BTreeSet<Fact>,
    /// How often each mark was reached.
    marks: BTreeMap<String, u32>,
    /// The number of the body's wakeups since it exceeded the default time limit. `None` before
    /// that.
    overtime: Option<u32>,
    pub(in crate::execution) collector: Collector,
    pub(in crate::execution) invariants: Invariants,
    pub(in crate::execution) export: Option<Export>,
}

impl Findings {
    pub(super) fn new(test: &Test) -> Self {
        Self { collector: Collector::new(test), ..Self::default() }
    }

    /// Records a verdict, unless there is one. `State::found` also wakes the body for it.
    pub(super) fn record(&mut self, verdict: Verdict) {
        self.verdict.get_or_insert(verdict);
    }

    pub(in crate::execution) fn verdict(&self) -> Option<&Verdict> {
        self.verdict.as_ref()
    }

    pub(in crate::execution) fn has_verdict(&self) -> bool {
        self.verdict.is_some()
    }

    /// Takes the verdict of a run that has ended.
    pub(in crate::execution) fn take_verdict(&mut self) -> Option<Verdict> {
        self.verdict.take()
    }

    /// Takes the verdict if it is a violation, so that its cause can replace it.
    pub(in crate::execution) fn take_violation(&mut self) -> Option<Anomaly> {
        match self.verdict.take_if(|verdict| verdict.is_violated())? {
            Verdict::Violated(anomaly) => Some(anomaly),
            _ => None,
        }
    }

    /// Attributes the next verdict to a mistake in the test. Does nothing if a verdict exists.
    pub(in crate::execution) fn note_refusal(&mut self) {
        self.is_refused |= self.verdict.is_none();
    }

    /// Returns whether the run has ended because of a mistake in the test.
    pub(in crate::execution) fn is_refused(&self) -> bool {
        self.is_refused
    }

    pub(in crate::execution) fn add(&mut self, fact: Fact) {
        match fact {
            Fact::Unchecked(why) => self.collector.report(kernel::now(), Event::Unchecked(why)),
            fact => _ = self.facts.insert(fact),
        }
    }

    /// Removes a fact that has turned out to be harmless.
    pub(in crate::execution) fn retract(&mut self, fact: &Fact) {
        self.facts.remove(fact);
    }

    pub(in crate::execution) fn has(&self, fact: &Fact) -> bool {
        self.facts.contains(fact)
    }

    pub(in crate::execution) fn facts(&self) -> &BTreeSet<Fact> {
        &self.facts
    }

    pub(in crate::execution) fn count_mark(&mut self, label: String) {
        *self.marks.entry(label).or_default() += 1;
    }

    /// Returns how often each mark was reached.
    pub(in crate::execution) fn marks(&self) -> &BTreeMap<String, u32> {
        &self.marks
    }

    /// Records that the body has exceeded the default time limit.
    pub(in crate::execution) fn begin_overtime(&mut self) {
        debug_assert!(self.overtime.is_none(), "a run exceeds its limit once");
        self.overtime = Some(0);
    }

    pub(in crate::execution) fn is_in_overtime(&self) -> bool {
        self.overtime.is_some()
    }

    /// Counts a wakeup of the body, and returns the count since the default time limit was
    /// exceeded. Returns `None` before that.
    pub(in crate::execution) fn count_wakeup(&mut self) -> Option<u32> {
        self.overtime = self.overtime.map(|wakeups| wakeups + 1);
        self.overtime
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_verdict_stands() {
        let mut findings = Findings::default();
        findings.record(Verdict::violated("service", "ended", "db exited"));
        findings.note_refusal();
        findings.record(Verdict::Unknown("web cannot start".into()));

        assert!(!findings.is_refused());
        assert_eq!(findings.take_violation().expect("a violation").message, "db exited");
    }
}
