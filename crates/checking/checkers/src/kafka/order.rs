//! Checks that each process polls every log in order, and that its sends advance.

use super::logs::Logs;
use super::{Call, Offset, Op, anomaly, unknown};
use crate::{Cite, Judged, Verdict};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// The last offset of a log that a process polled or sent.
struct Position<'a, K, V> {
    offset: Offset,
    call: &'a Call<'a, K, V>,
    /// Whether the key was assigned again since, which may have rewound it.
    reassigned: bool,
}

/// A process's position in each log.
type Positions<'a, K, V> = BTreeMap<&'a K, Position<'a, K, V>>;

/// Checks that each poll continues where its consumer stopped, and has no gaps.
pub(super) fn check_polls<'a, K: Ord + Debug, V: Ord + Debug>(
    calls: &'a [Call<'a, K, V>],
    logs: &Logs<'a, K, V>,
    cite: Cite<'_>,
) -> Verdict {
    // Each process's positions, and whether it is subscribed. A subscriber keeps no positions.
    let mut consumers: BTreeMap<u32, (Positions<'a, K, V>, bool)> = BTreeMap::new();
    let mut verdict = Verdict::Holds;
    for call in calls {
        let (committed, subscribed) = consumers.entry(call.process).or_default();
        reposition(committed, call);
        match call.op {
            Op::Subscribe(_) if !call.failed() => {
                committed.clear();
                *subscribed = true;
            }
            Op::Assign(_) | Op::Crash if call.is_ok() => *subscribed = false,
            _ => {}
        }
        if call.has_unrecorded_poll() {
            committed.clear();
            continue;
        }
        let mut pending = Positions::new();
        for (key, batch) in call.polls() {
            let first = batch[0].0;
            let previous = pending.get(key).or(committed.get(key));
            let rewound = |previous: &Position<'a, K, V>| {
                previous.reassigned && logs.next(key, None).is_some_and(|(at, _)| at == first)
            };
            if let Some(previous) = previous.filter(|previous| !rewound(previous))
                && let Err(anomaly) = check_step(logs, key, previous, (first, call), cite)
            {
                if !*subscribed {
                    return Verdict::Violated(*anomaly);
                }
                verdict = verdict.and_then(|| {
                    unknown(format!("{}, which a rebalance may explain", anomaly.message))
                });
            }
            let mut position = Position { offset: first, call, reassigned: false };
            for (offset, _) in &batch[1..] {
                if let Err(anomaly) = check_step(logs, key, &position, (*offset, call), cite) {
                    return Verdict::Violated(*anomaly);
                }
                position.offset = *offset;
            }
            pending.insert(key, position);
        }
        // An aborted transaction returns the consumer to where it was.
        if call.is_ok() && !*subscribed {
            committed.extend(pending);
        }
    }
    verdict
}

/// Checks that `offset` is the first known message after a consumer's position.
fn check_step<'a, K: Ord + Debug, V: Ord + Debug>(
    logs: &Logs<'a, K, V>,
    key: &K,
    previous: &Position<'a, K, V>,
    (offset, call): (Offset, &Call<'a, K, V>),
    cite: Cite<'_>,
) -> Judged {
    let step = || {
        let (from, name) = (previous.offset, call.name(cite));
        if previous.call.invoked == call.invoked {
            format!(
                "offset {from} of key {key:?} is followed by offset {offset} in the poll by {name}"
            )
        } else {
            let earlier = previous.call.name(cite);
            format!(
                "the poll by {earlier} ended at offset {from} of key {key:?}, and the poll by \
                 {name} continued at offset {offset}"
            )
        }
    };
    if offset <= previous.offset {
        return Err(anomaly("nonmonotonic poll", step()));
    }
    match logs.next(key, Some(previous.offset)) {
        Some((skipped, message)) if skipped < offset => {
            let (step, value, origin) = (step(), message.value, message.origin(cite));
            let text = format!("{step}, skipping {value:?} at offset {skipped}, {origin}");
            Err(anomaly("poll skip", text))
        }
        _ => Ok(()),
    }
}

/// Checks that the committed sends of each process to each key have increasing offsets. As in
/// Jepsen, sends are not compared across an assignment that omits their key.
pub(super) fn check_sends<'a, K: Ord + Debug, V: Ord + Debug>(
    calls: &'a [Call<'a, K, V>],
    logs: &Logs<'a, K, V>,
    cite: Cite<'_>,
) -> Judged {
    let mut producers: BTreeMap<u32, Positions<'a, K, V>> = BTreeMap::new();
    for call in calls {
        let positions = producers.entry(call.process).or_default();
        reposition(positions, call);
        if !logs.is_committed(call) {
            continue;
        }
        for (key, value, offset) in call.sends() {
            let Some(offset) = offset.or_else(|| logs.offset_of(key, value)) else { continue };
            let position = Position { offset, call, reassigned: false };
            if let Some(previous) = positions.insert(key, position)
                && offset < previous.offset
            {
                let message = format!(
                    "a send by {} got offset {} of key {key:?}, and the later send of {value:?} \
                     by {} got offset {offset}",
                    previous.call.name(cite),
                    previous.offset,
                    call.name(cite)
                );
                return Err(anomaly("nonmonotonic send", message));
            }
        }
        // A send with an unknown outcome may take effect after the ones that follow it.
        if !call.is_ok() {
            positions.clear();
        }
    }
    Ok(())
}

/// Drops the positions that an assignment, subscription or crash may have invalidated.
fn reposition<K: Ord, V>(positions: &mut Positions<'_, K, V>, call: &Call<'_, K, V>) {
    match call.op {
        Op::Assign(keys) | Op::Subscribe(keys) if !call.failed() => {
            let keys: BTreeSet<&K> = keys.iter().collect();
            positions.retain(|key, position| {
                position.reassigned = true;
                keys.contains(key)
            });
        }
        Op::Crash if !call.failed() => positions.clear(),
        _ => {}
    }
}
