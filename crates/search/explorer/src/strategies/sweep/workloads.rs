//! Chooses the sweep's fault-free workloads. Each has a few calls that conflict, followed by calls
//! that observe the result.

use super::limits::WORKLOADS;
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::seeds::seed_of;
use crate::generate::{Choices, MAX_DELAY, SeededChoices};
use crate::run::shape::after_heal;
use crate::strategies::space::Space;
use crate::strategies::workload::hot_key;
use std::collections::BTreeSet;
use std::time::Duration;
use world::{Observed, Outline, Seed};

/// When a call starts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Start {
    /// At time zero, from a client of its own.
    Now,
    /// After one network round trip, from a client of its own.
    Soon,
    /// From the first client, when its previous call has ended.
    Next,
    /// Later, but while an early fault can still be active and an early message still in flight.
    Later,
    /// After the heal. Such a call observes the result, and adds no schedules.
    Last,
}

/// The types of workloads, each given as the list of when its calls start.
const PATTERNS: [&[Start]; 6] = {
    use Start::{Last, Later, Next, Now, Soon};
    [
        &[Now, Now, Last],
        &[Now, Soon, Later, Last],
        &[Now, Now, Later, Last],
        &[Now, Now, Next, Last],
        &[Now, Now, Now, Last],
        &[Now, Next, Later, Later, Last],
    ]
};

// Each pattern has three workloads.
const _: () = assert!(WORKLOADS == 3 * PATTERNS.len());

/// The number of candidates from which each workload is chosen.
const CANDIDATES: usize = 8;

/// The inputs from which a workload's case is generated. Unlike the case, they can be shared
/// between threads.
#[derive(Clone, Copy)]
pub(super) struct Workload {
    seed: Seed,
    pattern: &'static [Start],
}

/// Chooses the workloads of a search.
pub(super) fn choose(runner: Runner<'_>, space: &Space<'_>, campaign: u64) -> Vec<Workload> {
    let best = |nth: usize| {
        let seeds = (nth * CANDIDATES..).take(CANDIDATES).map(|n| seed_of(campaign, n as u64));
        let all = seeds.map(|seed| Workload::nth(nth, seed.0));
        // Writes conflict the most, but reads may take a separate code path, so some workloads
        // favor them too.
        let counts_reads = nth / PATTERNS.len() == 1;
        all.max_by_key(|workload| score(runner, space, &workload.case(space), counts_reads))
    };
    (0..WORKLOADS).filter_map(best).collect()
}

/// Rates a workload by its number of writes, and then by the variety of its effects. A call counts
/// as a write if removing it changes another call's result. That other call is a read, and is
/// counted too if `counts_reads` is set.
fn score(runner: Runner<'_>, space: &Space<'_>, case: &AnyCase, counts_reads: bool) -> [usize; 3] {
    let ends = |outline: Outline| outline.history.into_iter().filter(|event| event.ends.is_some());
    let outline = runner.sketch(case).1;
    let types: BTreeSet<_> =
        outline.effects.iter().map(|effect| (effect.kind as u8, effect.variant)).collect();
    let results: Vec<Observed> = ends(outline).collect();
    let mut counted = BTreeSet::new();
    for left_out in 0..case.calls.len().saturating_sub(1) {
        let mut fewer = case.clone();
        let id = fewer.calls.remove(left_out).id;
        if space.admits(&fewer) {
            for changed in ends(runner.sketch(&fewer).1).filter(|end| !results.contains(end)) {
                counted.insert(id);
                counted.extend(changed.ends.filter(|_| counts_reads));
            }
        }
    }
    [counted.len(), case.calls.len(), types.len()]
}

impl Workload {
    /// Creates a candidate for the workload with this index.
    pub(super) fn nth(index: usize, seed: u64) -> Self {
        Self { seed: Seed(seed), pattern: PATTERNS[index % PATTERNS.len()] }
    }

    /// Generates the workload's case by adjusting a random one. An adjustment is skipped if the
    /// scenario rejects its result.
    pub(super) fn case(&self, space: &Space<'_>) -> AnyCase {
        let (shape, c) = (&space.shape, &mut SeededChoices::new(!self.seed.0));
        let mut case = space.calm(self.seed, self.pattern.len() as u16);
        space.unorder(&mut case);
        // Usually make all calls use one key, but not always, because some bugs need two.
        if c.below(4) != 0 {
            hot_key(space, &mut case, c);
        }
        let mut edit = |change: &mut dyn FnMut(&mut AnyCase)| {
            let mut changed = case.clone();
            change(&mut changed);
            if space.admits(&changed) {
                case = changed;
            }
        };
        edit(&mut |case| case.sync = Duration::ZERO);
        edit(&mut |case| {
            (case.heal_at, case.end_at) = (shape.trouble, shape.trouble + shape.deadline);
        });
        edit(&mut |case| self.set_times(case));
        edit(&mut |case| self.spread(space, case, c));
        case
    }

    fn set_times(&self, case: &mut AnyCase) {
        for (call, start) in case.calls.iter_mut().zip(self.pattern) {
            call.at = match start {
                Start::Now | Start::Next => Duration::ZERO,
                Start::Soon => (case.network.fastest + case.network.slowest).min(case.heal_at / 4),
                Start::Later => (case.heal_at / 4).min(MAX_DELAY / 2),
                Start::Last => case.heal_at + after_heal(case.end_at - case.heal_at) / 2,
            };
        }
    }

    /// Assigns the calls to different clients, and sends the concurrent calls to different nodes.
    fn spread(&self, space: &Space<'_>, case: &mut AnyCase, c: &mut SeededChoices) {
        let first = c.below(case.nodes.len() as u64) as usize;
        for (nth, (call, start)) in case.calls.iter_mut().zip(self.pattern).enumerate() {
            let own = nth as u16 % case.clients.count.max(1);
            call.client = if *start == Start::Next { 0 } else { own };
            let entries = space.scenario.entries(&case.nodes, call.client);
            call.to = match start {
                Start::Now | Start::Soon => entries[(first + nth) % entries.len()],
                Start::Next | Start::Later | Start::Last => c.pick(&entries),
            };
        }
    }
}
