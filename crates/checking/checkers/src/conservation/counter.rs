//! Jepsen's counter workload: each read lies between a lower and an upper bound.

use super::anomaly;
use crate::models::{CounterOp, CounterRet};
use crate::verdict::refusal;
use crate::{Cite, Verdict, by_call};
use history::{History, What};
use rustc_hash::{FxHashMap, FxHashSet};

/// Separate sums of the positive and the negative additions.
#[derive(Clone, Copy, Default)]
struct Sums {
    up: i128,
    down: i128,
}

impl Sums {
    fn add(&mut self, amount: i64) {
        let side = if amount < 0 { &mut self.down } else { &mut self.up };
        *side += i128::from(amount);
    }
}

/// Checks a counter that starts at `initial`, in one pass that tracks the pending operations.
///
/// A read's lower bound counts the increments that completed before it began and the decrements
/// that began before it completed. The upper bound is symmetric. An addition that returns a total
/// counts as a read that has seen that addition.
///
/// These bounds are necessary but not sufficient: two reads can each be within bounds and still
/// contradict each other. [`linearizable`](crate::linearizable()) finds that with the counter
/// model. Returns `Unknown` if no total was read.
pub fn counter(initial: i64, history: &History<CounterOp, CounterRet>) -> Verdict {
    counter_citing(initial, history, &by_call)
}

/// Like [`counter()`], but names operations with `cite`.
pub fn counter_citing(
    initial: i64,
    history: &History<CounterOp, CounterRet>,
    cite: Cite<'_>,
) -> Verdict {
    if let Some(refusal) = refusal("conservation", history) {
        return refusal;
    }
    let failed = history.events.iter().filter(|event| matches!(event.what, What::Fail(_)));
    let failed: FxHashSet<u32> = failed.map(|event| event.op).collect();
    let (mut begun, mut done) = (Sums::default(), Sums::default());
    // For each pending operation, its amount and the sums completed at its invocation.
    let mut open: FxHashMap<u32, (i64, Sums)> = FxHashMap::default();
    let mut totals = 0;
    for event in &history.events {
        match &event.what {
            What::Invoke(_) if failed.contains(&event.op) => {}
            What::Invoke(op) => {
                let amount = if let CounterOp::Add(amount) = op { *amount } else { 0 };
                begun.add(amount);
                open.insert(event.op, (amount, done));
            }
            What::Ok(ret) => {
                let Some((amount, mut before)) = open.remove(&event.op) else { continue };
                done.add(amount);
                let CounterRet::Total(total) = ret else { continue };
                totals += 1;
                before.add(amount);
                let initial = i128::from(initial);
                let (low, high) =
                    (initial + before.up + begun.down, initial + begun.up + before.down);
                if !(low..=high).contains(&i128::from(*total)) {
                    let reader = cite(event.actor, event.call);
                    let message = format!("{reader} read {total}, expected {low} to {high}");
                    return Verdict::Violated(*anomaly("out of bounds", message));
                }
            }
            What::Fail(_) | What::Info => {}
        }
    }
    match totals {
        0 => Verdict::Unknown("conservation: no read of the counter completed".into()),
        _ => Verdict::Holds,
    }
}
