//! Decides fetch-and-add with non-negative amounts in O(n log n): the observed totals give the
//! order of the additions, and one pass checks that order against real time.
//!
//! Gaps between totals are filled with unknown-outcome additions. If those all have the same
//! amount, their number is determined, and the earliest invoked are used first. Otherwise the
//! gaps stay open, and only a conflict can be found.

use super::{OPEN, Span, conflict, sequence};
use crate::Decision;
use std::collections::VecDeque;

/// An operation that saw `seen` and added `amount`, which is 0 for a read. `seen` is meaningless if
/// the outcome is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Addition {
    pub span: Span,
    pub seen: i64,
    pub amount: i64,
}

/// Decides operations given in invocation order. Returns `None` if an amount is negative, or if the
/// verdict depends on which unknown-outcome additions took effect.
pub(crate) fn decide(operations: &[Addition], initial: i64) -> Option<Decision> {
    if operations.iter().any(|addition| addition.amount < 0) {
        return None;
    }
    let (mut known, unknown): (Vec<Addition>, Vec<Addition>) =
        operations.iter().copied().partition(|addition| addition.span.completed != OPEN);
    let mut unknown: VecDeque<Addition> =
        unknown.into_iter().filter(|addition| addition.amount > 0).collect();
    let alike = unknown.iter().all(|addition| addition.amount == unknown[0].amount);
    known.sort_by_key(|addition| (addition.seen, addition.amount > 0));
    let mut order: Vec<Addition> = Vec::with_capacity(operations.len());
    let (mut total, mut gaps) = (initial, false);
    let mut spare: i128 = unknown.iter().map(|addition| i128::from(addition.amount)).sum();
    for addition in known {
        let Addition { span, seen, .. } = addition;
        if seen < total {
            let last = order.iter().rev().find(|last| last.amount > 0);
            let reason = match last {
                None => {
                    format!("a total of {seen} was observed, but the initial value is {initial}")
                }
                Some(last) if last.seen == seen => {
                    format!("two additions both returned the previous total {seen}")
                }
                Some(last) => format!(
                    "a total of {seen} was observed, but an addition raised the counter to \
                     {total} from {}",
                    last.seen
                ),
            };
            let certain = last.is_none_or(|last| last.span.completed != OPEN);
            let last = last.map(|last| last.span.place);
            return certain.then(|| conflict(last.into_iter().chain([span.place]), reason));
        }
        while seen > total
            && alike
            && let Some(filler) = unknown.pop_front()
        {
            order.push(Addition { seen: total, ..filler });
            total = total.checked_add(filler.amount)?;
        }
        if seen > total && !alike {
            spare -= i128::from(seen) - i128::from(total);
            (total, gaps) = if spare < 0 { (total, gaps) } else { (seen, true) };
        }
        if seen > total {
            let reason =
                format!("a total of {seen} was observed, but no sequence of additions produces it");
            return Some(conflict([span.place], reason));
        }
        if seen < total {
            return None;
        }
        total = total.checked_add(addition.amount)?;
        order.push(addition);
    }
    let Some((first, second)) = sequence::turned(order.iter().map(|addition| &addition.span))
    else {
        let places = order.iter().map(|addition| addition.span.place);
        return (!gaps).then(|| Decision::Order(places.collect()));
    };
    if first.completed == OPEN {
        return None;
    }
    let seen = |span: &Span| {
        order.iter().find(|addition| addition.span == *span).map_or(initial, |found| found.seen)
    };
    let reason =
        format!("a total of {} was observed after a total of {}", seen(first), seen(second));
    Some(conflict([first.place, second.place], reason))
}
