//! Tests which runs a search asks of an engine with snapshots.
//!
//! A *warm* run starts from a snapshot. A *cold* run starts from the beginning, and is slow. A
//! search runs its cases warm, and repeats a few cold to check that the outcomes agree.

use crate::determinism::Leaky;
use checkers::Verdict;
use explorer::simulator::{
    AnyCase, CaseSpace, Cost, Properties, Purpose, RunResult, Simulator, Snapshots, Watch, to_toml,
};
use explorer::{Budget, Outcome, Progress};
use std::num::NonZero;
use std::sync::Mutex;

#[derive(Clone, PartialEq, Debug)]
struct LoggedRun {
    case: String,
    is_cold: bool,
}

/// A simulator that logs each run and reports that the case holds, without running its nodes.
#[derive(Default)]
struct Logger(Mutex<Vec<LoggedRun>>);

impl Simulator for Logger {
    fn space(&self) -> &dyn CaseSpace {
        &Leaky
    }

    fn properties(&self) -> Properties {
        let snapshots = Snapshots::Confirmed;
        Properties { engine: Some("logger"), cost: Cost::High, snapshots, ..Properties::HEAP }
    }

    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> RunResult {
        let case = to_toml(case).expect("a case");
        let is_cold = watch.purpose != Purpose::Search;
        self.0.lock().expect("no run panics").push(LoggedRun { case, is_cold });
        Outcome { verdict: Verdict::Holds, ..Outcome::unknown(String::new()) }.into()
    }
}

/// Returns the runs of a search that starts with a budget of `planned` cases, and doubles it
/// until `needed` cases have run.
fn runs(planned: u64, needed: u64) -> Vec<LoggedRun> {
    let logger = Logger::default();
    let budget = Budget { jobs: NonZero::new(1), ..Budget::seeds(planned) };

    let progress = Progress::default();
    let report = explorer::explore_while(&logger, &budget, &progress, &|done| {
        (done.cases < needed).then_some(2 * done.cases)
    });
    assert_eq!(report.cases, needed);

    logger.0.into_inner().expect("no run panics")
}

#[test]
fn cold_repeats_become_rarer() {
    let (cold, warm): (Vec<_>, Vec<_>) = runs(330, 330).into_iter().partition(|run| run.is_cold);

    let number = |repeat: &LoggedRun| (1..).zip(&warm).find(|(_, run)| run.case == repeat.case);
    let numbers = cold.iter().filter_map(number).map(|(number, _)| number);
    assert_eq!(Vec::from_iter(numbers), [20, 80, 320]);
}

#[test]
fn a_campaign_that_continues_makes_the_runs_of_a_longer_one() {
    assert_eq!(runs(3, 24), runs(24, 24));
}
