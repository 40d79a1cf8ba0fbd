//! `tribunal check` forwards to the `check` crate, which has the detailed tests.

use crate::common::{run, scratch_dir};
use crate::{shown, tribunal};
use std::fs;

#[test]
fn check_is_a_subcommand() {
    let path = scratch_dir("check").join("stale.edn");
    let stale =
        "{:process 0, :type :invoke, :f :read}\n{:process 0, :type :ok, :f :read, :value 1}\n";
    fs::write(&path, stale).expect("a file");
    let ran = run(&mut tribunal(&["check", shown(&path), "--model", "cas-register"])).exits(1);
    assert!(ran.out.contains("VIOLATED"), "{}", ran.out);
    run(&mut tribunal(&["check", "no/such.edn", "--model", "mutex"]))
        .exits(74)
        .complains(&["no/such"]);
}
