//! Maelstrom's `g-counter` and `pn-counter`: an eventually consistent counter.

use super::anomaly;
use crate::models::{CounterOp, CounterRet};
use crate::verdict::refusal;
use crate::{Cite, Verdict};
use history::{History, Outcome};

/// The limit on the total number of ranges merged. Computing the possible totals is subset sum.
const WORK: usize = 20_000_000;

/// Checks the final reads of a counter that starts at `initial`. Each must return the sum of all
/// acknowledged additions and any subset of those with an unknown outcome. An addition that
/// completes after the first read began counts as unknown.
///
/// Every read in `history` is taken as final, so leave out those that may still be stale. The
/// verdict is `Unknown` if no read completed.
pub fn eventual_counter(
    initial: i64,
    history: &History<CounterOp, CounterRet>,
    cite: Cite<'_>,
) -> Verdict {
    if let Some(refusal) = refusal("conservation", history) {
        return refusal;
    }
    let operations = history.operations();
    let mut reads = operations
        .iter()
        .filter_map(|operation| match (operation.op, operation.outcome) {
            (CounterOp::Read, Outcome::Ok(CounterRet::Total(total))) => Some((operation, *total)),
            _ => None,
        })
        .peekable();
    let Some(quiet) = reads.peek().map(|(read, _)| read.invoked) else {
        return Verdict::Unknown("conservation: no final read of the counter completed".into());
    };
    let mut certain = i128::from(initial);
    // The sums of all subsets of the uncertain additions, as sorted inclusive ranges.
    let mut sums = vec![(0, 0)];
    let mut work = 0;
    for operation in &operations {
        let CounterOp::Add(amount) = *operation.op else { continue };
        match operation.outcome {
            Outcome::Fail => {}
            Outcome::Ok(_) if operation.completed < quiet => certain += i128::from(amount),
            Outcome::Ok(_) | Outcome::Info => {
                work += sums.len();
                if work > WORK || sums.len() > WORK / 32 {
                    return Verdict::Unknown(format!(
                        "conservation: the additions with an unknown outcome allow too many \
                         totals, beyond the fixed limit of {} ranges and {WORK} merges",
                        WORK / 32
                    ));
                }
                maybe_add(&mut sums, amount.into());
            }
        }
    }
    for (read, total) in reads {
        let rest = i128::from(total) - certain;
        let range = sums.get(sums.partition_point(|(_, high)| *high < rest));
        if range.is_none_or(|(low, _)| rest < *low) {
            let (reader, possible) = (cite(read.actor, read.call), describe(certain, &sums));
            let message = format!("the final read by {reader} returned {total}, not {possible}");
            return Verdict::Violated(*anomaly("final read", message));
        }
    }
    Verdict::Holds
}

/// Adds to `sums` a copy of itself that is shifted by `amount`.
fn maybe_add(sums: &mut Vec<(i128, i128)>, amount: i128) {
    let count = sums.len();
    sums.extend_from_within(..);
    sums[count..]
        .iter_mut()
        .for_each(|(low, high)| (*low, *high) = (*low + amount, *high + amount));
    sums.sort();
    sums.dedup_by(|next, kept| {
        let touches = next.0 <= kept.1 + 1;
        if touches {
            kept.1 = kept.1.max(next.1);
        }
        touches
    });
}

fn describe(certain: i128, sums: &[(i128, i128)]) -> String {
    const SHOWN: usize = 4;
    let ranges = sums.iter().take(SHOWN).map(|(low, high)| match (certain + low, certain + high) {
        (low, high) if low == high => low.to_string(),
        (low, high) => format!("{low} to {high}"),
    });
    let more = (sums.len() > SHOWN).then(|| "another possible total".to_owned());
    ranges.chain(more).collect::<Vec<_>>().join(" or ")
}
