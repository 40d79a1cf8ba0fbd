//! The expected checkers and strategies find each planted bug, and harmless changes stay green.
//! `crates/catalog/mutants/results.tsv` has the results of full searches.

use explorer::{AnyScenario, Budget, Progress, Strategy};
use mutants::{ALL, Bug, Class};
use std::path::Path;
use tests::power::{alone, home, measure, narrow};

/// A sample of the bugs that take more than a few cases to find, from several protocols.
const SAMPLE: [&str; 8] = ["A5", "A8", "A10", "R5", "R9", "D8", "N6", "N8"];

fn is_found(registry: &[Box<dyn AnyScenario>], bug: &Bug) {
    let power = measure(home(registry, bug), bug, 1);
    let by: Vec<&String> = power.by.keys().collect();
    assert_eq!(power.found + power.also, 1, "{}: {by:?} in {} cases", bug.id, power.cases);
}

#[test]
fn every_easy_bug_is_found_within_100_cases() {
    let registry = registry::all();
    ALL.iter().filter(|bug| bug.class == Class::E).for_each(|bug| is_found(&registry, bug));
}

#[test]
fn some_rarer_ones_are_found_within_2000() {
    let registry = registry::all();
    for id in SAMPLE {
        let bug = ALL.iter().find(|bug| bug.id == id).expect("it is planted");
        assert_eq!(bug.class, Class::M, "{id}");
        is_found(&registry, bug);
    }
}

/// For each checker, there is a bug that no other checker finds.
#[test]
fn every_checker_is_needed() {
    let registry = registry::all();
    for (checker, id) in [
        ("cache", "no_minimum"),
        ("clock", "L5_tie"),
        ("commit", "A3"),
        ("conservation", "R4"),
        ("convergence", "siblings_dropped"),
        ("delivery", "any_order"),
        ("idempotency", "I7"),
        ("linearizable", "E2"),
        ("lock", "last_in_line"),
        ("progress", "F6"),
    ] {
        let bug = ALL.iter().find(|bug| bug.id == id).expect("it is planted");
        let scenario = home(&registry, bug);
        let power = measure(scenario, bug, 1);
        // At least one case in twenty triggers each of these bugs.
        assert_eq!(alone(scenario, bug, &power, 200).as_deref(), Some(checker), "{id}");
    }
}

#[test]
fn controls_stay_green() {
    let registry = registry::all();
    for bug in ALL.iter().filter(|bug| bug.class == Class::Control) {
        let budget = Budget { narrow: narrow(bug), ..Budget::seeds(300) };
        let report = home(&registry, bug).explore(&budget, &Progress::default());
        assert!(report.verdict().holds(), "{}: {}", bug.id, report.verdict());
    }
}

#[test]
fn every_bug_can_be_named_under_its_scenario() {
    let registry = registry::all();
    for bug in &ALL {
        let mutants = home(&registry, bug).mutants();
        assert!(mutants.iter().any(|(id, _)| *id == bug.id), "{}", bug.id);
        assert_eq!(bug.expected.is_empty(), bug.class == Class::Control, "{}", bug.id);
    }
}

/// Bugs that are too rare for a search need a saved case, which `repros.rs` runs.
#[test]
fn the_rarest_bugs_have_a_saved_case() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("repros/mutants");
    for bug in ALL.iter().filter(|bug| bug.class == Class::V) {
        let folder = root.join(bug.scenario).join(bug.id);
        assert!(!explorer::repro::below(&folder).is_empty(), "{}: no saved case", bug.id);
    }
}

/// Guards against regressions in search power. Each budget is several times the average number of
/// cases needed, so that a change in the random draws does not fail the test.
#[test]
fn the_default_search_finds_what_random_cases_do_not() {
    let registry = registry::all();
    for (id, seeds) in [
        ("any_life", 30_000),
        ("Z10", 60_000),
        ("B2", 30_000),
        ("R2c", 20_000),
        ("failed_unseen", 200_000),
    ] {
        let cases = found_after(&registry, Strategy::Portfolio, id, seeds);
        let cases = cases.unwrap_or_else(|| panic!("{id} is not found"));
        assert_eq!(found_after(&registry, Strategy::Random, id, cases), None, "{id}");
    }
}

/// Random cases also find these bugs, and sooner in some searches.
#[test]
fn the_default_search_finds_what_random_cases_find() {
    let registry = registry::all();
    for (id, seeds) in [("lease_without_life", 10_000), ("refused_is_failed", 25_000)] {
        assert!(found_after(&registry, Strategy::Portfolio, id, seeds).is_some(), "{id}");
    }
}

#[test]
fn the_default_search_finds_the_famous_bugs_of_raft() {
    let registry = registry::all();
    for id in ["C2", "C5", "C10", "Z4"] {
        assert!(found_after(&registry, Strategy::Portfolio, id, 60_000).is_some(), "{id}");
    }
}

/// Returns the number of cases that `strategy` needs to find a bug, or `None` if `seeds` are too
/// few.
fn found_after(
    registry: &[Box<dyn AnyScenario>],
    strategy: Strategy,
    id: &str,
    seeds: u64,
) -> Option<u64> {
    let bug = ALL.iter().find(|bug| bug.id == id).expect("it is planted");
    let budget = Budget { narrow: narrow(bug), strategy, first: true, ..Budget::seeds(seeds) };
    let report = home(registry, bug).explore(&budget, &Progress::default());
    report.verdict().is_violated().then_some(report.cases)
}
