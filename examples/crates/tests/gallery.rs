//! Builds every package of the gallery and replays its saved cases. That takes a quarter of an hour
//! the first time, so it is not part of the workspace.

use std::process::Command;

#[test]
fn each_saved_case_fails_on_its_version_and_holds_on_the_later_one() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../ci/check");
    let status = Command::new(script).args(["crates", "--replay"]).status().expect("it runs");
    assert!(status.success(), "{status}");
}
