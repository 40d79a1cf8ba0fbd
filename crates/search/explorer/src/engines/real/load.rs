//! Detects runs on an overloaded host.
//!
//! A scenario assumes that its cluster is healthy after the heal. A host that is short of CPU time
//! or slow to sync breaks that assumption, and then correct protocols miss their deadlines too.

use super::clock::RunClock;
use super::journal::{Entry, Input};
use super::reconstruct::Moment;
use checkers::Verdict;
use node::{Node, NodeId};
use node_runtime::Clock as _;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::time::Duration;
use world::parts::nanos;

/// A period in which a process had work to do but waited for the host, in nanoseconds of the run.
pub(super) type Stall = Range<u64>;

/// Extra time allowed for each message and sync on a busy machine. A scenario's time bounds are
/// checked with this allowance.
pub(super) const GRACE: Duration = Duration::from_millis(200);

/// The share of its time that a process may be stalled, in percent. On an idle host, timer
/// resolution and syncs usually account for less than 10.
const MAX_STALLED_PERCENT: u64 = 33;

/// How often the engine checks that it is scheduled in time.
const HEARTBEAT: Duration = Duration::from_millis(20);

/// Records how late each of the engine's heartbeats is. Its thread also runs the proxies and the
/// clients, so every message is held up with it.
pub(super) async fn watch_engine(clock: RunClock, stalls: &mut Vec<Stall>) -> Infallible {
    loop {
        let due = clock.now() + HEARTBEAT;
        clock.sleep_until(due).await;
        stalls.push(nanos(due)..nanos(clock.now()));
    }
}

/// Returns the time that each node spent on its start and on each effect, such as a sync.
fn node_stalls<N: Node>(moments: &[(u64, Moment<N>)]) -> BTreeMap<NodeId, Vec<Stall>> {
    let mut previous = BTreeMap::new();
    let mut stalls: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (at, moment) in moments {
        let Moment::Entry(node, entry) = moment else { continue };
        let since = previous.insert(*node, *at).unwrap_or(0);
        if matches!(entry, Entry::Done { .. } | Entry::Input { input: Input::Start(..), .. }) {
            stalls.entry(*node).or_default().push(since..*at);
        }
    }
    stalls
}

/// Turns a violation into an unknown verdict if the engine or a node was held up during `period`,
/// which must be free of injected faults.
pub(super) fn discount<N: Node>(
    verdict: Verdict,
    period: Range<u64>,
    engine: &[Stall],
    moments: &[(u64, Moment<N>)],
) -> Verdict {
    let Some(anomaly) = verdict.anomaly() else { return verdict };
    let nodes = node_stalls(moments);
    let mut processes = nodes.values().map(Vec::as_slice).chain([engine]);
    let Some(stalled) = processes.find_map(|stalls| overload(stalls, &period)) else {
        return verdict;
    };
    let length = Duration::from_nanos(period.end - period.start);
    Verdict::Unknown(format!(
        "the host was overloaded: a process waited for the CPU or the disk for {stalled:.1?} of \
         {length:.1?} without faults. Repeat with fewer `--jobs`, or on an idle machine (the \
         failure was `{anomaly}`)"
    ))
}

/// Returns the total length of the stalls within `period`, if one of them or their sum is too long.
fn overload(stalls: &[Stall], period: &Range<u64>) -> Option<Duration> {
    let within =
        |stall: &Stall| stall.end.min(period.end).saturating_sub(stall.start.max(period.start));
    let total: u64 = stalls.iter().map(within).sum();
    let allowed = nanos(GRACE).max(within(period) / 100 * MAX_STALLED_PERCENT);
    let is_overloaded = total > allowed || stalls.iter().any(|stall| within(stall) > nanos(GRACE));
    is_overloaded.then(|| Duration::from_nanos(total))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// Returns stalls of `length` ms, one every `every` ms of the first ten seconds.
    fn stalls(length: u64, every: usize) -> Vec<Stall> {
        (0..10_000).step_by(every).map(|at| at * MS..(at + length) * MS).collect()
    }

    #[test]
    fn one_long_stall_or_many_short_ones_are_an_overload() {
        let all = 0..10_000 * MS;
        assert_eq!(overload(&stalls(2, 20), &all), None);
        assert_eq!(overload(&stalls(10, 20), &all), Some(Duration::from_secs(5)));
        assert_eq!(overload(&stalls(300, 10_000), &all), Some(Duration::from_millis(300)));
    }

    #[test]
    fn stalls_outside_the_period_are_ignored() {
        let (pause, heal) = (stalls(3_000, 10_000), 2_900 * MS);
        assert_eq!(overload(&pause, &(heal..10_000 * MS)), None);
        // A violation before the heal has an empty period.
        assert_eq!(overload(&pause, &(heal..heal / 2)), None);
    }
}
