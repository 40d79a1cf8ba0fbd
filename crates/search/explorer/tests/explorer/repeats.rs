//! Tests which runs a campaign asks of an engine with snapshots.
//!
//! A *warm* run starts from a snapshot. A *cold* run starts from the beginning, and is slow. A
//! campaign runs its cases warm, and repeats a few cold to check that the outcomes agree.

use crate::determinism::Leaky;
use checkers::Verdict;
use explorer::engine::{Judged, Properties};
use explorer::{AnyScenario, Budget, CaseOptions, Engine, Outcome, Progress, Record};
use std::num::NonZero;
use std::sync::{Arc, Mutex};
use world::Faults;

#[derive(Clone, PartialEq, Debug)]
struct LoggedRun {
    case: String,
    is_cold: bool,
}

/// An engine that logs each run and reports that the case holds, without running its nodes.
#[derive(Debug, Default)]
struct Logger(Mutex<Vec<LoggedRun>>);

impl Logger {
    fn run(&self, case: &str, is_cold: bool) -> Outcome {
        self.0.lock().expect("no run panics").push(LoggedRun { case: case.to_owned(), is_cold });
        Outcome { verdict: Verdict::Holds, ..Outcome::unknown(String::new()) }
    }
}

impl Engine for Logger {
    fn name(&self) -> &'static str {
        "logger"
    }

    fn kinds(&self) -> Faults {
        Faults::NONE
    }

    fn is_deterministic(&self) -> bool {
        true
    }

    fn properties(&self) -> Properties {
        Properties { has_costly_runs: true, ..Properties::default() }
    }

    fn has_snapshots(&self) -> bool {
        true
    }

    fn judge(&self, _: &str, case: &str, _: bool) -> (Outcome, Record) {
        (self.run(case, true), Record::default())
    }

    fn judge_for_search(&self, _: &dyn AnyScenario, case: &str, is_cold: bool) -> Judged {
        self.run(case, is_cold).into()
    }
}

/// Returns the runs of a campaign that starts with a budget of `planned` cases, and doubles it
/// until `needed` cases have run.
fn runs(planned: u64, needed: u64) -> Vec<LoggedRun> {
    let logger = Arc::new(Logger::default());
    let narrow = CaseOptions { engine: Some(logger.clone()), ..CaseOptions::default() };
    let budget = Budget { jobs: NonZero::new(1), narrow, ..Budget::seeds(planned) };

    let progress = Progress::default();
    let report = explorer::explore_while(&Leaky, &budget, &progress, &|done| {
        (done.cases < needed).then_some(2 * done.cases)
    });
    assert_eq!(report.cases, needed);

    logger.0.lock().expect("no run panics").clone()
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
