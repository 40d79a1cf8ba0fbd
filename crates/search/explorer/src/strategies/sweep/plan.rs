//! Numbers the schedules breadth first, one parent at a time.
//!
//! Each depth is divided into passes. A pass takes the schedules from one pass of the previous
//! depth, and adds one kind of deviation to them. So it covers one sequence of kinds, such as a
//! loss and then a crash. Any pass may contain a bug, so the smallest come first. Kinds that mostly
//! resemble a crash or a partition are penalized, so their passes come later.

use super::deviations::{self, BASIC_KINDS, Deviation, KINDS};
use super::equivalence::Expanded;
use super::limits::MOST_DEVIATIONS;
use super::{Cursor, Swept, Tree};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use world::{FaultKind, Place};

/// The factor by which the estimated size of a pass is inflated, so that it runs later, for each of
/// its kinds that is not among the first `BASIC_KINDS`.
const HANDICAP: u64 = 8;

/// The children of one schedule that add the same kind of deviation.
#[derive(Clone)]
pub(super) struct Siblings {
    pub(super) cases: Range<u64>,
    /// The index of the parent's case.
    pub(super) parent: u64,
    pub(super) kind: FaultKind,
}

struct Pass {
    /// The parents that remain to be expanded.
    parents: Range<u64>,
    /// The kinds of the deviations that those parents already have.
    before: Vec<FaultKind>,
    kind: FaultKind,
}

/// The numbered part of the tree, and the work that remains.
#[derive(Default)]
pub(super) struct Plan {
    /// The number of cases so far.
    cases: u64,
    /// The cases in order, grouped into siblings. Excludes the roots of the tree, which are the
    /// fault-free workloads.
    siblings: Vec<Siblings>,
    /// The exclusive end of the case indices of each completed depth. Depth 0 holds the fault-free
    /// workloads.
    depth_ends: Vec<u64>,
    /// The end index and the deviation kinds of each finished pass of the current depth.
    finished: Vec<(u64, Vec<FaultKind>)>,
    /// The remaining passes of the current depth, in reverse order.
    passes: Vec<Pass>,
    expanded: Expanded,
    /// For each kind, the number of schedules whose only deviation is of that kind.
    singles: BTreeMap<FaultKind, u64>,
    /// The number of effects, and the number of messages, at which a first deviation is placed.
    places: (u64, u64),
}

impl Plan {
    /// Numbers the fault-free workloads, and then the schedules that have one deviation.
    pub(super) fn new(tree: Tree<'_>) -> Self {
        let cases = tree.workloads.len() as u64;
        let mut plan = Self { cases, finished: vec![(cases, Vec::new())], ..Self::default() };
        let (mut effects, mut messages, cursor) =
            (BTreeSet::new(), BTreeSet::new(), &mut Cursor::default());
        while plan.depth_ends.len() < 2 {
            let Some((workload, deviations)) = plan.step(tree, cursor) else { continue };
            for Deviation { place, kind, .. } in deviations {
                *plan.singles.entry(kind.kind()).or_default() += 1;
                match place {
                    Place::Message(address) => messages.insert((workload, address)),
                    Place::Effect { node, nth, .. } => effects.insert((workload, node, nth)),
                    _ => false,
                };
            }
        }
        Self { places: (effects.len() as u64, messages.len() as u64), ..plan }
    }

    pub(super) fn cases(&self) -> u64 {
        self.cases
    }

    pub(super) fn is_complete(&self) -> bool {
        self.depth_ends.len() > MOST_DEVIATIONS
    }

    /// Returns the siblings that include the case at `index`. The case must be numbered already,
    /// and must not be a root of the tree (a fault-free workload), because roots have no parent.
    pub(super) fn siblings(&self, index: u64) -> Siblings {
        self.siblings[self.siblings.partition_point(|siblings| siblings.cases.end <= index)].clone()
    }

    /// Advances the numbering by one step. If the step expands a parent, returns the parent's index
    /// and the deviation that each of its children adds.
    pub(super) fn step(
        &mut self,
        tree: Tree<'_>,
        cursor: &mut Cursor,
    ) -> Option<(u64, Vec<Deviation>)> {
        let Some(Pass { parents, before, kind }) = self.passes.last_mut() else {
            self.deepen(tree);
            return None;
        };
        let kind = *kind;
        let Some(parent) = parents.next() else {
            self.finished.push((self.cases, [&before[..], &[kind]].concat()));
            self.passes.pop();
            return None;
        };
        let schedule = cursor.schedule(tree, parent, &|index| self.siblings(index));
        let (outcome, outline) = tree.runner.sketch(&schedule.case);
        let is_skipped = !outcome.verdict.holds()
            || tree.prunes && !self.expanded.admit(parent, &schedule, &outline);
        if is_skipped {
            return None;
        }
        let deviations = deviations::list(tree, &schedule, &outline, kind);
        let cases = self.cases..self.cases + deviations.len() as u64;
        self.cases = cases.end;
        self.siblings.extend((!cases.is_empty()).then_some(Siblings { cases, parent, kind }));
        Some((parent, deviations))
    }

    /// Ends the current depth, and lists the passes of the next.
    fn deepen(&mut self, tree: Tree<'_>) {
        let mut start = self.depth_ends.last().copied().unwrap_or(0);
        self.depth_ends.push(self.cases);
        if self.is_complete() {
            return;
        }
        let mut passes = Vec::new();
        for (end, before) in std::mem::take(&mut self.finished) {
            for kind in KINDS.into_iter().filter(|kind| tree.space.allowed.has(*kind)) {
                passes.push(Pass { parents: start..end, before: before.clone(), kind });
            }
            start = end;
        }
        passes.sort_by_key(|pass| {
            let costs = pass.before.iter().chain([&pass.kind]).map(|kind| self.cost(*kind));
            costs.fold(1, u64::saturating_mul)
        });
        passes.reverse();
        self.passes = passes;
    }

    /// Estimates the factor by which a kind multiplies the size of a pass.
    fn cost(&self, kind: FaultKind) -> u64 {
        let handicap = if KINDS[..BASIC_KINDS].contains(&kind) { 1 } else { HANDICAP };
        // A kind that never occurs as a first deviation seldom occurs as a later one, so its passes
        // come last.
        self.singles.get(&kind).map_or(u64::MAX, |singles| singles * handicap)
    }

    /// Returns the sweep's sizes, as far as they are known after running the cases below `end`.
    pub(super) fn swept(&self, end: u64) -> Swept {
        let (calm, singles_end) = (self.depth_ends[0], self.depth_ends[1]);
        let pairs_end = self.depth_ends.get(2).filter(|pairs_end| **pairs_end <= end);
        Swept {
            calm,
            effects: self.places.0,
            messages: self.places.1,
            kinds: self.singles.keys().copied().collect::<Vec<_>>().into(),
            singles: singles_end - calm,
            pairs: pairs_end.map(|pairs_end| pairs_end - singles_end),
            gap: None,
        }
    }
}
