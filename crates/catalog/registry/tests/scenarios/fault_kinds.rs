//! Every kind of fault takes effect in the default search and in fuzz targets.

use crate::{campaign, scenario};
use explorer::Exceptions as _;
use explorer::search::fuzz::run_input;
use explorer::{AnyScenario, Budget, CaseOptions, Outcome};
use world::Faults;

/// Together, these scenarios allow every kind, and use the disk and both clocks.
const SCENARIOS: [&str; 2] = ["register", "data_sync"];

fn expected_faults(scenario: &dyn AnyScenario) -> Faults {
    Budget::seeds(1).expected_faults(&scenario.shape())
}

#[test]
fn the_default_search_exercises_every_kind() {
    let mut missed = Faults::ALL;
    for name in SCENARIOS {
        let report = campaign(&*scenario(name), 200, CaseOptions::default());
        report.assert_holds();
        missed = report.not_exercised(missed);
    }

    assert_eq!(missed, Faults::NONE);
}

#[test]
fn a_fuzz_target_exercises_every_kind() {
    let mut missed = Faults::ALL;
    let mut count = |outcome: &Outcome| {
        missed = missed.without(outcome.effective);
        true
    };

    let options = CaseOptions::default();
    for name in SCENARIOS {
        for input in 0..10 {
            let found = run_input(scenario(name).erased(), &options, &[input], &mut count);
            assert!(matches!(found, Ok(None)), "{found:?}");
        }
    }

    assert_eq!(missed, Faults::NONE);
}

#[test]
#[ignore = "slow"]
fn every_correct_scenario_gets_each_kind_that_it_allows() {
    let all = registry::all().into_iter();
    for scenario in all.filter(|scenario| !scenario.name().starts_with("naive::")) {
        let report = campaign(&*scenario, 300, CaseOptions::default());
        report.assert_holds();

        for kind in expected_faults(&*scenario).iter() {
            assert!(report.faults.contains_key(kind.name()), "{}: no {kind}", scenario.name());
        }
    }
}
