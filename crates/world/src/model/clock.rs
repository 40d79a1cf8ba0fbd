//! A node's clocks: a monotonic one with its own rate, and a wall clock that nobody can trust.

use crate::fault::{FaultKind, Faults};
use std::time::Duration;

/// Kinds that make a wall clock wrong.
pub const WALL: Faults =
    Faults::of(&[FaultKind::WallOffset, FaultKind::WallDrift, FaultKind::WallJump]);

/// Kinds that make a monotonic clock wrong.
pub const MONOTONIC: Faults = Faults::of(&[FaultKind::Rate, FaultKind::Reboot]);

/// Where wall clocks start: 2026-01-01T00:00:00Z, in nanoseconds.
const EPOCH: u64 = 1_767_225_600_000_000_000;
const MILLION: i128 = 1_000_000;

/// The clocks of one node. Rates are parts per million off true time.
#[derive(Clone, Debug, Default)]
pub struct Clock {
    /// The monotonic clock's.
    pub rate_ppm: i64,
    /// The wall clock's.
    pub wall_ppm: i64,
    /// How far the wall clock is off besides.
    pub wall_offset_nanos: i64,
    /// When the monotonic clock began anew, in nanoseconds of virtual time: at each reboot.
    pub reboots: Vec<u64>,
}

impl Clock {
    /// When the monotonic clock that runs at the virtual time `now` began.
    #[inline]
    fn since(&self, now: u64) -> u64 {
        self.reboots.iter().rev().find(|since| **since <= now).copied().unwrap_or(0)
    }

    /// The monotonic clock at the virtual time `now`; both in nanoseconds.
    #[inline]
    pub fn local(&self, now: u64) -> u64 {
        let now = now.saturating_sub(self.since(now));
        if self.rate_ppm == 0 { now } else { scale(now, self.rate_ppm) }
    }

    /// The virtual time at which the monotonic clock first shows at least `local`.
    #[inline]
    pub fn global(&self, local: u64) -> u64 {
        self.global_of(local, u64::MAX)
    }

    /// Like [`Clock::global`], for a reading that a node reported at the virtual time `told`. It
    /// uses the clock that ran then, even if the machine has rebooted since.
    #[inline]
    pub fn global_of(&self, local: u64, told: u64) -> u64 {
        let since = self.since(told.saturating_sub(1));
        if self.rate_ppm == 0 {
            return local.saturating_add(since);
        }
        let rate = MILLION + i128::from(self.rate_ppm);
        let passed = ((i128::from(local) * MILLION + rate - 1) / rate).min(u64::MAX.into()) as u64;
        passed.saturating_add(since)
    }

    /// The monotonic and the wall clock at the virtual time `now`.
    #[inline(always)]
    pub(crate) fn both(&self, now: u64) -> (u64, u64) {
        let right = self.rate_ppm | self.wall_ppm | self.wall_offset_nanos == 0;
        if right && self.reboots.is_empty() { (now, EPOCH + now) } else { self.both_wrong(now) }
    }

    #[inline(never)]
    fn both_wrong(&self, now: u64) -> (u64, u64) {
        (self.local(now), self.wall(now))
    }

    /// The wall clock at the virtual time `now`, since the Unix epoch.
    #[inline]
    pub fn wall(&self, now: u64) -> u64 {
        let since = if self.wall_ppm == 0 { now } else { scale(now, self.wall_ppm) };
        (EPOCH + since).saturating_add_signed(self.wall_offset_nanos)
    }
}

fn scale(now: u64, ppm: i64) -> u64 {
    (i128::from(now) * (MILLION + i128::from(ppm)) / MILLION) as u64
}

/// Nanoseconds, bounded so that a few of them can be added.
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
    fn a_clock_begins_anew() {
        let clock = Clock { reboots: vec![5_000], ..Clock::default() };
        assert_eq!(
            (clock.local(5_000), clock.local(6_000), clock.global(1_000)),
            (0, 1_000, 6_000)
        );
        assert_eq!(clock.local(4_000), 4_000, "before");
        let told = [4_000, 5_000, 5_001].map(|told| clock.global_of(6_000, told));
        assert_eq!(told, [6_000, 6_000, 11_000]);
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
