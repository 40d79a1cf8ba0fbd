//! Tests the lease lock: the cost of fault-free runs, a small search, and the scenario's own
//! checks.

use crate::{breaks, calm_case, effects, marked, ms, run, signature};
use node::{EffectKind, NodeId};
use protocols::lease_lock::{Config, Object, Op, Role};
use scenarios::lease_lock::{first_free_node, lease_lock, redis, smallest_id, unfenced};
use std::time::Duration;
use world::{
    Address, Call, Case, Clients, Edge, EffectPattern, EventKind, Fault, Kind, Origin, Place,
};

const LOCK: NodeId = NodeId(0);
const STORE: NodeId = NodeId(1);
const HOLDERS: [NodeId; 2] = [NodeId(2), NodeId(3)];

/// Builds a case with a lock server, a store and two holders. Leases last 100 ms, messages take 1
/// ms, and client i calls holder i at `at[i]`.
fn case(at: &[Duration], faults: Vec<Fault>) -> Case<Op, Config> {
    let calls = (0..).zip(at).map(|(client, at)| Call {
        id: client.into(),
        at: *at,
        client,
        to: HOLDERS[usize::from(client)],
        op: Op::Increment(Object(0)),
    });
    let roles = [Role::LockServer, Role::Store, Role::Holder, Role::Holder];
    let config = Config { ttl: ms(100), drift_ppm: 50_000, ..Config::default() };
    Case {
        clients: Clients { count: 2, give_up: ms(2_000), deduplicated: false },
        faults,
        ..calm_case(
            "lease_lock",
            roles.map(|role| Config { role, ..config.clone() }).to_vec(),
            calls.collect(),
        )
    }
}

/// Returns a fault that pauses the first holder just before it sends its write.
fn pause_before_the_write(lasts: Duration) -> Fault {
    let effect = EffectPattern { kind: Some(EffectKind::Send), variant: Some("Write".into()) };
    let [node, _] = HOLDERS;
    let place = Place::Effect { edge: Edge::Before, node, effect, origin: None, nth: 1 };
    Fault { id: 0, place, kind: Kind::Pause { node, lasts } }
}

/// Acquiring takes 2 messages and 1 forced write. Releasing takes 1 message and an unforced write.
#[test]
fn cost_of_a_fault_free_increment() {
    let (outcome, record) = run(&lease_lock(), &case(&[ms(0)], Vec::new()));
    assert!(outcome.verdict.holds(), "{}", outcome.verdict);
    let [holder, _] = HOLDERS;
    let expected = [
        (holder, EventKind::Send, "Acquire"),
        (LOCK, EventKind::Force, "Grant"),
        (LOCK, EventKind::Send, "Granted"),
        (holder, EventKind::Send, "Read"),
        (STORE, EventKind::Force, "Token"),
        (STORE, EventKind::Send, "Value"),
        (holder, EventKind::Send, "Write"),
        (STORE, EventKind::Force, "Write"),
        (STORE, EventKind::Send, "Done"),
        (holder, EventKind::Send, "Release"),
        (LOCK, EventKind::Persist, "Ended"),
    ];
    assert_eq!(effects(&record.events), expected);
}

/// A paused holder stops counting as the lock's owner when its lease expires, even though it only
/// notices when it resumes.
#[test]
fn a_pause_longer_than_the_lease_is_no_violation() {
    let case = case(&[ms(0), ms(50)], vec![pause_before_the_write(ms(400))]);
    let (outcome, record) = run(&lease_lock(), &case);
    assert!(outcome.verdict.holds(), "{}", outcome.verdict);
    assert!(marked(&outcome, "a lease ran out at the lock server"));
    assert!(marked(&outcome, "a smaller token was refused"), "{:?}", outcome.marks);
    let answers = |e: &&world::TraceEvent| e.node > HOLDERS[1] && e.what == EventKind::Ok;
    let told: Vec<&str> =
        record.events.iter().filter(answers).map(|event| event.text.as_str()).collect();
    assert_eq!(told, ["Incremented(1)", "Incremented(2)"], "both are served, one after the other");
}

#[test]
fn the_same_pause_costs_an_update_where_nobody_checks_the_fence() {
    let mut case = case(&[ms(0), ms(50)], vec![pause_before_the_write(ms(400))]);
    case.scenario = "naive::lease_lock_unfenced".into();
    let (outcome, _) = run(&unfenced(), &case);
    assert_eq!(signature(&outcome).as_deref(), Some("lock / lost update"));
}

#[test]
fn a_short_pause_harms_nobody() {
    let case = case(&[ms(0), ms(50)], vec![pause_before_the_write(ms(10))]);
    for outcome in [run(&lease_lock(), &case).0, run(&unfenced(), &case).0] {
        assert!(outcome.verdict.holds(), "{}", outcome.verdict);
    }
}

small_campaigns!(lease_lock());

/// The Redis lock does not check the owner on release. A delayed release therefore deletes the next
/// holder's key, and lets a third holder in. With an owner check, the same delay is harmless.
#[test]
fn a_late_release_deletes_the_next_holders_key() {
    let [first, _] = HOLDERS;
    let release = Address { from: first, to: LOCK, origin: Origin::Call(0), nth: 2 };
    let late = Kind::Delay { by: ms(128) };
    let mut case =
        case(&[ms(0), ms(50)], vec![Fault { id: 0, place: Place::Message(release), kind: late }]);
    case.calls.push(Call { id: 2, at: ms(155), ..case.calls[0].clone() });
    case.scenario = "naive::lock_redis".into();
    let (outcome, _) = run(&redis(), &case);
    assert_eq!(signature(&outcome).as_deref(), Some("lock / lost update"));
    case.scenario = "naive::lease_lock_unfenced".into();
    let (outcome, _) = run(&unfenced(), &case);
    assert!(outcome.verdict.holds(), "{}", outcome.verdict);
}

#[test]
#[ignore = "slow"]
fn naive_locks_are_found_and_shrunk() {
    let lost = ["lock / lost update"];
    breaks(&unfenced(), 100, &lost, (3, 1));
    breaks(&redis(), 100, &lost, (3, 1));
    breaks(&smallest_id(), 10, &lost, (3, 0));
    breaks(&first_free_node(), 10, &lost, (3, 0));
}
