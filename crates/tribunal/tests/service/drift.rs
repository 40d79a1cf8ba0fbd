//! Repros that were saved under the earlier simulated kernel.

use explorer::subject::{Cases as _, MAX_NEIGHBORS, SavedCase};
use explorer::{Replay, Replayed};
use process_pool::test_program::TestProgram;

/// A repro from the last release.
const SAVED: &str = include_str!(
    "../../../../examples/templates/own-service/tests/repros/trial/an_early_answer_is_found_out/b0a5196a.toml"
);

/// Returns a saved case that has this text, and no file.
pub(crate) fn saved(text: String) -> SavedCase {
    SavedCase { path: "saved.toml".into(), text }
}

/// Sends a test of this program the request of `tribunal replay`.
pub(crate) fn replay(test: &str, case: &SavedCase) -> Replay {
    TestProgram::own(test).check(case, false, MAX_NEIGHBORS).expect("the case runs").replay
}

#[test]
#[ignore = "slow"]
fn an_old_repro_that_passes_now_has_drifted_and_can_be_refitted() {
    const TEST: &str = "service::trial::an_early_answer_is_found_out";
    let text = SAVED.replace("\"trial::", "\"service::trial::");
    assert_eq!(replay(TEST, &saved(text.clone())).replayed, Replayed::Reproduces);

    // The restart now comes before the write that it should lose.
    let early = saved(text.replace("443ms", "385ms"));
    let Replayed::Drifted(why) = replay(TEST, &early).replayed else {
        panic!("it has not drifted")
    };
    assert!(why.to_string().contains("an older simulation"), "{why}");

    let refitted = replay(TEST, &saved(TestProgram::own(TEST).refit(&early).unwrap()));
    assert_eq!(refitted.replayed, Replayed::Reproduces);
    assert!(refitted.outcome.verdict.to_string().contains("not linearizable"));
}
