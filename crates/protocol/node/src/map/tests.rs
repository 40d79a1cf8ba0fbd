//! Differential tests against `BTreeMap` and `BTreeSet`.

use super::{Map, Set};
use crate::Rng;
use serde::Deserialize;
use serde::de::value::{Error, MapDeserializer};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

fn hash(value: impl std::hash::Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// `Map` must match `BTreeMap` in contents, order and `Debug` output.
#[test]
fn a_map_is_what_a_tree_is() {
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let (mut map, mut tree) = (Map::new(), BTreeMap::new());
        for _ in 0..60 {
            let (key, value) = (rng.below(20) as u8, rng.below(100) as u32);
            match rng.below(5) {
                0 => assert_eq!(map.insert(key, value), tree.insert(key, value)),
                1 => assert_eq!(map.remove(&key), tree.remove(&key)),
                2 => {
                    *map.entry(key).or_default() += {
                        *tree.entry(key).or_default() += 1;
                        1
                    }
                }
                3 => {
                    map.retain(|key, _| *key != value as u8);
                    tree.retain(|key, _| *key != value as u8);
                }
                _ => {
                    assert_eq!(
                        map.entry(key).and_modify(|value| *value /= 2).or_insert(value),
                        tree.entry(key).and_modify(|value| *value /= 2).or_insert(value)
                    );
                }
            }
            assert_eq!(map.get(&key), tree.get(&key));
            let to = key.saturating_add(5);
            assert!(map.range(key..to).eq(tree.range(key..to)));
            assert!(map.range(..=key).eq(tree.range(..=key)));
        }
        assert!(map.iter().eq(&tree) && map.values().eq(tree.values()));
        assert_eq!((format!("{map:?}"), hash(&map)), (format!("{tree:?}"), hash(&tree)));
        assert!(map.into_iter().eq(tree));
    }
}

#[test]
fn bulk_inserts_keep_the_last_value_of_each_key() {
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let (mut map, mut tree) = (Map::new(), BTreeMap::new());
        for _ in 0..3 {
            let mut pairs: Vec<_> = (0..rng.below(200)).map(|n| (rng.below(150), n)).collect();
            let ascending = rng.below(pairs.len() as u64 + 1) as usize;
            pairs[..ascending].sort_unstable();
            map.extend(pairs.clone());
            tree.extend(pairs.clone());
            assert!(map.iter().eq(&tree));
            let input = MapDeserializer::<_, Error>::new(pairs.clone().into_iter());
            let read = Map::<u64, u64>::deserialize(input).unwrap();
            assert!(read.into_iter().eq(BTreeMap::from_iter(pairs)));
        }
    }
}

#[test]
fn a_set_is_what_a_tree_is() {
    for seed in 0..200 {
        let mut rng = Rng::new(seed);
        let (mut set, mut tree) = (Set::new(), BTreeSet::new());
        for _ in 0..60 {
            let value = rng.below(20) as u8;
            match rng.below(3) {
                0 => assert_eq!(set.remove(&value), tree.remove(&value)),
                _ => assert_eq!(set.insert(value), tree.insert(value)),
            }
            assert_eq!(set.contains(&value), tree.contains(&value));
        }
        assert!(set.iter().eq(&tree));
        assert_eq!((format!("{set:?}"), hash(&set)), (format!("{tree:?}"), hash(&tree)));
    }
}
