//! Lamport's clock.
//!
//! Source: L. Lamport: Time, clocks, and the ordering of events in a distributed system,
//! Communications of the ACM 21(7), 1978.
//!
//! # The rules
//!
//! - IR1: a node increments its counter between any two events.
//! - IR2: a message carries its timestamp, and the receiver continues from the maximum of that and
//!   its own counter.
//! - Ties are broken by node ID, so the order is total.
//!
//! # Deviations
//!
//! The paper's processes never crash. Here a node reserves a block of counter values before it uses
//! them, and its next incarnation starts after that block.

use crate::Clock;

/// A Lamport clock: a counter, with the node ID as a tiebreaker.
#[derive(Clone, Debug)]
pub struct Lamport {
    node: u8,
    count: u64,
    reserved: u64,
}

impl Lamport {
    /// The number of counter values that are reserved at once.
    pub const BLOCK: u64 = 64;

    fn stamp(&mut self, after: u64) -> (u64, u8) {
        self.count = after + 1;
        if self.count >= self.reserved {
            self.reserved = self.count + Self::BLOCK;
        }
        (self.count, self.node)
    }
}

impl Clock for Lamport {
    type Stamp = (u64, u8);

    fn start(node: u8, reserved: u64) -> Self {
        Self { node, count: reserved, reserved }
    }

    fn tick(&mut self, _: u64) -> (u64, u8) {
        self.stamp(self.count)
    }

    fn receive(&mut self, _: u64, (count, _): (u64, u8)) -> Option<(u64, u8)> {
        Some(self.stamp(self.count.max(count)))
    }

    fn reserved(&self) -> u64 {
        self.reserved
    }
}
