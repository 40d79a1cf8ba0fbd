//! A strategy's campaign says what it has shown, and no more.

use crate::common::{Ran, folder, run};
use crate::tribunal;
use std::path::Path;

fn explore(folder: &Path, flags: &str) -> Ran {
    run(tribunal(&["explore", "register"]).args(flags.split(' ')).current_dir(folder))
}

#[test]
fn a_strategy_that_cannot_place_the_faults_proves_nothing() {
    let folder = folder("strategy-without-faults");
    for strategy in ["sweep", "lanes"] {
        let flags = format!("--seeds 100 --strategy {strategy} --faults");
        let told = explore(&folder, &format!("{flags} client_crash")).ends(2).out;
        assert!(told.contains("placed none of these faults"), "{told}");
        let told = explore(&folder, &format!("{flags} none")).ends(0).out;
        assert!(told.contains("no case had a fault"), "{told}");
    }
}

#[test]
fn a_seed_that_does_not_draw_the_failure_is_pointed_out() {
    let folder = folder("strategy-seed");
    for (strategy, warns) in [("guided", true), ("random --max-faults 3", false)] {
        let flags = format!("--mutant drop_force --no-shrink --strategy {strategy}");
        let told = explore(&folder, &flags).ends(1).out;
        assert_eq!(told.contains("--seed does not"), warns, "{told}");
    }
}

#[test]
fn the_page_says_what_green_means() {
    let folder = folder("strategy-page");
    for (strategy, words) in [("portfolio", "below 1 in 20"), ("sweep", "64 effects apart")] {
        let flags = format!("--seeds 60 --report pages --strategy {strategy}");
        let told = explore(&folder, &flags).ends(0).out;
        let page = std::fs::read_to_string(folder.join("pages/index.html")).expect("a page");
        assert!(told.contains(words) && page.contains(words), "{told}");
    }
}
