//! Runs the one case that a seed token names, as a search of its own.

use super::budget::Budget;
use super::execute::{is_known, round_trip};
use super::results::Report;
use super::stats::Stats;
use super::token::SeedToken;
use crate::case::erased::{AnyCase, Erased};
use crate::case::runner::Runner;
use crate::generate::CaseOptions;
use crate::generate::seeds::campaign_of;
use crate::run::engine::Counted;
use crate::run::outcome::Outcome;
use crate::run::traced::Traced;
use crate::search::{Search, Strategy, Sweep, case_of};
use std::time::Duration;

/// A single case, its recorded run, and the report of a search with only that case.
pub(crate) struct Single {
    pub(crate) case: AnyCase,
    pub(crate) run: Traced,
    pub(crate) report: Report,
}

/// Runs and records the case of a token, once. Generating that case may take additional runs.
///
/// # Errors
/// If no search with the budget's options has such a case.
pub(crate) fn run_seed(
    scenario: &dyn Erased,
    token: SeedToken,
    budget: &Budget,
) -> Result<Single, String> {
    let runner = budget.narrow.runner(scenario);
    let case = generate(token, runner, &budget.narrow)?;
    let run = runner.with_logs().trace(&case);

    let report = report(token, scenario, budget, &case, run.outcome.clone());
    Ok(Single { case, run, report })
}

/// Generates a token's case. This runs the protocol if the case is a scheduled one, because its
/// times and faults are chosen during a run.
fn generate(token: SeedToken, runner: Runner<'_>, narrow: &CaseOptions) -> Result<AnyCase, String> {
    let scenario = runner.scenario();
    let (index, campaign) = match token {
        SeedToken::Seed(seed) => return Ok(case_of(scenario, seed, narrow)),
        SeedToken::Swept { index, campaign } => {
            (index, campaign.unwrap_or_else(|| campaign_of(&scenario.name())))
        }
    };
    if narrow.engine.is_some() || narrow.limits_size() {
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
        _ => Ok(Search::new(scenario, narrow).swept(&sweep, index)),
    }
}

/// Returns the report of a search that ran only this case.
fn report(
    token: SeedToken,
    scenario: &dyn Erased,
    budget: &Budget,
    case: &AnyCase,
    outcome: Outcome,
) -> Report {
    let (strategy, index, campaign) = match token {
        SeedToken::Seed(_) => (Strategy::Random, 0, budget.campaign),
        SeedToken::Swept { index, campaign } => (Strategy::Sweep, index, campaign),
    };
    let budget = Budget { only: Some(case.seed), campaign, ..budget.clone() };
    let known = is_known(&budget, scenario, case, &outcome);

    // A recorded run returns no evidence, so an engine that counts it needs another run.
    let runner = budget.narrow.runner(scenario);
    if let Some(engine) = runner.engine().filter(|engine| engine.properties().counts_evidence) {
        let is_cold = true;
        let counted = Counted {
            index,
            seed: case.seed,
            verdict: &outcome.verdict,
            is_ignored: known,
            is_last: true,
        };
        engine.count(counted, runner.judge_for_search(case, is_cold).evidence);
    }

    let mut stats = Stats::default();
    stats.add(index, case, outcome, known, round_trip(scenario, case));
    let interrupted = false;
    Report { strategy, ..stats.report(scenario, &budget, Duration::ZERO, interrupted) }
}
