//! Runs the cases of one input of a fuzz target.

use super::execute::round_trip;
use super::report::{Broken, Finding};
use crate::case::erased::{AnyCase, Erased};
use crate::case::repeat;
use crate::generate::seeds::{scheduled_seed, seed_of};
use crate::generate::{CaseOptions, from_bytes};
use crate::run::outcome::Outcome;
use crate::search::Search;
use node::mix;

/// The number of cases that an input seeds. A batch spreads the fuzzer's cost for an input.
const SEEDED: u64 = 32;
/// One in this many of those is random, because the scheduler does not inject every kind of fault.
const RANDOM_EVERY: u64 = 8;

/// A failure that an input has found.
#[derive(Debug)]
pub struct Found {
    /// The failing case, which has been replayed.
    pub finding: Finding,
    /// Whether the finding's seed generates that case.
    pub is_seeded: bool,
}

/// Runs the cases of an input on the heap engine: the one that its bytes decode to, and a batch
/// that its hash seeds. Passes each outcome to `is_wanted`, and stops at the first failure for
/// which that returns true.
///
/// # Errors
/// If a case differs from its replay, or the failure cannot be saved.
pub fn run_input(
    scenario: &dyn Erased,
    narrow: &CaseOptions,
    bytes: &[u8],
    is_wanted: &mut dyn FnMut(&Outcome) -> bool,
) -> Result<Option<Found>, Broken> {
    let narrow = &CaseOptions { engine: None, ..narrow.clone() };
    let (runner, mut search) = (narrow.runner(scenario), Search::new(scenario, narrow));
    let mut examine = |case: AnyCase, outcome: Outcome, is_seeded| {
        let (seed, digest) = (case.seed, outcome.digest);
        if !outcome.verdict.holds() {
            repeat::check_replay(runner, &case, &outcome, &runner.judge(&case))
                .map_err(|event| Broken::Nondeterminism { seed, event })?;
        }
        let (true, Some(anomaly)) = (is_wanted(&outcome), outcome.verdict.anomaly().cloned())
        else {
            return Ok(None);
        };
        let case = round_trip(scenario, &case)?;
        let finding = Finding { index: 0, seed, digest, anomaly, count: 1, case };
        Ok(Some(Found { finding, is_seeded }))
    };

    let decoded = from_bytes(scenario, bytes, narrow);
    let outcome = runner.judge(&decoded);
    if let Some(found) = examine(decoded, outcome, false)? {
        return Ok(Some(found));
    }

    let hash = bytes.iter().fold(0, |hash, byte| mix(hash, (*byte).into()));
    for index in 0..SEEDED {
        let seed = if index.is_multiple_of(RANDOM_EVERY) { seed_of } else { scheduled_seed };
        let (case, scheduled) = search.generate(seed(hash, index));
        let outcome = scheduled.map_or_else(|| runner.judge(&case), |it| it.outcome);
        if let Some(found) = examine(case, outcome, true)? {
            return Ok(Some(found));
        }
    }

    Ok(None)
}
