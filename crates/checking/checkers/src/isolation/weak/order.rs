//! The constraints on a total order of all transactions.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

/// Why a transaction comes before another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Why {
    /// It is earlier in the same process.
    Process,
    /// The other one read this key from it.
    Read(u32),
    /// It wrote an earlier version of this key, as a read of a list shows.
    Version(u32),
    /// It is the initial state.
    Beginning,
    /// `reader` had to see its write of `key`, and read that of the other one.
    Seen { reader: u32, key: u32 },
}

#[derive(Clone, Copy, Debug)]
struct Edge {
    from: u32,
    to: u32,
    why: Why,
}

/// A constraint graph. Its nodes are the transactions, then the initial state, then helpers that
/// stand for many transactions. Only the edge out of a helper carries the reason.
pub(super) struct Order {
    transactions: u32,
    nodes: u32,
    edges: Vec<Edge>,
    /// When each transaction ended.
    times: Vec<u32>,
}

impl Order {
    /// Creates a graph without edges. Sorting breaks ties by the completion `times`.
    pub fn new(times: Vec<u32>) -> Self {
        let transactions = times.len() as u32;
        Self { transactions, nodes: transactions + 1, edges: Vec::new(), times }
    }

    /// Returns the number of edges.
    pub fn len(&self) -> usize {
        self.edges.len()
    }

    /// Removes all edges after the first `len`.
    pub fn truncate(&mut self, len: usize) {
        self.edges.truncate(len);
    }

    /// Whether the edges after the first `len` respect the node positions `places`.
    pub fn fits(&self, len: usize, places: &[u32]) -> bool {
        let forward = |edge: &Edge| places[edge.from as usize] < places[edge.to as usize];
        self.edges[len..].iter().all(forward)
    }

    /// Returns the node of the initial state.
    pub fn beginning(&self) -> u32 {
        self.transactions
    }

    /// Adds a helper node.
    pub fn helper(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    pub fn put(&mut self, from: u32, to: u32, why: Why) {
        self.edges.push(Edge { from, to, why });
    }

    /// Returns the offset of each node's outgoing edges, and the edges sorted by source.
    fn leaving(&self) -> (Vec<usize>, Vec<Edge>) {
        let mut starts = vec![0; self.nodes as usize + 1];
        self.edges.iter().for_each(|edge| starts[edge.from as usize + 1] += 1);
        for nth in 1..starts.len() {
            starts[nth] += starts[nth - 1];
        }
        let mut next = starts.clone();
        let mut sorted = self.edges.clone();
        for edge in &self.edges {
            let place = &mut next[edge.from as usize];
            sorted[*place] = *edge;
            *place += 1;
        }
        (starts, sorted)
    }

    /// Sorts topologically, omitting the nodes on or after a cycle.
    fn placed(&self) -> Vec<u32> {
        let (starts, edges) = self.leaving();
        let mut before = vec![0_u32; self.nodes as usize];
        self.edges.iter().for_each(|edge| before[edge.to as usize] += 1);
        let time = |node: u32| Reverse((self.times.get(node as usize).copied().unwrap_or(0), node));
        let free = |node: &u32| before[*node as usize] == 0;
        let mut next: BinaryHeap<_> = (0..self.nodes).filter(free).map(time).collect();
        let mut placed: Vec<u32> = Vec::with_capacity(self.nodes as usize);
        while let Some(Reverse((_, node))) = next.pop() {
            placed.push(node);
            for edge in &edges[starts[node as usize]..starts[node as usize + 1]] {
                let before = &mut before[edge.to as usize];
                *before -= 1;
                if *before == 0 {
                    next.push(time(edge.to));
                }
            }
        }
        placed
    }

    /// Returns a topological order, or `None` if there is a cycle.
    pub fn sorted(&self) -> Option<Vec<u32>> {
        Some(self.placed()).filter(|placed| placed.len() == self.nodes as usize)
    }

    /// Returns a short cycle of a cyclic graph: each transaction, and why it precedes the next.
    pub fn cycle(&self) -> Vec<(u32, Why)> {
        let mut left = vec![true; self.nodes as usize];
        self.placed().into_iter().for_each(|node| left[node as usize] = false);
        let inside = |edge: &&Edge| left[edge.from as usize] && left[edge.to as usize];
        // Every remaining node has a remaining predecessor, so walking back must reach a cycle.
        let mut before = vec![None; self.nodes as usize];
        self.edges
            .iter()
            .filter(inside)
            .for_each(|edge| before[edge.to as usize] = Some(edge.from));
        let mut seen = vec![false; self.nodes as usize];
        let mut node = left.iter().position(|left| *left).unwrap_or_default();
        while let Some(previous) = before[node].filter(|_| !seen[node]) {
            seen[node] = true;
            node = previous as usize;
        }
        let mut around = vec![node as u32];
        while let Some(previous) = before[node].filter(|previous| *previous != around[0]) {
            around.push(previous);
            node = previous as usize;
        }
        let graph = self.leaving();
        let through = |node: &u32| self.through(*node, &graph);
        let real = around.iter().filter(|node| **node <= self.transactions);
        let shortest = real.take(TRIES).filter_map(through).min_by_key(Vec::len);
        shortest.unwrap_or_default()
    }

    /// The shortest cycle through a node, without helpers.
    fn through(
        &self,
        node: u32,
        (starts, edges): &(Vec<usize>, Vec<Edge>),
    ) -> Option<Vec<(u32, Why)>> {
        let mut came: Vec<Option<Edge>> = vec![None; self.nodes as usize];
        let mut queue = VecDeque::from([node]);
        while came[node as usize].is_none() {
            let next = queue.pop_front()? as usize;
            for edge in &edges[starts[next]..starts[next + 1]] {
                if came[edge.to as usize].is_none() {
                    came[edge.to as usize] = Some(*edge);
                    queue.push_back(edge.to);
                }
            }
        }
        let mut cycle: Vec<(u32, Why)> = Vec::new();
        let (mut at, mut why) = (node, None);
        loop {
            let edge = came[at as usize]?;
            let of_step = *why.get_or_insert(edge.why);
            if edge.from <= self.transactions {
                cycle.push((edge.from, of_step));
                why = None;
            }
            at = edge.from;
            if at == node {
                break;
            }
        }
        cycle.reverse();
        Some(cycle)
    }
}

/// The number of nodes on a cycle from which a shorter cycle is sought.
const TRIES: usize = 32;
