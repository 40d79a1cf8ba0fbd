//! Races a scene's reads with its write, to find a cache that stays stale.
//!
//! A cache can stay stale in two ways:
//!
//! 1. A write clears the cache before its commit, and a read refills it in between.
//! 2. A read misses, and stores the old value after a write has cleared the cache.
//!
//! The second race needs a cold cache, and so a separate scene. It is tried only if there is
//! evidence of a cache: after the write, a second round of reads sends fewer requests to the stores
//! than the first round does.
//!
//! [`passes`](super::passes) defines *scene*, *own write* and *hold*.

use super::passes::{PlannedCase, at_steps, commits};
use super::scenes::{Scene, Scenes, journey};
use crate::sweep::calls::TracedCall;
use crate::sweep::deviation::Deviation::{Hold, HoldReply};
use crate::sweep::steps;
use service::Service;

/// The most cache misses whose replies are held in one scene.
const MAX_MISSES: usize = 8;

/// Plans both kinds of races for a scene's own write.
pub(super) fn races(service: &Service, scenes: &Scenes, scene: &Scene) -> Vec<PlannedCase> {
    if !scene.own.is_visible || journey().reads.is_empty() {
        return Vec::new();
    }

    // The request that makes all reads follows the refused ones in the list of requests.
    let reads = journey().refused_requests().end;
    let write = &scene.own.traced;
    // Every commit is held, because the last one often only stores the user's session.
    let mut cases = at_steps(service, write, &[Hold(Some(reads))], &commits(write));
    cases.extend(held_misses(service, scenes, scene, reads).into_iter().flatten());
    cases
}

/// Plans the second kind of race: a store's reply to a cache miss is held while the write runs.
/// Returns `None` if the runs show no cache, or if one of them fails.
fn held_misses(
    service: &Service,
    scenes: &Scenes,
    scene: &Scene,
    reads: usize,
) -> Option<Vec<PlannedCase>> {
    // A server without a store has no reply to hold.
    steps::requests(&scene.own.traced.steps).next()?;

    let write = scene.own.index;
    let first = scenes.trace(&scene.baseline, &[write, reads], scene.settling_time)?;
    let second = scenes.trace(&scene.baseline, &[write, reads, reads], scene.settling_time)?;
    if steps::requests(&first.steps).count() <= steps::requests(&second.steps).count() {
        return None;
    }

    let cold = scenes.trace(&scenes.with_cold_caches(scene)?, &[reads], scene.settling_time)?;
    let replies =
        misses(&cold, &second).into_iter().filter_map(|miss| steps::reply_to(&cold.steps, miss));
    Some(at_steps(service, &cold, &[HoldReply(write)], &Vec::from_iter(replies.take(MAX_MISSES))))
}

/// Returns the requests to stores that the reads make only with a cold cache.
fn misses(cold: &TracedCall, warm: &TracedCall) -> Vec<usize> {
    let mut unmatched =
        Vec::from_iter(steps::requests(&warm.steps).map(|request| &warm.steps[request].text));

    let mut misses = Vec::new();
    for request in steps::requests(&cold.steps) {
        // Each request of the warm run accounts for only one equal request of the cold run.
        match unmatched.iter().position(|text| **text == cold.steps[request].text) {
            Some(index) => _ = unmatched.remove(index),
            None => misses.push(request),
        }
    }
    misses
}
