//! Each fuzz target keeps to its family of faults, and only that family exposes its canary.

#[path = "../../../../../fuzz/common/families.rs"]
mod families;

use explorer::Exceptions as _;
use explorer::any::boxed;
use explorer::search::fuzz::run_input;
use explorer::{AnyScenario, Budget, CaseOptions, Outcome};
use families::{CRASHES, DUPLICATE_REQUESTS, Family, PARTITIONS, correct_protocols};
use std::ops::Range;
use world::{FaultKind, Faults};

const FAMILIES: [Family; 3] = [CRASHES, PARTITIONS, DUPLICATE_REQUESTS];

/// The inputs within which a canary must fail. Each has 33 cases.
const INPUTS: Range<u64> = 0..4;
/// The inputs within which each kind of fault must take effect. A target allows three times as many
/// before it reports that a kind is not exercised.
const MAX_INPUTS: u64 = 100;

/// What some inputs of a fuzz target have shown.
struct Fuzzed {
    /// The signature of the first failure.
    failure: Option<String>,
    /// The kinds of faults that have taken effect in a case with a successful operation.
    effective: Faults,
}

fn only(faults: Faults) -> CaseOptions {
    CaseOptions { faults: Some(faults), ..CaseOptions::default() }
}

/// Runs inputs as a fuzz target does, until one fails. No other kind of fault may take effect.
fn fuzz(scenario: &dyn AnyScenario, faults: Faults, inputs: Range<u64>) -> Fuzzed {
    let mut effective = Faults::NONE;
    let mut count = |outcome: &Outcome| {
        assert_eq!(outcome.effective.without(faults), Faults::NONE, "{}", scenario.name());

        let (_started, succeeded) = outcome.operations;
        if succeeded > 0 {
            effective = effective.and(outcome.effective);
        }
        true
    };

    let found = inputs.into_iter().find_map(|input| {
        // The decoded case needs many different bytes, or it has hardly any faults.
        let bytes: Vec<u8> = (0..1024).map(|at| node::mix(input, at) as u8).collect();
        run_input(scenario.erased(), &only(faults), &bytes, &mut count).expect("every case replays")
    });

    Fuzzed { failure: found.map(|found| found.finding.anomaly.signature()), effective }
}

/// Asserts that a family's canary has this failure under its own faults, and none under the other
/// families or without faults.
#[track_caller]
fn fails_only_under(own: &Family, signature: &str) {
    let canary = (own.canary)();
    assert_eq!(fuzz(&*canary, own.faults, INPUTS).failure.as_deref(), Some(signature));

    let others = FAMILIES.iter().map(|family| family.faults).filter(|faults| *faults != own.faults);
    for faults in others.chain([Faults::NONE]) {
        assert_eq!(fuzz(&*canary, faults, INPUTS).failure, None, "under {faults:?}");
    }
}

#[test]
fn only_crashes_expose_their_canary() {
    fails_only_under(&CRASHES, "linearizable / not linearizable");
}

#[test]
fn only_partitions_expose_their_canary() {
    fails_only_under(&PARTITIONS, "commit / AC1 agreement");

    // The canary's scenario has no crashes, so the above says nothing about them. This one runs the
    // same protocol with the only crashes that it is designed for, which are permanent.
    let with_crashes = boxed(scenarios::three_phase_commit::three_phase_commit());
    let fuzzed = fuzz(&*with_crashes, CRASHES.faults, INPUTS);
    assert_eq!(fuzzed.failure, None);
    assert!(fuzzed.effective.has(FaultKind::Retire));
}

#[test]
fn only_duplicates_expose_their_canary() {
    fails_only_under(&DUPLICATE_REQUESTS, "idempotency / double effect");

    // The canary must not depend on the network's duplicates, because the target is about requests.
    let requests = DUPLICATE_REQUESTS.faults.without(Faults::of(&[FaultKind::Duplicate]));
    assert!(fuzz(&*(DUPLICATE_REQUESTS.canary)(), requests, INPUTS).failure.is_some());
}

/// Otherwise a target would report that a kind is not exercised, or that it checks nothing.
#[test]
#[ignore = "slow"]
fn every_protocol_of_a_target_holds_and_gets_each_of_its_faults() {
    for Family { faults, .. } in FAMILIES {
        for scenario in correct_protocols(faults) {
            let budget = Budget { narrow: only(faults), ..Budget::seeds(1) };
            let mut missed = budget.expected_faults(&scenario.shape());
            assert!(!missed.is_empty(), "{} gets none of {faults:?}", scenario.name());

            for input in 0..MAX_INPUTS {
                let fuzzed = fuzz(&*scenario, faults, input..input + 1);
                assert_eq!(fuzzed.failure, None, "{}", scenario.name());

                missed = missed.without(fuzzed.effective);
                if missed.is_empty() {
                    break;
                }
            }
            assert_eq!(missed, Faults::NONE, "{}", scenario.name());
        }
    }
}
