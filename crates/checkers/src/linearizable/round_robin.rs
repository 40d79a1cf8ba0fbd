//! Schedules the checks of many objects. Each gets a short try, then the hard ones take turns with
//! growing budgets. So a hard object cannot hide an easy violation in another.

use super::options::Options;
use super::portfolio::{Conclusion, GaveUp, Judged, judge};
use super::subhistory::Part;
use crate::Model;
use history::sort::SortIndirectly as _;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The steps per operation in the first turn, and the growth factor for each later turn.
const FIRST: u64 = 256;
const LONGER: u64 = 16;

/// The constant added to an object's operation count to get its weight.
const LEAST: u64 = 16;

/// The number of objects that are checked in one parallel batch.
const AT_ONCE: usize = 1024;

/// Checks a batch of parts, each with its own step budget.
type Round<'p, 'a, M> = &'p dyn Fn(&[(Part<'a, M>, u64)]) -> Vec<Judged>;

/// Checks all parts within `steps` steps, and passes each result to `found` once it is final. Stops
/// at the first violation.
pub(super) fn each<'a, M: Model>(
    parts: &[Part<'a, M>],
    steps: u64,
    options: &Options,
    found: impl FnMut(usize, Judged),
) {
    let one = |parts: &[(Part<'a, M>, u64)]| -> Vec<Judged> {
        parts.iter().map(|(part, share)| judge(part, *share, options)).collect()
    };
    take(parts, steps, (1, &one), found);
}

/// Like [`each`], with the same results, but on several threads.
pub(super) fn each_on<'a, M>(
    threads: usize,
    parts: &[Part<'a, M>],
    steps: u64,
    options: &Options,
    found: impl FnMut(usize, Judged),
) where
    M: Model<Op: Sync, Ret: Sync, Key: Sync> + Sync,
{
    let some = |parts: &[(Part<'a, M>, u64)]| -> Vec<Judged> {
        let first = AtomicUsize::new(0);
        let work = || {
            let mut done = Vec::new();
            loop {
                let nth = first.fetch_add(1, Ordering::Relaxed);
                let Some((part, share)) = parts.get(nth) else { return done };
                done.push((nth, judge(part, *share, options)));
            }
        };
        let mut done: Vec<(usize, Judged)> = std::thread::scope(|scope| {
            let workers: Vec<_> =
                (1..threads.min(parts.len())).map(|_| scope.spawn(work)).collect();
            let mut done = work();
            for worker in workers {
                done.extend(worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
            done
        });
        done.sort_by_number(|(nth, _)| *nth as u64);
        done.into_iter().map(|(_, judged)| judged).collect()
    };
    take(parts, steps, (AT_ONCE, &some), found);
}

fn take<'a, M: Model>(
    parts: &[Part<'a, M>],
    mut left: u64,
    (at_once, judge): (usize, Round<'_, 'a, M>),
    mut found: impl FnMut(usize, Judged),
) {
    let weight = |nth: usize| parts[nth].len() as u64 + LEAST;
    // The undecided parts, with the result of their last turn.
    let mut waiting: Vec<(usize, Option<Judged>)> = (0..parts.len()).map(|n| (n, None)).collect();
    let mut longest = FIRST;
    // The steps and the total weight of the previous turn.
    let mut before = None;
    while !waiting.is_empty() {
        let all: u64 = waiting.iter().map(|(nth, _)| weight(*nth)).sum();
        let steps = if waiting.len() == 1 { left } else { left.min(longest.saturating_mul(all)) };
        let product = |a: u64, b: u64| u128::from(a) * u128::from(b);
        // Another turn is only worthwhile with at least twice the budget.
        let short = |(last, of): (u64, u64)| product(steps, of) < 2 * product(last, all);
        if steps == 0 && before.is_some() || before.is_some_and(short) {
            break;
        }
        (before, longest) = (Some((steps, all)), longest.saturating_mul(LONGER));
        let share = |nth| (product(steps, weight(nth)) / u128::from(all)) as u64;
        let mut turns = std::mem::take(&mut waiting).into_iter();
        while turns.len() > 0 {
            let some: Vec<_> = turns.by_ref().take(at_once).collect();
            let round: Vec<_> = some.iter().map(|(nth, _)| (parts[*nth], share(*nth))).collect();
            for ((nth, last), mut judged) in some.into_iter().zip(judge(&round)) {
                left = left.saturating_sub(judged.steps);
                if let Some(last) = last {
                    judged.steps += last.steps;
                    judged.peak = judged.peak.max(last.peak);
                }
                match judged.outcome {
                    Conclusion::Unknown(GaveUp::Limit(_)) => {
                        waiting.push((nth, Some(judged)));
                    }
                    Conclusion::Violated(..) => return found(nth, judged),
                    Conclusion::Holds | Conclusion::Unknown(GaveUp::Method(_)) => {
                        found(nth, judged)
                    }
                }
            }
        }
    }
    for (nth, judged) in waiting {
        found(nth, judged.expect("every part had a turn"));
    }
}
