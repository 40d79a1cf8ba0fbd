//! Builds every package of the gallery and replays its saved cases. That takes a quarter of an hour
//! the first time, so it is not part of the workspace.

use std::process::Command;

#[test]
fn each_saved_case_fails_on_its_version_and_holds_on_the_later_one() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../ci/crates.sh");
    let status = Command::new(script).arg("--replay").status().expect("the script runs");
    assert!(status.success(), "{status}");
}
