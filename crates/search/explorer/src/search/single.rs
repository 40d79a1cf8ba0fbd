//! Runs the one case that a seed token names, as a search of its own.

use super::budget::Budget;
use super::execute::{is_known, round_trip};
use super::results::Report;
use super::stats::Stats;
use super::token::SeedToken;
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::case::simulator::{Counted, Simulator};
use crate::generate::CaseOptions;
use crate::generate::seeds::campaign_of;
use crate::run::result::RunResult;
use crate::strategies::{Search, Strategy, Sweep, case_of};
use std::time::Duration;

/// A single case, its recorded run, and the report of a search with only that case.
pub(crate) struct Single {
    pub(crate) case: AnyCase,
    pub(crate) run: RunResult,
    pub(crate) report: Report,
}

/// Runs and records the case of a token, once. Generating that case may take additional runs.
///
/// # Errors
/// If no search with the budget's options has such a case.
pub(crate) fn run_seed(
    simulator: &dyn Simulator,
    token: SeedToken,
    budget: &Budget,
) -> Result<Single, String> {
    let runner = budget.narrow.runner(simulator);
    let case = generate(token, runner, &budget.narrow)?;
    let run = runner.with_logs().trace(&case);

    let report = report(token, runner, budget, &case, &run);
    Ok(Single { case, run, report })
}

/// Generates a token's case. This runs the protocol if the case is a scheduled one, because its
/// times and faults are chosen during a run.
fn generate(token: SeedToken, runner: Runner<'_>, narrow: &CaseOptions) -> Result<AnyCase, String> {
    let scenario = runner.scenario();
    let (index, campaign) = match token {
        SeedToken::Seed(seed) => return Ok(case_of(runner.simulator, seed, narrow)),
        SeedToken::Swept { index, campaign } => {
            (index, campaign.unwrap_or_else(|| campaign_of(&scenario.name())))
        }
    };
    if !runner.is_heap() || narrow.limits_size() {
        return Err(format!(
            "seed {token} is from a sweep, which needs the heap engine and no limit on faults \
             or calls"
        ));
    }

    let sweep = Sweep::new(runner, narrow, campaign);
    let never_stops = || false;
    match sweep.reach(runner, narrow, index.saturating_add(1), &never_stops) {
        Some(cases) if index >= cases => {
            Err(format!("seed {token}: this sweep has only {cases} cases"))
        }
        _ => Ok(Search::new(runner.simulator, narrow).swept(&sweep, index)),
    }
}

/// Returns the report of a search that ran only this case.
fn report(
    token: SeedToken,
    runner: Runner<'_>,
    budget: &Budget,
    case: &AnyCase,
    run: &RunResult,
) -> Report {
    let scenario = runner.scenario();
    let (strategy, index, campaign) = match token {
        SeedToken::Seed(_) => (Strategy::Random, 0, budget.campaign),
        SeedToken::Swept { index, campaign } => (Strategy::Sweep, index, campaign),
    };
    let budget = Budget { only: Some(case.seed), campaign, ..budget.clone() };
    let known = is_known(&budget, runner, case, &run.outcome);

    let verdict = &run.outcome.verdict;
    let counted = Counted { index, seed: case.seed, verdict, is_ignored: known, is_last: true };
    runner.simulator.count(counted, &*run.data);

    let mut stats = Stats::default();
    stats.add(index, case, run.outcome.clone(), known, round_trip(scenario, case));
    let interrupted = false;
    Report { strategy, ..stats.report(scenario, &budget, Duration::ZERO, interrupted) }
}
