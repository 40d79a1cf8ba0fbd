//! Rendezvous hashing, or highest random weight.
//!
//! Source: D. G. Thaler, C. V. Ravishankar: Using name-based mappings to increase hit rates,
//! IEEE/ACM Transactions on Networking 6(1), 1998.
//!
//! # The rules
//!
//! - Each node has a score for each key: a hash of both. The node with the highest score owns the
//!   key, and ties are broken by node name.
//! - The nodes with the next highest scores are its replicas.
//!
//! Removing a node removes only its own scores, so only its keys move, and they spread evenly. A
//! lookup costs one hash per node.
//!
//! # Deviations
//!
//! A node of weight w has w scores and uses the best, which makes its share exactly w/W. The usual
//! formula, −w / ln(score), needs a logarithm, whose result differs between machines.

use crate::{Claims, Hash, Name, Placement, point, xxh3};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Rendezvous hashing: the node with the highest score for a key owns it.
#[derive(Clone, Debug)]
pub struct Rendezvous {
    /// The hash function. A node's hash is the seed for hashing keys.
    pub hash: Hash,
    /// The seeds of each node's scores.
    seeds: BTreeMap<Name, Vec<u64>>,
}

impl Default for Rendezvous {
    fn default() -> Self {
        Self::new(xxh3)
    }
}

impl Rendezvous {
    /// Creates a placement with no nodes.
    pub fn new(hash: Hash) -> Self {
        Self { hash, seeds: BTreeMap::new() }
    }

    /// Returns the score for `key` of every node with a nonzero weight.
    fn scores(&self, key: &[u8]) -> impl Iterator<Item = (u64, Reverse<&Name>)> {
        self.seeds.iter().filter_map(move |(node, seeds)| {
            let best = seeds.iter().map(|seed| (self.hash)(key, *seed)).max();
            best.map(|score| (score, Reverse(node)))
        })
    }
}

impl Placement for Rendezvous {
    fn join(&mut self, node: &str, weight: u32) {
        let seeds = (0..weight).map(|number| point(self.hash, node, number));
        self.seeds.insert(node.into(), seeds.collect());
    }

    fn leave(&mut self, node: &str) {
        self.seeds.remove(node);
    }

    fn owner(&self, key: &[u8]) -> Option<Name> {
        self.scores(key).max().map(|(_, Reverse(node))| node.clone())
    }

    fn replicas(&self, key: &[u8], count: usize) -> Vec<Name> {
        let mut scores: Vec<_> = self.scores(key).collect();
        scores.sort_unstable_by(|a, b| b.cmp(a));
        scores.into_iter().take(count).map(|(_, Reverse(node))| node.clone()).collect()
    }

    fn claims(&self) -> Claims {
        Claims::default()
    }
}
