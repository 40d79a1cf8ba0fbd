//! The size, faults and deadlines of a scenario's cases.

use std::time::Duration;
use world::{Case, FaultKind, Faults};

/// The verdict that a scenario's search should reach.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Expected {
    /// The protocol is correct, so no violation should be found.
    #[default]
    Holds,
    /// The protocol is broken on purpose, so a violation must be found.
    Violated,
}

/// The size of cases, their faults and their deadlines. Set the fields that you need, and add
/// `..Shape::default()`.
///
/// # Examples
///
/// Five nodes that must survive every kind of fault except damaged disks, and recover within five
/// seconds:
///
/// ```
/// # mod tribunal { pub mod prelude { pub use {explorer::Shape, world::{FaultKind, Faults}}; } }
/// use std::time::Duration;
/// use tribunal::prelude::*;
///
/// let shape = Shape {
///     nodes: 5,
///     faults: Faults::ALL.without(Faults::of(&[FaultKind::BitRot])),
///     deadline: Duration::from_secs(5),
///     ..Shape::default()
/// };
/// ```
#[doc(alias("config", "settings"))]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Shape {
    /// The number of nodes, for use by [`Scenario::cluster`](crate::Scenario::cluster).
    pub nodes: u16,
    /// The maximum number of clients.
    pub clients: u16,
    /// The maximum number of calls; at least 1.
    pub calls: u16,
    /// The maximum number of faults that fire at a fixed time or at a node's effect; at least 1.
    /// This excludes clock faults, client faults, and the permanent loss of nodes at the end of the
    /// fault period.
    pub plan: u16,
    /// The kinds of faults that the protocol must survive.
    pub faults: Faults,
    /// Whether random cases include [`FaultKind::Reboot`]. This does not affect scheduled cases,
    /// the systematic search or fuzz targets, which use reboots whenever `faults` allows them. The
    /// default is `false`.
    pub reboots: bool,
    /// Whether some cases use ordered connections instead of datagrams.
    pub streams: bool,
    /// Whether all cases use ordered connections, like TCP. Messages then arrive once and in order,
    /// and a broken connection loses the undelivered ones. Shrinking preserves this.
    #[doc(alias("tcp", "fifo"))]
    pub ordered: bool,
    /// How many of the [`losable`](crate::Scenario::losable) nodes may be lost permanently.
    pub may_lose: u16,
    /// The maximum rate error of a monotonic clock, in parts per million.
    #[doc(alias = "drift")]
    pub rate_ppm: u32,
    /// The maximum length of the period in which faults are injected.
    pub trouble: Duration,
    /// How long the cluster has to recover after the faults end.
    pub deadline: Duration,
    /// How long a client waits for an answer.
    #[doc(alias = "timeout")]
    pub give_up: Duration,
    /// Whether servers deduplicate requests. If so, a `Fail` reply guarantees that no copy of the
    /// request takes effect.
    pub deduplicated: bool,
    /// Whether the protocol needs a bound on message delays, including time spent on disk syncs and
    /// in queues. Only the heap engine guarantees such a bound, so `explore` refuses other engines.
    pub synchronous: bool,
    /// The marks (named points in the protocol's code) that a search of 1,000 cases or more must
    /// reach. If it misses one, its verdict is unknown.
    pub marks: &'static [&'static str],
    /// The names (first words) of unimportant messages, such as heartbeats. A long trace omits
    /// these before anything else.
    pub noise: &'static [&'static str],
    /// The verdict that a search should reach.
    pub expected: Expected,
}

impl Default for Shape {
    /// Returns a shape with three nodes, four clients, 20 calls and every kind of fault. Faults
    /// last for up to 2 s, and the cluster then has 20 s to recover.
    fn default() -> Self {
        Self {
            nodes: 3,
            clients: 4,
            calls: 20,
            plan: 6,
            faults: Faults::ALL,
            reboots: false,
            streams: true,
            ordered: false,
            may_lose: 0,
            rate_ppm: 50_000,
            trouble: Duration::from_secs(2),
            deadline: Duration::from_secs(20),
            give_up: Duration::from_secs(1),
            deduplicated: false,
            synchronous: false,
            marks: &[],
            noise: &[],
            expected: Expected::Holds,
        }
    }
}

impl Shape {
    /// Returns the fault kinds that cases may contain. Ordered links exclude duplication and
    /// reordering.
    pub(crate) fn kinds(&self) -> Faults {
        let never = Faults::of(&[FaultKind::Duplicate, FaultKind::Reorder]);
        if self.ordered { self.faults.without(never) } else { self.faults }
    }
}

/// Returns how long after the end of the faults a call may still start. A later call might not be
/// answered before the deadline, even by a correct protocol.
pub(crate) fn after_heal(deadline: Duration) -> Duration {
    deadline / 4
}

/// Returns the minimum time between the start of a case's last call and the end of the case.
pub fn time_to_end<Op, Config>(case: &Case<Op, Config>) -> Duration {
    let healthy = case.end_at.saturating_sub(case.heal_at);
    healthy - after_heal(healthy)
}
