//! The facts inferred from a history: certain dependencies, open version orders, and anomalies that
//! are independent of any order.

use super::Phenomenon;
use super::table::{Fate, NONE, Table};
use rustc_hash::{FxHashMap, FxHashSet};
use std::hash::Hash;

/// Why one transaction comes before another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    /// It wrote an earlier version.
    Ww = 1,
    /// It wrote the version that the other read.
    Wr = 2,
    /// It read a version before the one that the other wrote: an anti-dependency.
    Rw = 4,
    /// It is earlier in the same process.
    Session = 8,
    /// It had completed when the other was invoked.
    RealTime = 16,
}

impl Kind {
    pub(super) fn bit(self) -> u8 {
        self as u8
    }
}

/// A dependency between graph nodes. The transactions are numbered first, then the helpers. A
/// helper is shared by many transactions, so that ordering a hundred before a hundred others takes
/// two hundred edges. An edge out of a helper continues an edge into it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    /// The earlier version, as the index of its write, or [`NONE`] for the initial version.
    pub(super) before: u32,
    /// The later version, or [`NONE`] if there is none.
    pub(super) after: u32,
    pub(super) kind: Kind,
}

/// The writers of one key whose version order is unknown.
#[derive(Clone, Debug, Default)]
pub(super) struct Group {
    pub(super) writers: Vec<Writer>,
}

/// A transaction's final write to a key, and its readers.
#[derive(Clone, Debug)]
pub(super) struct Writer {
    pub(super) txn: u32,
    pub(super) write: u32,
    pub(super) readers: Vec<u32>,
}

/// An anomaly that is not a cycle. In its message, `T1` is the first of `txns`.
#[derive(Clone, Debug)]
pub(super) struct Flaw {
    pub(super) phenomenon: Phenomenon,
    pub(super) txns: Vec<u32>,
    pub(super) message: String,
}

/// How many flaws of one kind are kept.
const EXAMPLES: usize = 8;

#[derive(Default)]
pub(super) struct Facts {
    /// Which transactions took effect.
    pub(super) took_effect: Vec<bool>,
    pub(super) edges: Vec<Edge>,
    pub(super) helpers: u32,
    pub(super) groups: Vec<Group>,
    pub(super) flaws: Vec<Flaw>,
    /// Reads of committed transactions.
    pub(super) reads: u32,
    /// Those among them that could have shown another transaction's write.
    pub(super) constraining: u32,
    /// Reads of a value that several transactions wrote.
    pub(super) ambiguous: u32,
    /// Reads of lists that are not a prefix of the longest read.
    pub(super) misfits: u32,
}

impl Facts {
    /// Starts with only the committed transactions marked as having taken effect.
    pub(super) fn new<K, V>(table: &Table<'_, K, V>) -> Self {
        let took_effect = table.txns.iter().map(|txn| txn.fate == Fate::Committed).collect();
        Self { took_effect, ..Self::default() }
    }

    pub(super) fn txns(&self) -> u32 {
        self.took_effect.len() as u32
    }

    /// Records that a write of `txn` was read. If its outcome is unknown, it therefore took effect.
    pub(super) fn seen<K, V>(&mut self, table: &Table<'_, K, V>, txn: u32) {
        // Most are already marked, which saves the table lookup.
        let took_effect = &mut self.took_effect[txn as usize];
        *took_effect = *took_effect || table.txns[txn as usize].fate == Fate::Unknown;
    }

    pub(super) fn flaw(
        &mut self,
        phenomenon: Phenomenon,
        flaw: impl FnOnce() -> (Vec<u32>, String),
    ) {
        let known = self.flaws.iter().filter(|flaw| flaw.phenomenon == phenomenon);
        if known.count() < EXAMPLES {
            let (txns, message) = flaw();
            self.flaws.push(Flaw { phenomenon, txns, message });
        }
    }

    /// Adds an edge between two transactions, unless they are the same.
    pub(super) fn edge(&mut self, kind: Kind, from: u32, to: u32, before: u32, after: u32) {
        if from != to {
            self.edges.push(Edge { from, to, before, after, kind });
        }
    }

    fn helper(&mut self) -> u32 {
        self.helpers += 1;
        self.txns() + self.helpers - 1
    }

    /// Adds anti-dependencies from the `readers` of the version `before` to all later `writers`,
    /// given as (transaction, write) pairs. A reader that is also a writer precedes only the other
    /// writers; two such readers each precede the other.
    pub(super) fn before_all(&mut self, readers: &[u32], before: u32, writers: &[(u32, u32)]) {
        if let [(txn, write)] = *writers {
            for &reader in readers {
                self.edge(Kind::Rw, reader, txn, before, write);
            }
            return;
        }
        let write_of = |reader: u32| writers.iter().find(|(txn, _)| *txn == reader);
        let writing: FxHashSet<u32> = writers.iter().map(|(txn, _)| *txn).collect();
        let mut both: Vec<u32> = Vec::new();
        let mut helper = None;
        for &reader in readers {
            if writing.contains(&reader) {
                both.push(reader);
                continue;
            }
            let helper = *helper.get_or_insert_with(|| self.helper());
            self.edge(Kind::Rw, reader, helper, before, NONE);
        }
        if let Some(helper) = helper {
            for &(txn, write) in writers {
                self.edge(Kind::Rw, helper, txn, before, write);
            }
        }
        both.dedup();
        if let [reader] = both[..] {
            for &(txn, write) in writers {
                self.edge(Kind::Rw, reader, txn, before, write);
            }
        }
        // Any two of them already form a cycle, so the first two suffice.
        if let [a, b, ..] = both[..] {
            for (a, b) in [(a, b), (b, a)] {
                if let Some(&(txn, write)) = write_of(b) {
                    self.edge(Kind::Rw, a, txn, before, write);
                }
            }
        }
    }

    /// Adds process-order and real-time edges. The latter go through one helper for each invocation
    /// that follows a new completion.
    pub(super) fn order<K: Eq + Hash, V: Eq + Hash>(&mut self, table: &Table<'_, K, V>) {
        let mut at = vec![NONE; table.events];
        for (number, txn) in table.txns.iter().enumerate() {
            if self.took_effect[number] {
                at[txn.invoked as usize] = number as u32;
                if txn.fate == Fate::Committed {
                    at[txn.completed as usize] = number as u32;
                }
            }
        }
        self.edges.reserve(table.events * 2);
        let mut previous: FxHashMap<(history::Actor, u32), u32> = FxHashMap::default();
        let mut completed: Vec<u32> = Vec::new();
        let mut barrier = None;
        for (event, &number) in at.iter().enumerate() {
            if number == NONE {
                continue;
            }
            let txn = &table.txns[number as usize];
            if txn.completed as usize == event {
                completed.push(number);
                previous.insert((txn.actor, txn.process), number);
                continue;
            }
            if let Some(&before) = previous.get(&(txn.actor, txn.process)) {
                self.edge(Kind::Session, before, number, NONE, NONE);
            }
            if !completed.is_empty() {
                let next = self.helper();
                for before in barrier.into_iter().chain(completed.drain(..)) {
                    self.edge(Kind::RealTime, before, next, NONE, NONE);
                }
                barrier = Some(next);
            }
            if let Some(barrier) = barrier {
                self.edge(Kind::RealTime, barrier, number, NONE, NONE);
            }
        }
    }
}
