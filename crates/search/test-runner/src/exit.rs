//! Decides the exit code of a search. CI must be able to tell a bug from a test that proves
//! nothing.

use explorer::{Report, Verdict};
use node::MutationKind;

/// Every property holds, or every verdict was the expected one.
pub const HOLDS: u8 = 0;
/// A property is violated.
pub const VIOLATED: u8 = 1;
/// The result is inconclusive.
pub const UNKNOWN: u8 = 2;
/// Two runs of one case differ.
pub const NONDETERMINISM: u8 = 75;

/// Returns the code of a verdict.
pub fn of(verdict: &Verdict) -> u8 {
    match verdict {
        Verdict::Holds => HOLDS,
        Verdict::Violated(_) => VIOLATED,
        Verdict::Unknown(_) => UNKNOWN,
    }
}

/// Returns the code of a test that has run in its own program.
#[cfg(feature = "processes")]
pub fn of_test(searched: &process_pool::test_program::Searched) -> u8 {
    match searched.verdict {
        _ if searched.is_nondeterministic => NONDETERMINISM,
        // A test also fails for a saved case that contradicts its status, or a missed failure.
        Verdict::Holds if !searched.passes => UNKNOWN,
        _ => of(&searched.verdict),
    }
}

/// Returns the code of a scenario's search. Unless the user has named the scenario, the expected
/// verdict counts as success, even if it is a violation.
pub(crate) fn of_scenario(report: &Report, is_named: bool) -> u8 {
    match report.verdict() {
        _ if !is_named && is_expected(report) => HOLDS,
        // The search missed the bug in a scenario that is known to be broken, so its verdicts on
        // other scenarios are in doubt too.
        Verdict::Holds if !is_named => UNKNOWN,
        verdict => of(&verdict),
    }
}

/// Like [`of_scenario`], for a shard. Missing a mark or an expected bug is no error, because
/// another shard may reach it. A case without a verdict makes the whole search unknown.
pub(crate) fn of_shard(report: &Report, is_named: bool) -> u8 {
    match report.verdict() {
        Verdict::Violated(_) if is_named || !is_expected(report) => VIOLATED,
        _ if report.interrupted || report.unknown > 0 && report.findings.is_empty() => UNKNOWN,
        _ => HOLDS,
    }
}

/// Returns whether a scenario's verdict is the expected one.
pub fn is_expected(report: &Report) -> bool {
    report.is_expected() || tolerates_duplicates(report)
}

/// Returns whether a scenario holds with the mutant `handle_twice`, as a correct protocol may.
pub(crate) fn tolerates_duplicates(report: &Report) -> bool {
    let mutant = report.mutant.as_deref().and_then(|mutant| mutant.split('(').next());
    mutant == Some(MutationKind::HandleTwice.name()) && report.verdict().holds()
}
