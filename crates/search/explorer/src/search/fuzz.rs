//! Runs the cases of one input of a fuzz target.
//!
//! An *input* is a string of bytes from a fuzzer, and is used in two ways. First it is decoded into
//! one case, which lets the fuzzer steer that case by mutating the bytes. Then its hash seeds a
//! batch of cases like a search's. Most of those are *scheduled*: the scheduler chooses their
//! faults while they run. The others are *random*: they are drawn before they run.
//!
//! A failure is reported only if it repeats in a replay and its case can be saved, because a user
//! could not reproduce it otherwise.

use super::execute::round_trip;
use super::results::{Broken, Finding};
use crate::case::erased::AnyCase;
use crate::case::protocol::{Erased, Protocol};
use crate::case::repeat;
use crate::case::runner::Runner;
use crate::generate::seeds::{scheduled_seed, seed_of};
use crate::generate::{CaseOptions, from_bytes};
use crate::run::outcome::Outcome;
use crate::strategies::Search;
use node::mix;

/// The number of cases that an input seeds. A batch spreads the fuzzer's cost for an input.
const SEEDED_CASES: u64 = 32;
/// One in this many of those is random, because the scheduler does not inject every kind of fault.
const RANDOM_EVERY: u64 = 8;

/// A failure that an input has found.
#[derive(Debug)]
pub struct Found {
    /// The failing case, which has been replayed.
    pub finding: Finding,
    /// Whether the finding's seed generates that case. It does not if the case was decoded.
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
    let protocol = &Protocol::new(scenario, None);
    let runner = narrow.runner(protocol);
    let mut search = Search::new(protocol, narrow);

    let decoded = from_bytes(protocol, bytes, narrow);
    let outcome = runner.judge(&decoded);
    if let Some(finding) = examine(runner, &decoded, &outcome, is_wanted)? {
        return Ok(Some(Found { finding, is_seeded: false }));
    }

    let hash = bytes.iter().fold(0, |hash, byte| mix(hash, (*byte).into()));
    for index in 0..SEEDED_CASES {
        let is_random = index.is_multiple_of(RANDOM_EVERY);
        let seed = if is_random { seed_of(hash, index) } else { scheduled_seed(hash, index) };

        // Generating a scheduled case has already run it.
        let (case, scheduled) = search.generate(seed);
        let outcome = match scheduled {
            Some(run) => run.outcome,
            None => runner.judge(&case),
        };

        if let Some(finding) = examine(runner, &case, &outcome, is_wanted)? {
            return Ok(Some(Found { finding, is_seeded: true }));
        }
    }

    Ok(None)
}

/// Returns the finding for an outcome, if that is a failure and the caller wants it.
fn examine(
    runner: Runner<'_>,
    case: &AnyCase,
    outcome: &Outcome,
    is_wanted: &mut dyn FnMut(&Outcome) -> bool,
) -> Result<Option<Finding>, Broken> {
    let seed = case.seed;

    // A failure that differs from its replay shows nondeterminism, so it must not just be dropped.
    if !outcome.verdict.holds() {
        let replayed = runner.judge(case);
        repeat::check_replay(runner, case, outcome, &replayed)
            .map_err(|event| Broken::Nondeterminism { seed, event })?;
    }

    // The caller also sees the outcomes that pass, so that it can count them.
    if !is_wanted(outcome) {
        return Ok(None);
    }
    let Some(anomaly) = outcome.verdict.anomaly().cloned() else { return Ok(None) };

    let case = round_trip(runner.scenario(), case)?;
    Ok(Some(Finding { index: 0, seed, digest: outcome.digest, anomaly, count: 1, case }))
}
