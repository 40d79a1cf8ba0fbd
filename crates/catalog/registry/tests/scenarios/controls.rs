//! Negative controls: planted bugs that are harmless, so campaigns must still pass.
//!
//! Handling a message twice is equivalent to a `duplicate` fault whose copy arrives immediately.
//! The protocols tolerate that: votes, acks and responses are keyed by sender or round, stores
//! apply each numbered write once, and grants are looked up by request id.

use explorer::{AnyScenario, Budget, CaseOptions, Progress};
use node::MutationKind;

fn stays_green(scenario: &dyn AnyScenario) {
    let mutant = Some(MutationKind::HandleTwice.into());
    let narrow = CaseOptions { mutant, ..CaseOptions::default() };
    let budget = Budget { narrow, ..Budget::seeds(1_000) };
    let report = scenario.explore(&budget, &Progress::default());
    report.assert_holds();
}

#[test]
fn two_phase_commit_handles_messages_twice() {
    stays_green(&scenarios::two_phase_commit::two_phase_commit());
}

#[test]
fn the_lease_lock_handles_messages_twice() {
    stays_green(&scenarios::lease_lock::lease_lock());
}

#[test]
fn the_register_handles_messages_twice() {
    stays_green(&scenarios::register::register());
}
