//! Fuzzes the scenario that `SCENARIO` names, with the cases of `tribunal::fuzz`, and exits at the
//! first failure without shrinking it.

#![no_main]

use explorer::search::fuzz::run_input;
use std::sync::LazyLock;
use tribunal::explorer::{AnyScenario, CaseOptions};

static SCENARIO: LazyLock<Box<dyn AnyScenario>> = LazyLock::new(|| {
    let name = std::env::var("SCENARIO").expect("SCENARIO is set");
    let mut bugs = tuning::bugs().into_iter().chain(unseen::bugs());
    bugs.find(|scenario| scenario.name() == name).expect("SCENARIO names a bug")
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let found = run_input(SCENARIO.erased(), &CaseOptions::default(), bytes, &mut |_| true);
    if let Some(found) = found.expect("every case replays") {
        println!("VIOLATED   {}", found.finding.anomaly);
        std::process::exit(1);
    }
});
