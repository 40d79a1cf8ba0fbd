//! Searches for an acyclic version order, where the reads leave the order open.
//!
//! Of two writes to a key, either may come first, and all readers of the first then precede the
//! second. This is the polygraph of Papadimitriou (1979) and Cobra (OSDI 2020). Rounds over the
//! transitive closure find the forced choices, whose opposite would close a cycle. The rest are
//! guessed from real-time order, and a bounded search branches only where the guess creates a
//! cycle. The closure is quadratic, so [`schedule`] and [`band`] are tried first.

mod band;
mod schedule;

pub(super) use schedule::STEP;

use super::facts::{Edge, Group, Kind};
use super::graph::{Graph, Shape};
use super::table::NONE;
use crate::SearchLimit;
use rustc_hash::FxHashMap;

/// The default budget, which takes a few seconds. A step is one merged word of the closure, and a
/// pair of writes costs [`PAIR`] steps.
pub(super) const STEPS: u64 = 2_000_000_000;

const PAIR: usize = 4;

/// The steps that a round costs for each edge, apart from the closure.
const ROUND: usize = 32;

/// The number of consecutive, already ordered writes after which a scan stops.
const FAR: usize = 64;

/// The default memory limit of a search, in bytes.
pub(super) const BYTES: usize = 256 << 20;

/// The result of the search.
pub(super) enum Solution {
    /// A topological order of all nodes, under the chosen version order.
    Order(Vec<u32>),
    /// The known edges form a cycle with these, which follow from them.
    Cycle(Vec<Edge>),
    /// Every version order has a cycle. Holds the edges of one, and the number of choices tried.
    Exhausted(Vec<Edge>, u32),
    /// The search reached a limit. The text says how much was ordered by then.
    Bound(String, SearchLimit),
}

impl Solution {
    /// Returns whether there is an order, or `None` if that is undecided.
    pub(super) fn holds(&self) -> Option<bool> {
        match self {
            Self::Order(_) => Some(true),
            Self::Cycle(_) | Self::Exhausted(..) => Some(false),
            Self::Bound(..) => None,
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Solver<'a> {
    pub(super) shape: Shape,
    pub(super) kinds: u8,
    pub(super) known: &'a [Edge],
    pub(super) groups: &'a [Group],
    /// For each group, its writers in an order to try first; may be empty.
    pub(super) recorded: &'a [Vec<usize>],
    /// The time of each transaction. Earlier ones are placed first when nothing else decides.
    pub(super) ranks: &'a [u32],
    pub(super) steps: u64,
    /// The memory limit of the closure, in bytes.
    pub(super) memory: usize,
}

/// A group, and two of its writers in some order.
type Pair = (usize, usize, usize);

/// The group of each write whose order is open, and its index there.
type Places = FxHashMap<u32, (usize, usize)>;

/// A branching point, with the data needed to backtrack to it.
struct Choice {
    derived: usize,
    /// For a single pair, the order that is still to be tried.
    other: Option<Pair>,
    /// Whether several pairs in independent components were chosen at once. If that fails, they are
    /// chosen one by one.
    many: bool,
}

/// The transitive closure, restricted to the transactions that read or write an open version.
struct Closure {
    words: usize,
    bits: Vec<u64>,
    /// The column of each transaction's start, or [`NONE`] if it is not tracked.
    columns: Vec<u32>,
    /// The offset from a start's column to its commit's.
    commit: u32,
}

impl Closure {
    fn starts(&self, node: u32, txn: u32) -> bool {
        self.get(node, self.columns[txn as usize])
    }

    fn commits(&self, node: u32, txn: u32) -> bool {
        self.get(node, self.columns[txn as usize] + self.commit)
    }

    fn get(&self, node: u32, column: u32) -> bool {
        let word = self.bits[node as usize * self.words + column as usize / 64];
        word >> (column % 64) & 1 != 0
    }
}

enum Saturated {
    Done(Closure),
    Cycle,
    Bound(SearchLimit),
}

impl Solver<'_> {
    /// Tries the recorded order of the writes, or else the order in which they completed.
    pub(super) fn first_guess(&self) -> Option<Solution> {
        self.guess(&mut Vec::new(), true).map(Solution::Order)
    }

    /// Searches with the transitive closure.
    pub(super) fn run(mut self) -> Solution {
        let mut derived: Vec<Edge> = Vec::new();
        let places = self.places();
        let mut choices: Vec<Choice> = Vec::new();
        let (mut tried, mut one_by_one) = (0, false);
        loop {
            let closure = match self.saturate(&mut derived) {
                Saturated::Done(closure) => closure,
                Saturated::Bound(limit) => return self.bound(limit, None),
                Saturated::Cycle => {
                    let last = derived.clone();
                    match self.back(&mut choices, &mut derived) {
                        Some(many) => {
                            one_by_one = many;
                            continue;
                        }
                        None if tried == 0 => return Solution::Cycle(last),
                        None => return Solution::Exhausted(last, tried),
                    }
                }
            };
            if let Some(order) = self.guess(&mut derived, false) {
                return Solution::Order(order);
            }
            let mut open = self.open_pairs(&mut derived, &closure, &places);
            if open.is_empty() || self.steps == 0 {
                return self.bound(SearchLimit::Steps, Some(&closure));
            }
            if one_by_one {
                open.truncate(1);
            }
            one_by_one = false;
            tried += open.len() as u32;
            let many = open.len() > 1;
            let other = (!many).then_some(open[0]);
            choices.push(Choice { derived: derived.len(), other, many });
            for (group, a, b) in open {
                self.put(group, b, a, &mut derived);
            }
        }
    }

    fn places(&self) -> Places {
        let places = self.groups.iter().enumerate().flat_map(|(number, group)| {
            let writers = group.writers.iter().enumerate();
            writers.map(move |(at, writer)| (writer.write, (number, at)))
        });
        places.collect()
    }

    fn spend(&mut self, steps: usize) {
        self.steps = self.steps.saturating_sub(steps as u64);
    }

    /// Backtracks to the last choice with an untried side and takes it (`false`), or to before the
    /// last choice of many pairs (`true`). Returns `None` if no choice is left.
    fn back(&self, choices: &mut Vec<Choice>, derived: &mut Vec<Edge>) -> Option<bool> {
        while let Some(choice) = choices.last_mut() {
            derived.truncate(choice.derived);
            if let Some((group, a, b)) = choice.other.take() {
                self.put(group, a, b, derived);
                return Some(false);
            }
            let many = choice.many;
            choices.pop();
            if many {
                return Some(true);
            }
        }
        None
    }

    /// Puts one writer of a group before another.
    fn put(&self, group: usize, a: usize, b: usize, derived: &mut Vec<Edge>) {
        let writers = &self.groups[group].writers;
        let (before, after) = (&writers[a], &writers[b]);
        let mut add = |kind, from| {
            let (before, after) = (before.write, after.write);
            derived.push(Edge { from, to: writers[b].txn, before, after, kind });
        };
        add(Kind::Ww, before.txn);
        for &reader in before.readers.iter().filter(|reader| **reader != after.txn) {
            add(Kind::Rw, reader);
        }
    }

    /// Returns each node's position in a topological order that prefers earlier transactions.
    fn positions_in(&self, graph: &Graph) -> Option<Vec<u32>> {
        let rank = |node| self.shape.txn(node).map_or(0, |txn| u64::from(self.ranks[txn as usize]));
        let order = graph.order_by(rank)?;
        let mut positions = vec![0; order.len()];
        for (position, node) in order.into_iter().enumerate() {
            positions[node as usize] = position as u32;
        }
        Some(positions)
    }

    /// Adds the edges of a complete version order: the recorded one, or that of the positions.
    fn add_guess(&self, derived: &mut Vec<Edge>, recorded: bool) -> Option<()> {
        let positions =
            self.positions_in(&Graph::new(self.shape, self.kinds, self.known, derived))?;
        for (number, group) in self.groups.iter().enumerate() {
            let mut order: Vec<usize> = (0..group.writers.len()).collect();
            let by_position =
                |writer: &usize| positions[self.shape.commit(group.writers[*writer].txn) as usize];
            match self.recorded.get(number).filter(|_| recorded) {
                Some(known) => order.sort_by_key(|writer| (known[*writer], by_position(writer))),
                None => order.sort_by_key(by_position),
            }
            for &[before, after] in order.array_windows() {
                self.put(number, before, after, derived);
            }
        }
        Some(())
    }

    fn guess(&self, derived: &mut Vec<Edge>, recorded: bool) -> Option<Vec<u32>> {
        let certain = derived.len();
        let order = self
            .add_guess(derived, recorded)
            .and_then(|()| Graph::new(self.shape, self.kinds, self.known, derived).order());
        derived.truncate(certain);
        order
    }

    /// Returns undecided pairs of writers that the guess ordered: one for each component in which
    /// the guess creates a cycle.
    fn open_pairs(&self, derived: &mut Vec<Edge>, closure: &Closure, places: &Places) -> Vec<Pair> {
        let certain = derived.len();
        if self.add_guess(derived, false).is_none() {
            return Vec::new();
        }
        let graph = Graph::new(self.shape, self.kinds, self.known, derived);
        let guesses = derived.split_off(certain);
        let mut inside = vec![NONE; graph.nodes() as usize];
        let components = graph.components();
        for (number, component) in (0..).zip(&components) {
            for &node in component {
                inside[node as usize] = number;
            }
        }
        let place = |write: u32| places.get(&write).copied();
        let mut open = vec![None; components.len()];
        for edge in &guesses {
            let (from, to) = self.shape.ends(edge);
            let component = inside[from as usize];
            if component == NONE || component != inside[to as usize] {
                continue;
            }
            let open = &mut open[component as usize];
            let (Some((group, a)), Some((_, b))) = (place(edge.before), place(edge.after)) else {
                continue;
            };
            if open.is_none() && !self.decided(group, a, b, closure) {
                *open = Some((group, a, b));
            }
        }
        open.into_iter().flatten().collect()
    }

    /// Whether writer `a` and all its readers are already known to precede writer `b`.
    fn decided(&self, group: usize, a: usize, b: usize, closure: &Closure) -> bool {
        let (x, y) = (&self.groups[group].writers[a], self.groups[group].writers[b].txn);
        let reader = |r: &u32| *r == y || closure.commits(self.shape.start(*r), y);
        closure.starts(self.shape.commit(x.txn), y) && x.readers.iter().all(reader)
    }

    /// Derives forced edges until a fixed point is reached.
    fn saturate(&mut self, derived: &mut Vec<Edge>) -> Saturated {
        loop {
            let graph = Graph::new(self.shape, self.kinds, self.known, derived);
            let Some(order) = graph.order() else { return Saturated::Cycle };
            let closure = match self.closure(&graph, &order) {
                Ok(closure) => closure,
                Err(limit) => return Saturated::Bound(limit),
            };
            let before = derived.len();
            let mut positions = vec![0; order.len()];
            for (position, node) in (0_u32..).zip(order) {
                positions[node as usize] = position;
            }
            for number in 0..self.groups.len() {
                self.derive(number, &closure, &positions, derived);
            }
            if derived.len() == before {
                return Saturated::Done(closure);
            }
            if self.steps == 0 {
                return Saturated::Bound(SearchLimit::Steps);
            }
        }
    }

    fn closure(&mut self, graph: &Graph, order: &[u32]) -> Result<Closure, SearchLimit> {
        let mut columns = vec![NONE; self.shape.txns as usize];
        let mut count = 0;
        let writers = || self.groups.iter().flat_map(|group| &group.writers);
        for txn in writers().flat_map(|writer| writer.readers.iter().chain([&writer.txn])) {
            let column = &mut columns[*txn as usize];
            if *column == NONE {
                *column = count;
                count += 1;
            }
        }
        let commit = if self.shape.split { count } else { 0 };
        let words = (count + commit).div_ceil(64) as usize;
        let size = words * graph.nodes() as usize;
        if size > self.memory / 8 {
            return Err(SearchLimit::Memory);
        }
        let cost = (words + ROUND) * graph.edges();
        if cost as u64 > self.steps {
            return Err(SearchLimit::Steps);
        }
        self.spend(cost);
        let mut bits = vec![0_u64; size];
        for &node in order.iter().rev() {
            let here = node as usize * words;
            for &next in graph.next(node) {
                let there = next as usize * words;
                // Split between the two rows, whichever comes first, to borrow both.
                let (low, high) = bits.split_at_mut(here.max(there));
                let (row, other) = if here < there {
                    (&mut low[here..here + words], &high[..words])
                } else {
                    (&mut high[..words], &low[there..there + words])
                };
                for (word, other) in row.iter_mut().zip(other) {
                    *word |= other;
                }
                if let Some(txn) = self.shape.txn(next) {
                    let mut column = columns[txn as usize];
                    if column != NONE {
                        if next != self.shape.start(txn) {
                            column += commit;
                        }
                        bits[here + column as usize / 64] |= 1 << (column % 64);
                    }
                }
            }
        }
        Ok(Closure { words, bits, columns, commit })
    }

    /// Orders the writers of a group where the opposite order would close a cycle. Distant writers
    /// are nearly always ordered already, so a scan stops after [`FAR`] of them. The guess or the
    /// search finds whatever this misses.
    fn derive(
        &mut self,
        number: usize,
        closure: &Closure,
        positions: &[u32],
        derived: &mut Vec<Edge>,
    ) {
        let shape = self.shape;
        let writers = &self.groups[number].writers;
        let before = |a: u32, b: u32| closure.starts(shape.commit(a), b);
        let forced = |a: usize, b: usize| {
            let (x, y) = (&writers[a], &writers[b]);
            closure.commits(shape.start(x.txn), y.txn)
                || y.readers.iter().any(|r| *r != x.txn && before(x.txn, *r))
        };
        let mut sorted: Vec<usize> = (0..writers.len()).collect();
        sorted.sort_by_key(|writer| positions[shape.commit(writers[*writer].txn) as usize]);
        let (mut nearest, mut pairs): (Vec<u32>, usize) = (Vec::new(), 0);
        for (at, &a) in sorted.iter().enumerate() {
            nearest.clear();
            let mut far = 0;
            for &b in &sorted[at + 1..] {
                pairs += 1;
                let txn = writers[b].txn;
                if nearest.iter().any(|near| before(*near, txn)) {
                    far += 1;
                    if far == FAR {
                        break;
                    }
                } else if forced(a, b) {
                    far = 0;
                    nearest.push(txn);
                    if !self.decided(number, a, b, closure) {
                        self.put(number, a, b, derived);
                    }
                }
            }
            far = 0;
            for &b in sorted[..at].iter().rev() {
                pairs += 1;
                if before(writers[b].txn, writers[a].txn) {
                    // `b` already precedes `a`; a cycle would be found from the other side.
                    far += 1;
                    if far == FAR {
                        break;
                    }
                } else if forced(a, b) && !self.decided(number, a, b, closure) {
                    self.put(number, a, b, derived);
                }
            }
        }
        self.spend(PAIR * pairs);
    }

    fn bound(&self, limit: SearchLimit, closure: Option<&Closure>) -> Solution {
        let groups = self.groups.iter().map(|group| &group.writers);
        let pairs: usize = groups.clone().map(|all| all.len() * (all.len() - 1) / 2).sum();
        let Some(closure) = closure else {
            return Solution::Bound(format!("{pairs} pairs of writes must be ordered"), limit);
        };
        let mut ordered = 0;
        for writers in groups {
            for x in writers {
                let commit = self.shape.commit(x.txn);
                ordered += writers.iter().filter(|y| closure.starts(commit, y.txn)).count();
            }
        }
        Solution::Bound(format!("the reads order {ordered} of {pairs} pairs of writes"), limit)
    }
}
