//! Consistent hashing with bounded loads.
//!
//! Source: V. Mirrokni, M. Thorup, M. Zadimoghaddam: Consistent hashing with bounded loads,
//! SODA 2018 (arXiv:1608.01350), section 2.
//!
//! # The rules
//!
//! - With m keys and n nodes, a node takes at most ⌈(1+ε)·m/n⌉ keys.
//! - Keys are placed in a fixed order, here that of their hashes. Each goes to the first node at or
//!   after its point that is not full.
//!
//! Because the order is fixed, the result depends only on the sets of nodes and keys. A full node
//! forwards keys to the next, so a membership change also moves keys between other nodes: on
//! average O(1/ε²) for each key that must move. The placement is therefore not monotone, and does
//! not claim to be.
//!
//! # Deviations
//!
//! Nodes have several points, as on the plain ring. The paper has no weights, so they are not
//! supported.

use crate::{Claims, Name, Placement, Ring};
use std::collections::BTreeMap;

/// A hash ring with a capacity for each node.
#[derive(Clone, Debug)]
pub struct Bounded {
    /// The underlying ring.
    pub ring: Ring,
    /// ε: how far a node's load may exceed the average, in thousandths of the average.
    pub epsilon: u32,
}

impl Default for Bounded {
    fn default() -> Self {
        Self { ring: Ring::default(), epsilon: 250 }
    }
}

impl Bounded {
    /// Returns the maximum load of a node, ⌈(1+ε)·keys/nodes⌉.
    pub fn capacity(keys: usize, nodes: usize, epsilon: u32) -> usize {
        (keys * (1000 + epsilon as usize)).div_ceil(1000 * nodes.max(1))
    }
}

impl Placement for Bounded {
    fn join(&mut self, node: &str, _: u32) {
        self.ring.join(node, 1);
    }

    fn leave(&mut self, node: &str) {
        self.ring.leave(node);
    }

    /// Returns the owner that `key` would have if it were the only key.
    fn owner(&self, key: &[u8]) -> Option<Name> {
        self.ring.owner(key)
    }

    fn place(&self, keys: &[Vec<u8>]) -> Vec<Option<Name>> {
        let capacity = Self::capacity(keys.len(), self.ring.nodes(), self.epsilon);
        let mut order: Vec<usize> = (0..keys.len()).collect();
        order.sort_by_cached_key(|&at| ((self.ring.hash)(&keys[at], 0), &keys[at]));
        let mut load: BTreeMap<&Name, usize> = BTreeMap::new();
        let mut places = vec![None; keys.len()];
        for at in order {
            let full = |node: &&Name| load.get(node).is_some_and(|load| *load >= capacity);
            if let Some(node) = self.ring.walk(&keys[at]).find(|node| !full(node)) {
                *load.entry(node).or_default() += 1;
                places[at] = Some(node.clone());
            }
        }
        places
    }

    fn claims(&self) -> Claims {
        Claims {
            monotone: false,
            replicas: false,
            weights: false,
            epsilon: Some(self.epsilon),
            ..self.ring.claims()
        }
    }
}
