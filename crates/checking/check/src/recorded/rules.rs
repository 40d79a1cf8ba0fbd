//! Runs a workload checker on each object of a history. Violations are reported with the line
//! numbers of the operations involved.

use super::doubts::{across_ties, unless};
use super::parse::{Doubts, Of, Parsed, Reading, by_object, parse};
use super::source::Source;
use super::unnamed::{Unnamed, assign, insert};
use super::{Finding, Recording, Setup, tally};
use crate::labels::Labels;
use checkers::{Cite, Verdict};
use history::recorded::Misread;
use history::value::Scalar;
use history::{History, ParsedHistory, What};
use rustc_hash::FxHashMap;
use std::cell::{LazyCell, RefCell};

/// Parses a history, and runs the workload checker `check` on each object. `check` itself must
/// return an unknown verdict if the history gives it nothing to verify.
pub(super) fn rule<Op: Recording>(
    setup: &Setup,
    source: Source<'_>,
    method: &str,
    check: impl Fn(&History<Op, Op::Ret>, Cite<'_>) -> Verdict,
) -> Result<Finding, Misread> {
    Ok(rule_parsed(setup, parse(&setup.dialect, source, Reading::WORKLOAD)?, method, check))
}

/// Like [`rule`], for a history that is already parsed.
pub(super) fn rule_parsed<Op: Recording>(
    setup: &Setup,
    parsed: Parsed<Op, Op::Ret>,
    method: &str,
    check: impl Fn(&History<Op, Op::Ret>, Cite<'_>) -> Verdict,
) -> Finding {
    explained(parsed, |told| checked(setup, told, method, &check))
}

/// Checks one object. An unknown verdict counts as vacuous, so a caller whose `check` has other
/// reasons for one must correct [`Finding::vacuous`].
pub(super) fn checked<Op: Recording>(
    setup: &Setup,
    told: &ParsedHistory<Op, Op::Ret>,
    method: &str,
    check: impl FnOnce(&History<Op, Op::Ret>, Cite<'_>) -> Verdict,
) -> Finding {
    let finding = tally(&told.history, Op::constrained_by);
    let (verdict, cited) = match finding.operations {
        0 => (finding.verdict, Vec::new()),
        _ => by_lines(&setup.labels, told, |cite| check(&told.history, cite)),
    };
    let vacuous = matches!(verdict, Verdict::Unknown(_)) && told.history.validate().is_ok();
    Finding { verdict, method: method.to_owned(), vacuous, cited, ..finding }
}

/// Like [`each`], but first accounts for the operations whose argument and outcome are unknown:
/// they are assumed to have added the elements that were observed but that nothing else added.
pub(super) fn explained<Op: Recording>(
    parsed: Parsed<Op, Op::Ret>,
    judge: impl Fn(&mut ParsedHistory<Op, Op::Ret>) -> Finding,
) -> Finding {
    let Parsed { mut told, unnamed, mut doubts } = parsed;
    let mut unused = 0;
    if !unnamed.is_empty() {
        let operations = assign(&told.history, &unnamed, None).operations;
        unused = operations.iter().filter(|op| op.is_none()).count();
        told = insert(told, &unnamed, operations);
        let stray = unnamed.iter().find(|one| one.object.is_none());
        doubts.omitted = doubts.omitted.or(stray.map(Unnamed::describe));
    }
    let finding = each(told, &doubts, judge);
    Finding {
        operations: finding.operations + unused,
        unknown: finding.unknown + unused,
        ..finding
    }
}

/// Checks each object separately, and returns the worst verdict. An object with nothing to check
/// does not make the verdict unknown.
pub(super) fn each<Op, Ret>(
    told: ParsedHistory<Of<Op>, Ret>,
    doubts: &Doubts,
    judge: impl Fn(&mut ParsedHistory<Op, Ret>) -> Finding,
) -> Finding {
    let findings = by_object(told).into_iter().map(|(object, told)| {
        let mut finding = across_ties(doubts.ties, told, &judge);
        if object != Scalar::Nil
            && let Verdict::Violated(anomaly) = &mut finding.verdict
        {
            anomaly.message = format!("{object}: {}", anomaly.message);
        }
        if finding.vacuous && matches!(finding.verdict, Verdict::Unknown(_)) {
            finding.latest = None;
        }
        finding
    });
    let worst = findings.reduce(|a, b| {
        let sums = (a.operations + b.operations, a.unknown + b.unknown);
        let (constrained, latest) = (a.constrained + b.constrained, a.latest.max(b.latest));
        let worse = match (&a.verdict, &b.verdict) {
            (Verdict::Violated(_), _) => a,
            (_, Verdict::Violated(_)) => b,
            (_, Verdict::Unknown(_)) if !b.vacuous => b,
            (Verdict::Unknown(_), _) if !a.vacuous => a,
            (Verdict::Unknown(_), _) if a.constrained == 0 => b,
            (_, Verdict::Unknown(_)) if b.constrained > 0 => b,
            _ => a,
        };
        Finding { operations: sums.0, unknown: sums.1, constrained, latest, ..worse }
    });
    unless(doubts.omitted.as_deref(), worst.expect("even an empty history has one object"))
}

/// Calls `check` with a function that formats an operation's client and line numbers for a message.
/// This works because, in a recorded history, an operation's call number is the line of its
/// invocation. Returns the verdict, and the lines that it cites if it is a violation.
pub(super) fn by_lines<Op, Ret>(
    labels: &Labels,
    told: &ParsedHistory<Op, Ret>,
    check: impl FnOnce(Cite<'_>) -> Verdict,
) -> (Verdict, Vec<u32>) {
    let ends = LazyCell::new(|| {
        let events = told.history.events.iter().zip(&told.lines);
        let completions = events.filter(|(event, _)| !matches!(event.what, What::Invoke(_)));
        completions.map(|(event, line)| (event.call, *line)).collect::<FxHashMap<_, _>>()
    });
    let citations = RefCell::new(Vec::new());
    let verdict = check(&|actor, begin| {
        let end = ends.get(&begin).copied().unwrap_or(begin);
        let client = labels.name(actor, begin);
        let text = match end == begin {
            true => format!("{client} (line {begin})"),
            false => format!("{client} (lines {begin}..{end})"),
        };
        citations.borrow_mut().push((text.clone(), [begin, end]));
        text
    });
    // A checker may also have cited operations for a message that it discarded.
    let mut citations = citations.into_inner();
    citations.retain(|(text, _)| {
        verdict.anomaly().is_some_and(|anomaly| anomaly.message.contains(text))
    });
    (verdict, citations.into_iter().flat_map(|(_, lines)| lines).collect())
}
