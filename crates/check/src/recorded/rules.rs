//! Runs the workload checkers on each object, and reports by line number.

use super::source::{Of, Source, apart, told};
use super::{Opinion, Recording, Terms, tally};
use checkers::Verdict;
use checkers::conservation::Bank;
use history::recorded::Misread;
use history::value::Scalar;
use history::{History, Told};

/// Checks a bank's reads. If `accounts` is empty, the accounts are those that are read.
pub(super) fn banks(
    terms: &Terms,
    source: Source<'_>,
    bank: &Bank,
    accounts: &[Scalar],
) -> Result<Opinion, Misread> {
    rule(terms, source, "conservation", |history| match accounts {
        [] => bank.check(history),
        accounts => bank.check_accounts(accounts, history),
    })
}

/// Runs a workload checker on each object. The checker itself detects that it had nothing to check.
pub(super) fn rule<Op: Recording>(
    terms: &Terms,
    source: Source<'_>,
    method: &str,
    check: impl Fn(&History<Op, Op::Ret>) -> Verdict,
) -> Result<Opinion, Misread> {
    let told = told::<Op>(&terms.dialect, source, false)?;
    Ok(each(told, |history, lines| {
        let opinion = tally(history, Op::constrained_by);
        let verdict = match opinion.operations {
            0 => opinion.verdict,
            _ => by_lines(check(history), history, &lines),
        };
        Opinion { verdict, method: method.to_owned(), ..opinion }
    }))
}

/// Checks each object separately, and returns the worst verdict. An object with nothing to check
/// does not make the verdict unknown.
pub(super) fn each<Op, Ret>(
    told: Told<Of<Op>, Ret>,
    judge: impl Fn(&History<Op, Ret>, Vec<u32>) -> Opinion,
) -> Opinion {
    let objects = apart(told);
    let mut opinions = objects.into_iter().map(|(object, (history, lines))| {
        let mut opinion = judge(&history, lines);
        if object != Scalar::Nil
            && let Verdict::Violated(anomaly) = &mut opinion.verdict
        {
            anomaly.message = format!("{object}: {}", anomaly.message);
        }
        opinion
    });
    let Some(first) = opinions.next() else {
        return judge(&History::new(), Vec::new());
    };
    opinions.fold(first, |a, b| {
        let sums = (a.operations + b.operations, a.unknown + b.unknown);
        let constrained = a.constrained + b.constrained;
        let worse = match (&a.verdict, &b.verdict) {
            (Verdict::Violated(_), _) => a,
            (_, Verdict::Violated(_)) => b,
            (Verdict::Unknown(_), _) if a.constrained == 0 => b,
            (_, Verdict::Unknown(_)) if b.constrained > 0 => b,
            _ => a,
        };
        Opinion { operations: sums.0, unknown: sums.1, constrained, ..worse }
    })
}

/// Replaces the operation and call numbers in a verdict's message with line numbers.
pub(super) fn by_lines<Op, Ret>(
    verdict: Verdict,
    history: &History<Op, Ret>,
    lines: &[u32],
) -> Verdict {
    let Verdict::Violated(mut anomaly) = verdict else { return verdict };
    let operations = history.operations();
    let events = operations.iter().map(|operation| (operation.invoked, operation.completed));
    let calls = operations.iter().map(|operation| operation.call).collect::<Vec<_>>();
    anomaly.message = told_by_lines(&anomaly.message, &calls, &events.collect::<Vec<_>>(), lines);
    Verdict::Violated(anomaly)
}

/// Does the work of [`by_lines`], given each operation's call number and event indices.
fn told_by_lines(message: &str, calls: &[u32], events: &[(usize, usize)], lines: &[u32]) -> String {
    let number = |number: usize| {
        let (invoked, completed) = events.get(number)?;
        let begin = lines.get(*invoked)?;
        Some(match lines.get(*completed) {
            Some(end) if end != begin => format!("lines {begin}..{end}"),
            _ => format!("line {begin}"),
        })
    };
    let call = |id| number(calls.iter().position(|call| *call == id)?);
    let message = renamed(message, "(call ", &|id| Some(format!("({}", call(id)?)));
    renamed(&message, "operation ", &|id| {
        Some(format!("the operation of {}", number(id as usize)?))
    })
}

/// Replaces each `what` that is followed by a number with that number's `name`.
fn renamed(text: &str, what: &str, name: &dyn Fn(u32) -> Option<String>) -> String {
    let mut pieces = text.split(what);
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |text, piece| {
        let end = piece.find(|c: char| !c.is_ascii_digit()).unwrap_or(piece.len());
        let named = piece[..end].parse().ok().and_then(name);
        text + &named.unwrap_or_else(|| format!("{what}{}", &piece[..end])) + &piece[end..]
    })
}
