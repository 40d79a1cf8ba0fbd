//! Builds a version order by scheduling the transactions one at a time.
//!
//! Transactions are scheduled in the order in which they completed, each after everything that it
//! waits for: its known predecessors, and the readers of the versions that it overwrites. A cycle
//! of waits is a conflict. It depends on a few decisions of the form "this write is before that
//! one", which cannot all be right. The scheduler learns them as a *nogood*, and undoes the latest.
//!
//! Conflicts are local if the completion order is close to a valid one. The cost is then linear in
//! the length of the history, whereas the transitive closure is quadratic.

use super::{Solution, Solver};
use crate::isolation::facts::{Edge, Writer};
use crate::isolation::graph::Graph;
use crate::isolation::table::NONE;
use std::cell::Cell;
use std::cmp::Reverse;
use std::ops::Range;

/// The scheduler gives up after this many steps for each node.
const STEPS_PER_NODE: u64 = 1024;

/// The cost of one step, in the unit of [`Solver::steps`].
pub(in crate::isolation) const STEP: u64 = 32;

/// The longest chain of tentative decisions that is followed.
const DEPTH: u32 = 64;

/// A write whose place in its group is open.
#[derive(Clone, Copy)]
struct Version<'a> {
    group: usize,
    /// Its index among the writers of the group.
    index: usize,
    writer: &'a Writer,
}

/// The decision that one version is before another of the same group.
#[derive(Clone, Copy)]
struct Decision {
    before: u32,
    after: u32,
}

/// Why a node waits for another.
#[derive(Clone, Copy)]
enum Reason {
    Known,
    Decision(Decision),
    /// The nogood with this index rules out its first decision, given the others.
    Nogood(usize),
}

/// A node that is about to be scheduled.
struct Frame {
    node: u32,
    /// How many of its known predecessors are scheduled.
    ready: usize,
    /// Why it waits for the node in the next frame.
    reason: Reason,
}

struct Scheduler<'a> {
    solver: &'a Solver<'a>,
    predecessors: Graph,
    /// Sorted by transaction.
    versions: Vec<Version<'a>>,
    /// By transaction: the index of its first version.
    first: Vec<u32>,
    /// By group: the versions whose transactions have started, in order.
    orders: Vec<Vec<u32>>,
    /// By version: how many of its readers were found scheduled, and the number of nogoods at that
    /// time. A conflict invalidates the count.
    read: Vec<(u32, u32)>,
    /// By node: its index in `trail`, or [`NONE`].
    positions: Vec<u32>,
    /// The scheduled nodes, each with the value of `next` at the time.
    trail: Vec<(u32, u32)>,
    /// The index of the next transaction in the agenda.
    next: u32,
    stack: Vec<Frame>,
    on_stack: Vec<bool>,
    /// Sets of decisions that cannot all be right.
    nogoods: Vec<Vec<Decision>>,
    /// By transaction: the nogoods whose first decision puts it before another.
    watched: Vec<Vec<usize>>,
    /// How many steps are left.
    steps: Cell<u64>,
}

impl Solver<'_> {
    /// Schedules the transactions, preferring the order of `agenda`, which lists all writers.
    /// Returns `None` if that takes more than a linear number of steps.
    pub(in crate::isolation) fn schedule(&self, agenda: &[u32]) -> Option<Solution> {
        let mut scheduler = Scheduler::new(self);
        while let Some(&txn) = agenda.get(scheduler.next as usize) {
            if scheduler.steps.get() == 0 {
                return None;
            }
            scheduler.spend(1);
            let Some(cycle) = scheduler.demand(self.shape.commit(txn)) else {
                scheduler.next += 1;
                continue;
            };
            let nogood = scheduler.decisions(&cycle);
            if nogood.is_empty() {
                return scheduler.refutation(&cycle).map(Solution::Cycle);
            }
            scheduler.learn(nogood);
        }
        // The result is checked against the graph, so it does not rest on the scheduler.
        let pairs = scheduler.orders.iter().flat_map(|order| order.array_windows());
        let edges = scheduler.edges(pairs.map(|&[before, after]| Decision { before, after }));
        drop(scheduler);
        Graph::new(self.shape, self.kinds, self.known, &edges).order().map(Solution::Order)
    }
}

impl<'a> Scheduler<'a> {
    fn new(solver: &'a Solver<'a>) -> Self {
        let (nodes, txns) = (solver.shape.nodes() as usize, solver.shape.txns);
        let mut versions = Vec::new();
        for (group, writers) in solver.groups.iter().map(|group| &group.writers).enumerate() {
            let version = |(index, writer)| Version { group, index, writer };
            versions.extend(writers.iter().enumerate().map(version));
        }
        // Writes are numbered in the order of their transactions.
        versions.sort_unstable_by_key(|version| version.writer.write);
        let first = |txn| versions.partition_point(|version| version.writer.txn < txn) as u32;
        Self {
            solver,
            predecessors: Graph::reversed(solver.shape, solver.kinds, solver.known),
            first: (0..=txns).map(first).collect(),
            orders: vec![Vec::new(); solver.groups.len()],
            read: vec![(0, 0); versions.len()],
            versions,
            positions: vec![NONE; nodes],
            trail: Vec::with_capacity(nodes),
            next: 0,
            stack: Vec::new(),
            on_stack: vec![false; nodes],
            nogoods: Vec::new(),
            watched: vec![Vec::new(); txns as usize],
            steps: Cell::new((solver.steps / STEP).min(STEPS_PER_NODE * nodes as u64)),
        }
    }

    fn txn(&self, version: u32) -> u32 {
        self.versions[version as usize].writer.txn
    }

    fn is_scheduled(&self, node: u32) -> bool {
        self.positions[node as usize] != NONE
    }

    /// Returns the position at which a version's transaction started, or [`NONE`].
    fn started(&self, version: u32) -> u32 {
        self.positions[self.solver.shape.start(self.txn(version)) as usize]
    }

    /// Returns the versions that `node` adds to their groups. A version takes its place when its
    /// transaction starts, because writers of a key may not overlap.
    fn versions_started_by(&self, node: u32) -> Range<u32> {
        if node < self.solver.shape.txns { self.versions_of(node) } else { 0..0 }
    }

    fn versions_of(&self, txn: u32) -> Range<u32> {
        self.first[txn as usize]..self.first[txn as usize + 1]
    }

    /// Schedules `target` after everything that it waits for. Returns the reasons along a cycle of
    /// waits if it meets one.
    fn demand(&mut self, target: u32) -> Option<Vec<Reason>> {
        if !self.is_scheduled(target) {
            self.push(target);
        }
        while let Some(&Frame { node, ready, .. }) = self.stack.last() {
            self.spend(1);
            let top = self.stack.len() - 1;
            let rest = &self.predecessors.next(node)[ready..];
            let scheduled = rest.iter().take_while(|node| self.is_scheduled(**node)).count();
            let known = rest.get(scheduled).map(|node| (*node, Reason::Known));
            self.stack[top].ready += scheduled;
            let wait = known.or_else(|| self.wait_to_start(node));
            let Some((awaited, reason)) = wait.or_else(|| self.wait_to_commit(node)) else {
                self.stack.pop();
                self.place(node);
                continue;
            };
            self.stack[top].reason = reason;
            if self.on_stack[awaited as usize] {
                self.stack.iter().for_each(|frame| self.on_stack[frame.node as usize] = false);
                let cycle = self.stack.drain(..).skip_while(|frame| frame.node != awaited);
                return Some(cycle.map(|frame| frame.reason).collect());
            }
            self.push(awaited);
        }
        None
    }

    fn push(&mut self, node: u32) {
        self.on_stack[node as usize] = true;
        self.stack.push(Frame { node, ready: 0, reason: Reason::Known });
    }

    fn place(&mut self, node: u32) {
        self.on_stack[node as usize] = false;
        self.positions[node as usize] = self.trail.len() as u32;
        self.trail.push((node, self.next));
        for version in self.versions_started_by(node) {
            self.orders[self.versions[version as usize].group].push(version);
        }
    }

    /// Finds a commit that the start of a transaction waits for: that of a running writer of the
    /// same key, or of one that a nogood puts first.
    fn wait_to_start(&self, node: u32) -> Option<(u32, Reason)> {
        let shape = self.solver.shape;
        for after in self.versions_started_by(node) {
            let order = &self.orders[self.versions[after as usize].group];
            if let Some(&before) = order.last()
                && let commit = shape.commit(self.txn(before))
                && !self.is_scheduled(commit)
            {
                return Some((commit, Reason::Decision(Decision { before, after })));
            }
        }
        let watched = self.watched.get(node as usize)?;
        let &index = watched.iter().rfind(|index| self.is_in_force(**index, 0))?;
        Some((shape.commit(self.txn(self.nogoods[index][0].after)), Reason::Nogood(index)))
    }

    /// Returns the order in which decisions are made. Those of transactions that have not started
    /// are tentative, and come last.
    fn rank(&self, decision: &Decision) -> (u32, u32, u32) {
        (self.started(decision.before), self.txn(decision.before), self.txn(decision.after))
    }

    /// Returns whether a nogood rules out its first decision, because all others stand.
    fn is_in_force(&self, index: usize, depth: u32) -> bool {
        self.spend(1);
        let [first, others @ ..] = &self.nogoods[index][..] else { return false };
        let stands = |other| self.rank(other) < self.rank(first) && self.stands(other, depth);
        !self.is_scheduled(self.txn(first.after)) && others.iter().all(stands)
    }

    /// Returns whether a decision was made, or is tentative and not ruled out by earlier ones.
    fn stands(&self, decision: &Decision, depth: u32) -> bool {
        let (before, after) = (self.started(decision.before), self.started(decision.after));
        if before != after || depth == DEPTH || self.steps.get() == 0 {
            return before <= after;
        }
        let rules_out = |index: &usize| {
            self.txn(self.nogoods[*index][0].after) == self.txn(decision.after)
                && self.is_in_force(*index, depth + 1)
        };
        !self.watched[self.txn(decision.before) as usize].iter().rev().any(rules_out)
    }

    fn spend(&self, steps: usize) {
        self.steps.set(self.steps.get().saturating_sub(steps as u64));
    }

    /// Finds an unscheduled reader of a version that a commit would overwrite.
    fn wait_to_commit(&mut self, node: u32) -> Option<(u32, Reason)> {
        let shape = self.solver.shape;
        let txn = shape.txn(node).filter(|txn| shape.commit(*txn) == node)?;
        let conflicts = self.nogoods.len() as u32;
        for after in self.versions_of(txn) {
            let order = &self.orders[self.versions[after as usize].group];
            let Some(&before) = order.iter().rfind(|version| **version != after) else { continue };
            let (count, when) = self.read[before as usize];
            let count = if when == conflicts { count as usize } else { 0 };
            let rest = &self.versions[before as usize].writer.readers[count..];
            let waits = |reader: &u32| *reader != txn && !self.is_scheduled(shape.start(*reader));
            let done = rest.iter().take_while(|txn| self.is_scheduled(shape.start(**txn))).count();
            let reader = rest[done..].iter().copied().find(waits);
            self.read[before as usize] = ((count + done) as u32, conflicts);
            if let Some(reader) = reader {
                return Some((shape.start(reader), Reason::Decision(Decision { before, after })));
            }
        }
        None
    }

    /// Returns the decisions that a cycle of waits depends on, the latest first.
    fn decisions(&self, cycle: &[Reason]) -> Vec<Decision> {
        let mut decisions = Vec::new();
        for reason in cycle {
            match *reason {
                Reason::Known => {}
                Reason::Decision(decision) => decisions.push(decision),
                Reason::Nogood(index) => decisions.extend(&self.nogoods[index][1..]),
            }
        }
        decisions.sort_by_key(|decision| Reverse(self.rank(decision)));
        decisions.dedup_by_key(|decision| self.rank(decision));
        decisions
    }

    /// Records a nogood, and unschedules everything since its first decision was made.
    fn learn(&mut self, nogood: Vec<Decision>) {
        let (txn, position) = (self.txn(nogood[0].before), self.started(nogood[0].before));
        self.spend(nogood.len());
        self.watched[txn as usize].push(self.nogoods.len());
        self.nogoods.push(nogood);
        while self.trail.len() > position as usize
            && let Some((node, next)) = self.trail.pop()
        {
            self.positions[node as usize] = NONE;
            self.next = next;
            for version in self.versions_started_by(node) {
                self.orders[self.versions[version as usize].group].pop();
            }
        }
    }

    /// Turns a cycle of waits that depends on no decision into forced edges that form a cycle.
    fn refutation(&self, cycle: &[Reason]) -> Option<Vec<Edge>> {
        let refuted = cycle.iter().filter_map(|reason| match reason {
            Reason::Nogood(index) => Some(self.nogoods[*index][0]),
            Reason::Known | Reason::Decision(_) => None,
        });
        let refuted: Vec<Decision> = refuted.collect();
        let opposite =
            |decision: &Decision| Decision { before: decision.after, after: decision.before };
        let Solver { shape, kinds, known, .. } = *self.solver;
        let is_cyclic =
            |edges: &Vec<Edge>| Graph::new(shape, kinds, known, edges).order().is_none();
        // If there is only one, the known edges force it, and its own cycle shows the faulty read.
        let direct = (refuted.len() == 1).then(|| self.edges(refuted.iter().copied()));
        direct.into_iter().chain([self.edges(refuted.iter().map(opposite))]).find(is_cyclic)
    }

    /// Returns the edges that follow from `decisions`.
    fn edges(&self, decisions: impl Iterator<Item = Decision>) -> Vec<Edge> {
        let mut edges = Vec::new();
        for Decision { before, after } in decisions {
            let (before, after) = (self.versions[before as usize], self.versions[after as usize]);
            self.solver.put(before.group, before.index, after.index, &mut edges);
        }
        edges
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::isolation::facts::{Group, Kind};
    use crate::isolation::graph::Shape;
    use crate::isolation::solve::{BYTES, STEPS};
    use proptest::prelude::Rng as _;
    use proptest::test_runner::{RngAlgorithm, TestRng};

    /// Returns random writers of three keys with their readers, and the wr edges between them.
    fn polygraph(rng: &mut TestRng, txns: u32) -> (Vec<Group>, Vec<Edge>) {
        let mut groups = vec![Group::default(); 3];
        let (mut edges, mut write) = (Vec::new(), 0);
        for txn in 0..txns {
            for Group { writers } in &mut groups {
                if !writers.is_empty() && rng.next_u32().is_multiple_of(3) {
                    let back = rng.next_u32() as usize % writers.len().min(2);
                    let writer = writers.iter_mut().nth_back(back).unwrap();
                    writer.readers.push(txn);
                    let (from, before, after) = (writer.txn, writer.write, writer.write);
                    edges.push(Edge { from, to: txn, before, after, kind: Kind::Wr });
                }
                if rng.next_u32().is_multiple_of(3) {
                    writers.push(Writer { txn, write, readers: Vec::new() });
                    write += 1;
                }
            }
        }
        groups.retain(|group| group.writers.len() > 1);
        (groups, edges)
    }

    #[test]
    fn the_scheduler_and_the_band_agree_with_the_closure() {
        let mut rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
        let (mut orders, mut cycles, mut undecided) = (0, 0, 0);
        for round in 0..2000 {
            let txns = 4 + rng.next_u32() % 20;
            let (groups, known) = polygraph(&mut rng, txns);
            let mut agenda: Vec<u32> = (0..txns).collect();
            agenda.sort_by_cached_key(|_| rng.next_u32());
            let solver = Solver {
                shape: Shape { txns, helpers: 0, split: round % 2 == 0 },
                kinds: u8::MAX,
                known: &known,
                groups: &groups,
                recorded: &[],
                ranks: &agenda,
                steps: STEPS,
                memory: BYTES,
            };
            let banded = solver.propagate(&agenda).and_then(|solution| solution.holds());
            assert!(banded.is_none() || banded == solver.run().holds(), "round {round}");
            match (solver.schedule(&agenda), solver.run()) {
                (Some(Solution::Order(_)), Solution::Order(_)) => orders += 1,
                (Some(Solution::Cycle(_)), Solution::Cycle(_) | Solution::Exhausted(..)) => {
                    cycles += 1;
                }
                (None, _) => undecided += 1,
                _ => panic!("round {round}: {groups:?}"),
            }
        }
        assert!(orders > 500 && cycles > 500 && undecided < 20, "{orders} {cycles} {undecided}");
    }
}
