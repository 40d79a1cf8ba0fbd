//! The size, faults and deadlines of a scenario's cases.

use std::time::Duration;
use world::{Case, FaultKind, Faults};

/// What is expected of a scenario's campaign.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Expected {
    /// A protocol that keeps its promise.
    #[default]
    Holds,
    /// An exhibit: it must be found broken.
    Violated,
}

/// The size of cases, their faults and their deadlines. Set the fields that you need, and add
/// `..Shape::default()`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Shape {
    /// How many nodes, for the scenario's own [`Scenario::cluster`].
    pub nodes: u16,
    /// The maximum number of clients.
    pub clients: u16,
    /// The maximum number of calls; at least 1.
    pub calls: u16,
    /// The maximum number of faults placed at a time or an effect; at least 1. Clock faults, client
    /// faults and nodes lost at heal are not counted.
    pub plan: u16,
    /// The kinds of faults that the protocol must survive.
    pub faults: Faults,
    /// Whether random cases include [`FaultKind::Reboot`]. Other strategies always use it if
    /// `faults` allows it.
    pub reboots: bool,
    /// Links may be streams.
    pub streams: bool,
    /// Links are streams in every case, as TCP has them: messages come in order and once, and a
    /// connection that breaks loses the last of them. The shrinker keeps them so.
    pub ordered: bool,
    /// How many nodes may be lost for good, of those that [`Scenario::losable`] names.
    pub may_lose: u16,
    /// The most that a monotonic clock's rate is off, in parts per million.
    pub rate_ppm: u32,
    /// The longest fault phase.
    pub trouble: Duration,
    /// After heal, what is promised must come true within this time.
    pub deadline: Duration,
    /// How long a client waits for an answer.
    pub give_up: Duration,
    /// Servers deduplicate requests: a Fail is final for every copy.
    pub deduplicated: bool,
    /// The protocol needs a bound on message delays, including syncs and waiting. Only the heap
    /// engine guarantees one, so `explore` refuses the others.
    pub synchronous: bool,
    /// Marks that a campaign of 1,000 cases or more must reach. Otherwise its verdict is unknown.
    pub marks: &'static [&'static str],
    /// The first words of unimportant messages, such as heartbeats. Long stories leave them out
    /// first.
    pub noise: &'static [&'static str],
    /// What the campaign must show.
    pub expected: Expected,
}

impl Default for Shape {
    /// Three nodes, four clients, every kind of fault.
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
    /// The kinds of faults that cases have: on a stream nothing comes twice, or out of order.
    pub(crate) fn kinds(&self) -> Faults {
        let never = Faults::of(&[FaultKind::Duplicate, FaultKind::Reorder]);
        if self.ordered { self.faults.without(never) } else { self.faults }
    }
}

/// How long after all faults a client may still begin to ask. Who asks at the end of a run has no
/// answer by then, and nothing is wrong.
pub(crate) fn after_heal(deadline: Duration) -> Duration {
    deadline / 4
}

/// How long before the end of a case its last call is to begin, at the latest.
pub fn time_to_end<Op, Config>(case: &Case<Op, Config>) -> Duration {
    let healthy = case.end_at.saturating_sub(case.heal_at);
    healthy - after_heal(healthy)
}
