//! Reconstructs the state after each committed transaction, and checks an application's invariants
//! in each of those states.

use super::Written;
use crate::violated;
use checkers::Judged;
use explorer::Run;
use history::{Operation, Outcome};
use node::Node;
use protocols::transactions::{Key, Lists, Op, Ret};
use std::collections::{BTreeMap, BTreeSet};

/// A client operation with its outcome.
pub(super) type Asked<'a> = Operation<'a, Op, Ret>;

/// The state after one transaction.
pub(super) struct Moment<'a> {
    pub(super) rows: Lists,
    /// The operation that produced it, or `None` for the initial state.
    after: Option<&'a Asked<'a>>,
}

/// An application's invariants.
pub(super) trait Rules {
    /// The checker name in violations.
    const CHECKER: &'static str;

    /// Checks the change that one operation made.
    fn change(before: &Lists, after: &Lists, asked: &Asked<'_>) -> Judged;

    /// Checks an update that succeeded without changing anything, against the states it may have
    /// seen.
    fn idle(asked: &Asked<'_>, _possible: &[Moment<'_>]) -> Judged {
        if asked.op.written().is_empty() {
            return Ok(());
        }
        Self::broken("lost", format!("call {} was acknowledged, but had no effect", asked.call))
    }

    /// Reports a read whose result matches none of the states it may have seen.
    fn unseen(read: &Asked<'_>, _possible: &[Moment<'_>]) -> Judged {
        Self::no_snapshot(read)
    }

    /// Reports such a read when there is no more specific explanation.
    fn no_snapshot(read: &Asked<'_>) -> Judged {
        let message = format!("call {} returned a result that matches no snapshot", read.call);
        Self::broken("no such moment", message)
    }

    /// Returns a violation of this checker.
    fn broken(class: &'static str, message: String) -> Judged {
        violated(Self::CHECKER, class, message)
    }
}

pub(super) fn judge<R: Rules, N: Node<Op = Op, Ret = Ret>>(
    run: &Run<N>,
    written: &Written,
) -> Judged {
    let operations = run.history().operations();
    let by_call: BTreeMap<u32, _> = operations.iter().map(|asked| (asked.call, asked)).collect();
    let mut moments = vec![Moment { rows: Lists::new(), after: None }];
    let mut rows = Lists::new();
    let mut all = written.iter().peekable();
    while let Some(((ts, _), (operation, _))) = all.peek().copied() {
        let before = rows.clone();
        while let Some(((_, key), (_, list))) = all.next_if(|((same, _), _)| same == ts) {
            rows.insert(*key, list.clone());
        }
        let Some(asked) = by_call.get(&operation.call) else { continue };
        R::change(&before, &rows, asked)?;
        moments.push(Moment { rows: rows.clone(), after: Some(asked) });
    }
    let done: BTreeSet<u32> =
        moments.iter().filter_map(|moment| Some(moment.after?.call)).collect();
    for asked in operations.iter().filter(|asked| matches!(asked.outcome, Outcome::Ok(_))) {
        if asked.op.only_reads() {
            let possible = possible(asked, &moments);
            if !possible.iter().any(|moment| is_told(asked, moment)) {
                R::unseen(asked, possible)?;
            }
        } else if !done.contains(&asked.call) {
            R::idle(asked, possible(asked, &moments))?;
        }
    }
    Ok(())
}

/// Returns the states that an operation may have seen, given real-time order.
fn possible<'m, 'a>(asked: &Asked<'_>, moments: &'m [Moment<'a>]) -> &'m [Moment<'a>] {
    let ended = |moment: &Moment<'_>| moment.after.is_none_or(|op| op.completed < asked.invoked);
    let begun = |moment: &Moment<'_>| moment.after.is_none_or(|op| op.invoked < asked.completed);
    let from = moments.iter().rposition(ended).unwrap_or_default();
    let to = moments.iter().position(|moment| !begun(moment)).unwrap_or(moments.len());
    moments.get(from..to).unwrap_or_default()
}

/// Returns whether a read's result matches a state.
fn is_told(read: &Asked<'_>, moment: &Moment<'_>) -> bool {
    let Outcome::Ok(ret) = &read.outcome else { return true };
    let rows = read.op.steps.iter().map(|step| row(&moment.rows, step.key));
    rows.eq(ret.reads.iter().map(Vec::as_slice))
}

/// Returns the list at `key`, which is empty until it is written.
pub(super) fn row(lists: &Lists, key: Key) -> &[i64] {
    lists.get(&key).map_or(&[], Vec::as_slice)
}
