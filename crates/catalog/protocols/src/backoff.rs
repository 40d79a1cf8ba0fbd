//! Exponential backoff.

use node::Rng;
use std::time::Duration;

const MAX_DOUBLINGS: u32 = 10;

/// Returns `base` multiplied by 2 to the power of `times`. The factor is capped at 1,024.
pub fn doubled(base: Duration, times: u32) -> Duration {
    base * (1 << times.min(MAX_DOUBLINGS))
}

/// Returns a random delay of at most [`doubled`]`(base, times)`: backoff with full jitter.
pub fn jittered(base: Duration, times: u32, rng: &mut Rng) -> Duration {
    Duration::from_nanos(rng.below(doubled(base, times).as_nanos() as u64 + 1))
}
