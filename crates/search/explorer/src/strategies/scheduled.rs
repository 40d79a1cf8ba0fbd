//! Scheduled cases, whose times and faults the [`Scheduler`] chooses during the run. Their
//! operations conflict with each other, and their network is usually fast.

use super::scheduler::Scheduler;
use super::space::{Space, place_fault};
use super::workload::Pool;
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::{Choices, MAX_DELAY, SeededChoices};
use crate::run::outcome::Outcome;
use node::{NodeId, mix};
use std::time::Duration;
use world::{Call, FaultKind, Kind, Place, Profile, Seed};

/// A placeholder time for events that the scheduler has yet to place. No run reaches it.
const UNDECIDED: Duration = Duration::from_secs(10_000_000);

/// Creates and runs the scheduled case of a seed. Returns `None` if the scenario rejects it.
///
/// A case whose checks pass soon after the heal ends there, instead of idling until its deadline.
pub(super) fn run(
    runner: &Runner<'_>,
    space: &Space<'_>,
    pool: &Pool,
    seed: Seed,
) -> Option<(AnyCase, Outcome)> {
    let c = &mut SeededChoices::new(mix(seed.0, 4));
    let mut case = unscheduled(space, pool, seed, c);
    let scheduler = Scheduler::new(space, &case, c);
    let (outcome, settled_at) = runner.schedule(&mut case, Box::new(scheduler), MAX_DELAY);
    if case.heal_at == UNDECIDED {
        case.heal_at = space.shape.trouble;
        case.end_at = space.shape.trouble + space.shape.deadline;
    }
    if !space.scenario.valid(&case) {
        return None;
    }
    case.end_at = settled_at.unwrap_or(case.end_at);
    Some((case, outcome))
}

/// Generates everything about a case that is fixed before its run.
fn unscheduled(space: &Space<'_>, pool: &Pool, seed: Seed, c: &mut SeededChoices) -> AnyCase {
    let Space { scenario, shape, .. } = space;
    let mut case = space.calm(seed, 1);
    space.unorder(&mut case);
    // Sometimes use a smaller cluster, in which a few faults are more likely to interact.
    if case.nodes.len() > 3
        && c.below(3) == 0
        && let Ok(nodes) = scenario.cluster(shape, c.runner())
        && nodes.len() < case.nodes.len()
    {
        case.nodes = nodes;
    }
    let network = &mut case.network;
    network.tail = MAX_DELAY;
    // Usually make messages much faster than timers. A timeout then fires only if the scheduler
    // causes it.
    if let Some(micros) = c.pick(&[Some(100), Some(100), Some(1000), None]) {
        network.fastest = Duration::from_micros(micros);
        network.slowest = network.fastest + Duration::from_millis(1);
        case.sync = Duration::from_micros(c.pick(&[0, 200]));
    }
    // Use a fixed latency, so that a stream stalls only when the scheduler holds a message.
    if network.profile == Profile::Stream {
        network.slowest = network.fastest;
    }
    let most = usize::from(shape.calls.max(1));
    let count = c.pick(&[most * 2 / 5, most * 7 / 10, most, most]).max(most.min(4));
    let call = |(id, op)| Call { id, at: UNDECIDED, client: 0, to: NodeId(0), op };
    case.calls = (0..).zip(pool.select(space, &case.nodes, count, c)).map(call).collect();
    (case.heal_at, case.end_at) = (UNDECIDED, UNDECIDED);
    if space.allowed.has(FaultKind::Rate) && c.below(2) == 0 {
        for node in (0..case.nodes.len() as u16).map(NodeId) {
            let ppm = i64::from(shape.rate_ppm) * c.pick(&[-1, 1]);
            place_fault(&mut case, Place::At(Duration::ZERO), Kind::Rate { node, ppm });
        }
    }
    case
}
