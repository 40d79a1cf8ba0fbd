//! Deliberately flawed placements: a ring with an exact-match lookup, and the modulo hashing that
//! consistent hashing was designed to replace.

use crate::{Claims, Hash, Name, Placement, xxh3};
use std::collections::BTreeMap;

/// A broken hash ring that looks keys up by exact match.
///
/// # What is wrong
///
/// The lookup searches a table of node hashes for one *equal* to the key's hash. There is no order
/// and no successor, and so no ring: a key has an owner only if it is a node's name. Nodes passed
/// to the constructor are never added to the table, so they own no keys.
#[derive(Clone, Debug, Default)]
pub struct ArticleRing {
    nodes: Vec<Name>,
    hash_table: BTreeMap<Name, u64>,
}

impl ArticleRing {
    /// Creates a ring with the given initial nodes.
    pub fn new(nodes: impl IntoIterator<Item = Name>) -> Self {
        Self { nodes: nodes.into_iter().collect(), hash_table: BTreeMap::new() }
    }
}

impl Placement for ArticleRing {
    fn join(&mut self, node: &str, _: u32) {
        if !self.hash_table.contains_key(node) {
            self.nodes.push(node.into());
            self.hash_table.insert(node.into(), xxh3(node.as_bytes(), 0));
        }
    }

    fn leave(&mut self, node: &str) {
        self.nodes.retain(|other| **other != *node);
        self.hash_table.remove(node);
    }

    fn owner(&self, key: &[u8]) -> Option<Name> {
        let key = xxh3(key, 0);
        self.nodes.iter().find(|node| self.hash_table.get(*node) == Some(&key)).cloned()
    }

    fn claims(&self) -> Claims {
        Claims { replicas: false, weights: false, ..Claims::default() }
    }
}

/// Places each key by its hash modulo the number of nodes.
///
/// # What is wrong
///
/// Nothing, until the membership changes. Growing from 10 nodes to 11 moves ten of every eleven
/// keys, which invalidates almost all of a cache cluster at once.
#[derive(Clone, Debug)]
pub struct Modulo {
    /// The hash function for keys.
    pub hash: Hash,
    nodes: Vec<Name>,
}

impl Default for Modulo {
    fn default() -> Self {
        Self { hash: xxh3, nodes: Vec::new() }
    }
}

impl Placement for Modulo {
    fn join(&mut self, node: &str, _: u32) {
        if let Err(at) = self.nodes.binary_search_by(|other| (**other).cmp(node)) {
            self.nodes.insert(at, node.into());
        }
    }

    fn leave(&mut self, node: &str) {
        self.nodes.retain(|other| **other != *node);
    }

    fn owner(&self, key: &[u8]) -> Option<Name> {
        self.replicas(key, 1).pop()
    }

    fn replicas(&self, key: &[u8], count: usize) -> Vec<Name> {
        let start = (self.hash)(key, 0).checked_rem(self.nodes.len() as u64).unwrap_or(0);
        let nodes = self.nodes.iter().cycle().skip(start as usize);
        nodes.take(count.min(self.nodes.len())).cloned().collect()
    }

    fn claims(&self) -> Claims {
        Claims { weights: false, ..Claims::default() }
    }
}
