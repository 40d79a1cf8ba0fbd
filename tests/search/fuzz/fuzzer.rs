//! Fuzzes the scenario that `SCENARIO` names, and exits at the first failure without shrinking it.

#![no_main]

use std::sync::LazyLock;
use tribunal::explorer::{AnyScenario, CaseOptions};

static SCENARIO: LazyLock<Box<dyn AnyScenario>> = LazyLock::new(|| {
    let name = std::env::var("SCENARIO").expect("SCENARIO is set");
    let mut bugs = tuning::bugs().into_iter().chain(unseen::bugs());
    bugs.find(|scenario| scenario.name() == name).expect("SCENARIO names a bug")
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    if let Some(anomaly) = SCENARIO.fuzz(bytes, &CaseOptions::default()).verdict.anomaly() {
        println!("VIOLATED   {anomaly}");
        std::process::exit(1);
    }
});
