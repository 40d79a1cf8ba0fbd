//! Decides a level whose verdict depends on an order of writes that the reads leave open.
//!
//! Each search is bounded, and a stronger level is often easier, because it leaves fewer orders.
//! So an order found for a stronger level, or a refutation of a weaker one, decides a level too.
//! Results are cached and do not depend on which level was asked first, which makes verdicts
//! monotone in the level.

use super::{Analysis, Certificate, Judgement, Moment};
use crate::isolation::cycle::kinds;
use crate::isolation::facts::Edge;
use crate::isolation::solve::{Solution, Solver};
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

/// The results of the searches so far, indexed like [`SEARCHED`].
#[derive(Default)]
pub(super) struct Searches {
    quick: [OnceLock<Option<Solution>>; SEARCHED.len()],
    full: [OnceLock<Solution>; SEARCHED.len()],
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
    [own].into_iter().chain(SEARCHED.into_iter().filter(move |it| *it != own && it.implies(own)))
}

impl<K: Eq + Hash + Debug, V: Eq + Hash + Debug> Analysis<'_, K, V> {
    /// Decides a level that no flaw and no cycle of known dependencies rules out.
    pub(super) fn solve(&self, level: Level) -> Judgement {
        let own = SEARCHED[index(level)];
        if let Some((found, order)) = self.quick_order(level) {
            return Judgement::Holds(self.weaken(found, order, level));
        }
        let weaker = SEARCHED.into_iter().rev().filter(|it| *it != own && own.implies(*it));
        let mut bound = None;
        for other in at_least(level).chain(weaker) {
            match self.full(other) {
                Solution::Order(order) if other.implies(own) => {
                    return Judgement::Holds(self.weaken(other, order, level));
                }
                Solution::Cycle(derived) if own.implies(other) => {
                    let refuted = if other == own { level } else { other };
                    return Judgement::Violated(vec![self.derived(refuted, derived)]);
                }
                Solution::Exhausted(derived, tried) if own.implies(other) => {
                    let mut witness = self.witness(other, derived);
                    witness.phenomenon = Phenomenon::NoVersionOrder(other.order);
                    witness.message = format!(
                        "Every write order that was tried leads to a cycle; this is the last one, \
                         after {tried} choices"
                    );
                    return Judgement::Violated(vec![witness]);
                }
                Solution::Bound(reason) if other == own => bound = Some(reason),
                _ => {}
            }
        }
        if own.implies(SESSION_SNAPSHOT)
            && let Some(witness) = self.broken_guarantee()
        {
            return Judgement::Violated(vec![witness]);
        }
        let reason = bound.map_or("the search reached its limit", String::as_str);
        Judgement::Unknown(format!("{reason}; a recorded version order would help"))
    }

    /// Returns an order for `level` or a stronger one, if one is found in linear time.
    pub(super) fn quick_order(&self, level: Level) -> Option<(Level, &[u32])> {
        for (nth, other) in at_least(level).enumerate() {
            match self.quick(other) {
                Some(Solution::Order(order)) => return Some((other, order)),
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
        let (_, order) = self.quick_order(Level::STRICT_SERIALIZABLE)?;
        Some(self.serial(order).collect())
    }

    /// Returns the transactions that took effect, from an order with one node for each.
    fn serial(&self, order: &[u32]) -> impl Iterator<Item = u32> {
        let took_effect = |node: &u32| self.facts.took_effect.get(*node as usize) == Some(&true);
        order.iter().copied().filter(took_effect)
    }

    /// Finds a violated guarantee, which rules out [`SESSION_SNAPSHOT`].
    fn broken_guarantee(&self) -> Option<Witness> {
        // An internal anomaly breaks a guarantee, but repeatable read allows it.
        if self.is_internal() {
            return None;
        }
        let check = |guarantee| weak::check(&self.table, &self.facts, guarantee, &crate::by_call);
        let verdict = Guarantee::ALL.into_iter().map(check).find(|it| it.is_violated())?;
        Some(Witness {
            phenomenon: Phenomenon::NoVersionOrder(Order::Session),
            transactions: Vec::new(),
            steps: Vec::new(),
            message: verdict.anomaly()?.message.clone(),
        })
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
            let ranks = self.ranks();
            let solver = self.solver(level, &ranks, self.steps);
            solver.first_guess().or_else(|| solver.schedule(&self.agenda()))
        };
        self.searches.quick[index(level)].get_or_init(search).as_ref()
    }

    /// Runs all searches.
    fn full(&self, level: Level) -> &Solution {
        let quick = self.quick(level);
        if let Some(order @ Solution::Order(_)) = quick {
            return order;
        }
        // The closure explains a violation better than the scheduler, if it is affordable.
        let search = || self.solver(level, &self.ranks(), self.steps).run();
        match (self.searches.full[index(level)].get_or_init(search), quick) {
            (Solution::Bound(_), Some(refutation)) => refutation,
            (solution, _) => solution,
        }
    }

    fn ranks(&self) -> Vec<u32> {
        let rank = |txn: &Txn| if txn.completed == NONE { txn.invoked } else { txn.completed };
        self.table.txns.iter().map(rank).collect()
    }

    /// Returns the transactions that took effect, by completion. Those of unknown outcome are last,
    /// so they are scheduled only when a reader needs them.
    fn agenda(&self) -> Vec<u32> {
        let txns = 0..self.facts.txns();
        let mut agenda: Vec<u32> = txns.filter(|it| self.facts.took_effect[*it as usize]).collect();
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
        let (level, derived) = found.as_ref().map_or((level, derived), |(it, edges)| (*it, edges));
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
        if self.quick_order(level).is_some() {
            return None;
        }
        match (self.solver(level, &self.ranks(), self.steps / 16).run(), self.quick(level)) {
            (Solution::Cycle(derived), _) => Some(derived),
            (Solution::Bound(_), Some(Solution::Cycle(derived))) => Some(derived.clone()),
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
