//! A saved case can be trusted: it stays inside the strategy, repeats, and is not forgotten.

use super::{edit, failed, folder, forgetful, panic_of};
use explorer::any::{CaseSource, Commands as _};
use explorer::{AnyScenario, Effort, Progress, Strategy as Search, repro};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use tribunal::prelude::*;
use tribunal::proptest::collection::vec;

/// Pairs whose parts depend on each other, in a list that is never empty.
type Pairs = Vec<(u32, u32)>;

fn is_possible(op: &Pairs) -> bool {
    (1..4).contains(&op.len()) && op.iter().all(|(a, b)| a % 7 == 3 && b > a && b % 5 != 0)
}

/// How a node misbehaves.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Probe {
    /// It panics at a large number, and at any operation that the strategy cannot draw.
    Large,
    /// It answers with a counter that survives the run, and the check always fails.
    Flaky,
}

impl Node for Probe {
    type Config = Self;
    type Op = Pairs;
    type Ret = u64;
    type Msg = ();
    type Record = ();
    type Timer = ();

    fn new(_: NodeId, config: &Self) -> Self {
        *config
    }
    fn on_start(&mut self, _: &[()], _: &mut Cx<Self>) {}
    fn on_request(&mut self, request: RequestId, op: Pairs, cx: &mut Cx<Self>) {
        static COUNTER: AtomicU64 = AtomicU64::new(0);
        if !is_possible(&op) {
            IMPOSSIBLE.fetch_add(1, Ordering::Relaxed);
        }
        match self {
            Self::Flaky => cx.reply(request, COUNTER.fetch_add(1, Ordering::Relaxed)),
            Self::Large => assert!(op.iter().all(|(a, _)| *a < 500_000), "too large: {op:?}"),
        }
    }
    fn on_message(&mut self, _: NodeId, (): (), _: &mut Cx<Self>) {}
    fn on_timer(&mut self, (): (), _: &mut Cx<Self>) {}
}

/// The number of operations that nodes received although the strategy cannot draw them.
static IMPOSSIBLE: AtomicU64 = AtomicU64::new(0);

impl Scenario for Probe {
    type Node = Self;

    fn name(&self) -> String {
        "probe".into()
    }
    fn op(&self) -> impl Strategy<Value = Pairs> {
        let pair = (0..100_000u32, 1..50u32).prop_map(|(a, more)| (7 * a + 3, 7 * a + 3 + more));
        vec(pair.prop_filter("a multiple of 5", |(_, b)| b % 5 != 0), 1..4)
    }
    fn cluster(&self, _: &Shape) -> impl Strategy<Value = Vec<Self>> {
        Just(vec![*self])
    }
    fn check(&self, _: &Run<Self>) -> Verdict {
        match self {
            Self::Flaky => Verdict::violated("probe", "always", "it fails"),
            Self::Large => Verdict::Holds,
        }
    }
}

#[test]
#[ignore = "slow"]
fn search_and_shrinking_use_only_values_of_the_strategy() {
    let mut signatures = BTreeSet::new();
    for (campaign, strategy) in (0..).zip([Search::Random, Search::Portfolio].repeat(3)) {
        let budget = Budget { strategy, campaign: Some(campaign), ..Budget::seeds(60) };
        let report = AnyScenario::explore(&Probe::Large, &budget, &Progress::default());
        let effort = Effort::default();
        let source = CaseSource::Finding(&report.findings[0], report.token(&report.findings[0]));
        let counterexample = Probe::Large.counterexample(source, &budget.narrow, Some(&effort));
        let counterexample = counterexample.expect("it repeats").expect("it fails");
        let saved =
            repro::parse(&Probe::Large, Path::new("case"), &counterexample.repro).expect("a repro");
        let [call] = &saved.case.calls[..] else { panic!("{}", counterexample.repro) };
        assert!(matches!(call.op[..], [(500_000..600_000, _)]), "{strategy:?}: {:?}", call.op);
        signatures.insert(saved.signature);
    }
    assert_eq!(IMPOSSIBLE.load(Ordering::Relaxed), 0);
    assert_eq!(Vec::from_iter(signatures), ["panic / panic / trust.rs: too large: _"]);
}

#[test]
fn a_panic_that_was_saved_by_its_line_still_reproduces() {
    let trial = tribunal::explore_with(&Probe::Large, Budget::seeds(20), &folder("by-line"));
    let saved = trial.save().expect("a failure").expect("a file");
    let message = &trial.assert_violated().anomaly.message;
    let location = message.split(' ').find(|word| word.starts_with("trust.rs:")).expect("a line");
    edit(&saved, "trust.rs: too large: _", "trust.rs:9999");
    edit(&saved, location, "trust.rs:9999:");
    replay(&Probe::Large, &saved);
    assert_eq!(trial.save().expect("a failure").expect("a file"), saved, "it is not saved twice");
}

#[test]
fn a_failure_that_does_not_repeat_is_nondeterminism() {
    let root = folder("flaky");
    let trial = tribunal::explore_with(&Probe::Flaky, Budget::seeds(3), &root);
    let text = panic_of(|| trial.assert_holds());
    assert!(text.contains("runs differently when run again") && !root.exists(), "{text}");

    let trial = tribunal::explore_with(&Probe::Large, Budget::seeds(20), &root);
    let saved = trial.save().expect("a failure").expect("a file");
    edit(&saved, "\"Large\"", "\"Flaky\"");
    let text = panic_of(|| replay(&Probe::Flaky, &saved));
    assert!(text.contains("nondeterminism: two runs differ: event "), "{text}");
}

#[test]
#[ignore = "slow"]
fn a_fixed_case_of_a_renamed_scenario_is_reported() {
    // The old name must not appear in this package's source.
    let (_, saved) = failed(String::leak("emandlo".chars().rev().collect()));
    edit(&saved, "status = \"open\"", "status = \"fixed\"");
    let root = saved.ancestors().nth(2).expect("the folder of all repros");
    let trial = tribunal::explore_with(&forgetful("renamed"), Budget::seeds(1), root);
    let text = panic_of(|| trial.assert_holds());
    assert!(text.contains("no test runs this saved case"), "{text}");
    assert!(text.contains("as \"renamed\", it fails again: lost"), "{text}");
}
