//! A campaign with one strategy claims no more than it has shown.

use crate::common::{Ran, run, scratch_dir};
use crate::tribunal;
use std::path::Path;

fn explore(dir: &Path, flags: &str) -> Ran {
    run(tribunal(&["explore", "register"]).args(flags.split(' ')).current_dir(dir))
}

#[test]
fn a_strategy_that_cannot_place_the_faults_proves_nothing() {
    let dir = scratch_dir("strategy-without-faults");
    for strategy in ["sweep", "lanes"] {
        let flags = format!("--seeds 100 --strategy {strategy} --faults");
        let printed = explore(&dir, &format!("{flags} client_crash")).exits(2).out;
        assert!(printed.contains("placed none of these faults"), "{printed}");
        let printed = explore(&dir, &format!("{flags} none")).exits(0).out;
        assert!(printed.contains("no case had a fault"), "{printed}");
    }
}

#[test]
fn a_seed_that_does_not_draw_the_failure_is_pointed_out() {
    let dir = scratch_dir("strategy-seed");
    for (strategy, warns) in [("guided", true), ("random --max-faults 3", false)] {
        let flags = format!("--mutant drop_force --no-shrink --strategy {strategy}");
        let printed = explore(&dir, &flags).exits(1).out;
        assert_eq!(printed.contains("--seed does not"), warns, "{printed}");
    }
}

#[test]
fn the_page_says_what_green_means() {
    let dir = scratch_dir("strategy-page");
    for (strategy, words) in [("portfolio", "below 1 in 20"), ("sweep", "64 effects apart")] {
        let flags = format!("--seeds 60 --report pages --strategy {strategy}");
        let printed = explore(&dir, &flags).exits(0).out;
        let page = std::fs::read_to_string(dir.join("pages/index.html")).expect("a page");
        assert!(printed.contains(words) && page.contains(words), "{printed}");
    }
}
