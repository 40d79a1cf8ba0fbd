//! A deliberately incorrect clock that uses wall time as its timestamp.

use crate::Clock;

/// The clock behind "last writer wins" by time of day.
///
/// # What is wrong
///
/// A slow clock timestamps a reply before its request, and a clock that is set back timestamps an
/// event before its predecessors. Two events within one unit of time get the same timestamp.
#[derive(Clone, Debug)]
pub struct Wall;

impl Clock for Wall {
    type Stamp = u64;

    fn start(_: u8, _: u64) -> Self {
        Self
    }

    fn tick(&mut self, wall: u64) -> u64 {
        wall
    }

    fn receive(&mut self, wall: u64, _: u64) -> Option<u64> {
        Some(wall)
    }

    fn reserved(&self) -> u64 {
        0
    }
}
