//! Which writes a reader must see, and what follows from what it read instead.

use super::Guarantee;
use super::order::{Order, Why};
use crate::isolation::facts::{Facts, Kind};
use crate::isolation::table::{self, Fate, Table};
use crate::isolation::txn::Access;
use rustc_hash::FxHashMap;
use std::collections::BTreeMap;
use std::hash::Hash;

/// A transaction's process, and its one-based position in that process.
#[derive(Clone, Copy, Default)]
struct Place {
    process: u32,
    nth: u32,
}

/// A write of a key that others can see: the last one of its transaction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Write {
    key: u32,
    process: u32,
    nth: u32,
    txn: u32,
}

/// The writes of one process to one key.
struct Writes {
    process: u32,
    /// The position in the process of the first of these writes.
    first: u32,
    /// The start of their range in [`Sight::writes`].
    from: u32,
    to: u32,
}

/// An index of all reads and writes by process.
pub(super) struct Sight {
    places: Vec<Place>,
    /// The transactions of each process that took effect, in order.
    processes: Vec<Vec<u32>>,
    /// Each transaction's external reads: the key, and its writer or the initial state.
    reads: Vec<Vec<(u32, u32)>>,
    writes: Vec<Write>,
    /// By key.
    writers: Vec<Vec<Writes>>,
    /// The keys that each transaction wrote.
    written: Vec<Vec<u32>>,
}

impl Sight {
    pub fn new<K: Eq + Hash, V: Eq + Hash>(table: &Table<'_, K, V>, facts: &Facts) -> Self {
        let count = table.txns.len();
        let mut sight = Self {
            places: vec![Place::default(); count],
            processes: Vec::new(),
            reads: vec![Vec::new(); count],
            writes: Vec::new(),
            writers: Vec::new(),
            written: vec![Vec::new(); count],
        };
        let mut numbers: FxHashMap<_, u32> = FxHashMap::default();
        // By key: the last transaction that wrote it before it read it.
        let mut own = vec![table::NONE; table.keys.len()];
        for (txn, row) in table.txns.iter().enumerate().filter(|(txn, _)| facts.took_effect[*txn]) {
            let process = *numbers.entry((row.actor, row.process)).or_insert_with(|| {
                sight.processes.push(Vec::new());
                sight.processes.len() as u32 - 1
            });
            let all = &mut sight.processes[process as usize];
            all.push(txn as u32);
            sight.places[txn] = Place { process, nth: all.len() as u32 };
            if row.fate == Fate::Committed {
                sight.reads[txn] = reads(table, facts, txn as u32, &mut own);
            }
        }
        for write in table.writes.iter().filter(|write| write.last) {
            if facts.took_effect[write.txn as usize] {
                let Place { process, nth } = sight.places[write.txn as usize];
                sight.writes.push(Write { key: write.key, process, nth, txn: write.txn });
                sight.written[write.txn as usize].push(write.key);
            }
        }
        sight.writes.sort_unstable();
        sight.written.iter_mut().for_each(|keys| keys.sort_unstable());
        sight.writers.resize_with(table.keys.len(), Vec::new);
        let mut from = 0;
        let same = |a: &Write, b: &Write| (a.key, a.process) == (b.key, b.process);
        for writes in sight.writes.chunk_by(same) {
            let Write { key, process, nth: first, .. } = writes[0];
            let to = from + writes.len() as u32;
            sight.writers[key as usize].push(Writes { process, first, from, to });
            from = to;
        }
        sight
    }

    /// Builds the base order: process order, and writers before their readers.
    pub fn order(&self, facts: &Facts, txns: &[table::Txn], writes: &[table::Write]) -> Order {
        let time = |txn: &table::Txn| match txn.fate {
            Fate::Committed => txn.completed,
            Fate::Aborted | Fate::Unknown => txn.invoked,
        };
        let mut order = Order::new(txns.iter().map(time).collect());
        for process in &self.processes {
            order.put(order.beginning(), process[0], Why::Beginning);
            for &[before, after] in process.array_windows() {
                order.put(before, after, Why::Process);
            }
        }
        let beginning = order.beginning();
        for (reader, reads) in (0_u32..).zip(&self.reads) {
            for &(key, writer) in reads.iter().filter(|(_, writer)| *writer != beginning) {
                order.put(writer, reader, Why::Read(key));
            }
        }
        for edge in facts.edges.iter().filter(|edge| edge.kind == Kind::Ww) {
            order.put(edge.from, edge.to, Why::Version(writes[edge.after as usize].key));
        }
        order
    }

    /// The last write to the key by that process, among its first transactions up to `nth`.
    fn last(&self, writes: &Writes, nth: u32) -> Option<&Write> {
        if nth < writes.first {
            return None;
        }
        let all = &self.writes[writes.from as usize..writes.to as usize];
        let count = all.partition_point(|write| write.nth <= nth);
        count.checked_sub(1).map(|last| &all[last])
    }

    /// How many processes there are.
    pub fn processes(&self) -> usize {
        self.processes.len()
    }

    /// Adds the constraints that `guarantee` puts on one process's reads. `known` comes from
    /// [`Sight::known`], for the guarantees that need it.
    pub fn constrain(
        &self,
        guarantee: Guarantee,
        process: usize,
        known: &Known,
        order: &mut Order,
    ) {
        let wants = |part: Guarantee| part.is_part_of(guarantee);
        if wants(Guarantee::ReadYourWrites) || wants(Guarantee::ReadAtomic) {
            self.own_writes(process, order);
        }
        if wants(Guarantee::ReadAtomic) {
            self.whole_transactions(process, order);
        }
        if wants(Guarantee::MonotonicReads) {
            self.own_reads(process, order);
        }
        if wants(Guarantee::MonotonicWrites) || wants(Guarantee::WritesFollowReads) {
            self.others(process, known, wants(Guarantee::MonotonicWrites), order);
        }
    }

    fn own_writes(&self, process: usize, order: &mut Order) {
        for &reader in &self.processes[process] {
            let nth = self.places[reader as usize].nth;
            for &(key, read) in &self.reads[reader as usize] {
                let of_key = &self.writers[key as usize];
                let own = of_key.binary_search_by_key(&(process as u32), |writes| writes.process);
                let last = own.ok().and_then(|own| self.last(&of_key[own], nth - 1));
                see(order, last.map(|write| write.txn), reader, key, read);
            }
        }
    }

    /// Requires that a reader of one write of a transaction sees all of its writes.
    fn whole_transactions(&self, process: usize, order: &mut Order) {
        let beginning = order.beginning();
        for &reader in &self.processes[process] {
            let reads = &self.reads[reader as usize];
            let mut writers: Vec<u32> = reads.iter().map(|(_, writer)| *writer).collect();
            writers.sort_unstable();
            writers.dedup();
            for writer in writers.into_iter().filter(|writer| *writer != beginning) {
                // Both are sorted by key; the longer one is searched.
                let written = &self.written[writer as usize];
                if written.len() < reads.len() {
                    for key in written {
                        let from = reads.partition_point(|(read, _)| read < key);
                        for &(_, read) in reads[from..].iter().take_while(|(read, _)| read == key) {
                            see(order, Some(writer), reader, *key, read);
                        }
                    }
                } else {
                    for &(key, read) in reads {
                        let wrote = written.binary_search(&key).is_ok();
                        see(order, wrote.then_some(writer), reader, key, read);
                    }
                }
            }
        }
    }

    /// Adds monotonic reads. The last read of a key suffices, because it follows all earlier ones.
    fn own_reads(&self, process: usize, order: &mut Order) {
        let beginning = order.beginning();
        let mut last: FxHashMap<u32, Vec<u32>> = FxHashMap::default();
        for &reader in &self.processes[process] {
            for reads in self.reads[reader as usize].chunk_by(|(a, _), (b, _)| a == b) {
                let last = last.entry(reads[0].0).or_default();
                for &(key, read) in reads {
                    for &before in last.iter().filter(|before| **before != beginning) {
                        see(order, Some(before), reader, key, read);
                    }
                }
                *last = reads.iter().map(|(_, read)| *read).collect();
            }
        }
    }

    /// Adds monotonic writes if `writes` is set, and writes-follow-reads otherwise.
    fn others(&self, process: usize, known: &Known, writes: bool, order: &mut Order) {
        // For each process, the position of its latest transaction that this one read from.
        let mut observed: FxHashMap<u32, u32> = FxHashMap::default();
        for &reader in &self.processes[process] {
            let reads = &self.reads[reader as usize];
            for &(_, writer) in reads.iter().filter(|(_, writer)| *writer != order.beginning()) {
                let Place { process, nth } = self.places[writer as usize];
                let observed = observed.entry(process).or_default();
                *observed = nth.max(*observed);
            }
            for &(key, read) in reads {
                if !writes {
                    known.see(&observed, (reader, key, read), order);
                    continue;
                }
                for writes in &self.writers[key as usize] {
                    let before = observed.get(&writes.process).map_or(0, |nth| nth - 1);
                    let last = self.last(writes, before).map(|write| write.txn);
                    see(order, last, reader, key, read);
                }
            }
        }
    }

    /// Records, for each key, when each process first read each write.
    pub fn known(&self, order: &mut Order) -> Known {
        let mut known = Known(Vec::new());
        known.0.resize_with(self.writers.len(), BTreeMap::default);
        for (process, transactions) in (0_u32..).zip(&self.processes) {
            for &reader in transactions {
                let nth = self.places[reader as usize].nth;
                for &(key, read) in &self.reads[reader as usize] {
                    let of_key = known.0[key as usize].entry(process).or_default();
                    let again = of_key.iter().any(|first| first.writer == read);
                    if read == order.beginning() || again {
                        continue;
                    }
                    let helper = order.helper();
                    let why = Why::Seen { reader, key };
                    order.put(read, helper, why);
                    if let Some(last) = of_key.last() {
                        order.put(last.helper, helper, why);
                    }
                    of_key.push(First { nth, writer: read, helper });
                }
            }
        }
        known
    }

    /// Adds the causal constraints, using vector clocks along the topological order `sorted`.
    /// Returns `false` if the clocks need more than `memory` bytes.
    #[must_use]
    pub fn causes(&self, sorted: &[u32], memory: usize, order: &mut Order) -> bool {
        let beginning = order.beginning();
        let mut clocks = Clocks::new(self.processes.len(), self.followers(beginning), memory);
        let mut clock = vec![0_u32; self.processes.len()];
        let nothing = clock.clone();
        for &reader in sorted.iter().filter(|txn| **txn < beginning) {
            let Place { process, nth } = self.places[reader as usize];
            if nth == 0 {
                continue;
            }
            clock.fill(0);
            let reads = &self.reads[reader as usize];
            let causes = || self.causes_of(reader).filter(|cause| *cause != beginning);
            for cause in causes() {
                let of_cause = clocks.of(cause);
                clock.iter_mut().zip(of_cause).for_each(|(mine, its)| *mine = (*mine).max(*its));
            }
            for &(key, read) in reads {
                // The causal past of the write that was read already precedes it.
                let known = if read == beginning { &nothing } else { clocks.of(read) };
                for writes in &self.writers[key as usize] {
                    let process = writes.process as usize;
                    let (after, until) = (known[process], clock[process]);
                    if after < until
                        && let Some(last) = self.last(writes, until)
                        && last.nth > after
                    {
                        see(order, Some(last.txn), reader, key, read);
                    }
                }
            }
            clock[process as usize] = nth;
            causes().for_each(|cause| clocks.followed(cause));
            if !clocks.keep(reader, &clock) {
                return false;
            }
        }
        true
    }

    /// Returns a transaction's direct causes: those it read from, and its process predecessor.
    fn causes_of(&self, reader: u32) -> impl Iterator<Item = u32> {
        let Place { process, nth } = self.places[reader as usize];
        let previous = (nth > 1).then(|| self.processes[process as usize][nth as usize - 2]);
        self.reads[reader as usize].iter().map(|(_, writer)| *writer).chain(previous)
    }

    /// Counts, for each transaction, how often it is a direct cause of another.
    fn followers(&self, beginning: u32) -> Vec<u32> {
        let mut followers = vec![0; self.places.len()];
        let causes = self.processes.iter().flatten().flat_map(|txn| self.causes_of(*txn));
        for cause in causes.filter(|cause| *cause != beginning) {
            followers[cause as usize] += 1;
        }
        followers
    }
}

/// The vector clock of each transaction, which is kept only while a successor still needs it.
struct Clocks {
    width: usize,
    /// The memory limit, in bytes.
    memory: usize,
    /// The number of remaining uses of each clock.
    followers: Vec<u32>,
    /// The row of each transaction's clock in `numbers`.
    rows: Vec<u32>,
    numbers: Vec<u32>,
    /// The rows that can be reused.
    free: Vec<u32>,
}

impl Clocks {
    fn new(width: usize, followers: Vec<u32>, memory: usize) -> Self {
        let rows = vec![0; followers.len()];
        Self { width, memory, followers, rows, numbers: Vec::new(), free: Vec::new() }
    }

    fn of(&self, txn: u32) -> &[u32] {
        &self.numbers[self.rows[txn as usize] as usize * self.width..][..self.width]
    }

    /// Stores a transaction's clock. Returns `false` if the memory limit is exceeded.
    fn keep(&mut self, txn: u32, clock: &[u32]) -> bool {
        if self.followers[txn as usize] == 0 {
            return true;
        }
        let row = self.free.pop().unwrap_or_else(|| {
            self.numbers.resize(self.numbers.len() + self.width, 0);
            (self.numbers.len() / self.width) as u32 - 1
        });
        self.rows[txn as usize] = row;
        self.numbers[row as usize * self.width..][..self.width].copy_from_slice(clock);
        size_of_val(&self.numbers[..]) <= self.memory
    }

    /// Releases one use of a transaction's clock.
    fn followed(&mut self, txn: u32) {
        let left = &mut self.followers[txn as usize];
        *left -= 1;
        if *left == 0 {
            self.free.push(self.rows[txn as usize]);
        }
    }
}

/// By key and process: when it first read each writer.
#[derive(Default)]
pub(super) struct Known(Vec<BTreeMap<u32, Vec<First>>>);

/// A process's first read of a write.
struct First {
    /// The position of the reading transaction in its process.
    nth: u32,
    writer: u32,
    /// A node that comes after this writer and all before it.
    helper: u32,
}

impl Known {
    /// Requires the reader to see what each process had read, up to its `observed` position.
    fn see(
        &self,
        observed: &FxHashMap<u32, u32>,
        (reader, key, read): (u32, u32, u32),
        order: &mut Order,
    ) {
        for (process, all) in &self.0[key as usize] {
            let up_to = observed.get(process).copied().unwrap_or(0);
            let all = &all[..all.partition_point(|first| first.nth <= up_to)];
            // Skip the write that was read. Those after it need one edge each.
            let own = all.iter().position(|first| first.writer == read).unwrap_or(all.len());
            let helper = own.checked_sub(1).map(|last| all[last].helper);
            see(order, helper, reader, key, read);
            for first in all.iter().skip(own + 1) {
                see(order, Some(first.writer), reader, key, read);
            }
        }
    }
}

/// Orders `writer`, whose write `reader` must see, before the writer that it actually `read`.
fn see(order: &mut Order, writer: Option<u32>, reader: u32, key: u32, read: u32) {
    if let Some(writer) = writer.filter(|writer| *writer != read) {
        order.put(writer, read, Why::Seen { reader, key });
    }
}

/// Returns a transaction's external reads with a known writer, sorted by key. `own` holds the last
/// transaction that wrote each key.
fn reads<K: Eq + Hash, V: Eq + Hash>(
    table: &Table<'_, K, V>,
    facts: &Facts,
    txn: u32,
    own: &mut [u32],
) -> Vec<(u32, u32)> {
    let beginning = table.txns.len() as u32;
    let took_effect = |write: &table::Write| facts.took_effect[write.txn as usize];
    let writer = |number: u32| {
        let write = table.writes.get(number as usize)?;
        let told = took_effect(write) && !write.ambiguous && write.txn != txn;
        told.then_some(write.txn)
    };
    let mops = table.mops_of(txn);
    let mut reads: Vec<(u32, u32)> = Vec::with_capacity(mops.len());
    for mop in mops {
        let read = match mop.access {
            Access::Write(_) => {
                own[mop.key as usize] = txn;
                continue;
            }
            _ if own[mop.key as usize] == txn => continue,
            Access::ReadValue(None) => Some(beginning),
            Access::ReadValue(Some(_)) => writer(mop.write),
            Access::ReadList(list) => {
                // The newest version whose transaction took effect.
                let mut versions = list.iter().rev().map(|value| table.writer(mop.key, value));
                let newest = versions.find(|version| {
                    let write = version.map(|number| &table.writes[number as usize]);
                    write.is_none_or(|write| took_effect(write) || write.ambiguous)
                });
                newest.map_or(Some(beginning), |version| writer(version?))
            }
        };
        reads.extend(read.map(|read| (mop.key, read)));
    }
    reads.sort_unstable();
    reads.dedup();
    reads
}

#[cfg(test)]
mod tests {
    use super::Clocks;

    #[test]
    fn a_clock_that_nobody_asks_for_gives_its_place_to_the_next() {
        let mut clocks = Clocks::new(2, vec![1, 2, 0, 1], 16);
        assert!(clocks.keep(0, &[1, 0]) && clocks.keep(1, &[1, 1]) && clocks.keep(2, &[2, 2]));
        assert_eq!(clocks.numbers.len(), 4, "nobody will ask for the third");
        clocks.followed(0);
        clocks.followed(1);
        assert!(clocks.keep(3, &[3, 3]));
        assert_eq!((clocks.of(1), clocks.of(3)), (&[1, 1][..], &[3, 3][..]));
        assert_eq!(clocks.numbers.len(), 4);
    }
}
