//! Tests a Merkle search tree: replicas of a map that keeps each key's maximum compare root hashes.

use merkle_search_tree::MerkleSearchTree;
use std::collections::BTreeMap;
use tribunal::foreign::document::{Document, DocumentScenario};
use tribunal::prelude::*;

/// Sets a range of keys to this value, wherever it is larger than the current one.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
struct Put {
    first: u8,
    many: u8,
    value: u8,
}

#[derive(Default)]
struct Tree {
    tree: MerkleSearchTree<String, u8>,
    values: BTreeMap<String, u8>,
}

impl Document for Tree {
    type Edit = Put;
    type Update = Put;

    fn edits() -> impl Strategy<Value = Put> {
        let put = |(first, many, value)| Put { first, many, value };
        (any::<u8>(), 1..12u8, any::<u8>()).prop_map(put)
    }

    fn new(_: NodeId) -> Self {
        let mut new = Self::default();
        new.tree.root_hash();
        new
    }

    fn edit(&mut self, put: Put) -> Put {
        self.merge(&put);
        put
    }

    fn merge(&mut self, put: &Put) {
        for key in (0..put.many).map(|nth| format!("k{}", put.first.wrapping_add(nth))) {
            if self.values.get(&key).is_none_or(|value| *value < put.value) {
                self.values.insert(key.clone(), put.value);
                #[cfg(feature = "old")]
                self.tree.upsert(&key, &put.value);
                #[cfg(not(feature = "old"))]
                self.tree.upsert(key, &put.value);
            }
        }
        self.tree.root_hash();
    }

    fn content(&self) -> String {
        let root = self.tree.root_hash_cached().expect("it was worked out after the last change");
        format!("{} keys, root {:02x?}", self.values.len(), &root.as_ref()[..8])
    }
}

fn main() -> std::process::ExitCode {
    let mut scenario = DocumentScenario::<Tree>::new("merkle_search_tree");
    scenario.shape.calls = 5; // later puts would refresh a stale hash
    tribunal::main(vec![Box::new(scenario)])
}
