//! Decides a level whose verdict depends on an order of writes that the reads leave open.
//!
//! Each search is bounded, and a stronger level is often easier, because it leaves fewer orders.
//! So an order found for a stronger level, or a refutation of a weaker one, decides a level too.
//! Results are cached and do not depend on which level was asked first, which makes verdicts
//! monotone in the level.
//!
//! The closure is quadratic. So in a long history it is used only to reach a verdict, and the
//! evidence of a violation comes from *brief* searches, whose budget is linear.

use super::{Analysis, Certificate, Judgement, Moment};
use crate::SearchLimit;
use crate::isolation::cycle::{Effort, kinds};
use crate::isolation::facts::Edge;
use crate::isolation::solve::{STEP, Solution, Solver};
use crate::isolation::table::{Fate, NONE, Txn};
use crate::isolation::witness::Witness;
use crate::isolation::{Guarantee, Isolation, Level, Order, Phenomenon, weak};
use std::fmt::Debug;
use std::hash::Hash;
use std::sync::OnceLock;

const fn level(isolation: Isolation, order: Order) -> Level {
    Level { isolation, order }
}

/// The weakest level that implies every [`Guarantee`].
pub(super) const SESSION_SNAPSHOT: Level = level(Isolation::SnapshotIsolation, Order::Session);

/// The levels that have a search, each before those that it implies.
const SEARCHED: [Level; 6] = [
    Level::STRICT_SERIALIZABLE,
    level(Isolation::SnapshotIsolation, Order::RealTime),
    level(Isolation::Serializable, Order::Session),
    SESSION_SNAPSHOT,
    Level::SERIALIZABLE,
    Level::SNAPSHOT_ISOLATION,
];

/// The most transactions for which the evidence of a violation may take quadratic time.
const SHORT: u32 = 256;

/// The steps of a brief search: a constant, and so many for each transaction.
const BRIEF: (u64, u64) = (20_000_000, 1_000);

/// The node visits in the search for a short cycle, if the history is short and if it is long.
const VISITS: (u64, u64) = (2_000_000, 100_000);

/// The results of the searches so far, indexed like [`SEARCHED`].
#[derive(Default)]
pub(super) struct Searches {
    quick: [OnceLock<Option<Solution>>; SEARCHED.len()],
    full: [OnceLock<Solution>; SEARCHED.len()],
    brief: [OnceLock<Solution>; SEARCHED.len()],
    guarantee: OnceLock<Option<Witness>>,
    limit: OnceLock<SearchLimit>,
}

/// Returns the index of the search that decides `level`.
fn index(level: Level) -> usize {
    // Repeatable read forbids the same cycles as serializable.
    let split = level.isolation == Isolation::SnapshotIsolation;
    2 * (Order::RealTime as usize - level.order as usize) + usize::from(split)
}

/// Returns `level` and the stronger levels whose search can prove it.
fn at_least(level: Level) -> impl Iterator<Item = Level> {
    let own = SEARCHED[index(level)];
    [own]
        .into_iter()
        .chain(SEARCHED.into_iter().filter(move |level| *level != own && level.implies(own)))
}

impl<K: Eq + Hash + Debug, V: Eq + Hash + Debug> Analysis<'_, K, V> {
    /// Decides a level that no flaw and no cycle of known dependencies rules out.
    pub(super) fn solve(&self, level: Level) -> Judgement {
        let own = SEARCHED[index(level)];
        let witness = match self.search(level) {
            (found, Solution::Order(order)) => {
                return Judgement::Holds(self.weaken(found, order, level));
            }
            (found, Solution::Cycle(derived)) => {
                self.derived(if found == own { level } else { found }, derived)
            }
            (found, Solution::Exhausted(derived, tried)) => Witness {
                phenomenon: Phenomenon::NoVersionOrder(found.order),
                message: format!(
                    "Every write order that was tried leads to a cycle; this is the last one, \
                     after {tried} choices"
                ),
                ..self.witness(found, derived)
            },
            (_, Solution::Bound(progress, limit)) => match self.broken_guarantee(level) {
                Some(witness) => witness.clone(),
                None => {
                    let limit = self.give_up(*limit);
                    return Judgement::Unknown(format!(
                        "{progress}, and {limit}; a recorded version order would help"
                    ));
                }
            },
        };
        Judgement::Violated(vec![witness])
    }

    /// Records that `limit` leaves a verdict unknown, and describes it.
    pub(super) fn give_up(&self, limit: SearchLimit) -> String {
        self.searches.limit.get_or_init(|| limit);
        limit.describe(self.steps, self.memory)
    }

    /// Returns the first limit at which a check of this history gave up.
    pub fn limit_reached(&self) -> Option<SearchLimit> {
        self.searches.limit.get().copied()
    }

    /// Like [`solve`](Self::solve), but without the evidence.
    pub(super) fn holds_eventually(&self, level: Level) -> Option<bool> {
        self.search(level).1.holds().or_else(|| self.broken_guarantee(level).map(|_| false))
    }

    /// Decides a level by the searches so far, or else by a brief one.
    pub(super) fn holds_briefly(&self, level: Level) -> Option<bool> {
        let Searches { quick, full, guarantee, .. } = &self.searches;
        let at = index(level);
        let done = quick[at].get().into_iter().flatten().chain(full[at].get());
        let broken =
            guarantee.get().is_some_and(Option::is_some) && SEARCHED[at].implies(SESSION_SNAPSHOT);
        let mut known = done.filter_map(Solution::holds).chain(broken.then_some(false));
        known.next().or_else(|| self.brief(level).holds())
    }

    /// Returns the solution that decides `level`, and the level for which it was found. If there is
    /// none, returns the limit that the level's own search reached.
    fn search(&self, level: Level) -> (Level, &Solution) {
        let own = SEARCHED[index(level)];
        if let Some(found) = self.quick_order(level) {
            return found;
        }
        let weaker =
            SEARCHED.into_iter().rev().filter(|level| *level != own && own.implies(*level));
        let mut solutions = at_least(level).chain(weaker).map(|other| (other, self.full(other)));
        let decides = |(other, solution): &(Level, &Solution)| match solution.holds() {
            Some(true) => other.implies(own),
            Some(false) => own.implies(*other),
            None => false,
        };
        solutions.find(decides).unwrap_or_else(|| (own, self.full(own)))
    }

    pub(super) fn is_short(&self) -> bool {
        self.facts.txns() <= SHORT
    }

    /// Returns the limits of the search for a short cycle.
    pub(super) fn effort(&self) -> Effort {
        let visits = if self.is_short() { VISITS.0 } else { VISITS.1 };
        let times = (!self.is_short()).then(|| self.ranks());
        Effort { visits: visits.min(self.steps / STEP) as usize, times }
    }

    /// Returns an order for `level` or a stronger one, if one is found in linear time.
    fn quick_order(&self, level: Level) -> Option<(Level, &Solution)> {
        for (nth, other) in at_least(level).enumerate() {
            match self.quick(other) {
                Some(order @ Solution::Order(_)) => return Some((other, order)),
                Some(_) if nth == 0 => return None,
                _ => {}
            }
        }
        None
    }

    /// Returns a strict-serializable order of the transactions, if one is found in linear time.
    pub(crate) fn linearization(&self) -> Option<Vec<u32>> {
        if !self.facts.flaws.is_empty() || self.facts.ambiguous > 0 {
            return None;
        }
        let Solution::Order(order) = self.quick(Level::STRICT_SERIALIZABLE)? else { return None };
        Some(self.serial(order).collect())
    }

    /// Returns evidence against strict serializability, if some is found in linear time.
    pub(crate) fn refutation(&self) -> Option<Witness> {
        let level = Level::STRICT_SERIALIZABLE;
        self.flaws(level).into_iter().next().or_else(|| match self.known_order(level) {
            None => Some(self.witness(level, &[])),
            Some(_) => match self.quick(level)? {
                Solution::Cycle(derived) => Some(self.witness(level, derived)),
                _ => None,
            },
        })
    }

    /// Returns the transactions that took effect, from an order with one node for each.
    fn serial(&self, order: &[u32]) -> impl Iterator<Item = u32> {
        let took_effect = |node: &u32| self.facts.took_effect.get(*node as usize) == Some(&true);
        order.iter().copied().filter(took_effect)
    }

    /// Finds a violated guarantee, if `level` implies them all.
    fn broken_guarantee(&self, level: Level) -> Option<&Witness> {
        // An internal anomaly breaks a guarantee, but repeatable read allows it.
        if !SEARCHED[index(level)].implies(SESSION_SNAPSHOT) || self.is_internal() {
            return None;
        }
        let Self { table, facts, memory, .. } = self;
        let check = |guarantee| weak::check(table, facts, guarantee, *memory, &crate::by_call);
        let find = || {
            let verdict = Guarantee::ALL
                .into_iter()
                .filter_map(check)
                .find(|verdict| verdict.is_violated())?;
            Some(Witness {
                phenomenon: Phenomenon::NoVersionOrder(Order::Session),
                transactions: Vec::new(),
                steps: Vec::new(),
                message: verdict.anomaly()?.message.clone(),
            })
        };
        self.searches.guarantee.get_or_init(find).as_ref()
    }

    /// Converts an order that was found for the level `found` into a certificate for `level`.
    fn weaken(&self, found: Level, order: &[u32], level: Level) -> Certificate {
        if self.shape(found).split == self.shape(level).split {
            return self.certificate(level, order);
        }
        let moments = |txn| [(txn, Moment::Start), (txn, Moment::Commit)];
        Certificate::Snapshots(self.serial(order).flat_map(moments).collect())
    }

    /// Runs the searches that take linear time.
    fn quick(&self, level: Level) -> Option<&Solution> {
        let search = || {
            if self.is_short() {
                return self.schedule(level, self.steps);
            }
            let banded = || self.solver(level, &self.ranks(), self.steps).propagate(&self.agenda());
            self.schedule(level, self.brief_steps()).or_else(banded)
        };
        self.searches.quick[index(level)].get_or_init(search).as_ref()
    }

    fn schedule(&self, level: Level, steps: u64) -> Option<Solution> {
        let ranks = self.ranks();
        let solver = self.solver(level, &ranks, steps);
        solver.first_guess().or_else(|| solver.schedule(&self.agenda()))
    }

    /// Runs all searches.
    fn full(&self, level: Level) -> &Solution {
        let quick = self.quick(level);
        // The closure explains a violation better than the scheduler, if it is affordable.
        if let Some(quick) = quick.filter(|quick| quick.holds() == Some(true) || !self.is_short()) {
            return quick;
        }
        let search = || self.solver(level, &self.ranks(), self.steps).run();
        match (self.searches.full[index(level)].get_or_init(search), quick) {
            (Solution::Bound(..), Some(refutation)) => refutation,
            (solution, _) => solution,
        }
    }

    /// Runs all searches with a linear budget.
    fn brief(&self, level: Level) -> &Solution {
        let steps = self.brief_steps();
        self.searches.brief[index(level)].get_or_init(|| {
            let closure = || self.solver(level, &self.ranks(), steps).run();
            self.schedule(level, steps).unwrap_or_else(closure)
        })
    }

    fn brief_steps(&self) -> u64 {
        self.steps.min(BRIEF.0 + BRIEF.1 * u64::from(self.facts.txns()))
    }

    fn ranks(&self) -> Vec<u32> {
        let rank = |txn: &Txn| if txn.completed == NONE { txn.invoked } else { txn.completed };
        self.table.txns.iter().map(rank).collect()
    }

    /// Returns the transactions that took effect, by completion. Those of unknown outcome are last,
    /// so they are scheduled only when a reader needs them.
    fn agenda(&self) -> Vec<u32> {
        let txns = 0..self.facts.txns();
        let mut agenda: Vec<u32> =
            txns.filter(|txn| self.facts.took_effect[*txn as usize]).collect();
        agenda.sort_by_key(|txn| {
            let Txn { fate, completed, .. } = self.table.txns[*txn as usize];
            (fate != Fate::Committed, completed)
        });
        agenda
    }

    fn solver<'a>(&'a self, level: Level, ranks: &'a [u32], steps: u64) -> Solver<'a> {
        Solver {
            shape: self.shape(level),
            kinds: kinds(level),
            known: &self.facts.edges,
            groups: &self.facts.groups,
            recorded: &self.recorded,
            ranks,
            steps,
            memory: self.memory,
        }
    }

    /// Returns the witness of a cycle whose edges follow from `level`. It is named after the
    /// weakest level that forces a cycle, as far as a shorter search can tell.
    fn derived(&self, level: Level, derived: &[Edge]) -> Witness {
        let isolations = [Isolation::SnapshotIsolation, level.isolation];
        let mut weaker = isolations
            .into_iter()
            .flat_map(|isolation| Order::ALL.map(|order| Level { isolation, order }))
            .filter(|other| *other != level && level.implies(*other));
        let found = weaker.find_map(|other| Some((other, self.forced_cycle(other)?)));
        let (level, derived) =
            found.as_ref().map_or((level, derived), |(level, edges)| (*level, edges));
        let mut witness = self.witness(level, derived);
        let order = level.order;
        witness.phenomenon = match (level.isolation, witness.phenomenon) {
            (Isolation::SnapshotIsolation, Phenomenon::LongFork(_)) => Phenomenon::LongFork(order),
            (Isolation::SnapshotIsolation, Phenomenon::GNonadjacent(_)) => {
                Phenomenon::GNonadjacent(order)
            }
            (Isolation::SnapshotIsolation, Phenomenon::GSingle(_)) => Phenomenon::GSingle(order),
            (Isolation::SnapshotIsolation, _) => Phenomenon::NoVersionOrder(order),
            _ => Phenomenon::G2Item(order),
        };
        witness
    }

    /// Returns edges that follow from `level` and close a cycle, if a short search finds some.
    fn forced_cycle(&self, level: Level) -> Option<Vec<Edge>> {
        if !self.is_short() {
            let Solution::Cycle(derived) = self.brief(level) else { return None };
            return Some(derived.clone());
        }
        if self.quick_order(level).is_some() {
            return None;
        }
        match (self.solver(level, &self.ranks(), self.steps / 16).run(), self.quick(level)) {
            (Solution::Cycle(derived), _) => Some(derived),
            (Solution::Bound(..), Some(Solution::Cycle(derived))) => Some(derived.clone()),
            _ => None,
        }
    }

    /// Returns one of the cycles with derived edges, preferring few anti-dependencies to none.
    fn witness(&self, level: Level, derived: &[Edge]) -> Witness {
        let mut cycles = self.cycles(level, derived);
        let flows = |witness: &Witness| {
            matches!(witness.phenomenon, Phenomenon::G0(_) | Phenomenon::G1c(_))
        };
        let at = cycles.iter().position(|witness| !flows(witness)).unwrap_or(0);
        cycles.swap_remove(at)
    }
}
