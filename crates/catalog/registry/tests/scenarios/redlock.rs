//! Tests Redlock: the cost of fault-free runs, a small search, and the three ways in which it
//! breaks.

use crate::{breaks, calm_case, costs, holds, marked, ms, paid, run, signature};
use explorer::Scenario;
use node::{EffectKind, NodeId};
use protocols::redlock::{Config, Object, Op, Role};
use scenarios::redlock::{amnesiac, clock_jump, redlock, unfenced};
use std::time::Duration;
use world::{
    Address, Call, Case, Clients, Edge, EffectPattern, Fault, FaultKind, Kind, Origin, Place,
};

/// Builds a case with `servers` lock servers, a store and two holders. Keys last 200 ms, work takes
/// 50 ms, messages take 1 ms, and client i calls holder i at `at[i]`.
fn case(servers: u16, at: &[Duration]) -> Case<Op, Config> {
    let calls = (0..).zip(at).map(|(client, at)| Call {
        id: client.into(),
        at: *at,
        client,
        to: NodeId(servers + 1 + client),
        op: Op::Increment(Object(0)),
    });
    let config = Config {
        servers,
        ttl: ms(200),
        silence: ms(200),
        drift_ppm: 140_000,
        work: ms(50),
        patience: ms(20),
        back_off: ms(20),
        ..Config::default()
    };
    let role = |node| match node {
        node if node < servers => Role::LockServer,
        node if node == servers => Role::Store,
        _ => Role::Holder,
    };
    Case {
        end_at: ms(9_000),
        clients: Clients { count: 2, give_up: ms(2_000), deduplicated: false },
        ..calm_case(
            "redlock",
            (0..servers + 3).map(|node| Config { role: role(node), ..config.clone() }).collect(),
            calls.collect(),
        )
    }
}

/// With N lock servers, acquiring takes 2N messages, and no lock server writes to disk.
#[test]
fn cost_of_a_fault_free_increment() {
    for servers in [3u16, 5] {
        let (outcome, record) = run(&redlock(), &case(servers, &[ms(0)]));
        assert!(outcome.verdict.holds(), "{}", outcome.verdict);
        let n = usize::from(servers);
        let of = |from: u16, to: u16| {
            paid(record.events.iter().filter(|e| (from..to).contains(&e.node.0)))
        };
        assert_eq!(of(0, servers), costs(&[("send Answer", n)]), "no force at any of them");
        let store = [("send Value", 1), ("force Write", 1), ("send Done", 1)];
        assert_eq!(of(servers, servers + 1), costs(&store));
        let holder = [("send Set", n), ("send Read", 1), ("send Write", 1), ("send Release", n)];
        assert_eq!(of(servers + 1, servers + 3), costs(&holder));
    }
}

/// Extending the lock adds 2N messages for N lock servers. A holder extends it halfway through its
/// 172 ms of validity, so 150 ms of work needs one extension.
#[test]
fn cost_of_an_extension() {
    let mut case = case(3, &[ms(0)]);
    case.nodes.iter_mut().for_each(|config| config.work = ms(150));
    let (outcome, record) = run(&redlock(), &case);
    assert!(outcome.verdict.holds(), "{}", outcome.verdict);
    let paid = paid(record.events.iter());
    assert_eq!((paid["send Extend"], paid["send Answer"]), (3, 6));
    assert!(marked(&outcome, "an extension moved the bound"));
}

/// Builds a case that pauses the first holder for longer than the TTL, just before its write.
fn paused() -> Case<Op, Config> {
    let mut case = case(3, &[ms(0), ms(60)]);
    let effect = EffectPattern { kind: Some(EffectKind::Send), variant: Some("Write".into()) };
    let node = NodeId(4);
    let place = Place::Effect { edge: Edge::Before, node, effect, origin: None, nth: 1 };
    case.faults = vec![Fault { id: 0, place, kind: Kind::Pause { node, lasts: ms(900) } }];
    case
}

/// No lock can stop a paused holder from writing late, and Redlock has no fencing token.
#[test]
fn a_pause_is_no_second_hold_and_costs_an_update() {
    let mut case = paused();
    assert!(run(&redlock(), &case).0.verdict.holds());
    case.scenario = "naive::redlock_unfenced".into();
    assert_eq!(signature(&run(&unfenced(), &case).0).as_deref(), Some("lock / lost update"));
}

/// Builds a case in which the first holder locks only two of three servers, as one `Set` is lost.
fn on_a_bare_majority() -> Case<Op, Config> {
    let mut case = case(3, &[ms(0), ms(20)]);
    let set = Address { from: NodeId(4), to: NodeId(2), origin: Origin::Call(0), nth: 1 };
    case.faults = vec![Fault { id: 0, place: Place::Message(set), kind: Kind::Loss }];
    case
}

/// The wall clock of one server in the majority jumps past its key's expiry.
#[test]
fn a_clock_that_jumps_lets_a_second_holder_in() {
    let mut case = on_a_bare_majority();
    assert!(run(&redlock(), &case).0.verdict.holds());
    let jump = |millis| Kind::WallJump { node: NodeId(1), millis };
    case.faults.push(Fault { id: 1, place: Place::At(ms(10)), kind: jump(300) });
    assert!(!redlock().valid(&case), "outside of the restricted profile");
    case.scenario = "naive::redlock_clock_jump".into();
    let (outcome, _) = run(&clock_jump(), &case);
    assert_eq!(signature(&outcome).as_deref(), Some("linearizable / not linearizable"));
    assert!(outcome.effective.has(FaultKind::WallJump));
    case.faults[1].kind = jump(100);
    assert!(run(&clock_jump(), &case).0.verdict.holds(), "the key has not run out");
    case.faults[1].kind = jump(-300);
    assert!(run(&clock_jump(), &case).0.verdict.holds(), "back is harmless");
}

/// A wall-clock offset is harmless, and so is drift within the allowance.
#[test]
fn an_offset_and_a_drift_are_harmless() {
    let mut case = on_a_bare_majority();
    let clocks = [
        Kind::WallOffset { node: NodeId(1), millis: 9_000 },
        Kind::WallDrift { node: NodeId(1), ppm: 100_000 },
    ];
    let faults = (1..).zip(clocks).map(|(id, kind)| Fault { id, place: Place::At(ms(0)), kind });
    case.faults.extend(faults);
    let (outcome, _) = run(&redlock(), &case);
    assert!(outcome.verdict.holds(), "{}", outcome.verdict);
    assert!(
        outcome.effective.has(FaultKind::WallOffset) && outcome.effective.has(FaultKind::WallDrift)
    );
    assert!(outcome.uses.wall, "somebody reads a wall clock");
    case.faults.push(Fault {
        id: 9,
        place: Place::At(ms(0)),
        kind: Kind::WallDrift { node: NodeId(0), ppm: 100_001 },
    });
    assert!(!redlock().valid(&case), "more than holders are told");
}

/// A server in the majority loses its key in a restart, and serves requests again immediately.
#[test]
fn a_restart_that_is_not_delayed_lets_a_second_holder_in() {
    let mut case = on_a_bare_majority();
    let kind = Kind::Restart { node: NodeId(1) };
    case.faults.push(Fault { id: 1, place: Place::At(ms(10)), kind });
    let (outcome, _) = run(&redlock(), &case);
    assert!(outcome.verdict.holds(), "{}", outcome.verdict);
    assert!(!amnesiac().valid(&case), "it is silent");
    case.nodes.iter_mut().for_each(|config| config.silence = Duration::ZERO);
    case.scenario = "naive::redlock_amnesiac".into();
    let (outcome, _) = run(&amnesiac(), &case);
    assert_eq!(signature(&outcome).as_deref(), Some("linearizable / not linearizable"));
}

#[test]
#[ignore = "slow"]
fn a_small_campaign_holds() {
    holds(&redlock());
}

#[test]
#[ignore = "slow"]
fn redlock_is_found_broken_outside_its_profile_and_shrunk() {
    breaks(&clock_jump(), 1_000, &["linearizable / not linearizable"], (4, 3));
    breaks(&amnesiac(), 1_000, &["linearizable / not linearizable"], (4, 3));
    breaks(&unfenced(), 1_000, &["lock / lost update"], (4, 3));
}
