//! Seeds. Each one identifies a case, whether it is random or scheduled.
//!
//! A scheduled case's seed has a tag in its top 16 bits. The next 41 bits select its pool of
//! operations, and the last 7 distinguish the cases that share the pool. On an engine with
//! snapshots, every seed has that layout below the tag, so that it also identifies a batch.

use crate::run::op_traits::hash;
use node::mix;
use world::Seed;

/// The number of consecutive cases that share a pool of operations.
pub(crate) const POOL_CASES: u64 = 128;

/// The number of consecutive cases that start the same way, on an engine with snapshots.
pub(crate) const BATCH_CASES: u64 = 16;

const TAG: u64 = 0x5ced << 48;
const TAG_MASK: u64 = 0xffff << 48;

/// Hashes a scenario's name into the default number from which its search's seeds derive.
pub fn campaign_of(name: &str) -> u64 {
    hash(name)
}

/// Returns the seed of the random case with this index in a search.
pub fn seed_of(campaign: u64, index: u64) -> Seed {
    let seed = mix(campaign, index);
    Seed(if seed & TAG_MASK == TAG { !seed } else { seed })
}

/// Returns the seed of the scheduled case with this index in a search.
pub(crate) fn scheduled_seed(campaign: u64, index: u64) -> Seed {
    let pool = mix(!campaign, index / POOL_CASES) & !TAG_MASK & !(POOL_CASES - 1);
    Seed(TAG | pool | (index % POOL_CASES))
}

/// Returns the seed of the random case with this index, on an engine with snapshots.
pub(crate) fn batched_seed(campaign: u64, index: u64) -> Seed {
    Seed(seed_of(campaign, index).0 & TAG_MASK | scheduled_seed(campaign, index).0 & !TAG_MASK)
}

/// Returns the number that the seeds of one batch have in common.
pub fn batch_of(Seed(seed): Seed) -> u64 {
    (seed & !TAG_MASK) / BATCH_CASES * 2
}

/// Returns the batch with which the default strategy starts a search of services.
pub fn first_batch(campaign: u64) -> u64 {
    batch_of(scheduled_seed(campaign, POOL_CASES))
}

/// Returns the key of the pool from which a scheduled case selects its operations, or `None` for
/// the seed of a random case.
pub(crate) fn pool_of(Seed(seed): Seed) -> Option<u64> {
    (seed & TAG_MASK == TAG).then_some(seed / POOL_CASES)
}

/// Returns whether a seed is that of a scheduled case.
pub fn is_scheduled(seed: Seed) -> bool {
    pool_of(seed).is_some()
}

#[test]
fn random_and_scheduled_cases_share_their_batch() {
    assert_eq!(batch_of(batched_seed(7, 16)), batch_of(scheduled_seed(7, 31)));
    assert_ne!(batch_of(batched_seed(7, 16)), batch_of(batched_seed(7, 15)));
    assert_eq!(pool_of(batched_seed(7, 8)), None);
}

#[test]
fn a_seed_shows_whether_its_case_is_scheduled() {
    assert!((0..1 << 20).all(|index| pool_of(seed_of(7, index)).is_none()));
    let pool = |campaign, index| pool_of(scheduled_seed(campaign, index)).expect("scheduled");
    assert_eq!(pool(7, 128), pool(7, 255));
    assert!(pool(7, 255) != pool(7, 256) && pool(7, 255) != pool(8, 255));
    assert_ne!(scheduled_seed(7, 128), scheduled_seed(7, 255));
}
