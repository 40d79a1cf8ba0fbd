//! The sweep: a bounded exhaustive search of the schedules of a few small workloads.
//!
//! A schedule is a workload plus some deviations, each of which is a fault or a reordered delivery.
//! The schedules form a tree, whose roots are the fault-free `workloads`. A child adds one of the
//! `deviations`, always later in the run than its parent's last one, so no set of deviations is
//! listed twice. The `plan` numbers the tree breadth first, and skips the children of a run if
//! `equivalence` finds an equivalent run whose children are already listed. `swept` reports how
//! much of the tree a search covered, within the `limits`.
//!
//! Every schedule is an ordinary case that runs from the start, so nodes are never copied or
//! compared. The plan stores no cases either: a thread rebuilds one by running its ancestors.

mod deviations;
mod equivalence;
mod limits;
mod places;
mod plan;
mod swept;
#[cfg(test)]
mod tests;
mod workloads;

pub use swept::Swept;

use super::space::{Space, place_fault};
use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::generate::CaseOptions;
use deviations::Deviation;
use limits::MOST_DEVIATIONS;
use places::Position;
use plan::{Plan, Siblings};
use std::sync::{Mutex, MutexGuard, PoisonError};
use workloads::Workload;

/// The numbering of a sweep's cases. It is the same on every thread and shard, and is extended on
/// demand.
pub(crate) struct Sweep {
    workloads: Vec<Workload>,
    /// Whether equivalent schedules are skipped. Only tests turn this off.
    prunes: bool,
    plan: Mutex<Plan>,
}

/// The tree of schedules, as one thread sees it.
#[derive(Clone, Copy)]
struct Tree<'a> {
    runner: Runner<'a>,
    space: &'a Space<'a>,
    workloads: &'a [Workload],
    prunes: bool,
}

/// A workload plus some deviations. The deviations are stored as the faults of `case`.
#[derive(Clone)]
struct Schedule {
    /// The index of the workload.
    workload: usize,
    case: AnyCase,
    /// The position of the last deviation.
    last: Position,
}

/// A per-thread cache of the group of sibling schedules that was last listed at each depth.
/// Consecutive cases usually belong to the same groups.
#[derive(Default)]
pub(super) struct Cursor([Option<(Siblings, Schedule, Vec<Deviation>)>; MOST_DEVIATIONS]);

impl Sweep {
    /// Chooses a search's workloads, and numbers the schedules with one deviation.
    pub(crate) fn new(runner: Runner<'_>, narrow: &CaseOptions, campaign: u64) -> Self {
        let space = &Space::new(runner, narrow);
        Self::of(runner, space, workloads::choose(runner, space, campaign), true)
    }

    fn of(runner: Runner<'_>, space: &Space<'_>, workloads: Vec<Workload>, prunes: bool) -> Self {
        let plan = Plan::new(Tree { runner, space, workloads: &workloads, prunes });
        Self { workloads, prunes, plan: Mutex::new(plan) }
    }

    fn tree<'a>(&'a self, runner: Runner<'a>, space: &'a Space<'a>) -> Tree<'a> {
        Tree { runner, space, workloads: &self.workloads, prunes: self.prunes }
    }

    fn plan(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Extends the numbering to the cases below `end`. Returns `end`, or the size of the sweep if
    /// that is smaller, or `None` if `is_over` stopped it first.
    pub(crate) fn reach(
        &self,
        runner: Runner<'_>,
        narrow: &CaseOptions,
        end: u64,
        is_over: &dyn Fn() -> bool,
    ) -> Option<u64> {
        let space = &Space::new(runner, narrow);
        let cursor = &mut Cursor::default();
        loop {
            // Lock for each step, so that other threads can look up their cases in between.
            let mut plan = self.plan();
            if plan.cases() >= end || plan.is_complete() {
                return Some(end.min(plan.cases()));
            }
            if is_over() {
                return None;
            }
            plan.step(self.tree(runner, space), cursor);
        }
    }

    /// Returns the case with this index, which [`Sweep::reach`] must have numbered.
    pub(super) fn case(
        &self,
        runner: Runner<'_>,
        space: &Space<'_>,
        index: u64,
        cursor: &mut Cursor,
    ) -> AnyCase {
        cursor.schedule(self.tree(runner, space), index, &|index| self.plan().siblings(index)).case
    }

    /// Summarizes a search that ran the cases with indices below `end`. If it skipped some of
    /// them, `gap` is the first one skipped. The result does not depend on how far other threads
    /// have extended the plan.
    pub(crate) fn swept(
        &self,
        runner: Runner<'_>,
        narrow: &CaseOptions,
        end: u64,
        gap: Option<u64>,
        is_over: &dyn Fn() -> bool,
    ) -> Swept {
        // Try to number one more case, which is the only way to tell whether any remain at this
        // depth.
        let is_complete = self.reach(runner, narrow, end + 1, is_over).is_some_and(|n| n <= end);
        let swept = self.plan().swept(end);
        let is_amid_triples = !is_complete && swept.pairs.is_some() && end > swept.cases();
        Swept { gap: gap.or(is_amid_triples.then_some(end)), ..swept }
    }
}

impl Schedule {
    fn with(&self, Deviation { position, place, kind, id_offset }: &Deviation) -> Self {
        let mut case = self.case.clone();
        place_fault(&mut case, place.clone(), kind.clone());
        if let Some(added) = case.faults.get_mut(self.case.faults.len()) {
            added.id += id_offset;
        }
        Self { workload: self.workload, case, last: *position }
    }
}

impl Cursor {
    /// Rebuilds the schedule with this index. `find` looks an index up in the plan.
    fn schedule(&mut self, tree: Tree<'_>, index: u64, find: &dyn Fn(u64) -> Siblings) -> Schedule {
        if index < tree.workloads.len() as u64 {
            let case = tree.workloads[index as usize].case(tree.space);
            return Schedule { workload: index as usize, case, last: Position::default() };
        }
        let listed = self.0.iter().flatten().find(|(siblings, ..)| siblings.cases.contains(&index));
        let (siblings, parent, deviations) = match listed {
            Some(listed) => listed,
            None => {
                let siblings = find(index);
                let parent = self.schedule(tree, siblings.parent, find);
                let outline = tree.runner.sketch(&parent.case).1;
                let deviations = deviations::list(tree, &parent, &outline, siblings.kind);
                let depth = parent.case.faults.len();
                &*self.0[depth].insert((siblings, parent, deviations))
            }
        };
        // The list is too short only if the scenario is nondeterministic, which searches report.
        let deviation = deviations.get((index - siblings.cases.start) as usize);
        deviation.map_or_else(|| parent.clone(), |deviation| parent.with(deviation))
    }
}
