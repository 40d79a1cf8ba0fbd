//! Races a scene's reads with its write, to find a cache that stays stale.
//!
//! That happens in two ways. A write clears the cache before its commit, and a read refills it in
//! between. Or a read misses, and stores what it has fetched after a write has cleared the cache.
//! The second needs a cold cache, and thus another scene. So it is tried only if the runs show a
//! cache: after the write, a second round of reads asks the stores less than the first.

use super::passes::{PlannedCase, at_steps, commits};
use super::scenes::{Scene, Scenes, journey};
use crate::sweep::calls::TracedCall;
use crate::sweep::deviation::Deviation::{Hold, HoldReply};
use crate::sweep::steps;
use service::Service;

/// The most misses of the reads that are held.
const MAX_MISSES: usize = 8;

pub(super) fn races(service: &Service, scenes: &Scenes, scene: &Scene) -> Vec<PlannedCase> {
    if !scene.own.is_visible || journey().reads.is_empty() {
        return Vec::new();
    }

    let reads = journey().refused_requests().end;
    let write = &scene.own.traced;
    // The last commit would not do: that is often only the session's.
    let mut cases = at_steps(service, write, &[Hold(Some(reads))], &commits(write));
    cases.extend(held_misses(service, scenes, scene, reads).into_iter().flatten());
    cases
}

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
    let replies = misses(&cold, &second).filter_map(|miss| steps::reply_to(&cold.steps, miss));
    Some(at_steps(service, &cold, &[HoldReply(write)], &Vec::from_iter(replies.take(MAX_MISSES))))
}

/// Returns the requests to stores that the reads make only with a cold cache.
fn misses<'a>(cold: &'a TracedCall, warm: &'a TracedCall) -> impl Iterator<Item = usize> {
    let mut hits = Vec::from_iter(steps::requests(&warm.steps).map(|hit| &warm.steps[hit].text));
    steps::requests(&cold.steps).filter(move |request| {
        let hit = hits.iter().position(|hit| **hit == cold.steps[*request].text);
        hit.map(|index| hits.remove(index)).is_none()
    })
}
