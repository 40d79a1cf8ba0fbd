//! The hybrid logical clock.
//!
//! Source: S. Kulkarni, M. Demirbas, D. Madappa, B. Avva, M. Leone: Logical physical clocks and
//! consistent snapshots in globally distributed databases, OPODIS 2014, figure 5.
//!
//! # The rules
//!
//! - A timestamp is a pair (l, c): l is the highest wall time that the node has read or received,
//!   and c counts the events with the same l.
//! - On a local or send event, l becomes the maximum of l and the wall clock. If l is unchanged, c
//!   is incremented; otherwise it is reset to 0.
//! - On a receive event, l becomes the maximum of l, the message's l and the wall clock. c becomes
//!   one more than the highest c that came with that l, or 0 if l came from the wall clock alone.
//!
//! # Deviations
//!
//! - Ties are broken by node ID.
//! - A message whose l is more than ε ahead of the local wall clock is rejected, as section 5 of
//!   the paper allows. Otherwise one faulty clock would drag all others forward.
//! - A node reserves a range of time before it issues timestamps from it. Its next incarnation
//!   starts at the end of that range, even if the wall clock has gone backwards.

use crate::{Clock, Close};

/// A hybrid logical clock: a monotonic approximation of wall time, plus a counter.
#[derive(Clone, Debug)]
pub struct Hybrid {
    node: u8,
    l: u64,
    c: u32,
    reserved: u64,
}

impl Hybrid {
    /// ε: how far a message's timestamp may be ahead of the local wall clock.
    pub const EPSILON: u64 = 500;
    /// The amount of time that is reserved at once.
    pub const BLOCK: u64 = 100;

    fn stamp(&mut self, l: u64, c: u32) -> (u64, u32, u8) {
        (self.l, self.c) = (l, c);
        if l >= self.reserved {
            self.reserved = l + Self::BLOCK;
        }
        (l, c, self.node)
    }
}

impl Clock for Hybrid {
    type Stamp = (u64, u32, u8);

    fn start(node: u8, reserved: u64) -> Self {
        Self { node, l: reserved, c: 0, reserved }
    }

    fn tick(&mut self, wall: u64) -> Self::Stamp {
        let l = self.l.max(wall);
        let c = if l == self.l { self.c + 1 } else { 0 };
        self.stamp(l, c)
    }

    fn receive(&mut self, wall: u64, (l_m, c_m, _): Self::Stamp) -> Option<Self::Stamp> {
        if l_m > wall.saturating_add(Self::EPSILON) {
            return None;
        }
        let l = self.l.max(l_m).max(wall);
        let c = match (l == self.l, l == l_m) {
            (true, true) => self.c.max(c_m) + 1,
            (true, false) => self.c + 1,
            (false, true) => c_m + 1,
            (false, false) => 0,
        };
        Some(self.stamp(l, c))
    }

    fn reserved(&self) -> u64 {
        self.reserved
    }

    fn close() -> Option<Close> {
        Some(Close { epsilon: Self::EPSILON, block: Self::BLOCK })
    }

    fn wall(stamp: &Self::Stamp) -> u64 {
        stamp.0
    }
}
