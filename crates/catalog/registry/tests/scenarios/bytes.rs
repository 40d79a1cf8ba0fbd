//! Tests decoding a fuzzer's bytes into cases: every input gives a valid case, equal inputs give
//! equal cases, and the decoder can produce the important faults.

use crate::scenario;
use explorer::Effort;
use explorer::any::{CaseSource, ReplayOptions};
use explorer::{CaseOptions, Replayed};
use node::mix;
use proptest::prelude::*;
use std::path::Path;
use world::{FaultKind, Faults};

/// Returns random inputs of varying length, like a fuzzer's.
fn corpus(inputs: u64) -> impl Iterator<Item = Vec<u8>> {
    (0..inputs).map(|input| {
        let length = 1 << (4 + input % 8);
        (0..length).map(|at| mix(input, at) as u8).collect()
    })
}

proptest! {
    // Few inputs, because each one is decoded for every scenario.
    #![proptest_config(ProptestConfig {
        cases: 64,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    #[ignore = "slow"]
    fn every_input_is_a_valid_case_and_always_the_same(
        bytes in prop::collection::vec(any::<u8>(), 0..=4096)
    ) {
        for scenario in registry::all() {
            let text = scenario.bytes_text(&bytes, &CaseOptions::default());
            prop_assert!(text.is_ok(), "{}: {:?}", scenario.name(), text);
            prop_assert_eq!(text, scenario.bytes_text(&bytes, &CaseOptions::default()));
        }
    }

    /// Covers inputs that fuzzers often try: a single repeated byte, at lengths from zero up.
    #[test]
    #[ignore = "slow"]
    fn so_is_every_dull_input(byte in any::<u8>(), length in 0..=4096usize) {
        for scenario in registry::all() {
            let text = scenario.bytes_text(&vec![byte; length], &CaseOptions::default());
            prop_assert!(text.is_ok(), "{}: {:?}", scenario.name(), text);
        }
    }
}

#[test]
fn no_bytes_are_the_simplest_case() {
    for scenario in registry::all() {
        let text = scenario.bytes_text(&[], &CaseOptions::default()).expect("a valid case");
        assert_eq!(text.matches("[[calls]]").count(), 1, "{text}");
        assert_eq!(text.matches("[[faults]]").count(), 0, "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn crash_partition_and_duplicate_request_are_reached_with_effect() {
    let wanted = Faults::of(&[FaultKind::Crash, FaultKind::Cut, FaultKind::DuplicateRequest]);
    for scenario in registry::all() {
        let wanted = wanted.only(scenario.shape().faults);
        let mut reached = Faults::NONE;
        let all = corpus(400).any(|bytes| {
            reached = reached.and(scenario.fuzz(&bytes, &CaseOptions::default()).effective);
            reached.only(wanted) == wanted
        });
        assert!(all, "{}: {reached:?} of {wanted:?}", scenario.name());
    }
}

#[test]
#[ignore = "slow"]
fn a_finding_becomes_a_repro_that_replays() {
    let known_bad = scenario("naive::register_without_write_back");
    let find = corpus(5_000)
        .find(|bytes| known_bad.fuzz(bytes, &CaseOptions::default()).verdict.is_violated())
        .expect("bytes that show the exhibit's bug");
    let saved = known_bad.counterexample(
        CaseSource::Bytes(&find),
        &CaseOptions::default(),
        Some(&Effort::default()),
    );
    let saved = saved.expect("it repeats").expect("the same bug again");
    let replay = known_bad
        .replay(Path::new("find.toml"), &saved.repro, ReplayOptions::default())
        .expect("its own text");
    assert_eq!(replay.replayed, Replayed::Reproduces);
}

#[test]
fn a_replay_ends_where_it_is_told_to() {
    let register = scenario("register");
    let case = register.bytes_text(&corpus(8).last().expect("one"), &CaseOptions::default());
    let case = case.expect("a valid case").parse::<toml::Table>().expect("TOML");
    let mut repro = toml::toml! {
        version = 1
        status = "open"
        signature = "progress / livelock"
        message = ""
        digest = ""
        tribunal = ""
    };
    repro.insert("case".into(), case.into());
    let text = repro.to_string();
    let options = ReplayOptions { once: true, max_steps: Some(10), engine: None };
    let replay = register.replay(Path::new("long.toml"), &text, options).expect("a repro");
    assert_eq!(replay.outcome.steps, 10);
    // Time was still advancing at the step limit, so this is not a livelock. The run is incomplete,
    // so the final checks must not run either.
    let verdict = replay.outcome.verdict.to_string();
    assert!(verdict.starts_with("UNKNOWN") && verdict.contains("10 steps"), "{verdict}");
}
