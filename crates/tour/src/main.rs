//! The README's first command. It finds, shrinks and explains the bugs of three protocols.
//!
//! It leaves out the command line, the simulated kernel and most of the catalog, which take most
//! of the build.

use explorer::{Budget, Scenario, story};
use std::path::{Path, PathBuf};

const CASES: u64 = 20_000;

/// Returns a directory for one scenario's cases. A search warns about those of any other scenario.
fn repros(scenario: &impl Scenario) -> PathBuf {
    Path::new("target/tribunal/tour").join(scenario.name().replace("::", "-"))
}

/// Searches a protocol that has a bug, and prints its smallest failure.
fn find_bug(scenario: &impl Scenario) {
    let budget = Budget { first: true, ..Budget::seeds(CASES) };
    let explored = runner::explore_with(scenario, budget, &repros(scenario));
    let found = explored.assert_violated();
    println!("{}   VIOLATED   {}", scenario.name(), found.anomaly);
    println!("  shrunk to {}\n{}", story::size(found.after), found.story.join("\n"));
    match explored.save() {
        Some(Ok(path)) => println!("  saved    {}\n", path.display()),
        Some(Err(error)) => println!("  unsaved  {error}\n"),
        None => {}
    }
}

fn main() {
    find_bug(&scenarios::two_phase_commit::version_a());
    find_bug(&scenarios::lease_lock::redis());
    find_bug(&scenarios::idempotency::check_then_act());

    let correct = scenarios::two_phase_commit::two_phase_commit();
    runner::explore_with(&correct, Budget::seeds(CASES), &repros(&correct)).assert_holds();
    println!("{}   HOLDS   in {CASES} cases", correct.name());
    println!("\n`cargo run --release` builds the command line, and searches the whole catalog.");
}
