//! The ring with virtual nodes.
//!
//! Source: D. Karger, E. Lehman, T. Leighton, R. Panigrahy, M. Levine, D. Lewin: Consistent hashing
//! and random trees, STOC 1997, section 4.
//!
//! # The rules
//!
//! - Nodes and keys are hashed onto one circle. Each node has κ points on it, its virtual nodes; a
//!   node of weight w has w·κ.
//! - A key belongs to the first point at or after its hash, wrapping around at the end.
//! - Its replicas are the first distinct *nodes* from there on, since consecutive points may belong
//!   to the same node.
//!
//! # Deviations
//!
//! Colliding points are ordered by node name, so the ring depends only on the set of nodes and not
//! on their join order. All colliding points are kept, so removing one uncovers the next.

use crate::{Claims, Hash, Name, Placement, point, xxh3};
use std::collections::BTreeSet;

/// A consistent hash ring. With a probability of about two thirds, a node's share is within
/// 1/√points of the average.
#[derive(Clone, Debug)]
pub struct Ring {
    /// The number of points per unit of weight. Set it before the first node joins.
    pub points: u32,
    /// The hash function for nodes and keys.
    pub hash: Hash,
    circle: BTreeSet<(u64, Name)>,
    nodes: BTreeSet<Name>,
}

impl Default for Ring {
    fn default() -> Self {
        Self::new(100, xxh3)
    }
}

impl Ring {
    /// Creates an empty ring.
    pub fn new(points: u32, hash: Hash) -> Self {
        Self { points, hash, circle: BTreeSet::new(), nodes: BTreeSet::new() }
    }

    /// Returns the number of nodes.
    pub fn nodes(&self) -> usize {
        self.nodes.len()
    }

    /// Walks once around the ring from the hash of `key`, and yields the node of each point.
    pub fn walk(&self, key: &[u8]) -> impl Iterator<Item = &Name> {
        let start = ((self.hash)(key, 0), Name::default());
        let wrapped = self.circle.range(..start.clone());
        self.circle.range(start..).chain(wrapped).map(|(_, node)| node)
    }
}

impl Placement for Ring {
    fn join(&mut self, node: &str, weight: u32) {
        self.leave(node);
        let node = Name::from(node);
        let points = 0..self.points * weight;
        let points = points.map(|number| (point(self.hash, &node, number), node.clone()));
        self.circle.extend(points);
        self.nodes.insert(node);
    }

    fn leave(&mut self, node: &str) {
        if self.nodes.remove(node) {
            self.circle.retain(|(_, other)| **other != *node);
        }
    }

    fn owner(&self, key: &[u8]) -> Option<Name> {
        self.walk(key).next().cloned()
    }

    fn replicas(&self, key: &[u8], count: usize) -> Vec<Name> {
        let mut replicas: Vec<Name> = Vec::new();
        for node in self.walk(key) {
            if replicas.len() == count.min(self.nodes.len()) {
                break;
            }
            if !replicas.contains(node) {
                replicas.push(node.clone());
            }
        }
        replicas
    }

    fn claims(&self) -> Claims {
        Claims { points: Some(self.points), ..Claims::default() }
    }
}
