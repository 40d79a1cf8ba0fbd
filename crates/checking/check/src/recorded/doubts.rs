//! Downgrades a violation to an unknown verdict if it may be an artifact of how the file was read.

use super::Finding;
use checkers::Verdict;
use history::{ParsedHistory, What};

/// Downgrades a violation to an unknown verdict if `suspect` is set. `suspect` describes something
/// that may explain the violation, such as a skipped operation.
pub(super) fn unless(suspect: Option<&str>, finding: Finding) -> Finding {
    match (suspect, &finding.verdict) {
        (Some(suspect), Verdict::Violated(anomaly)) => {
            let verdict = Verdict::Unknown(format!("{suspect} may explain this: {anomaly}"));
            Finding { verdict, evidence: None, vacuous: false, ..finding }
        }
        _ => finding,
    }
}

/// Checks a history with `judge`. `ties` says that events with equal times were put in an arbitrary
/// order. A violation then counts only if it remains when those events are treated as concurrent.
pub(super) fn across_ties<Op, Ret>(
    ties: bool,
    mut told: ParsedHistory<Op, Ret>,
    judge: impl Fn(&mut ParsedHistory<Op, Ret>) -> Finding,
) -> Finding {
    let finding = judge(&mut told);
    if !ties || !finding.verdict.is_violated() {
        return finding;
    }
    let mut events: Vec<_> = told.history.events.drain(..).zip(told.lines.drain(..)).collect();
    for moment in events.chunk_by_mut(|(a, _), (b, _)| a.at == b.at) {
        moment.sort_by_key(|(event, _)| !matches!(event.what, What::Invoke(_)));
    }
    (told.history.events, told.lines) = events.into_iter().unzip();
    match judge(&mut told) {
        loose if loose.verdict.is_violated() => loose,
        _ => unless(Some("another order of the events with equal times"), finding),
    }
}
