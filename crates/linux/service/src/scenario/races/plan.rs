//! Tries the schedules of a short test in the order of their number of preemptions.
//!
//! Most races need very few preemptions (Musuvathi and Qadeer, "Iterative Context Bounding", PLDI
//! 2007). The schedules form a tree. Its root is the run without preemptions, and each child adds
//! one, at a place where its parent's threads [meet](kernel::Meeting). A preempted thread waits
//! until the others have run as far as they can, so no other choice is left (Emmi, Qadeer and
//! Rakamarić, "Delay-Bounded Scheduling", POPL 2011).
//!
//! The tree grows only as far as a search gets. It depends only on the code, so all shards and
//! `--seed` find the same case at each position.

use super::{USUAL_DELAY_US, listed_breakpoints};
use crate::scenario::config::Preemption;
use crate::scenario::timing::FAULT_PERIOD;
use crate::scenario::{Service, ServiceCase};
use serde::{Deserialize, Serialize};
use std::sync::{Mutex, MutexGuard, PoisonError};
use world::Seed;

/// The seed of the plan's first case. The seeds of the others follow it.
const FIRST_SEED: u64 = 0xc4e5 << 48;
const MAX_CASES: usize = 1 << 20;

/// The maximum number of preemptions in a schedule.
const MAX_DEPTH: usize = 3;
/// A test gets no plan if its run without preemptions has more meetings than this, or uses up its
/// breakpoint hits. The plan would never get past the test's start.
const MAX_MEETINGS: usize = 200;
/// While the plan lasts, the first of every `PERIOD` cases is random, and the others are planned.
const PERIOD: u64 = 3;
/// The virtual cost of a system call. Other threads can make hundreds within one preemption.
const CALL_TIME_NS: u32 = 2000;

/// What a run's breakpoints have seen.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Survey {
    /// The preemptions that could follow the run's own, and would change its order.
    pub(crate) meetings: Vec<Preemption>,
    /// The preemptions that change it only if another thread uses the atomic where no breakpoint
    /// sees that.
    pub(crate) possible_meetings: Vec<Preemption>,
    /// Whether the loads and stores of some atomics have no breakpoints.
    pub(crate) has_unseen_accesses: bool,
    /// Whether further meetings, in later iterations of loops, were left out.
    pub(crate) skips_rounds: bool,
    /// Whether the budget of hits has run out.
    pub(crate) is_cut_short: bool,
}

/// How far a search has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Coverage {
    /// The number of meetings in the run without preemptions.
    pub(crate) places: usize,
    /// Every schedule with at most this many preemptions has run.
    pub(crate) depth: usize,
    /// The number of schedules with at most `depth` preemptions.
    pub(crate) schedules: usize,
    /// How many schedules with `depth + 1` preemptions have run, or `None` if the plan has no
    /// further case.
    pub(crate) deeper: Option<usize>,
    /// Whether a survey has skipped iterations of loops or used up its hits, so that some schedules
    /// are missing.
    pub(crate) is_partial: bool,
    /// Whether the schedules with a preemption at a load or a store are missing.
    pub(crate) has_unseen_accesses: bool,
}

/// Runs a case for its survey.
type Surveyor = dyn Fn(&ServiceCase) -> Survey + Send + Sync;

/// The schedules of a test.
pub(crate) struct Plan {
    surveyor: Box<Surveyor>,
    tree: Mutex<Tree>,
}

/// The schedules so far, in the order of their depths.
#[derive(Default)]
struct Tree {
    /// Empty if the root has no children or too many.
    schedules: Vec<Vec<Preemption>>,
    /// The number of schedules whose children are known.
    surveyed: usize,
    places: usize,
    is_partial: bool,
    has_unseen_accesses: bool,
}

impl Tree {
    /// Adds schedules until there are more than `position`, or no more to add.
    fn grow(&mut self, position: usize, survey: impl Fn(&[Preemption]) -> Survey) {
        while self.schedules.len() <= position.min(MAX_CASES - 1) {
            let parent = match self.schedules.get(self.surveyed) {
                Some(parent) if parent.len() < MAX_DEPTH => parent.clone(),
                None if self.surveyed == 0 => Vec::new(),
                _ => return,
            };

            let Survey {
                mut meetings,
                mut possible_meetings,
                has_unseen_accesses,
                skips_rounds,
                is_cut_short,
            } = survey(&parent);
            self.surveyed += 1;
            self.has_unseen_accesses |= has_unseen_accesses;

            // Possible meetings must not cost a test the plan for its certain ones.
            if meetings.len() + possible_meetings.len() <= MAX_MEETINGS {
                meetings.append(&mut possible_meetings);
            }

            self.is_partial |= skips_rounds || is_cut_short;
            if parent.is_empty() {
                self.places = meetings.len();
                if is_cut_short || !(1..=MAX_MEETINGS).contains(&self.places) {
                    return;
                }
                self.schedules.push(Vec::new());
            }

            let add = |meeting| [&parent[..], &[meeting]].concat();
            self.schedules.extend(meetings.into_iter().map(add));
            debug_assert!(self.schedules.is_sorted_by_key(Vec::len), "the search is breadth-first");
        }
    }

    /// Says what the first `done` schedules have covered. The tree must have grown past them.
    fn coverage(&self, done: usize) -> Coverage {
        let depth = match self.schedules.get(done) {
            Some(next) => next.len().saturating_sub(1),
            None => self.schedules.last().map_or(0, Vec::len),
        };
        let schedules = self.schedules.partition_point(|schedule| schedule.len() <= depth);
        Coverage {
            places: self.places,
            depth,
            schedules,
            deeper: (done < self.schedules.len()).then(|| done.saturating_sub(schedules)),
            is_partial: self.is_partial,
            has_unseen_accesses: self.has_unseen_accesses,
        }
    }
}

impl Plan {
    pub(crate) fn new(surveyor: impl Fn(&ServiceCase) -> Survey + Send + Sync + 'static) -> Self {
        Self { surveyor: Box::new(surveyor), tree: Mutex::default() }
    }

    fn grown(&self, service: &Service, position: usize) -> MutexGuard<'_, Tree> {
        let mut tree = self.tree.lock().unwrap_or_else(PoisonError::into_inner);
        tree.grow(position, |schedule| (self.surveyor)(&case_with(service, 0, schedule)));
        tree
    }

    /// Returns the seed of a search's case, if that is from the plan.
    ///
    /// # Errors
    /// Otherwise returns the case's index among the random ones.
    pub(crate) fn seed(&self, service: &Service, index: u64) -> Result<Seed, u64> {
        let earlier = index - index.div_ceil(PERIOD);
        if index == 0 {
            return Err(0);
        }

        let len = self.grown(service, earlier as usize).schedules.len() as u64;
        match earlier < len && !index.is_multiple_of(PERIOD) {
            true => Ok(Seed(FIRST_SEED + earlier)),
            false => Err(index - earlier.min(len)),
        }
    }

    /// Returns the case of a seed, if it is in the plan.
    pub(crate) fn case(&self, service: &Service, seed: Seed) -> Option<ServiceCase> {
        self.case_at(service, position(seed)?)
    }

    pub(super) fn case_at(&self, service: &Service, position: usize) -> Option<ServiceCase> {
        let tree = self.grown(service, position);
        Some(case_with(service, position, tree.schedules.get(position)?))
    }

    /// Says how far a search has come, which has run the plan's first `done` cases.
    pub(crate) fn coverage(&self, service: &Service, done: usize) -> Coverage {
        self.grown(service, done).coverage(done)
    }
}

fn position(Seed(seed): Seed) -> Option<usize> {
    let position = seed.checked_sub(FIRST_SEED).filter(|position| *position < MAX_CASES as u64);
    position.map(|position| position as usize)
}

/// Returns the seed with which a case runs, if it is from a plan. All planned cases run with the
/// same seed, because other random numbers could lead to other meetings.
pub(crate) fn run_seed(seed: Seed) -> Option<Seed> {
    position(seed).map(|_| Seed(FIRST_SEED))
}

fn case_with(service: &Service, position: usize, schedule: &[Preemption]) -> ServiceCase {
    let mut case = service.calm_case(Vec::new(), FAULT_PERIOD);
    case.seed = Seed(FIRST_SEED + position as u64);
    case.end_at = case.heal_at + service.finish_timeout();
    case.clients.count = 1;

    // A test that is its own client shares no start, and has no system to recover.
    (case.settings.start, case.settings.watch_s) = (None, None);
    case.settings.solo = true;
    case.settings.call_time_ns = Some(CALL_TIME_NS);

    let hold =
        |meeting: &Preemption| Preemption { delay_us: USUAL_DELAY_US.into(), ..meeting.clone() };
    for tester in &mut case.nodes {
        tester.choices.breakpoints = Some(listed_breakpoints(service));
        tester.choices.preempt = schedule.iter().map(hold).collect();
    }
    case
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the tree of a test with `places` meetings, in which any later meeting can follow a
    /// preemption.
    fn tree(places: u32, position: usize) -> Tree {
        let mut tree = Tree::default();
        tree.grow(position, |schedule| {
            let first = schedule.last().map_or(0, |last| last.call + 1);
            let meetings = (first..places).map(|call| Preemption { call, ..Default::default() });
            Survey { meetings: meetings.collect(), ..Survey::default() }
        });
        tree
    }

    #[test]
    fn each_schedule_is_tried_once() {
        let all = tree(6, usize::MAX).schedules;
        assert_eq!(all.len(), 1 + 6 + 15 + 20);
        assert!((0..all.len()).all(|index| !all[..index].contains(&all[index])));
    }

    #[test]
    fn a_depth_is_exhausted_only_with_its_last_schedule() {
        let reached = |done| {
            let Coverage { depth, schedules, deeper, .. } = tree(6, done).coverage(done);
            (depth, schedules, deeper)
        };
        assert_eq!([6, 7, 21].map(reached), [(0, 1, Some(5)), (1, 7, Some(0)), (1, 7, Some(14))]);
        assert_eq!([22, 41, 42].map(reached), [(2, 22, Some(0)), (2, 22, Some(19)), (3, 42, None)]);
    }

    #[test]
    fn a_plan_grows_only_as_far_as_it_is_used() {
        assert_eq!(tree(6, 6).surveyed, 1);
        assert_eq!(tree(6, 7).surveyed, 2);
    }

    #[test]
    fn a_long_test_has_no_plan() {
        let long = tree(MAX_MEETINGS as u32 + 1, 0);
        assert_eq!((long.schedules.len(), long.coverage(0).depth), (0, 0));
    }
}
