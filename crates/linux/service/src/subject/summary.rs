//! Assembles the summary of a search from the parts that [`report`] formats.
//!
//! The lines come in this order: notes on a failure, what the search has tried and checked, the
//! warnings, and what it has not tested. After a failure, most of those are left out.

use super::Trials;
use crate::advice;
use crate::evidence::Fact;
use crate::evidence::rules::{Reason, Searched};
use crate::execution::{self, IS_OPTIMIZED};
use crate::report;
use crate::scenario::races::Coverage;
use crate::scenario::sweep::{Account, Size};
use explorer::subject::{RERUN_EVERY, Summary};
use explorer::verbosity::is_verbose;
use explorer::{Counterexample, Expected, Field, Report, SeedToken, field};
use serde_json::{Value, json};
use std::sync::atomic::Ordering;
use world::Seed;

/// A shrunk case with at most this many calls needs no note on how to shrink it further.
const FEW_CALLS: usize = 2;

/// What a search has run of the cases that are planned instead of random.
struct Planned {
    /// The sweep's own report, which only a journey has.
    account: Option<Account>,
    /// The size of any other sweep, if one of its cases has run.
    sweep: Option<Size>,
    /// How many of a short test's schedules have run.
    schedules: Option<Coverage>,
}

/// Returns a summary without secrets. Runs mask their own results, but a summary also quotes the
/// test's settings, such as an entry of `mask` that has matched nothing.
pub(super) fn masked(mut summary: Summary) -> Summary {
    let Summary { gaps, lines, limits, warnings, unmatched, evidence, .. } = &mut summary;
    let fields = [gaps, lines, limits].into_iter().flatten().map(|field| &mut field.text);
    for text in fields.chain(warnings).chain(unmatched) {
        *text = execution::masked(text);
    }
    evidence.iter_mut().for_each(mask_json);
    summary
}

fn mask_json(value: &mut Value) {
    match value {
        Value::String(text) => *text = execution::masked(text),
        Value::Array(items) => items.iter_mut().for_each(mask_json),
        Value::Object(fields) => fields.values_mut().for_each(mask_json),
        _ => {}
    }
}

impl Trials<'_> {
    /// Returns the summary of a search, given the `failure` that its report shows.
    pub(super) fn summarize(&self, report: &Report, failure: Option<&Counterexample>) -> Summary {
        let service = self.service;
        let totals = self.totals();
        let searched = self.searched(report, &totals);
        let planned = self.planned(&searched);
        let is_alone = service.has_only_tester();

        let mut lines = Vec::new();
        if let Some(failure) = failure {
            lines.extend(self.notes_on(failure).iter().map(|note| field!("note", "{note}")));
        }
        lines.extend(self.search_lines(&searched, &planned));

        let warnings = self.warnings(&searched);
        lines.extend(warnings.iter().map(|warning| field!("warning", "{warning}")));

        if report.findings.is_empty() {
            if !is_alone {
                lines.extend(searched.untested());
            }
            lines.extend(searched.untested_probes());
            lines.extend(searched.invariant_hint());
        }

        let mut gaps = service.gaps.clone();
        gaps.extend(searched.undelivered());
        gaps.extend(searched.unanswerable_links(service.faults));

        // A program's own code takes most of its time, so optimizing the harness would not help.
        let runs_closures = !service.runs_programs && service.test.policy().hosts_closures;
        let build_advice =
            if runs_closures { advice::on_build(IS_OPTIMIZED, report.elapsed) } else { None };

        Summary {
            gaps: gaps.iter().map(|gap| field!("unreached", "{gap}")).collect(),
            lines,
            limits: if is_alone { searched.untested_alone() } else { searched.limits() },
            warnings: if report.expected == Expected::Holds { warnings } else { Vec::new() },
            build_advice,
            unmatched: planned.sweep.map_or_default(|size| searched.unmatched_entries(size.cases)),
            seed: undecided_seed(&searched).map(SeedToken::from),
            example: seed_of(&searched, searched.reasons()).map(SeedToken::from),
            first_run: service.first_run.failures.clone(),
            evidence: Some(evidence_json(&searched, planned, gaps)),
        }
    }

    fn planned(&self, searched: &Searched<'_>) -> Planned {
        let account = self.account(searched.report, searched.totals);
        let has_swept = searched.totals.facts.keys().any(|fact| matches!(fact, Fact::Swept(_)));
        let sweep = match &self.service.sweep {
            Some(sweep) if has_swept && account.is_none() => Some(sweep.size(self.service)),
            _ => None,
        };
        Planned { account, sweep, schedules: self.plan_coverage(searched.report) }
    }

    /// Returns how much of the test's plan a search has covered. Returns `None` unless the
    /// search has run several cases to its end, and all of them have passed.
    fn plan_coverage(&self, report: &Report) -> Option<Coverage> {
        let plan = self.service.plan.as_ref()?;
        let is_whole = report.findings.is_empty() && report.known.is_empty() && report.unknown == 0;
        if !is_whole || report.interrupted || report.cases <= 1 {
            return None;
        }

        let done = self.totals().cases(&Fact::Planned) as usize;
        Some(plan.coverage(self.service, done))
    }

    /// Returns the notes on a failure that may be an artifact, or that could be shrunk further.
    fn notes_on(&self, failure: &Counterexample) -> Vec<&'static str> {
        let mut notes = Vec::from_iter(report::note(failure, &self.service.test));

        let (calls, _faults) = failure.after;
        let was_shrunk = failure.runs > 0;
        if self.service.has_counted_calls() && was_shrunk && calls > FEW_CALLS {
            notes.push(report::COUNTED_CALLS);
        }
        notes
    }

    /// Returns the lines that say what the search has tried and checked.
    fn search_lines(&self, searched: &Searched<'_>, planned: &Planned) -> Vec<Field> {
        let report = searched.report;
        // After a failure, it matters little what else the search has covered.
        let shows_coverage = report.findings.is_empty() || is_verbose();

        let mut lines = Vec::new();
        if shows_coverage {
            let is_alone = self.service.has_only_tester();
            lines.push(if is_alone { searched.tried_alone() } else { searched.tried() });
            // A single seed says nothing about a journey's other writes.
            if report.cases > 1
                && let Some(account) = &planned.account
            {
                lines.extend_from_slice(&account.lines);
            }
        }

        if report.findings.is_empty() {
            lines.extend(planned.sweep.map(|size| searched.swept(size)));
            lines.extend(searched.reach());
            lines.extend(searched.races(planned.schedules));
            lines.extend(searched.checked());
            if self.service.shares_starts() && report.cases < RERUN_EVERY {
                lines.push(field!(
                    "note",
                    "determinism was not checked: that takes {RERUN_EVERY} cases"
                ));
            }
        }

        if shows_coverage {
            lines.extend(searched.settings());
            lines.extend(searched.invariants());
            lines.extend(searched.coverage());
        }

        lines.extend(searched.test.notes.iter().map(|note| field!("note", "{note}")));
        if let runs @ 1.. = self.service.ledger.verified.load(Ordering::Relaxed) {
            lines
                .push(field!("verified", "{runs} runs from snapshots, by running each again cold"));
        }
        lines
    }

    fn warnings(&self, searched: &Searched<'_>) -> Vec<String> {
        let mut warnings = searched.warnings();
        warnings.extend(searched.undeclared_settings());
        warnings.extend(self.service.ledger.warning());
        if searched.report.findings.is_empty() {
            warnings.extend(self.service.sweep_warnings());
        }
        warnings
    }
}

/// Returns the seed of a case that is unknown by itself.
fn undecided_seed(searched: &Searched<'_>) -> Option<Seed> {
    let undecided = searched.totals.facts.get(&Fact::Undecided).map(|count| count.seed);
    undecided.or_else(|| seed_of(searched, searched.reasons_of_case()))
}

/// Returns the seed of the first of these reasons that the report gives.
fn seed_of(searched: &Searched<'_>, reasons: Vec<Reason>) -> Option<Seed> {
    let is_shown = |reason: &Reason| searched.report.vacuous.contains(&reason.text);
    reasons.into_iter().filter(is_shown).find_map(|reason| reason.seed)
}

/// Returns the object `evidence` of the report in JSON. `gaps` says what no fault has reached.
fn evidence_json(searched: &Searched<'_>, planned: Planned, gaps: Vec<String>) -> Value {
    let mut evidence = searched.json();
    evidence["unreached"] = gaps.into();

    if let Some(Size { cases, seeds }) = planned.sweep {
        let struck = searched.totals.cases(&Fact::Swept(true));
        evidence["sweep"] = json!({ "cases": cases, "struck": struck, "seeds": seeds });
    }
    if let Some(races) = searched.races_as_json(planned.schedules) {
        evidence["races"] = races;
    }
    if let Some(account) = planned.account {
        evidence["journey"] = account.json;
    }
    evidence
}
