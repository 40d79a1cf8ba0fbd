//! The default focus of a naive protocol, and the flags that lift it.

use crate::common::scratch_dir;
use crate::{json, typed};

const EXPLORE: &str = "explore naive::cache_double_delete --no-shrink";
const STALE: &str = "cache / stale at rest";

#[test]
#[ignore = "slow"]
fn a_focused_failure_is_found_again_by_its_command_and_by_shards() {
    let dir = scratch_dir("focus");
    let lines = json(&typed(&format!("{EXPLORE} --json"), &dir).exits(1));
    assert_eq!(lines[0]["focus"], format!("{STALE}, caused by delay"));
    assert_eq!(lines[1]["signature"], STALE);

    for flags in ["", " --no-focus"] {
        let whole = json(&typed(&format!("{EXPLORE}{flags} --json"), &dir).exits(1));
        let rerun = whole[1]["rerun"].as_str().and_then(|command| command.split_once(" explore "));
        let seed = whole[0]["findings"][0]["seed"].as_str().expect("a seed");
        let printed = format!("explore {} --json", rerun.expect("a command").1);
        for again in [printed, format!("{EXPLORE}{flags} --seed {seed} --json")] {
            assert_eq!(json(&typed(&again, &dir).exits(1))[1]["digest"], whole[1]["digest"]);
        }
        for shard in 1..=2 {
            typed(&format!("{EXPLORE}{flags} --shard {shard}/2 --out {shard}"), &dir).exits(1);
        }
        assert_eq!(json(&typed("merge 1 2 --no-shrink --json", &dir).exits(1))[1], whole[1]);
    }
}

#[test]
fn the_shards_of_an_earlier_release_have_no_focus() {
    let dir = scratch_dir("old-focus");
    typed(&format!("{EXPLORE} --no-focus --shard 1/1 --out 1"), &dir).exits(1);
    let text = std::fs::read_to_string(dir.join("1")).expect("a result");
    let old = text.replace(",\"--no-focus\"", "").replace(env!("CARGO_PKG_VERSION"), "0.1.1");
    std::fs::write(dir.join("1"), old).expect("a file");
    let out = typed("merge 1 --no-shrink", &dir).exits(1).out;
    assert!(out.contains("violated: double effect") && !out.contains("focus:"), "{out}");
}

#[test]
fn a_failure_precedes_the_statistics_which_explain_the_focus() {
    let out = typed("explore naive::lock_redis --no-shrink", &scratch_dir("order")).exits(1).out;
    let (failure, statistics) = out.split_once("\n  focus: ").expect("the focus");

    assert!(failure.contains("VIOLATED") && !failure.contains("faults with effect"), "{out}");
    assert!(statistics.contains("the same violation in other circumstances"), "{out}");
    assert!(!statistics.contains("outside the focus: lock / lost update"), "{out}");
}

#[test]
fn other_failures_stay_findable() {
    let dir = scratch_dir("no-focus");
    for flags in ["--no-focus", "--faults duplicate"] {
        let out = typed(&format!("{EXPLORE} {flags}"), &dir).exits(1).out;
        assert!(out.contains("violated: double effect") && !out.contains("focus:"), "{out}");
    }
}

#[test]
fn a_failure_outside_the_focus_counts_if_there_is_no_other() {
    let explore = "explore naive::sync_wall_clock --seeds 3 --no-shrink";
    let out = typed(explore, &scratch_dir("missed-focus")).exits(1).out;
    for words in ["--no-focus", "no case failed within the focus", "violated: version lost"] {
        assert!(out.contains(words), "no {words:?} in:\n{out}");
    }
}
