//! Chooses at random where breakpoints preempt threads.
//!
//! - [`Picker::Pct`] is probabilistic concurrency testing (Burckhardt, Kothari, Musuvathi and
//!   Nagarakatte, ASPLOS 2010). With `n` threads and `k` steps, a run finds a bug that needs `d`
//!   orderings with a probability of at least `1 / (n * k^(d - 1))`.
//! - [`Picker::Paths`] samples code instead of steps, as DataCollider does (Erickson, Musuvathi,
//!   Burckhardt and Olynyk, OSDI 2010). Most of a server's steps are in its runtime, so a random
//!   step rarely hits the server's own race, but there are only a few hundred paths. At a chosen
//!   path the thread is *held*, or delayed, which also lets another request arrive.
//!
//! A *step* is one hit. The parent module defines *site*, *hit*, *path* and *round*.

use node::Rng;
use std::collections::BTreeMap;
use std::time::Duration;

/// The number of rounds of one path in which a thread can be held. The limit keeps a loop from
/// using up the run's preemptions.
const HELD_ROUNDS: u32 = 16;
/// The number of paths in each crate that are chosen with the full probability. For paths that are
/// reached later, the probability falls with their rank. This keeps a library's hundreds of paths
/// from crowding out a service's few.
const FAVORED_PATHS: u32 = 16;

/// A path's draw is a fraction with this many bits.
const FRACTION_BITS: u32 = 16;
/// The first part of the RNG address from which PCT draws its priority change points.
const POINT_DRAW: u64 = 0;
/// The first part of the RNG address from which PCT draws a thread's initial priority.
const PRIORITY_DRAW: u64 = 1;

/// A rule for the preemptions at breakpoints.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Picker {
    /// Threads have random priorities, and only the ready thread with the highest priority passes a
    /// site. At `depth - 1` random points, the running thread's priority drops below every initial
    /// priority.
    Pct {
        /// Decides the priorities and the points.
        seed: u32,
        /// The bug depth to aim at: the number of ordering constraints that a bug needs.
        depth: u32,
        /// The points lie within this many hits.
        steps: u32,
    },
    /// Each thread is held at some paths, which are sites with their callers.
    Paths {
        /// Decides the paths.
        seed: u32,
        /// The inverse of the probability that a path is chosen. In a crate with many paths, those
        /// that are reached later are chosen less often.
        one_in: u32,
        /// Whether the choice is made again in each round of a path, so that every request is
        /// another try. Only one thread is then held at a time, because two holds often cancel out.
        draws_rounds: bool,
        /// How long a thread is held.
        delay: Duration,
    },
}

/// One hit, as a rule sees it.
#[derive(Clone, Copy)]
pub(crate) struct Step {
    /// Its position among the machine's hits, from 1.
    pub(crate) number: u32,
    pub(crate) path: u64,
    /// The position of that path among those that the machine has reached in its crate, from 1.
    pub(crate) rank: u32,
    /// Its position among its thread's hits with that path, from 1.
    pub(crate) round: u32,
}

/// The threads whose priorities have dropped, with their new priorities. A thread with a higher
/// priority runs first.
#[derive(Default)]
pub(crate) struct Priorities {
    dropped: BTreeMap<u32, i64>,
    yields: i64,
}

impl Picker {
    /// Returns how long a thread is held before or after a step, if it is.
    pub(crate) fn hold(self, step: Step, after: bool, holds_another: bool) -> Option<Duration> {
        let Self::Paths { seed, one_in, draws_rounds, delay } = self else { return None };
        let round = if draws_rounds { step.round } else { 0 };
        let mut rng = Rng::at(seed.into(), [step.path, round.into()]);

        // Draw a fraction and compare it with the probability, so that a path stays chosen when
        // shrinking lowers its rank and thus raises that probability.
        let fraction = rng.below(1 << FRACTION_BITS);
        let is_held_after = rng.below(2) == 0;

        // The odds are `FAVORED_PATHS` in `out_of`.
        let out_of = u64::from(one_in) * u64::from(step.rank.max(FAVORED_PATHS));
        let is_chosen = fraction.saturating_mul(out_of) < u64::from(FAVORED_PATHS) << FRACTION_BITS;
        let may_hold = step.round <= HELD_ROUNDS && !(draws_rounds && holds_another);
        (is_chosen && is_held_after == after && may_hold).then_some(delay)
    }

    /// Returns the priority to which a thread drops before or after a step, if that is one of PCT's
    /// points. The points are drawn independently, so a later point may have a higher or a lower
    /// priority than an earlier one.
    pub(crate) fn drop_at(self, step: Step, after: bool) -> Option<i64> {
        let Self::Pct { seed, depth, steps } = self else { return None };
        // Each step has two possible points: before it, and after it.
        let here = 2 * u64::from(step.number - 1) + u64::from(after);
        let point = |index: u32| {
            Rng::at(seed.into(), [POINT_DRAW, index.into()]).below(2 * u64::from(steps))
        };
        (1..depth).find(|index| steps > 0 && point(*index) == here).map(i64::from)
    }
}

impl Priorities {
    pub(crate) fn lower(&mut self, thread: u32, priority: i64) {
        self.dropped.insert(thread, priority);
    }

    /// Gives a thread that has called `sched_yield` the lowest priority, because it is probably
    /// waiting for another thread.
    pub(crate) fn yield_to_all(&mut self, thread: u32) {
        self.yields += 1;
        self.lower(thread, -self.yields);
    }

    /// Returns the ready thread to which `running` must give way under PCT, if there is one.
    pub(crate) fn outranking(
        &self,
        picker: Picker,
        running: u32,
        ready: impl Iterator<Item = u32>,
    ) -> Option<u32> {
        let Picker::Pct { seed, depth, .. } = picker else { return None };
        let rank = |thread: &u32| {
            // An initial priority is above those of all points, which are less than `depth`.
            let first =
                || Rng::at(seed.into(), [PRIORITY_DRAW, (*thread).into()]).below(1 << 32) as i64;
            let priority = self.dropped.get(thread).copied();
            // Break ties by thread number, so that two threads cannot keep yielding to each other.
            (priority.unwrap_or_else(|| i64::from(depth) + first()), *thread)
        };
        ready.max_by_key(rank).filter(|highest| rank(highest) > rank(&running))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the order in which threads with this many steps each make them.
    fn schedule(picker: Picker, lengths: &[u32]) -> Vec<u32> {
        let mut left = lengths.to_vec();
        let mut order = Vec::new();
        let mut priorities = Priorities::default();

        loop {
            let ready = || (0..left.len() as u32).filter(|thread| left[*thread as usize] > 0);
            let Some(first) = ready().next() else { return order };
            let running = priorities.outranking(picker, first, ready()).unwrap_or(first);
            assert_eq!(priorities.outranking(picker, running, ready()), None);

            order.push(running);
            left[running as usize] -= 1;
            let step = Step { number: order.len() as u32, path: 0, rank: 1, round: 1 };
            let drops = [false, true].map(|after| picker.drop_at(step, after));
            drops.into_iter().flatten().for_each(|priority| priorities.lower(running, priority));
        }
    }

    #[test]
    fn a_schedule_of_depth_d_has_fewer_than_d_preemptions() {
        for (seed, depth) in (0..300).zip([1, 2, 3].into_iter().cycle()) {
            let order = schedule(Picker::Pct { seed, depth, steps: 15 }, &[5, 5, 5]);
            let is_preempted = |index: &usize| {
                order[index + 1] != order[*index] && order[index + 1..].contains(&order[*index])
            };
            assert!((0..14).filter(is_preempted).count() < depth as usize, "{order:?}");
        }
    }

    #[test]
    fn a_bug_of_depth_three_is_found_as_often_as_the_paper_promises() {
        const RUNS: u32 = 20_000;
        let threads = 2;
        let steps = 8;

        let picker = |seed| Picker::Pct { seed, depth: 3, steps };
        let runs = (0..RUNS).map(|seed| schedule(picker(seed), &[4, 4]));
        let found = runs.filter(|order| order[..] == [0, 0, 1, 0, 0, 1, 1, 1]).count() as u32;
        // The bound is tight for this bug, so leave a tenth to chance.
        assert!(found >= RUNS / (threads * steps * steps) * 9 / 10, "{found}");
    }

    #[test]
    fn a_path_is_held_on_one_side_and_in_its_first_rounds() {
        let picker = Picker::Paths {
            seed: 7,
            one_in: 2,
            draws_rounds: false,
            delay: Duration::from_millis(1),
        };
        let sides = |path, rank, round| {
            let step = Step { number: 1, path, rank, round };
            [false, true].into_iter().filter_map(|after| picker.hold(step, after, false)).count()
        };
        let chosen = |rank| (0..1000).map(|path| sides(path, rank, 1)).sum::<usize>();

        assert!((0..1000).all(|path| sides(path, 1, 1) <= 1));
        assert!((0..1000).all(|path| sides(path, 1, HELD_ROUNDS + 1) == 0));
        assert!((450..550).contains(&chosen(3)) && (70..130).contains(&chosen(5 * FAVORED_PATHS)));
    }
}
