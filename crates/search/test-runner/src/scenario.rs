//! One scenario's search as the command line runs it: within the scenario's focus, without its
//! saved cases, and with a file for each failure.
//!
//! The caller shows the progress, and prints each result as soon as it is known.

use crate::report::json;
use crate::report::statistics::Statistics;
use crate::steps::{self, Failures, Found, Scope};
use crate::{exit, overrides};
use explorer::Exceptions as _;
use explorer::subject::OnEngine;
use explorer::trace::plural;
use explorer::{
    AnyScenario, Budget, Counterexample, Drafts, Finding, Focus, Progress, Report, SeedToken,
    counterexample, repro,
};
use serde_json::Value;
use std::path::Path;
use world::{FaultKind, Faults};

/// The search of one scenario.
pub struct ScenarioSearch<'a> {
    subject: OnEngine<'a>,
    budget: Budget,
    scope: Scope,
    /// The one flaw to look for, unless the scenario has none or the user has lifted it.
    focus: Option<Focus>,
    /// Its failing cases that are saved, but not yet shrunk.
    pub drafts: Drafts,
}

/// What a [`ScenarioSearch`] has shown, before any failure is shrunk.
pub struct Findings {
    /// Its report, and what only a shard or a single seed has.
    pub found: Found,
    /// The focus that has chosen among its failures.
    pub focus: Option<Focus>,
    /// The kinds of faults that were allowed, but never had an effect.
    pub missed: Faults,
    /// The lines to print below the failures.
    pub statistics: Statistics,
}

impl<'a> ScenarioSearch<'a> {
    /// Prepares a search that saves its failures below `repros`.
    pub fn new(
        scenario: &'a dyn AnyScenario,
        mut budget: Budget,
        scope: Scope,
        focus: Option<Focus>,
        repros: &Path,
    ) -> Self {
        if let Some(focus) = focus {
            budget = budget.focused(focus);
            // One seed needs the focus to generate the same case as in the search, but its failure
            // is reported even if it is outside the focus.
            if let Scope::Seed(_) = scope {
                budget.except.clear();
            }
        }

        let drafts = Drafts::for_search(repros, &scenario.name(), &budget)
            .despite_stale(scenario.erased())
            .despite_unfocused(scenario.erased(), &budget);
        let subject = OnEngine { scenario, narrow: budget.narrow.clone() };
        Self { subject, budget, scope, focus, drafts }
    }

    /// Returns the number of cases that it runs at most.
    pub fn cases(&self) -> u64 {
        match self.scope {
            Scope::Whole => self.budget.seeds,
            Scope::Seed(_) => 1,
            Scope::Shard(shard) => self.budget.seeds / u64::from(shard.of()),
            Scope::Merge(_) => 0,
        }
    }

    /// Runs the cases. The statistics are for a terminal of this `width`.
    ///
    /// # Errors
    /// If the scenario has no such seed, or refuses the results of the shards.
    pub fn run(&self, progress: &Progress, width: usize) -> Result<Findings, String> {
        let Self { subject, budget, scope, .. } = self;
        let mut found = steps::search(subject, budget, scope, progress)?;
        let missed = found.report.not_exercised(budget.expected_faults(&subject.scenario.shape()));

        let mut statistics = Statistics::new(width);
        let focus = self.focus.filter(|_| !matches!(scope, Scope::Seed(_)));
        if let Some(focus) = focus {
            apply_focus(focus, &mut found.report, &mut statistics);
        }
        let seeds = Some(budget.seeds).filter(|seeds| *seeds != overrides::UNLIMITED);
        statistics.add_report(&found.report, seeds, missed);
        Ok(Findings { found, focus, missed, statistics })
    }

    /// Returns the failures of its `report`, to shrink and save them.
    pub fn failures<'b>(&'b self, report: &'b Report) -> Failures<'b> {
        Failures { subject: &self.subject, budget: &self.budget, report }
    }

    /// Completes the flags that find a failure again. If this search has run without the scenario's
    /// focus, so must those, and a seed alone would not.
    pub fn with_flags(&self, case: Counterexample) -> Counterexample {
        let is_lifted = self.subject.scenario.erased().focus().is_some() && self.focus.is_none();
        let mut flags = repro::origin(&case.repro).unwrap_or_default();
        let has_only_seed = flags.len() == 2 && matches!(case.token(), Some(SeedToken::Seed(_)));
        if !is_lifted || !has_only_seed {
            return case;
        }

        flags.push("--no-focus".to_owned());
        let mut case = counterexample::without_origin(case);
        case.repro = repro::with_origin(&case.repro, &flags);
        case
    }
}

impl Findings {
    /// Returns the exit code. `is_named` says whether the user has asked for this scenario.
    pub fn exit_code(&self, is_named: bool) -> u8 {
        match self.found.shard {
            Some(_) => exit::of_shard(&self.found.report, is_named),
            None => exit::of_scenario(&self.found.report, is_named),
        }
    }

    /// Returns the report as a line of JSON.
    pub fn json(&self) -> Value {
        let report = &self.found.report;
        let mut line = json::report(report, exit::is_expected(report));
        line["not_exercised"] = self.missed.iter().map(FaultKind::name).collect();
        if let Some(focus) = self.focus {
            line["focus"] = focus.to_string().into();
        }
        line
    }
}

/// Removes the failures outside the focus from the report, and describes them. If no failure is
/// within the focus, the first one outside it becomes the finding, so that the scenario is not
/// reported as holding.
fn apply_focus(focus: Focus, report: &mut Report, statistics: &mut Statistics) {
    let others = std::mem::take(&mut report.known);
    statistics.push(format_args!("focus: {focus}; --no-focus or --faults lifts it"));
    for Finding { anomaly, count, .. } in &others {
        let cases = plural(*count as usize, "case");
        let signature = anomaly.signature();
        if signature == focus.signature {
            statistics.push(format_args!("the same violation in other circumstances: {cases}"));
        } else {
            statistics.push(format_args!("outside the focus: {signature}, in {cases}"));
        }
    }

    if report.findings.is_empty() {
        statistics.push("no case failed within the focus: try more cases");
        report.findings.extend(others.into_iter().next());
    }
}
