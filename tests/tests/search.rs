//! Guards the power of the default search, on one protocol of the benchmark in `ci/check search`.

use crate::{ledger, scenario};
use explorer::any::CaseSource;
use explorer::{Budget, CaseOptions, Progress};

/// The search needs about 1,500 cases for either bug. The budget leaves room for bad luck.
#[test]
#[ignore = "slow"]
fn a_test_finds_rare_bugs_with_scheduled_cases_and_their_seeds_repeat_them() {
    for bug in scenario::bugs::<ledger::Server>() {
        let budget = Budget { first: true, ..Budget::seeds(10_000) };
        let report = bug.explore(&budget, &Progress::default());
        let finding = report.findings.first().unwrap_or_else(|| panic!("{}", report.scenario));
        assert!(finding.seed.to_string().starts_with("0x5ced"), "{} is random", finding.seed);
        let again = bug
            .counterexample(CaseSource::Seed(finding.seed), &CaseOptions::default(), None)
            .expect("it repeats")
            .expect("it fails again");
        assert_eq!(again.digest, finding.digest);
    }
}

#[test]
#[ignore = "slow"]
fn the_correct_protocol_holds() {
    let correct = scenario::correct::<ledger::Server>();
    correct.explore(&Budget::seeds(1_000), &Progress::default()).assert_holds();
}
