//! Tests that removing one operation from a case rarely changes the outcomes of the others. This
//! holds because each random choice is keyed by what it decides, not drawn from one shared
//! sequence.

use explorer::{CaseFor, CaseOptions, Scenario, case_of_seed, seed_of};
use history::Outcome;
use protocols::QuorumRegister;
use scenarios::built_in::BuiltIn;
use scenarios::register::QuorumRegisters;
use std::collections::BTreeMap;
use std::time::Duration;
use world::{Address, ClusterView, Origin, Place, World};

type Register = BuiltIn<QuorumRegister, QuorumRegisters>;

/// Returns each call's outcome by id. Values are ignored, as they may depend on the removed call.
fn outcomes<S: Scenario>(case: &CaseFor<S>) -> BTreeMap<u32, &'static str> {
    let mut world = World::<S::Node>::new(case);
    world.run();
    let operations = world.history().operations().into_iter();
    let clients = operations.filter(|o| matches!(o.actor, history::Actor::Client(_)));
    clients
        .map(|operation| {
            let outcome = match operation.outcome {
                Outcome::Ok(_) => "ok",
                Outcome::Fail => "fail",
                Outcome::Info => "info",
            };
            (operation.call, outcome)
        })
        .collect()
}

/// Returns the case without the call at `index` and the faults placed on it.
fn without<S: Scenario>(case: &CaseFor<S>, index: usize) -> CaseFor<S> {
    let mut case = case.clone();
    let gone = case.calls.remove(index).id;
    case.faults.retain(|fault| match fault.place {
        Place::Call(call)
        | Place::Message(Address { origin: Origin::Call(call), .. })
        | Place::Effect { origin: Some(Origin::Call(call)), .. } => call != gone,
        _ => true,
    });
    case
}

/// Removes one call at a time from each case, and returns how many of the remaining calls keep
/// their outcome, in parts per thousand.
fn unchanged<S: Scenario>(scenario: &S, cases: u64, prepare: impl Fn(&mut CaseFor<S>)) -> u64 {
    let (mut same, mut all) = (0, 0);
    for index in 0..cases {
        let mut case = case_of_seed(scenario, seed_of(7, index), &CaseOptions::default());
        prepare(&mut case);
        let before = outcomes::<S>(&case);
        for call in [0, case.calls.len() / 2] {
            let gone = case.calls[call].id;
            let after = outcomes::<S>(&without::<S>(&case, call));
            for (id, outcome) in before.iter().filter(|(id, _)| **id != gone) {
                all += 1;
                same += u64::from(after.get(id) == Some(outcome));
            }
        }
    }
    println!("{}: {same} of {all} outcomes unchanged", scenario.name());
    same * 1000 / all
}

#[test]
#[ignore = "slow"]
fn two_phase_commit_keeps_other_outcomes() {
    assert!(unchanged(&scenarios::two_phase_commit::two_phase_commit(), 300, |_| {}) >= 950);
}

#[test]
#[ignore = "slow"]
fn the_register_with_a_heartbeat_keeps_other_outcomes() {
    let register = scenarios::register::register();
    let heartbeat = |case: &mut CaseFor<Register>| {
        for node in &mut case.nodes {
            node.heartbeat = Duration::from_millis(40);
        }
    };
    assert!(unchanged(&register, 300, heartbeat) >= 950);
}
