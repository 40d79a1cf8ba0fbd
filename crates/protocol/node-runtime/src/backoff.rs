//! Exponential backoff with jitter.

use node::Rng;
use std::time::Duration;

/// An exponential backoff policy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backoff {
    /// The delay before the second attempt.
    pub first: Duration,
    /// The maximum delay.
    pub most: Duration,
}

impl Backoff {
    /// Returns the delay after n = `attempts` attempts, counted from 1. It is between half and all
    /// of `first · 2ⁿ⁻¹`, capped at `most`, so that peers that failed together do not retry
    /// together.
    pub fn pause(&self, attempts: u32, rng: &mut Rng) -> Duration {
        let doubled = 1u32.checked_shl(attempts.saturating_sub(1)).unwrap_or(u32::MAX);
        let whole = self.first.saturating_mul(doubled).min(self.most);
        let half = u64::try_from(whole.as_nanos() / 2).unwrap_or(u64::MAX);
        whole - Duration::from_nanos(half) + Duration::from_nanos(rng.below(half))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_bound_and_differ() {
        let backoff = Backoff { first: Duration::from_millis(10), most: Duration::from_secs(1) };
        let mut rng = Rng::new(7);
        for (attempts, whole) in
            [(1, 10), (2, 20), (4, 80), (8, 1000), (33, 1000), (u32::MAX, 1000)]
        {
            let whole = Duration::from_millis(whole);
            let pauses: Vec<_> = (0..20).map(|_| backoff.pause(attempts, &mut rng)).collect();
            assert!(
                pauses.iter().all(|pause| *pause >= whole / 2 && *pause <= whole),
                "{pauses:?}"
            );
            assert!(pauses.windows(2).any(|pair| pair[0] != pair[1]));
        }
        let none = Backoff { first: Duration::ZERO, most: Duration::MAX };
        assert_eq!(none.pause(3, &mut rng), Duration::ZERO);
    }
}
