//! Makes a counterexample of a failure: confirms it, shrinks it, and confirms the result.
//!
//! A run is *cold* if it starts from the beginning. The shrinker may start its runs from snapshots
//! instead, so its result counts only once a cold run has failed too.

use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::case::simulator::Simulator;
use crate::case::{repeat, text};
use crate::generate::{CaseOptions, from_bytes};
use crate::report::counterexample::Counterexample;
use crate::report::describe::{describe, unshrunk, without_trace};
use crate::run::abandon::unless_abandoned;
use crate::run::result::RunResult;
use crate::run::watch::Purpose;
use crate::search::{Broken, Finding, SeedToken};
use crate::shrink::{Deadline, Depth, Effort, shrink_case};
use crate::strategies::case_of;
use world::Seed;

/// The maximum number of attempts to make a case fail on a nondeterministic engine.
const TRIES: u32 = 10;

/// The source of a case that may fail.
#[derive(Clone, Copy)]
pub enum CaseSource<'a> {
    /// The case that this seed generates.
    Seed(Seed),
    /// The case of a search's finding, and the token that finds it again.
    Finding(&'a Finding, SeedToken),
    /// The case that a fuzzer's bytes decode to.
    Bytes(&'a [u8]),
}

/// Describes the failure of a case, with the flags that find it again. Returns `None` if the case
/// does not fail.
pub(crate) fn counterexample_of_source(
    simulator: &dyn Simulator,
    source: CaseSource<'_>,
    narrow: &CaseOptions,
    effort: Option<&Effort>,
) -> Result<Option<Counterexample>, Broken> {
    let runner = Runner::new(simulator);
    let (counterexample, token) = match source {
        CaseSource::Seed(seed) => {
            (counterexample_of_case(runner, case_of(simulator, seed, narrow), effort)?, seed.into())
        }
        CaseSource::Finding(finding, token) => {
            (Some(counterexample_of_finding(simulator, finding, narrow, effort)?), token)
        }
        // No seed generates this case, so its file names none.
        CaseSource::Bytes(bytes) => {
            return counterexample_of_case(runner, from_bytes(simulator, bytes, narrow), effort);
        }
    };
    Ok(counterexample.map(|counterexample| counterexample.with_origin(&token.flags(narrow))))
}

/// Shrinks and describes a search's finding.
fn counterexample_of_finding(
    simulator: &dyn Simulator,
    finding: &Finding,
    narrow: &CaseOptions,
    effort: Option<&Effort>,
) -> Result<Counterexample, Broken> {
    // If the finding's text cannot be read back, its seed generates the case again.
    let kept = text::parse_case(simulator.space(), &finding.case);
    let case = kept.unwrap_or_else(|_| case_of(simulator, finding.seed, narrow));
    let runner = Runner::new(simulator);
    let cold_digest = runner.has_snapshots().then_some(finding.digest);

    let describe = || shrink_and_describe(runner, case.clone(), effort, cold_digest, Depth::Quick);
    let described = match unless_abandoned(describe) {
        Some(described) => described?,
        None => without_trace(runner, unshrunk(case), &finding.anomaly, finding.digest),
    };
    described.ok_or_else(|| Broken::Nondeterminism {
        seed: finding.seed,
        event: format!("it failed ({}), but not on a second run", finding.anomaly),
    })
}

/// Shrinks and describes a failing case. Returns `None` if it does not fail.
///
/// # Errors
/// If the case or the shrunk one does not run the same way each time.
pub(crate) fn counterexample_of_case(
    runner: Runner<'_>,
    case: AnyCase,
    effort: Option<&Effort>,
) -> Result<Option<Counterexample>, Broken> {
    let takes_snapshots = runner.has_snapshots() && effort.is_some();
    let cold_digest = takes_snapshots.then(|| runner.judge(&case).digest);
    shrink_and_describe(runner, case, effort, cold_digest, Depth::Thorough)
}

/// Implements [`counterexample_of_case`]. The shrinker's snapshots can change the original case's
/// digest, so `cold_digest` is reported instead, if there is one.
fn shrink_and_describe(
    runner: Runner<'_>,
    case: AnyCase,
    effort: Option<&Effort>,
    cold_digest: Option<u64>,
    depth: Depth,
) -> Result<Option<Counterexample>, Broken> {
    let seed = case.seed;
    let unrepeatable = |event| Broken::Nondeterminism { seed, event };

    // Confirm the failure. If runs are costly, minimize their number: reuse the run that the
    // shrinker needs anyway, and check only the shrunk case for determinism.
    let is_thrifty = runner.has_costly_runs() && effort.is_some();
    let Some(run) = failing_run(runner, &case, is_thrifty) else { return Ok(None) };
    let first = run.outcome.clone();
    // Checking determinism takes a second run. Skip it if `cold_digest`, which is from an earlier
    // run, already matches: that saves booting the machines again.
    if !is_thrifty && cold_digest != Some(first.digest) {
        repeat::check(runner, &case, &first).map_err(unrepeatable)?;
    }

    // Shrinking needs a deterministic engine. On any other, a candidate might pass by chance.
    let effort = if runner.properties.is_deterministic { effort } else { None };
    let (Some(effort), Some(anomaly)) = (effort, first.verdict.anomaly()) else {
        return Ok(describe(runner, unshrunk(case), run));
    };
    let signature = anomaly.signature();
    let deadline = Deadline::new(effort);
    let shrunk = shrink_case(runner, case.clone(), &signature, deadline, depth);
    let digest = cold_digest.unwrap_or(first.digest);
    let of_original = |counterexample| Counterexample { seed, digest, ..counterexample };

    let Some(run) = unless_abandoned(|| runner.with_logs().trace(&shrunk.case)) else {
        // The run was abandoned, so report the case without a trace. That needs no further run,
        // because the engine remembers the shrinker's outcomes.
        let outcome = runner.with(Purpose::Shrinking).judge(&shrunk.case);
        let describe = |anomaly| without_trace(runner, shrunk, anomaly, outcome.digest);
        return Ok(outcome.verdict.anomaly().and_then(describe).map(of_original));
    };

    // Confirm the result. If snapshots have misled the shrinker, the engine stops using them, and
    // shrinking starts over.
    let outcome = &run.outcome;
    let is_confirmed =
        is_thrifty && repeat::agree(outcome, &runner.with(Purpose::Shrinking).judge(&shrunk.case));
    if !is_confirmed && runner.simulator.blame_snapshots(&shrunk.case) {
        return shrink_and_describe(runner, case, Some(effort), cold_digest, depth);
    }
    if !outcome.verdict.is_violated() {
        return Err(unrepeatable(repeat::explain(runner, &shrunk.case, &first, outcome)));
    }
    if !is_confirmed {
        repeat::check(runner, &shrunk.case, outcome).map_err(unrepeatable)?;
    }
    Ok(describe(runner, shrunk, run).map(of_original))
}

/// Runs a case until it fails, and returns that run. Returns `None` if no attempt fails; a
/// nondeterministic engine gets several. With `is_thrifty`, the first attempt is a run that the
/// engine caches for the shrinker.
fn failing_run(runner: Runner<'_>, case: &AnyCase, is_thrifty: bool) -> Option<RunResult> {
    if is_thrifty {
        let run = runner.with(Purpose::Shrinking).trace(case);
        if run.outcome.verdict.is_violated() {
            return Some(run);
        }
    }

    let tries = if runner.properties.is_deterministic { 1 } else { TRIES };
    let mut runs = (0..tries).map(|_| runner.with_logs().trace(case));
    runs.find(|run| run.outcome.verdict.is_violated())
}
