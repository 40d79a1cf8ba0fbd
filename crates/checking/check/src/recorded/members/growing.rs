//! Decides in O(n log n) whether the history of a grow-only set is linearizable, provided that no
//! element is added twice. Sorted by size, each read must be a subset of the next. That order
//! determines between which two reads each addition took effect.

use super::MemberOp;
use checkers::models::{ListedSetOp, ListedSetRet, SetOp, SetRet};
use checkers::{Conflict, Decision};
use history::value::Scalar;
use history::{Operation, Outcome};
use rustc_hash::FxHashMap;

type Call<'a> = Operation<'a, MemberOp, ListedSetRet<Scalar>>;

/// Decides linearizability. Returns `None` unless the history has only reads and distinct
/// additions.
pub(super) fn decide(operations: &[Call<'_>]) -> Option<Decision> {
    let (mut adds, mut reads) = (FxHashMap::default(), Vec::new());
    for (place, operation) in operations.iter().enumerate() {
        match (operation.op, &operation.outcome) {
            (MemberOp::Known(ListedSetOp::List), Outcome::Ok(ListedSetRet::Members(seen))) => {
                reads.push((place, seen));
            }
            (MemberOp::Known(ListedSetOp::List), _) => {}
            (_, Outcome::Ok(ListedSetRet::One(SetRet::No))) => return None,
            (MemberOp::Known(ListedSetOp::One(SetOp::Add(element))), _) => {
                if adds.insert(element, place).is_some() {
                    return None;
                }
            }
            _ => return None,
        }
    }
    reads.sort_by_key(|(_, seen)| seen.len());
    // Operations are ordered by rank. A read of n elements has rank 2n + 1. An addition ranks just
    // before its witness, which is the smallest read that contains its element.
    let mut ranks = vec![usize::MAX; operations.len()];
    let mut witnesses = vec![None; operations.len()];
    for (nth, (read, seen)) in reads.iter().enumerate() {
        if let Some((smaller, earlier)) = nth.checked_sub(1).map(|nth| reads[nth])
            && let Some(missing) = earlier.difference(seen).next()
        {
            let other = seen.difference(earlier).next()?;
            let reason = format!("one read has {missing} but not {other}, another the reverse");
            return Some(conflict([smaller, *read], reason));
        }
        ranks[*read] = 2 * seen.len() + 1;
        for element in *seen {
            let Some(&add) = adds.get(element) else {
                return Some(conflict([*read], format!("{element} was read, but never added")));
            };
            ranks[add] = ranks[add].min(2 * seen.len());
            witnesses[add].get_or_insert(*read);
        }
    }
    let mut order: Vec<usize> = (0..operations.len()).collect();
    order.retain(|at| ranks[*at] != usize::MAX || operations[*at].completed != usize::MAX);
    order.sort_by_key(|at| ranks[*at]);
    // The operation that began last among those placed so far.
    let mut latest = None;
    for &place in &order {
        let before = *latest.get_or_insert(place);
        if operations[place].completed < operations[before].invoked {
            let element = |at: usize| match operations[at].op {
                MemberOp::Known(ListedSetOp::One(SetOp::Add(element))) => Some(element),
                _ => None,
            };
            let reason = match (element(place), element(before)) {
                (Some(lost), None) => format!("{lost} was added, but a later read lacks it"),
                (Some(early), Some(late)) => {
                    format!("{early} was added before {late}, but a read has only {late}")
                }
                (None, Some(late)) => {
                    format!("a read returned {late}, but completed before that element was added")
                }
                (None, None) => "a read lacks an element that an earlier read had".to_owned(),
            };
            return Some(conflict([place, before].into_iter().chain(witnesses[before]), reason));
        }
        latest = Some(before.max(place));
    }
    Some(Decision::Order(order.into_iter().map(|place| place as u32).collect()))
}

fn conflict(places: impl IntoIterator<Item = usize>, reason: String) -> Decision {
    let mut operations: Vec<u32> = places.into_iter().map(|place| place as u32).collect();
    operations.sort_unstable();
    operations.dedup();
    Decision::Conflict(Conflict { operations, reason })
}
