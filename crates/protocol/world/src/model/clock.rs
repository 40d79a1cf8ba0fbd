//! A node's clocks: a monotonic clock with its own rate, and a wall clock that can drift and jump.

use crate::fault::{FaultKind, Faults};
use std::time::Duration;

/// The faults that affect a wall clock.
pub const WALL: Faults =
    Faults::of(&[FaultKind::WallOffset, FaultKind::WallDrift, FaultKind::WallJump]);

/// The faults that affect a monotonic clock.
pub const MONOTONIC: Faults = Faults::of(&[FaultKind::Rate, FaultKind::Reboot]);

/// Where wall clocks start: 2026-01-01T00:00:00Z, in nanoseconds.
const EPOCH: u64 = 1_767_225_600_000_000_000;
const MILLION: i128 = 1_000_000;

/// The monotonic and wall clocks of one node.
#[derive(Clone, Debug, Default)]
pub struct Clock {
    /// The monotonic clock's rate error, in parts per million.
    pub rate_ppm: i64,
    /// The wall clock's rate error, in parts per million.
    pub wall_ppm: i64,
    /// The wall clock's offset, in addition to its drift.
    #[doc(alias = "skew")]
    pub wall_offset_nanos: i64,
    /// The virtual times, in nanoseconds, at which a reboot reset the monotonic clock to zero.
    pub reboots: Vec<u64>,
}

impl Clock {
    /// Returns the time of the last reboot up to the virtual time `now`, or 0.
    #[inline]
    fn epoch(&self, now: u64) -> u64 {
        self.reboots.iter().rev().find(|epoch| **epoch <= now).copied().unwrap_or(0)
    }

    /// Returns the monotonic clock's reading at the virtual time `now`. Both are in nanoseconds.
    #[inline]
    pub fn local(&self, now: u64) -> u64 {
        let now = now.saturating_sub(self.epoch(now));
        if self.rate_ppm == 0 { now } else { scale(now, self.rate_ppm) }
    }

    /// Returns the virtual time at which the monotonic clock first reads at least `local`.
    #[inline]
    pub fn global(&self, local: u64) -> u64 {
        self.global_of(local, u64::MAX)
    }

    /// Like [`Clock::global`], for a reading that a node reported at the virtual time
    /// `reported_at`. A reboot resets the clock, so this ignores any reboots from that time on.
    #[inline]
    pub fn global_of(&self, local: u64, reported_at: u64) -> u64 {
        let epoch = self.epoch(reported_at.saturating_sub(1));
        if self.rate_ppm == 0 {
            return local.saturating_add(epoch);
        }
        unscale(local, self.rate_ppm).saturating_add(epoch)
    }

    /// Returns the monotonic and wall readings at the virtual time `now`.
    #[inline(always)]
    pub(crate) fn read_both(&self, now: u64) -> (u64, u64) {
        let exact = self.rate_ppm | self.wall_ppm | self.wall_offset_nanos == 0;
        if exact && self.reboots.is_empty() { (now, EPOCH + now) } else { self.read_skewed(now) }
    }

    #[inline(never)]
    fn read_skewed(&self, now: u64) -> (u64, u64) {
        (self.local(now), self.wall(now))
    }

    /// Returns the wall clock's reading at the virtual time `now`, in nanoseconds since the Unix
    /// epoch.
    #[inline]
    pub fn wall(&self, now: u64) -> u64 {
        let epoch = if self.wall_ppm == 0 { now } else { scale(now, self.wall_ppm) };
        (EPOCH + epoch).saturating_add_signed(self.wall_offset_nanos)
    }
}

/// Returns the clock's rate (1,000,000 + `ppm`) if a time of `nanos` can be scaled by it in 64-bit
/// arithmetic, which is several times faster than 128-bit. That is possible for about the first two
/// hours of a run.
fn small_rate(nanos: u64, ppm: i64) -> Option<u64> {
    (nanos < 1 << 43 && ppm.unsigned_abs() < 1_000_000).then(|| (1_000_000 + ppm) as u64)
}

/// Converts a virtual time to the reading of a clock with this rate error, rounding down.
fn scale(now: u64, ppm: i64) -> u64 {
    match small_rate(now, ppm) {
        Some(rate) => now * rate / 1_000_000,
        None => (i128::from(now) * (MILLION + i128::from(ppm)) / MILLION) as u64,
    }
}

/// The inverse of [`scale`], rounding up.
fn unscale(local: u64, ppm: i64) -> u64 {
    if let Some(rate) = small_rate(local, ppm) {
        return (local * 1_000_000).div_ceil(rate);
    }
    let rate = MILLION + i128::from(ppm);
    ((i128::from(local) * MILLION + rate - 1) / rate).min(u64::MAX.into()) as u64
}

/// Converts a duration to nanoseconds, capped so that the sum of a few results cannot overflow.
#[inline]
pub fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX / 4).min(u64::MAX / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_and_global_are_inverse() {
        for ppm in [-900_000, -50_000, -1, 0, 1, 50_000, 900_000] {
            let clock = Clock { rate_ppm: ppm, ..Clock::default() };
            for local in [0, 1, 999, 1_000_000, 123_456_789_012] {
                let global = clock.global(local);
                assert!(clock.local(global) >= local);
                assert!(global == 0 || clock.local(global - 1) < local || ppm > 0);
            }
        }
    }

    #[test]
    fn conversions_are_exact_on_both_sides_of_the_64_bit_limit() {
        for ppm in [-900_000, -1, 1, 50_000, 900_000] {
            let rate = (1_000_000 + ppm) as u128;
            for nanos in [0, 1, 999_999, (1 << 43) - 1, 1 << 43, 1 << 50] {
                let wide = u128::from(nanos);
                assert_eq!(u128::from(scale(nanos, ppm)), wide * rate / 1_000_000);
                assert_eq!(u128::from(unscale(nanos, ppm)), (wide * 1_000_000).div_ceil(rate));
            }
        }
    }

    #[test]
    fn a_reboot_resets_the_monotonic_clock() {
        let clock = Clock { reboots: vec![5_000], ..Clock::default() };
        assert_eq!(
            (clock.local(5_000), clock.local(6_000), clock.global(1_000)),
            (0, 1_000, 6_000)
        );
        assert_eq!(clock.local(4_000), 4_000, "before");
        let reported_at =
            [4_000, 5_000, 5_001].map(|reported_at| clock.global_of(6_000, reported_at));
        assert_eq!(reported_at, [6_000, 6_000, 11_000]);
        let slow = Clock { rate_ppm: -100_000, ..clock };
        assert_eq!((slow.local(15_000), slow.global(9_000)), (9_000, 15_000));
    }

    #[test]
    fn a_slow_clock_shows_less() {
        let slow = Clock { rate_ppm: -100_000, ..Clock::default() };
        assert_eq!(slow.local(1_000_000), 900_000);
        assert_eq!(slow.global(900_000), 1_000_000);
    }
}
