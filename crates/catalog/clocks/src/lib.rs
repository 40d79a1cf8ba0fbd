//! Logical clocks: timestamps that are consistent with causality.
//!
//! - [`Lamport`]: a counter (Lamport 1978).
//! - [`Hybrid`]: a counter that stays close to wall time (Kulkarni et al. 2014).
//! - [`naive::Wall`]: the wall clock as a timestamp, a common but incorrect choice.
//! - [`Trial`]: tests the clock condition and related properties of these clocks, or of your own
//!   [`Clock`], on traces with delayed, lost and duplicated messages, clock jumps and restarts.
//!
//! # Timestamps do not imply causality
//!
//! A smaller timestamp does not imply a causal dependency: of two concurrent events, either may
//! have the smaller timestamp. Timestamp order is just one total order that respects causality.
//!
//! ```
//! use clocks::{Clock, Hybrid};
//!
//! let (mut ann, mut bob) = (Hybrid::start(0, 0), Hybrid::start(1, 0));
//! let sent = ann.tick(500);
//! let received = bob.receive(300, sent).expect("200 ahead is not too far");
//! assert!(sent < received); // though bob's wall clock says that it was before
//! ```

mod hybrid;
mod lamport;
pub mod naive;
mod trial;

pub use hybrid::Hybrid;
pub use lamport::Lamport;
pub use trial::{Property, Trial, Violation};

use std::fmt::Debug;

/// A clock that timestamps a node's events. The `wall` arguments are wall-clock readings in any
/// unit, and may be arbitrarily wrong.
///
/// Only one number survives a restart. If [`Clock::reserved`] has changed, it must be synced to
/// disk before a timestamp leaves the node, and the next incarnation starts from it. It rarely
/// changes.
///
/// # Examples
///
/// A Lamport clock that reserves one count at a time:
///
/// ```
/// use clocks::Clock;
///
/// struct Counter {
///     node: u8,
///     count: u64,
/// }
///
/// impl Clock for Counter {
///     type Stamp = (u64, u8);
///
///     fn start(node: u8, reserved: u64) -> Self {
///         Self { node, count: reserved }
///     }
///     fn tick(&mut self, _wall: u64) -> (u64, u8) {
///         self.count += 1;
///         (self.count, self.node)
///     }
///     fn receive(&mut self, wall: u64, (count, _): (u64, u8)) -> Option<(u64, u8)> {
///         self.count = self.count.max(count);
///         Some(self.tick(wall))
///     }
///     fn reserved(&self) -> u64 {
///         self.count + 1
///     }
/// }
///
/// let sent = Counter::start(0, 7).tick(0);
/// assert!(Counter::start(1, 0).receive(0, sent) > Some(sent));
/// ```
pub trait Clock {
    /// The type of timestamps.
    type Stamp: Ord + Clone + Debug;

    /// Creates the clock of `node`. `reserved` is the value that its previous incarnation
    /// persisted, or 0 at first boot.
    fn start(node: u8, reserved: u64) -> Self;

    /// Returns the timestamp of a local or send event.
    fn tick(&mut self, wall: u64) -> Self::Stamp;

    /// Returns the timestamp of receiving a message that carries `stamp`. Returns `None`, and
    /// leaves the clock unchanged, if `stamp` is implausibly far ahead.
    fn receive(&mut self, wall: u64, stamp: Self::Stamp) -> Option<Self::Stamp>;

    /// Returns a bound that no timestamp of this incarnation has reached yet.
    fn reserved(&self) -> u64;

    /// Returns how close the timestamps stay to wall time, or `None` if there is no such guarantee.
    fn close() -> Option<Close> {
        None
    }

    /// Returns the wall-time component of a timestamp, or 0 if it has none.
    fn wall(_: &Self::Stamp) -> u64 {
        0
    }
}

/// The bounds that a clock guarantees relative to wall time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Close {
    /// How far a message's timestamp may be ahead of the local wall clock before it is rejected.
    pub epsilon: u64,
    /// How far a restart may advance the clock.
    pub block: u64,
}
