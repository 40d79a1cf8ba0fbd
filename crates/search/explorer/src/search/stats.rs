//! Adds up the results of cases, in seed order.

use super::budget::Budget;
use super::budget::Exceptions as _;
use super::rank::Rank;
use super::results::{Broken, Finding, Report, Tally};
use crate::case::erased::AnyCase;
use crate::case::space::CaseSpace;
use crate::run::measure::Metric;
use crate::run::outcome::Outcome;
use crate::run::shape::Shape;
use crate::run::signature::panic_location;
use crate::strategies::Swept;
use checkers::{Anomaly, Verdict};
use node::mix;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;
use world::parts::fault_word;
use world::{Faults, Uses};

/// The statistics of one mark: how many cases reached it, and how many cases ran before the first
/// one that did.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Reached {
    cases: u64,
    first: u64,
}

/// The totals of a block of consecutive cases. The field names are keys in saved shard results.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Stats {
    /// The exclusive end of the case indices.
    pub(super) end: u64,
    pub(super) cases: u64,
    pub(super) digest: u64,
    steps: u64,
    deliveries: u64,
    operations: (u64, u64),
    /// The reasons why operations failed, with their counts. Only cases in which no operation
    /// succeeded contribute.
    errors: BTreeMap<String, u64>,
    /// A tally for each kind in [`Faults::ALL`]. A service counts its own kinds with its evidence.
    faults: Vec<Tally>,
    marks: BTreeMap<Cow<'static, str>, Reached>,
    metrics: BTreeMap<Cow<'static, str>, Metric>,
    unknown: u64,
    reason: Option<String>,
    pub(super) findings: BTreeMap<String, Finding>,
    uses: Uses,
    pub(super) swept: Option<Swept>,
    pub(super) broken: Option<Broken>,
    /// Whether the search stopped in this block, so that later blocks do not count.
    pub(super) last: bool,
}

/// Returns the key that groups failures into one finding: the signature, or the source line for a
/// panic. Signatures do not suit panics, because panics on two lines can share a signature, and one
/// line can produce several signatures.
fn group(anomaly: &Anomaly, known: bool) -> String {
    let key = match panic_location(anomaly) {
        Some(line) => format!("panic / panic / {line}"),
        None => anomaly.signature(),
    };
    if known { key + " (known)" } else { key }
}

/// Returns a reason if a search that would otherwise hold has tested nothing. It could inject
/// faults of the kinds in `allowed`, but its nodes cannot notice those in `unused`.
fn lacks_evidence(report: &Report, allowed: Faults, unused: Faults) -> Option<String> {
    let cases = if report.cases == 1 { "one case" } else { &format!("{} cases", report.cases) };
    // A case with an ignored reply has passed every other check.
    let unchecked = report.known.iter().filter(|known| Rank::of(&known.anomaly) != Rank::Reply);
    if unchecked.map(|finding| finding.count).sum::<u64>() == report.cases {
        return Some(format!(
            "only ignored failures, and no pass, in {cases}: ignore less, or avoid \
             the fault that causes it"
        ));
    }
    // A client's crash only hides an answer, and does nothing to the system under test.
    let needed = allowed.without(Faults::of(&[world::FaultKind::ClientCrash]));
    let took_effect = |kind: world::FaultKind| {
        report.faults.get(kind.name()).is_some_and(|tally| tally.effective > 0)
    };
    if needed.is_empty() || needed.without(unused).iter().any(took_effect) {
        return None;
    }
    let advice = match needed.without(unused).is_empty() {
        true => "no node uses the clock or the disk that they affect, so choose other faults",
        false => "run more cases, or choose other faults",
    };
    Some(format!("no fault took effect in {cases}: {advice}"))
}

impl Stats {
    /// Creates empty totals for a block that starts at this case index.
    pub(super) fn starting_at(first: u64) -> Self {
        Self { end: first, ..Self::default() }
    }

    /// Returns whether a verdict is a failure that this block has not seen.
    pub(super) fn is_new(&self, verdict: &Verdict, known: bool) -> bool {
        verdict.anomaly().is_some_and(|found| !self.findings.contains_key(&group(found, known)))
    }

    /// Returns the finding of the case at `index`, if that case was the first in this block to fail
    /// with its signature.
    pub(super) fn latest(&self, index: u64) -> Option<&Finding> {
        self.findings.values().find(|finding| finding.index == index)
    }

    pub(super) fn add(
        &mut self,
        index: u64,
        case: &AnyCase,
        outcome: Outcome,
        known: bool,
        text: Result<String, Broken>,
    ) {
        let text = text.unwrap_or_else(|broken| {
            self.broken = Some(broken);
            String::new()
        });
        let first = self.cases;
        self.chain(1, outcome.digest);
        self.steps += outcome.steps;
        self.deliveries += outcome.deliveries;
        self.operations.0 += u64::from(outcome.operations.0);
        self.operations.1 += u64::from(outcome.operations.1);
        for (why, times) in outcome.errors {
            *self.errors.entry(why).or_default() += u64::from(times);
        }
        self.faults.resize(Faults::ALL.iter().count(), Tally::default());
        for kind in case.drawn().only(Faults::ALL).iter() {
            self.faults[kind as usize].drawn += 1;
            self.faults[kind as usize].effective += u64::from(outcome.effective.has(kind));
        }
        for (mark, _) in outcome.marks {
            self.marks.entry(mark).or_insert(Reached { cases: 0, first }).cases += 1;
        }
        for sample in outcome.samples {
            let metric = self.metrics.entry(sample.metric);
            metric.or_insert_with(|| Metric::new(sample.unit)).record(sample.value);
        }
        self.uses.wall |= outcome.uses.wall;
        self.uses.clock |= outcome.uses.clock;
        self.uses.disk |= outcome.uses.disk;
        match outcome.verdict {
            Verdict::Holds => {}
            Verdict::Unknown(reason) => {
                self.unknown += 1;
                self.reason.get_or_insert(reason);
            }
            Verdict::Violated(anomaly) => {
                let (seed, digest) = (case.seed, outcome.digest);
                let found = Finding { index, seed, digest, anomaly, count: 0, case: text };
                let entry = self.findings.entry(group(&found.anomaly, known));
                entry.or_insert(found).count += 1;
            }
        }
    }

    fn chain(&mut self, cases: u64, digest: u64) {
        self.digest = match (self.cases, cases) {
            (_, 0) => self.digest,
            (0, _) => digest,
            _ => mix(self.digest, digest),
        };
        self.cases += cases;
    }

    /// Adds the totals of the following block.
    pub(super) fn append(&mut self, later: Self) {
        let before = self.cases;
        self.swept = match (self.swept, later.swept) {
            (Some(swept), Some(next)) if later.cases > 0 => {
                let is_adjacent = self.end + later.cases == later.end;
                Some(swept.followed_by(next, self.end, is_adjacent))
            }
            (swept, next) => swept.or(next),
        };
        self.end = later.end;
        self.chain(later.cases, later.digest);
        self.steps += later.steps;
        self.deliveries += later.deliveries;
        self.operations.0 += later.operations.0;
        self.operations.1 += later.operations.1;
        self.faults.resize(Faults::ALL.iter().count(), Tally::default());
        for (mine, theirs) in self.faults.iter_mut().zip(&later.faults) {
            mine.drawn += theirs.drawn;
            mine.effective += theirs.effective;
        }
        for (why, count) in later.errors {
            *self.errors.entry(why).or_default() += count;
        }
        for (mark, Reached { cases, first }) in later.marks {
            let first = before + first;
            self.marks.entry(mark).or_insert(Reached { cases: 0, first }).cases += cases;
        }
        for (metric, theirs) in later.metrics {
            match self.metrics.get_mut(&metric) {
                Some(mine) => mine.append(&theirs),
                None => drop(self.metrics.insert(metric, theirs)),
            }
        }
        self.unknown += later.unknown;
        self.reason = self.reason.take().or(later.reason);
        for (signature, finding) in later.findings {
            match self.findings.get_mut(&signature) {
                Some(mine) => mine.count += finding.count,
                None => drop(self.findings.insert(signature, finding)),
            }
        }
        self.uses.wall |= later.uses.wall;
        self.uses.clock |= later.uses.clock;
        self.uses.disk |= later.uses.disk;
        self.broken = self.broken.take().or(later.broken);
        self.last |= later.last;
    }

    /// Returns whether a case has failed in a way that `budget` does not ignore.
    pub(super) fn has_failure(&self, budget: &Budget) -> bool {
        self.broken.is_some()
            || self.findings.values().any(|finding| !budget.excepts(&finding.anomaly))
    }

    pub(super) fn report(
        self,
        scenario: &dyn CaseSpace,
        budget: &Budget,
        elapsed: Duration,
        interrupted: bool,
    ) -> Report {
        let shape = scenario.shape();
        let (vacuous, late) = (self.vacuous(&shape, budget), self.late());
        let unused = self.unused_kinds();
        let ignored =
            self.findings.iter().filter(|(key, finding)| **key == group(&finding.anomaly, true));
        let ignored: Vec<u64> = ignored.map(|(_, finding)| finding.index).collect();
        let mut findings: Vec<Finding> = self.findings.into_values().collect();
        findings.sort_by_key(|finding| (Rank::of(&finding.anomaly), finding.index));
        let known = |finding: &mut Finding| {
            ignored.contains(&finding.index) || budget.excepts(&finding.anomaly)
        };
        let known = findings.extract_if(.., known).collect();
        let mut marks: BTreeMap<String, u64> =
            shape.marks.iter().map(|mark| ((*mark).to_owned(), 0)).collect();
        marks.extend(self.marks.into_iter().map(|(mark, of)| (mark.into_owned(), of.cases)));
        let kinds = world::FaultKind::ALL.iter().zip(self.faults);
        let mut report = Report {
            scenario: scenario.name(),
            mutant: budget.narrow.mutant.as_ref().map(ToString::to_string),
            campaign: budget.campaign_for(scenario),
            strategy: budget.effective_strategy(),
            cases: self.cases,
            digest: self.digest,
            steps: self.steps,
            deliveries: self.deliveries,
            operations: self.operations,
            faults: kinds
                .filter(|(_, tally)| tally.drawn > 0)
                .map(|(kind, tally)| (kind.name(), tally))
                .collect(),
            marks,
            late,
            swept: self.swept,
            metrics: self.metrics.into_iter().collect(),
            unknown: self.unknown,
            reason: self.reason,
            findings,
            known,
            vacuous,
            broken: self.broken,
            interrupted,
            elapsed,
            expected: scenario.expected(budget.narrow.mutant.as_ref()),
        };
        if budget.only.is_none() && report.verdict().holds() {
            report.vacuous.extend(lacks_evidence(&report, budget.fault_kinds(&shape), unused));
        }
        report
    }

    /// Returns the marks first reached in the last tenth of the cases, given at least 100 cases.
    fn late(&self) -> Vec<String> {
        let is_late = |of: &Reached| self.cases >= 100 && of.first >= self.cases - self.cases / 10;
        let late = self.marks.iter().filter(|(_, of)| is_late(of));
        late.map(|(mark, _)| mark.clone().into_owned()).collect()
    }

    /// Returns the reasons why these cases prove nothing, if any.
    fn vacuous(&self, shape: &Shape, budget: &Budget) -> Vec<String> {
        let mut reasons = Vec::new();
        if self.cases > 0 && self.unknown == self.cases && self.operations.0 == 0 {
            // No case started an operation. The report's `reason` already says why.
            return reasons;
        }
        if self.cases > 0 && self.operations.1 == 0 {
            let cases = if self.cases == 1 { "one case" } else { &format!("{} cases", self.cases) };
            // `rev` breaks ties in favor of the first reason.
            let commonest = self.errors.iter().rev().max_by_key(|(_, count)| **count);
            let why = commonest.map_or(String::new(), |(why, count)| {
                format!("; the most common error ({count} of {}): {why}", self.operations.0)
            });
            reasons.push(format!("no operation succeeded in {cases}{why}"));
        }
        if let Some(kind) = shape.faults.only(Faults::SERVICE).iter().next() {
            reasons.push(format!(
                "only services and programs have the fault {kind}: leave it out of the shape"
            ));
        }
        if budget.only.is_some() {
            return reasons;
        }
        let unused = self.unused_kinds();
        for (kind, tally) in world::FaultKind::ALL.iter().zip(&self.faults) {
            if tally.drawn >= 100 && tally.effective == 0 && !unused.has(*kind) {
                let kind = fault_word(kind.name());
                let drawn = tally.drawn;
                reasons.push(format!(
                    "{kind} was drawn in {drawn} cases without effect: exercise what it hits, \
                     or leave it out of the faults"
                ));
            }
        }
        // A strategy that runs no random cases may miss faults or marks that they would cover, so
        // the messages below name it.
        let strategy = budget.effective_strategy();
        let alone = (strategy.random_prefix() == 0).then(|| strategy.name());
        let allowed = budget.fault_kinds(shape);
        let calm = self.cases >= 100 && self.faults.iter().all(|tally| tally.drawn == 0);
        if let Some(strategy) = alone.filter(|_| allowed != Faults::NONE)
            && self.swept.map_or(calm, |swept| swept.singles == 0)
        {
            reasons.push(format!(
                "the strategy {strategy} placed none of these faults: use the default \
                 strategy"
            ));
        }
        let engine = budget.narrow.engine.as_ref().map_or(Faults::ALL, |engine| engine.kinds());
        let narrowed = budget.narrow.faults.is_some()
            || self.swept.is_some()
            || budget.narrow.max_faults.is_some()
            || shape.faults.only(engine) != shape.faults;
        if self.cases >= 1000 && !narrowed {
            let by = alone.map(|name| format!(" by the strategy {name} alone")).unwrap_or_default();
            for mark in shape.marks.iter().filter(|mark| !self.marks.contains_key(**mark)) {
                reasons.push(format!(
                    "mark {mark:?} was never reached{by}: run more cases, or add the faults \
                     or operations that lead to it"
                ));
            }
        }
        reasons
    }

    /// Returns the fault kinds that target a resource that no node uses, such as the wall clock.
    /// These are not expected to have an effect.
    fn unused_kinds(&self) -> Faults {
        use world::FaultKind as K;
        let mut kinds = Faults::NONE;
        if !self.uses.wall {
            kinds = kinds.and(world::parts::WALL);
        }
        if !self.uses.clock {
            kinds = kinds.and(Faults::of(&[K::Rate]));
        }
        if !self.uses.disk {
            let disk = [K::TornWrite, K::BitRot, K::FailedSync, K::FullDisk, K::SlowSync];
            kinds = kinds.and(Faults::of(&disk));
        }
        kinds
    }
}

/// Merges the results of blocks in seed order, regardless of the order in which they finish. A
/// block is merged as soon as all earlier ones have been, so memory use does not grow with the
/// search.
pub(super) struct Merged {
    pub(super) total: Stats,
    /// The digest of each block, kept only for shards.
    pub(super) digests: Option<Vec<u64>>,
    /// The first case that an interrupted search skipped, if it ran any later case.
    pub(super) gap: Option<u64>,
    blocks: u64,
    waiting: BTreeMap<u64, Stats>,
}

impl Merged {
    /// Creates an empty merge that starts at this block and case index.
    pub(super) fn starting(block: u64, case: u64, keeps_digests: bool) -> Self {
        let digests = keeps_digests.then(Vec::new);
        Self {
            total: Stats::starting_at(case),
            digests,
            gap: None,
            blocks: block,
            waiting: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, block: u64, stats: Stats) {
        self.waiting.insert(block, stats);
        while !self.total.last
            && let Some(stats) = self.waiting.remove(&self.blocks)
        {
            self.digests.iter_mut().for_each(|digests| digests.push(stats.digest));
            if self.total.end + stats.cases < stats.end {
                self.gap.get_or_insert(self.total.end);
            }
            self.total.append(stats);
            self.blocks += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a block of `cases` cases. `marks` pairs each mark with the index of the case that
    /// reached it.
    fn block(cases: u64, marks: &[(&'static str, u64)]) -> Stats {
        let reached = |&(mark, first)| (Cow::Borrowed(mark), Reached { cases: 1, first });
        Stats { cases, marks: marks.iter().map(reached).collect(), ..Stats::default() }
    }

    #[test]
    fn what_was_first_reached_at_the_end_is_late() {
        let mut all = block(900, &[("early", 3), ("almost", 899)]);
        all.append(block(100, &[("early", 50), ("late", 0)]));
        assert_eq!(all.late(), ["late"]);
        assert_eq!(all.marks["early"].cases, 2);
        assert!(block(20, &[("late", 19)]).late().is_empty(), "of so few all are");
    }

    #[test]
    fn cases_that_were_left_out_are_not_claimed() {
        let mut merged = Merged::starting(0, 0, false);
        merged.add(0, Stats { end: 1000, ..block(1000, &[]) });
        merged.add(1, Stats { end: 1100, ..block(100, &[]) });
        assert_eq!(merged.gap, None);
        merged.add(3, Stats { end: 3900, ..block(900, &[("halfway", 0)]) });
        merged.add(2, Stats { end: 2100, ..block(100, &[]) });
        assert!(merged.total.late().is_empty());
        let swept = Swept { singles: 2000, gap: merged.gap, ..Swept::default() };
        let shown = swept.shown(merged.total.cases);
        assert!(shown.contains("the first 1100 of 2000 schedules"), "{shown}");
    }
}
