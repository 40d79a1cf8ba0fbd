//! Key placement: four consistent hashing algorithms, and property tests for any placement.
//!
//! - [`Ring`]: a hash ring with virtual nodes (Karger et al. 1997).
//! - [`Rendezvous`]: the highest score wins (Thaler and Ravishankar 1998).
//! - [`Jump`]: numbered buckets with no lookup table (Lamping and Veach 2014).
//! - [`Bounded`]: a ring on which no node's load is much above the average (Mirrokni, Thorup and
//!   Zadimoghaddam 2018).
//! - [`naive`]: deliberately flawed placements: a broken ring, and modulo hashing.
//! - [`Trial`]: tests the nine properties H1 to H9 of these, or of your own [`Placement`].
//!
//! # Placement does not provide consistency
//!
//! Consistent hashing neither keeps data consistent nor restores consistency by redistributing
//! keys. Two clients with different views of the membership place one key on two nodes, and both
//! nodes serve it. A single owner requires epochs from one authority, and a handover in which the
//! old owner stops before the new one starts. Nor does placement bound the load from a single hot
//! key.
//!
//! ```
//! use placement::{Placement, Rendezvous, Trial};
//!
//! let mut nodes = Rendezvous::default();
//! for node in ["ann", "bob", "cid"] {
//!     nodes.join(node, 1);
//! }
//! assert_eq!(nodes.owner(b"a key").as_deref(), Some("bob"));
//!
//! let quick = Trial { cases: 4, keys: 2_000, rounds: 1, ..Trial::default() };
//! assert_eq!(quick.violations(Rendezvous::default), []);
//! ```

mod bounded;
mod jump;
pub mod naive;
mod rendezvous;
mod ring;
mod trial;

pub use bounded::Bounded;
pub use jump::{Jump, jump};
pub use rendezvous::Rendezvous;
pub use ring::Ring;
pub use trial::{Figure, Property, Trial, Violation};

use std::sync::Arc;

/// A node's name, which is its only identity.
pub type Name = Arc<str>;

/// A seeded hash function. The seed is either 0 or itself a hash.
pub type Hash = fn(bytes: &[u8], seed: u64) -> u64;

/// Computes the 64-bit XXH3 hash (Collet). Unlike the standard library's hashers, it is fixed by a
/// specification, so it is the same on every machine and in every release.
pub fn xxh3(bytes: &[u8], seed: u64) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(bytes, seed)
}

/// Returns one of a node's points: the hash of `number`, seeded with the hash of the node's name.
///
/// Two simpler schemes cause collisions. Concatenating the name and the number needs a separator:
/// `s1:1` with `11` and `s1:11` with `1` give the same text. Using the number as the seed fails
/// too: XXH3 adds the seed to the bytes of a short name, so `n60` and `n61` get identical points.
pub fn point(hash: Hash, node: &str, number: u32) -> u64 {
    hash(&number.to_le_bytes(), hash(node.as_bytes(), 0))
}

/// A mapping from keys to nodes. It starts with no nodes.
///
/// # Examples
///
/// Rendezvous hashing without weights or replicas:
///
/// ```
/// use placement::{Claims, Name, Placement, xxh3};
/// use std::collections::BTreeSet;
///
/// #[derive(Default)]
/// struct HighestScore(BTreeSet<Name>);
///
/// impl Placement for HighestScore {
///     fn join(&mut self, node: &str, _weight: u32) {
///         self.0.insert(node.into());
///     }
///     fn leave(&mut self, node: &str) {
///         self.0.remove(node);
///     }
///     fn owner(&self, key: &[u8]) -> Option<Name> {
///         self.0.iter().max_by_key(|node| xxh3(key, xxh3(node.as_bytes(), 0))).cloned()
///     }
///     fn claims(&self) -> Claims {
///         Claims { replicas: false, weights: false, ..Claims::default() }
///     }
/// }
///
/// let mut nodes = HighestScore::default();
/// nodes.join("a", 1);
/// assert_eq!(nodes.owner(b"key").as_deref(), Some("a"));
/// ```
pub trait Placement {
    /// Adds a node with the given weight, or updates the weight of an existing node.
    fn join(&mut self, node: &str, weight: u32);

    /// Removes a node, if it is present.
    fn leave(&mut self, node: &str);

    /// Returns the node that owns `key`, or `None` if there are no nodes.
    fn owner(&self, key: &[u8]) -> Option<Name>;

    /// Returns the `count` nodes that store `key`, owner first, or all nodes if there are fewer.
    fn replicas(&self, key: &[u8], count: usize) -> Vec<Name> {
        self.owner(key).into_iter().take(count).collect()
    }

    /// Returns the owner of each key, given that `keys` is the complete key set. With bounded
    /// loads, a key's owner depends on the other keys.
    fn place(&self, keys: &[Vec<u8>]) -> Vec<Option<Name>> {
        keys.iter().map(|key| self.owner(key)).collect()
    }

    /// Returns the optional properties that this placement guarantees and is tested for.
    fn claims(&self) -> Claims;
}

/// The optional guarantees of a placement. H1 (only the set of nodes matters), H3 (balance), H4
/// (few keys move) and H6 (every key has an owner) are always required.
#[derive(Clone, PartialEq, Debug)]
pub struct Claims {
    /// Whether any node may join or leave. If `false`, only the last node in name order may.
    pub any_leaves: bool,
    /// H2: keys move only to a joining node or from a leaving node.
    pub monotone: bool,
    /// The number of points per node on a ring, which gives loads a relative spread of 1/√points.
    /// `None` if loads differ only by sampling noise.
    pub points: Option<u32>,
    /// H5: replicas are on distinct nodes.
    pub replicas: bool,
    /// H7: a node's load is proportional to its weight.
    pub weights: bool,
    /// H8: no load exceeds the average by more than this many thousandths, rounded up.
    pub epsilon: Option<u32>,
}

impl Default for Claims {
    fn default() -> Self {
        Self {
            any_leaves: true,
            monotone: true,
            points: None,
            replicas: true,
            weights: true,
            epsilon: None,
        }
    }
}
