//! Checks a history against isolation levels.

mod bracket;
mod search;

use super::cycle::{kinds, shortest};
use super::facts::{Edge, Facts};
use super::graph::{Graph, Shape};
use super::solve::{BYTES, STEPS};
use super::table::{Fate, Table};
use super::txn::{ListHistory, MicroOp, RwHistory};
use super::witness::{Witness, of_cycle, of_flaw};
use super::{Guarantee, Isolation, Level, Phenomenon, list, register, weak};
use crate::{Cite, SearchLimit, Verdict, by_call};
use history::{History, Malformed};
use rustc_hash::{FxHashMap, FxHashSet};
use search::{SESSION_SNAPSHOT, Searches};
use serde::{Deserialize, Serialize};
use std::fmt::{Debug, Display};
use std::hash::Hash;

/// The dependency graph of a history, which can be checked against any [`Level`].
pub struct Analysis<'h, K, V> {
    table: Table<'h, K, V>,
    facts: Facts,
    /// The recorded order of each group of writes whose order the reads leave open.
    recorded: Vec<Vec<usize>>,
    steps: u64,
    /// The memory limit of a search, in bytes.
    memory: usize,
    searches: Searches,
    /// Why the history was refused. The table is then empty.
    malformed: Option<Malformed>,
}

/// In a history of more transactions, a guarantee is first tried through a stronger level.
const LONG: u32 = 1_000;

/// The result of checking a history against one level.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Judgement {
    /// The level holds, and the certificate proves it.
    Holds(Certificate),
    /// The history does not decide the level, for the given reason.
    Unknown(String),
    /// The level is violated. There is at least one witness, and the worst phenomenon comes first.
    Violated(Vec<Witness>),
}

/// A replayable proof that a level holds. Transactions are identified by operation ID. A
/// transaction with an unknown outcome that is not listed never took effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Certificate {
    /// A serial order of the transactions.
    Serial(Vec<u32>),
    /// An order of every transaction's start, at which it reads, and commit, at which it writes.
    Snapshots(Vec<(u32, Moment)>),
    /// No order is needed, because the level only forbids certain cycles and reads.
    Absence,
}

/// An event of a transaction under snapshot isolation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Moment {
    /// The transaction takes its snapshot.
    Start,
    /// The transaction's writes become visible.
    Commit,
}

/// A summary of a history's verdicts for all levels.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Standing {
    /// The strongest levels that hold. Every level that they imply holds too.
    pub holds: Vec<Level>,
    /// The weakest levels that are violated. Every level that implies one is violated too.
    pub violated: Vec<Level>,
    /// The levels whose verdict is unknown.
    pub unknown: Vec<Level>,
}

/// Statistics on how well a history's reads test isolation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Coverage {
    /// The number of transactions that took effect.
    pub transactions: u32,
    /// The number of reads in committed transactions.
    pub reads: u32,
    /// The number of those reads that could have observed another transaction's write.
    pub constraining: u32,
    /// The number of reads whose writer is ambiguous, because the value was written more than once.
    pub ambiguous: u32,
}

/// Analyses a list-append history. The values appended to each list must be distinct.
pub fn list_append<K: Eq + Hash + Debug, V: Eq + Hash + Debug>(
    history: &ListHistory<K, V>,
) -> Analysis<'_, K, V> {
    Analysis::new(history, list::facts)
}

/// Analyses a read-write register history. The values written to each register must be distinct.
pub fn rw_register<K: Eq + Hash + Debug, V: Eq + Hash + Debug>(
    history: &RwHistory<K, V>,
) -> Analysis<'_, K, V> {
    Analysis::new(history, register::facts)
}

impl<'h, K: Eq + Hash + Debug, V: Eq + Hash + Debug> Analysis<'h, K, V> {
    fn new<M: MicroOp<Key = K, Value = V>>(
        history: &'h History<Vec<M>, Vec<M>>,
        facts: impl FnOnce(&Table<'h, K, V>) -> Facts,
    ) -> Self {
        let malformed = history.validate().err();
        let table = Table::new(if malformed.is_none() { &history.events[..] } else { &[] });
        let (facts, recorded, searches) = (facts(&table), Vec::new(), Searches::default());
        Self { table, facts, recorded, steps: STEPS, memory: BYTES, searches, malformed }
    }

    /// Tries this order of each key's values first, where the reads leave the order open.
    ///
    /// The order is only a hint: a level still holds only if a certificate is found, and is
    /// violated only if no order at all satisfies it. Values that were never written are ignored.
    #[must_use]
    pub fn with_recorded_orders<'a>(
        mut self,
        orders: impl IntoIterator<Item = (&'a K, &'a [V])>,
    ) -> Self
    where
        K: 'a,
        V: 'a,
        'h: 'a,
    {
        let keys: FxHashMap<&K, u32> = self.table.keys.iter().copied().zip(0..).collect();
        let mut position: Vec<usize> = vec![usize::MAX; self.table.writes.len()];
        for (key, values) in orders {
            let Some(&key) = keys.get(key) else { continue };
            for (at, value) in values.iter().enumerate() {
                if let Some(write) = self.table.writer(key, value) {
                    position[write as usize] = at;
                }
            }
        }
        let groups = self.facts.groups.iter();
        let order = |group: &super::facts::Group| {
            group.writers.iter().map(|writer| position[writer.write as usize]).collect()
        };
        self.recorded = groups.map(order).collect();
        self.searches = Searches::default();
        self
    }

    /// Limits the steps of each search for a version order or for a short cycle. The default is two
    /// billion, which takes a second or two.
    #[must_use]
    pub fn within(mut self, steps: u64) -> Self {
        self.steps = steps;
        self.searches = Searches::default();
        self
    }

    /// Limits the memory of each search, in bytes. The default is 256 MiB.
    #[must_use]
    pub fn within_memory(mut self, bytes: usize) -> Self {
        self.memory = bytes;
        self.searches = Searches::default();
        self
    }

    /// Returns statistics on how well the reads test isolation.
    pub fn coverage(&self) -> Coverage {
        Coverage {
            transactions: self.facts.took_effect.iter().filter(|took| **took).count() as u32,
            reads: self.facts.reads,
            constraining: self.facts.constraining,
            ambiguous: self.facts.ambiguous,
        }
    }

    /// Checks the history against one level. A violation's message explains the worst witness.
    pub fn check(&self, level: Level) -> Verdict {
        self.check_citing(level, &by_call)
    }

    fn check_citing(&self, level: Level, cite: Cite<'_>) -> Verdict {
        match self.judge(level) {
            Judgement::Holds(_) => Verdict::Holds,
            Judgement::Unknown(reason) => Verdict::Unknown(format!("{level}: {reason}")),
            Judgement::Violated(witnesses) => self.violation(level, &witnesses[0], cite),
        }
    }

    /// Returns the verdict that `witness` refutes `criterion`.
    fn violation(&self, criterion: impl Display, witness: &Witness, cite: Cite<'_>) -> Verdict {
        super::witness::violation(&self.table, criterion, witness.clone(), cite)
    }

    /// Checks the history against a guarantee, which is weaker than snapshot isolation.
    pub fn guarantees(&self, guarantee: Guarantee) -> Verdict {
        self.guarantees_citing(guarantee, &by_call)
    }

    /// Like [`guarantees`](Self::guarantees), but names transactions with `cite`.
    pub fn guarantees_citing(&self, guarantee: Guarantee, cite: Cite<'_>) -> Verdict {
        if let Some(malformed) = self.malformed {
            return Verdict::Unknown(format!("{guarantee}: {malformed}"));
        }
        let provable = || self.doubt(SESSION_SNAPSHOT).is_none();
        // The direct check takes time proportional to the number of processes, and each timeout
        // adds one.
        if self.facts.txns() > LONG
            && self.flaws(SESSION_SNAPSHOT).is_empty()
            && provable()
            && self.holds_briefly(SESSION_SNAPSHOT) == Some(true)
        {
            return Verdict::Holds;
        }
        let check = |guarantee| weak::check(&self.table, &self.facts, guarantee, self.memory, cite);
        let verdict = check(guarantee).unwrap_or_else(|| {
            let limit = self.give_up(SearchLimit::Memory);
            Verdict::Unknown(format!(
                "{guarantee}: too many processes for this number of transactions, and {limit}"
            ))
        });
        match verdict {
            Verdict::Unknown(_) if provable() && self.check(SESSION_SNAPSHOT).holds() => {
                Verdict::Holds
            }
            Verdict::Unknown(reason) if guarantee == Guarantee::Causal => {
                // Causal consistency implies all other guarantees, which need less memory.
                let others = Guarantee::ALL.into_iter().filter(|other| *other != guarantee);
                let violation = others.filter_map(check).find(Verdict::is_violated);
                violation.unwrap_or(Verdict::Unknown(reason))
            }
            verdict => verdict,
        }
    }

    /// Checks the history against one level, and returns a certificate or witnesses.
    pub fn judge(&self, level: Level) -> Judgement {
        let order = self.known_order(level);
        let mut witnesses = self.flaws(level);
        if order.is_none() {
            witnesses.extend(self.cycles(level, &[]));
        }
        if !witnesses.is_empty() {
            witnesses.sort_by_key(|witness| witness.phenomenon);
            return Judgement::Violated(witnesses);
        }
        let judgement = match order {
            Some(order) if !self.needs_search(level) => {
                Judgement::Holds(self.certificate(level, &order))
            }
            _ => self.solve(level),
        };
        match (judgement, self.doubt(level)) {
            (Judgement::Holds(_), Some(doubt)) => Judgement::Unknown(doubt),
            (judgement, _) => judgement,
        }
    }

    /// Sorts the known dependencies that `level` respects, or returns `None` if they have a cycle.
    fn known_order(&self, level: Level) -> Option<Vec<u32>> {
        Graph::new(self.shape(level), kinds(level), &self.facts.edges, &[]).order()
    }

    /// Checks the history against all levels.
    pub fn standing(&self) -> Standing {
        self.standing_by(|level| self.holds_eventually(level))
    }

    /// Like [`standing`](Self::standing), but takes time linear in the length of the history. A
    /// level that needs a longer search is unknown, unless it has been checked already.
    pub fn quick_standing(&self) -> Standing {
        if self.is_short() {
            return self.standing();
        }
        self.standing_by(|level| self.holds_briefly(level))
    }

    /// Checks all levels, without looking for witnesses. `search` decides those that need it.
    fn standing_by(&self, search: impl Fn(Level) -> Option<bool>) -> Standing {
        let decide = |level: Level| {
            let flawed = self.facts.flaws.iter().any(|flaw| flaw.phenomenon.rules_out(level));
            if flawed || self.known_order(level).is_none() {
                return Some(false);
            }
            let holds = !self.needs_search(level) || search(level)?;
            (!holds || self.doubt(level).is_none()).then_some(holds)
        };
        let implied = |judged: &[(Level, Option<bool>)], level: Level| {
            judged.iter().find_map(|(other, holds)| match holds {
                Some(true) if other.implies(level) => Some(true),
                Some(false) if level.implies(*other) => Some(false),
                _ => None,
            })
        };
        let mut judged: Vec<(Level, Option<bool>)> = Vec::new();
        let mut levels: Vec<Level> = Level::all().collect();
        levels.sort_by_key(|level| std::cmp::Reverse((level.order, level.isolation)));
        for level in levels {
            judged.push((level, implied(&judged, level).or_else(|| decide(level))));
        }
        for at in 0..judged.len() {
            judged[at].1 = judged[at].1.or_else(|| implied(&judged, judged[at].0));
        }
        let those = |wanted: Option<bool>| {
            let mut levels: Vec<Level> = judged
                .iter()
                .filter(|(_, holds)| *holds == wanted)
                .map(|(level, _)| *level)
                .collect();
            levels.sort();
            levels
        };
        let (mut holds, mut violated) = (those(Some(true)), those(Some(false)));
        let all = holds.clone();
        holds.retain(|level| !all.iter().any(|other| other != level && other.implies(*level)));
        let all = violated.clone();
        violated.retain(|level| !all.iter().any(|other| other != level && level.implies(*other)));
        Standing { holds, violated, unknown: those(None) }
    }

    fn shape(&self, level: Level) -> Shape {
        Shape {
            txns: self.facts.txns(),
            helpers: self.facts.helpers,
            split: level.isolation == Isolation::SnapshotIsolation,
        }
    }

    fn flaws(&self, level: Level) -> Vec<Witness> {
        let flaws = self.facts.flaws.iter();
        let flaws = flaws.filter(|flaw| flaw.phenomenon.rules_out(level));
        flaws.map(|flaw| of_flaw(&self.table, flaw)).collect()
    }

    fn cycles(&self, level: Level, derived: &[Edge]) -> Vec<Witness> {
        let cycles = shortest(self.shape(level), level, &self.facts.edges, derived, &self.effort());
        let identity = |edge: &Edge| (edge.from, edge.to, edge.before, edge.after, edge.kind.bit());
        let derived: FxHashSet<_> = derived.iter().map(identity).collect();
        let witness = |cycle: super::cycle::Cycle| {
            let follows = |edge: &Edge| {
                derived.contains(&identity(edge)).then(|| {
                    "the other order of the two writes would contradict what else was read"
                        .to_owned()
                })
            };
            of_cycle(&self.table, cycle.phenomenon, &cycle.edges, follows)
        };
        cycles.into_iter().map(witness).collect()
    }

    /// Whether the choice of version order can decide the level. Under read committed, an acyclic
    /// graph can always be extended with a version order. In a serial execution, writes that were
    /// never read can go in any order.
    fn needs_search(&self, level: Level) -> bool {
        let groups = &self.facts.groups;
        match level.isolation {
            Isolation::ReadUncommitted | Isolation::ReadCommitted => false,
            Isolation::SnapshotIsolation => !groups.is_empty(),
            Isolation::RepeatableRead | Isolation::Serializable => {
                groups.iter().flat_map(|group| &group.writers).any(|w| !w.readers.is_empty())
            }
        }
    }

    fn certificate(&self, level: Level, order: &[u32]) -> Certificate {
        let shape = self.shape(level);
        let moments = order.iter().filter_map(|node| Some((shape.txn(*node)?, *node)));
        let moments = moments.filter(|(txn, _)| self.facts.took_effect[*txn as usize]);
        match level.isolation {
            Isolation::ReadUncommitted | Isolation::ReadCommitted => Certificate::Absence,
            // No serial order explains a transaction that does not see its own writes.
            Isolation::RepeatableRead if self.is_internal() => Certificate::Absence,
            Isolation::RepeatableRead | Isolation::Serializable => {
                Certificate::Serial(moments.map(|(txn, _)| txn).collect())
            }
            Isolation::SnapshotIsolation => {
                let moment = |(txn, node)| {
                    let start = node == shape.start(txn);
                    (txn, if start { Moment::Start } else { Moment::Commit })
                };
                Certificate::Snapshots(moments.map(moment).collect())
            }
        }
    }

    fn is_internal(&self) -> bool {
        self.facts.flaws.iter().any(|flaw| flaw.phenomenon == Phenomenon::Internal)
    }

    /// Returns a reason why a level that seems to hold must be reported as unknown.
    fn doubt(&self, level: Level) -> Option<String> {
        let Facts { reads, constraining, ambiguous, misfits, .. } = self.facts;
        if let Some(malformed) = self.malformed {
            return Some(malformed.to_string());
        }
        if !self.table.txns.iter().any(|txn| txn.fate == Fate::Committed) {
            return Some("no transaction is known to have committed".to_owned());
        }
        if constraining == 0 {
            return Some(format!(
                "none of {reads} reads could have shown another transaction's write, so nothing \
                 was checked"
            ));
        }
        if ambiguous > 0 {
            return Some(format!(
                "{ambiguous} reads returned a value that was written more than once to the same \
                 key, so its writer is unknown"
            ));
        }
        if misfits > 0 && level.isolation == Isolation::ReadUncommitted {
            return Some(format!(
                "{misfits} list reads fit no version order, so the order of the writes is unknown"
            ));
        }
        None
    }
}
