//! Derives forced write orders in linear time, from paths between nearby transactions.
//!
//! Nearly all forced choices follow from short paths. So this keeps only a band of the transitive
//! closure: for each node of a topological order, which of the next few nodes it reaches. A path
//! that leaves the band is missed, which loses edges but never adds a wrong one. A reader far
//! behind its version, as after a very stale read, gets a search of all its ancestors instead.

use super::{Pair, ROUND, Solution, Solver};
use crate::isolation::facts::{Edge, Writer};
use crate::isolation::graph::Graph;
use rustc_hash::FxHashSet;

/// The width of the band, in words.
const WORDS: usize = 8;

/// How many of the following writers of its key each writer is compared with.
const NEAR: usize = 12;

/// The maximum number of rounds.
const ROUNDS: usize = 12;

/// The maximum number of distant readers whose ancestors are searched in one round.
const DISTANT: usize = 4;

struct Band {
    /// Each node's position in the topological order.
    positions: Vec<u32>,
    /// By position: the positions that it reaches, starting with the word of its own.
    rows: Vec<[u64; WORDS]>,
}

impl Band {
    fn new(graph: &Graph, positions: Vec<u32>) -> Self {
        let mut order = vec![0; positions.len()];
        (0..).zip(&positions).for_each(|(node, at)| order[*at as usize] = node);
        let mut rows = vec![[0; WORDS]; order.len()];
        for (here, &node) in order.iter().enumerate().rev() {
            let mut row = [0; WORDS];
            for &next in graph.next(node) {
                let there = positions[next as usize] as usize;
                if let Some(words @ [_, ..]) = row.get_mut(there / 64 - here / 64..) {
                    words[0] |= 1 << (there % 64);
                    words.iter_mut().zip(rows[there]).for_each(|(word, other)| *word |= other);
                }
            }
            rows[here] = row;
        }
        Self { positions, rows }
    }

    fn position(&self, node: u32) -> usize {
        self.positions[node as usize] as usize
    }

    fn reaches(&self, from: u32, to: u32) -> bool {
        let (here, there) = (self.position(from), self.position(to));
        let word = (there / 64).checked_sub(here / 64).and_then(|at| self.rows[here].get(at));
        word.is_some_and(|word| word >> (there % 64) & 1 != 0)
    }
}

impl Solver<'_> {
    /// Adds the edges that nearby transactions force, then schedules the transactions under them.
    pub(in crate::isolation) fn propagate(mut self, agenda: &[u32]) -> Option<Solution> {
        let (mut derived, mut seen) = (Vec::new(), FxHashSet::default());
        for round in 0..=ROUNDS {
            let graph = Graph::new(self.shape, self.kinds, self.known, &derived);
            let Some(positions) = self.positions_in(&graph) else {
                return Some(Solution::Cycle(derived));
            };
            self.spend((WORDS + ROUND) * graph.edges());
            if round == ROUNDS || self.steps == 0 {
                break;
            }
            let mut pairs = self.forced(&Band::new(&graph, positions), &derived);
            pairs.retain(|pair| seen.insert(*pair));
            if pairs.is_empty() {
                break;
            }
            pairs.into_iter().for_each(|(group, a, b)| self.put(group, a, b, &mut derived));
        }
        let known = [self.known, &derived].concat();
        let solver = Solver { known: &known, ..self };
        Some(match solver.first_guess().or_else(|| solver.schedule(agenda))? {
            Solution::Cycle(more) => Solution::Cycle([derived, more].concat()),
            solution => solution,
        })
    }

    /// Returns pairs of writers whose other order would close a cycle.
    fn forced(&self, band: &Band, derived: &[Edge]) -> Vec<Pair> {
        let shape = self.shape;
        let (start, commit) = (|txn| shape.start(txn), |txn| shape.commit(txn));
        let before = |a: u32, b: u32| band.reaches(commit(a), start(b));
        let is_forced = |x: &Writer, y: &Writer| {
            band.reaches(start(x.txn), commit(y.txn))
                || y.readers.iter().any(|reader| *reader != x.txn && before(x.txn, *reader))
        };
        let is_known = |x: &Writer, y: &Writer| {
            let precedes = |txn: &u32| *txn == y.txn || band.reaches(start(*txn), commit(y.txn));
            before(x.txn, y.txn) && x.readers.iter().all(precedes)
        };
        let (mut pairs, mut distant, mut nearest) = (Vec::new(), Vec::new(), Vec::new());
        for (group, writers) in self.groups.iter().map(|group| &group.writers).enumerate() {
            let position = |writer: usize| band.position(commit(writers[writer].txn));
            let mut sorted: Vec<usize> = (0..writers.len()).collect();
            sorted.sort_by_key(|writer| position(*writer));
            for (at, &a) in sorted.iter().enumerate() {
                nearest.clear();
                for &b in sorted[at + 1..].iter().take(NEAR) {
                    let (x, y) = (&writers[a], &writers[b]);
                    if is_forced(y, x) {
                        pairs.push((group, b, a));
                    } else if !nearest.iter().any(|txn| before(*txn, y.txn)) && is_forced(x, y) {
                        nearest.push(y.txn);
                        pairs.extend((!is_known(x, y)).then_some((group, a, b)));
                    }
                }
                let Some(&next) = sorted.get(at + 1) else { continue };
                let is_far = |txn: &&u32| band.position(start(**txn)) > position(next) + 32 * WORDS;
                distant.extend(
                    writers[a].readers.iter().filter(is_far).map(|reader| (group, a, *reader)),
                );
            }
        }
        if distant.is_empty() {
            return pairs;
        }
        let reversed = Graph::reversed(shape, self.kinds, &[self.known, derived].concat());
        for (group, read, reader) in distant.into_iter().take(DISTANT) {
            let ancestors = reversed.reachable(start(reader));
            let writers = self.groups[group].writers.iter().enumerate();
            let earlier = writers.filter(|(at, writer)| {
                *at != read && writer.txn != reader && ancestors[commit(writer.txn) as usize]
            });
            pairs.extend(earlier.map(|(at, _)| (group, at, read)));
        }
        pairs
    }
}
