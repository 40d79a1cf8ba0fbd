//! Tests that a shrunk failure has the digests of cold runs, even if snapshots change a digest.
//!
//! A *cold* run starts from the beginning instead of from a snapshot.

use super::case;
use super::pair::{Pair, Pairs};
use checkers::{Anomaly, Verdict};
use explorer::simulator::{
    AnyCase, CaseSpace, Cost, Properties, Purpose, RunResult, Simulator, Snapshots, Watch, to_toml,
};
use explorer::subject::SavedCase;
use explorer::{Counterexample, Effort, Outcome, Repro, Run, Shape};
use std::sync::atomic::{AtomicBool, Ordering};

/// The digest of every cold run.
const COLD: u64 = 1;

/// A simulator that fails every case. From a snapshot, a case whose text contains `sensitive` has
/// another digest than `COLD`.
struct Forking<'a> {
    space: &'a dyn CaseSpace,
    sensitive: &'static str,
    /// Whether snapshots were blamed for a difference, which turns them off.
    is_blamed: AtomicBool,
}

impl Simulator for Forking<'_> {
    fn space(&self) -> &dyn CaseSpace {
        self.space
    }

    fn properties(&self) -> Properties {
        let snapshots = Snapshots::Confirmed;
        Properties { engine: Some("forking"), cost: Cost::High, snapshots, ..Properties::HEAP }
    }

    fn blame_snapshots(&self, _: &AnyCase) -> bool {
        !self.is_blamed.swap(true, Ordering::Relaxed)
    }

    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> RunResult {
        let is_warm =
            watch.purpose == Purpose::Shrinking && !self.is_blamed.load(Ordering::Relaxed);
        let differs = is_warm && to_toml(case).expect("a case").contains(self.sensitive);
        Outcome { digest: COLD + u64::from(differs), ..Outcome::violated("pair", "lost", "") }
            .into()
    }
}

/// Shrinks a saved case. Also returns whether the simulator still uses snapshots.
fn shrink(sensitive: &'static str) -> (Counterexample, bool) {
    let check = |_: &Run<'_, Pair>| Verdict::Holds;
    let space = &Pairs { name: "pair", shape: Shape::default(), check };
    let forking = Forking { space, sensitive, is_blamed: false.into() };
    let repro = Repro::open(&Anomaly::new("pair", "lost", ""), COLD, case(Vec::new()));
    let saved = SavedCase { path: "pair".into(), text: repro.to_text().expect("a case") };

    let shrunk = <dyn Simulator>::shrink(&forking, &saved, &Effort::default()).expect("a repro");
    (shrunk.expect("it fails"), !forking.is_blamed.into_inner())
}

#[test]
fn the_original_case_keeps_its_cold_digest() {
    // The shrinker removes every call with an amount, so snapshots affect only the original case.
    let (shrunk, has_snapshots) = shrink("amount");
    assert_eq!((shrunk.digest, shrunk.small_digest, has_snapshots), (COLD, COLD, true));
}

#[test]
fn shrinking_starts_again_without_snapshots_if_they_change_its_result() {
    // Every case contains the scenario's name, so snapshots affect the shrunk case too.
    let (shrunk, has_snapshots) = shrink("pair");
    assert_eq!((shrunk.digest, shrunk.small_digest, has_snapshots), (COLD, COLD, false));
}
