//! Each naive protocol shows the flaw that it is named for.

use explorer::Exceptions as _;
use explorer::any::CaseSource;
use explorer::{AnyScenario, Budget, Counterexample, Effort, Expected, Progress};

/// Runs the default focused search, within the cases that a run of the whole catalog allows.
fn shrunk_failure(scenario: &dyn AnyScenario) -> Counterexample {
    let focus = scenario.erased().focus().expect("a focus");
    let budget = Budget { first: true, ..Budget::seeds(5_000) }.focused(focus);
    let report = scenario.explore(&budget, &Progress::default());
    let [finding] = &report.findings[..] else { panic!("{}: no {focus}", scenario.name()) };
    let effort = Effort::default();
    let found = scenario.counterexample(
        CaseSource::Finding(finding, report.token(finding)),
        &budget.narrow,
        Some(&effort),
    );
    let found = found.expect("it repeats").expect("it fails again");
    assert_eq!(found.anomaly.signature(), focus.signature, "{}", scenario.name());
    found
}

#[test]
fn exactly_the_naive_protocols_have_a_focus() {
    for scenario in registry::all() {
        let is_naive = scenario.shape().expected == Expected::Violated;
        assert_eq!(scenario.erased().focus().is_some(), is_naive, "{}", scenario.name());
    }
}

/// The words in a trace that tell a flaw from other causes of the same signature.
const CAUSES: [(&str, &str); 18] = [
    ("cache_double_delete", "FAULT delayed"),
    ("etag_retried", "PreconditionFailed"),
    ("idempotency_check_then_act", "sends its request twice"),
    ("idempotency_key_first", "FAULT crash"),
    ("lease_lock_unfenced", "FAULT pause"),
    ("lock_redis", "(on Release"),
    ("login_lock", "device 2"),
    ("optimistic_by_value", "Restock"),
    ("order_lock_only", "timer Expired"),
    ("queue_acknowledge_first", "never sent: Process"),
    ("queue_pop_then_process", "Popped"),
    ("redlock_amnesiac", "done=true"),
    ("saga_undo_in_memory", "FAULT crash"),
    ("single_server", "forgot everything"),
    ("snapshot_isolation", "append to k"),
    ("sync_wall_clock", "FAULT the wall clock"),
    ("three_phase_commit_c", "FAULT lost: Confirm"),
    ("two_phase_commit_a", "can=false"),
];

#[test]
#[ignore = "slow"]
fn each_naive_protocol_shows_its_flaw() {
    let mut causes = CAUSES.to_vec();
    for scenario in registry::all() {
        let name = scenario.name();
        let Some(name) = name.strip_prefix("naive::") else { continue };
        let found = shrunk_failure(&*scenario);
        let trace = found.story.join("\n");
        assert!(found.after.0 <= 4 && found.after.1 <= 2, "{name} is not small:\n{trace}");
        if name.contains("phase_commit") {
            let writes = trace.contains("writes=[(") && !trace.contains("writes=[]");
            assert!(writes, "{name} fails on a transaction that only reads:\n{trace}");
        }
        for (_, cause) in causes.extract_if(.., |(protocol, _)| *protocol == name) {
            assert!(trace.contains(cause), "{name}: no {cause:?} in:\n{trace}");
        }
    }
    assert_eq!(causes, []);
}
