//! The clocks hold, the known-bad protocol does not, and each property rejects a planted bug that
//! no other rejects. L5 is a row of the list of known bugs.

use Property::{Condition, Refusal, Total};
use clocks::naive::Wall;
use clocks::{Clock, Close, Hybrid, Lamport, Property, Trial};

fn broken<C: Clock>() -> Vec<Property> {
    let violations = Trial::default().violations::<C>();
    for violation in &violations {
        println!("{violation}");
    }
    violations.into_iter().map(|violation| violation.property).collect()
}

/// Returns a trial that is short enough for a build without optimization.
fn quick() -> Trial {
    Trial { cases: 100, ..Trial::default() }
}

#[test]
fn lamport_holds_in_a_few_traces() {
    let violations = quick().violations::<Lamport>();
    assert!(violations.is_empty(), "{violations:?}");
}

#[test]
#[ignore = "slow"]
fn lamport_holds() {
    assert_eq!(broken::<Lamport>(), []);
}

#[test]
#[ignore = "slow"]
fn hybrid_holds() {
    assert_eq!(broken::<Hybrid>(), []);
}

#[test]
fn the_wall_clock_is_broken() {
    let violations = quick().violations::<Wall>();
    let [condition, total] = &violations[..] else { panic!("{violations:?}") };
    assert_eq!((condition.property, total.property), (Condition, Total));
    assert!(condition.counterexample.contains("10000"), "{condition}");
}

/// The paper's figure 5 in small: a message from a clock that is ahead.
#[test]
fn hybrid_counts_while_its_wall_clock_catches_up() {
    let mut clock = Hybrid::start(1, 0);
    assert_eq!(clock.tick(10), (10, 0, 1));
    assert_eq!(clock.tick(10), (10, 1, 1));
    assert_eq!(clock.receive(11, (14, 5, 0)), Some((14, 6, 1)));
    assert_eq!(clock.receive(12, (14, 9, 0)), Some((14, 10, 1)));
    assert_eq!(clock.receive(13, (12, 7, 0)), Some((14, 11, 1)));
    assert_eq!(clock.tick(14), (14, 12, 1));
    assert_eq!(clock.receive(15, (14, 7, 0)), Some((15, 0, 1)));
    assert_eq!(clock.receive(16, (16 + Hybrid::EPSILON, 0, 0)), Some((516, 1, 1)));
    assert_eq!(clock.receive(16, (17 + Hybrid::EPSILON, 0, 0)), None);
}

/// Ignores the stamps that it receives.
struct DeafLamport(Lamport);

impl Clock for DeafLamport {
    type Stamp = (u64, u8);

    fn start(node: u8, reserved: u64) -> Self {
        Self(Lamport::start(node, reserved))
    }
    fn tick(&mut self, wall: u64) -> (u64, u8) {
        self.0.tick(wall)
    }
    fn receive(&mut self, wall: u64, _: (u64, u8)) -> Option<(u64, u8)> {
        Some(self.0.tick(wall))
    }
    fn reserved(&self) -> u64 {
        self.0.reserved()
    }
}

#[test]
#[ignore = "slow"]
fn the_condition_alone_finds_a_counter_that_does_not_listen() {
    assert_eq!(broken::<DeafLamport>(), [Condition]);
}

/// Omits the node ID from its stamps.
struct Nameless(Lamport);

impl Clock for Nameless {
    type Stamp = u64;

    fn start(_: u8, reserved: u64) -> Self {
        Self(Lamport::start(0, reserved))
    }
    fn tick(&mut self, wall: u64) -> u64 {
        self.0.tick(wall).0
    }
    fn receive(&mut self, wall: u64, stamp: u64) -> Option<u64> {
        self.0.receive(wall, (stamp, 0)).map(|stamp| stamp.0)
    }
    fn reserved(&self) -> u64 {
        self.0.reserved()
    }
}

#[test]
#[ignore = "slow"]
fn l5_total_alone_finds_a_tie_without_node_id() {
    assert_eq!(broken::<Nameless>(), [Total]);
}

/// Forgets its reservation when it restarts.
const LOST_AT_RESTART: u8 = 0;
/// Accepts stamps from arbitrarily far in the future.
const CREDULOUS: u8 = 1;
/// Counts events in the physical part of its stamps.
const RUNAWAY: u8 = 2;

/// A hybrid clock with one of the bugs above.
struct Planted<const BUG: u8>(Hybrid);

impl<const BUG: u8> Clock for Planted<BUG> {
    type Stamp = (u64, u32, u8);

    fn start(node: u8, reserved: u64) -> Self {
        Self(Hybrid::start(node, if BUG == LOST_AT_RESTART { 0 } else { reserved }))
    }
    fn tick(&mut self, wall: u64) -> Self::Stamp {
        let stamp = self.0.tick(wall);
        if BUG == RUNAWAY { self.0.tick(stamp.0 + 1) } else { stamp }
    }
    fn receive(&mut self, wall: u64, stamp: Self::Stamp) -> Option<Self::Stamp> {
        self.0.receive(if BUG == CREDULOUS { wall.max(stamp.0) } else { wall }, stamp)
    }
    fn reserved(&self) -> u64 {
        self.0.reserved()
    }
    fn close() -> Option<Close> {
        Some(Close { epsilon: Hybrid::EPSILON, block: Hybrid::BLOCK })
    }
    fn wall(stamp: &Self::Stamp) -> u64 {
        stamp.0
    }
}

#[test]
#[ignore = "slow"]
fn l5_a_hybrid_clock_that_is_lost_at_restart() {
    assert_eq!(broken::<Planted<LOST_AT_RESTART>>(), [Condition, Total]);
}

#[test]
#[ignore = "slow"]
fn refusal_alone_finds_a_clock_that_believes_everybody() {
    assert_eq!(broken::<Planted<CREDULOUS>>(), [Refusal]);
}

#[test]
#[ignore = "slow"]
fn closeness_alone_finds_a_clock_that_runs_away() {
    assert_eq!(broken::<Planted<RUNAWAY>>(), [Property::Close]);
}
