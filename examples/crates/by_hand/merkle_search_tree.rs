//! Reproduces the bug in merkle-search-tree 0.8.0 without Tribunal, through the crate's public API.
//! The authors have not confirmed it.
//!
//! The crate promises "a deterministic representation irrespective of insert order".

use merkle_search_tree::MerkleSearchTree;

/// Returns the root hash of a tree with these keys. It is also computed after `early` insertions.
fn root(keys: &[&str], early: usize) -> Vec<u8> {
    let mut tree = MerkleSearchTree::<String, u8>::default();
    for (nth, key) in keys.iter().enumerate() {
        if nth == early {
            tree.root_hash();
        }
        tree.upsert((*key).to_owned(), &0);
    }
    tree.root_hash().as_ref().to_vec()
}

/// A page that loses its whole high page to a new one keeps a stale hash. Trees with equal data
/// then have permanently different root hashes.
#[test]
fn a_root_depends_on_when_it_was_asked_for() {
    let keys = ["k707", "k231", "k299"];
    let never = keys.len();
    assert_ne!(root(&keys, 2), root(&keys, never), "mended?");
}
