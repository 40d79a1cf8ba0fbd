//! Fuzzes the scenario that `SCENARIO` names, with the cases of `tribunal::fuzz`, and exits at the
//! first failure without shrinking it. `STRATEGY=batch` leaves out the cases that use feedback.

#![no_main]

use std::sync::{LazyLock, Mutex};
use tribunal::explorer::campaign::fuzz::{Corpus, run_input};
use tribunal::explorer::{AnyScenario, CaseOptions};

static SCENARIO: LazyLock<Box<dyn AnyScenario>> = LazyLock::new(|| {
    let name = std::env::var("SCENARIO").expect("SCENARIO is set");
    let mut bugs = tuning::bugs().into_iter().chain(unseen::bugs());
    bugs.find(|scenario| scenario.name() == name).expect("SCENARIO names a bug")
});

static CORPUS: LazyLock<Mutex<Option<Corpus>>> = LazyLock::new(|| {
    let has_feedback = std::env::var_os("STRATEGY").is_none_or(|name| name != "batch");
    Mutex::new(has_feedback.then(Corpus::default))
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let (narrow, mut corpus) = (CaseOptions::default(), CORPUS.lock().expect("no earlier panic"));
    let found = run_input(SCENARIO.erased(), &narrow, bytes, corpus.as_mut(), &mut |_| true);
    if let Some(found) = found.expect("every case replays") {
        println!("VIOLATED   {}", found.finding.anomaly);
        std::process::exit(1);
    }
});
