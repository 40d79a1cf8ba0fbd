//! Shares one budget of steps among the objects of a history. Each gets a short try, then the hard
//! ones take turns with growing budgets. So a hard object cannot hide an easy violation in another.

use super::options::Options;
use super::portfolio::{Conclusion, GaveUp, ObjectResult, check_object};
use super::subhistory::Subhistory;
use crate::Model;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The steps per operation in the first turn, and the growth factor for each later turn.
const FIRST: u64 = 256;
const LONGER: u64 = 16;

/// The constant added to an object's operation count to get its weight.
const LEAST: u64 = 16;

/// The number of objects that are checked in one parallel batch.
const AT_ONCE: usize = 1024;

/// Checks a batch of subhistories, each with its own step budget.
type CheckBatch<'p, 'a, M> = &'p dyn Fn(&[(Subhistory<'a, M>, u64)]) -> Vec<ObjectResult>;

/// Checks all subhistories within `steps` steps, and passes each result to `found` once it is
/// final. Stops at the first violation.
pub(super) fn check_all<'a, M: Model>(
    subhistories: &[Subhistory<'a, M>],
    steps: u64,
    options: &Options,
    found: impl FnMut(usize, ObjectResult),
) {
    let one = |subhistories: &[(Subhistory<'a, M>, u64)]| -> Vec<ObjectResult> {
        subhistories
            .iter()
            .map(|(subhistory, share)| check_object(subhistory, *share, options))
            .collect()
    };
    run_rounds(subhistories, steps, (1, &one), found);
}

/// Like [`check_all`], with the same results, but on several threads.
pub(super) fn check_all_in_parallel<'a, M>(
    threads: usize,
    subhistories: &[Subhistory<'a, M>],
    steps: u64,
    options: &Options,
    found: impl FnMut(usize, ObjectResult),
) where
    M: Model<Op: Sync, Ret: Sync, Key: Sync> + Sync,
{
    let some = |subhistories: &[(Subhistory<'a, M>, u64)]| -> Vec<ObjectResult> {
        let first = AtomicUsize::new(0);
        let work = || {
            let mut done = Vec::new();
            loop {
                let nth = first.fetch_add(1, Ordering::Relaxed);
                let Some((subhistory, share)) = subhistories.get(nth) else { return done };
                done.push((nth, check_object(subhistory, *share, options)));
            }
        };
        let mut done: Vec<(usize, ObjectResult)> = std::thread::scope(|scope| {
            let workers: Vec<_> =
                (1..threads.min(subhistories.len())).map(|_| scope.spawn(work)).collect();
            let mut done = work();
            for worker in workers {
                done.extend(worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
            }
            done
        });
        done.sort_by_key(|(nth, _)| *nth);
        done.into_iter().map(|(_, result)| result).collect()
    };
    run_rounds(subhistories, steps, (AT_ONCE, &some), found);
}

/// Gives each undecided subhistory a share of the `left` steps, in ever longer turns.
fn run_rounds<'a, M: Model>(
    subhistories: &[Subhistory<'a, M>],
    mut left: u64,
    (at_once, check_batch): (usize, CheckBatch<'_, 'a, M>),
    mut found: impl FnMut(usize, ObjectResult),
) {
    let weight = |nth: usize| subhistories[nth].len() as u64 + LEAST;
    // The undecided subhistories, with the result of their last turn.
    let mut waiting: Vec<(usize, Option<ObjectResult>)> =
        (0..subhistories.len()).map(|n| (n, None)).collect();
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
            let round: Vec<_> =
                some.iter().map(|(nth, _)| (subhistories[*nth], share(*nth))).collect();
            for ((nth, last), mut result) in some.into_iter().zip(check_batch(&round)) {
                left = left.saturating_sub(result.steps);
                if let Some(last) = last {
                    result.steps += last.steps;
                    result.peak = result.peak.max(last.peak);
                }
                match result.outcome {
                    Conclusion::Unknown(GaveUp::Limit(_)) => {
                        waiting.push((nth, Some(result)));
                    }
                    Conclusion::Violated(..) => return found(nth, result),
                    Conclusion::Holds | Conclusion::Unknown(GaveUp::Method(_)) => {
                        found(nth, result)
                    }
                }
            }
        }
    }
    for (nth, result) in waiting {
        found(nth, result.expect("every subhistory had a turn"));
    }
}
