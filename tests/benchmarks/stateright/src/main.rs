//! Prints the CPU time that each tool takes on one thread, with and without the bug. Fails if a
//! verdict is wrong.

mod actor;
mod node;
mod paxos;

use cpu_time::ProcessTime;
use stateright::{Checker, Model};
use std::num::NonZero;
use tribunal::explorer::{Budget, Progress, Strategy, explore};

/// Times a search, which returns whether it found a bug and how much it did.
fn time(name: &str, has_bug: bool, search: impl FnOnce() -> (bool, String)) {
    let started = ProcessTime::now();
    let (found, work) = search();
    let verdict = if found { "found" } else { "no bug" };
    println!("  {name:<32} {:>9.1?}  {verdict}, {work}", started.elapsed());
    assert_eq!(found, has_bug, "{name} has the wrong verdict");
}

fn check(checker: impl Checker<stateright::actor::ActorModel<actor::Server>>) -> (bool, String) {
    let checker = checker.join();
    (checker.discovery("agreement").is_some(), format!("{} states", checker.unique_state_count()))
}

fn search(has_bug: bool, strategy: Strategy, campaign: u64) -> (bool, String) {
    let (campaign, jobs) = (Some(campaign), NonZero::new(1));
    let seeds = if has_bug { 10_000_000 } else { 100_000 };
    let budget = Budget { strategy, campaign, jobs, first: true, ..Budget::seeds(seeds) };
    let report = explore(&node::Agreement(has_bug), &budget, &Progress::default());
    let work = report.shown_by_sweep().unwrap_or_else(|| format!("{} cases", report.cases));
    (report.verdict().is_violated(), work)
}

fn main() {
    println!("with the bug:");
    time("stateright, breadth first", true, || check(actor::model(true).checker().spawn_bfs()));
    time("stateright, depth first", true, || check(actor::model(true).checker().spawn_dfs()));
    for strategy in [Strategy::Sweep, Strategy::Random] {
        for campaign in 1..=5 {
            let name = format!("Tribunal, {}, campaign {campaign}", strategy.name());
            time(&name, true, || search(true, strategy, campaign));
        }
    }
    println!("without it:");
    time("stateright, depth first", false, || check(actor::model(false).checker().spawn_dfs()));
    time("Tribunal, sweep, campaign 1", false, || search(false, Strategy::Sweep, 1));
}
