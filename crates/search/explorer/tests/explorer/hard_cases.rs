//! Tests how a search treats the cases whose histories its checker cannot decide at once.

use crate::determinism::Leaky;
use checkers::{STEPS, Verdict};
use explorer::simulator::{
    AnyCase, CaseSpace, Checking, Cost, Properties, Purpose, RunResult, Simulator, Watch,
};
use explorer::{Budget, Outcome, Progress, Report, Strategy};
use std::collections::BTreeSet;
use std::num::NonZero;
use std::sync::Mutex;
use world::Seed;

/// A simulator whose checker gives up on some first tries. It runs no nodes.
struct Hard {
    /// One case in this many is hard.
    period: u64,
    /// The verdict of a hard case with the full budget, and the steps that this takes.
    verdict: Verdict,
    steps: u64,
    /// The seeds of the hard cases, and of those that have had the full budget.
    hard: Mutex<BTreeSet<u64>>,
    retried: Mutex<BTreeSet<u64>>,
}

fn gives_up() -> Verdict {
    Verdict::Unknown("the search reached its limit".to_owned())
}

impl Simulator for Hard {
    fn space(&self) -> &dyn CaseSpace {
        &Leaky
    }

    fn properties(&self) -> Properties {
        Properties { engine: Some("hard"), cost: Cost::High, ..Properties::HEAP }
    }

    fn run(&self, case: &AnyCase, watch: Watch<'_>) -> RunResult {
        let seed = case.seed.0;
        let verdict = if !node::mix(seed, 1).is_multiple_of(self.period) {
            Verdict::Holds
        } else if watch.purpose == Purpose::Search {
            self.hard.lock().expect("no run panics").insert(seed);
            gives_up()
        } else {
            self.retried.lock().expect("no run panics").insert(seed);
            self.verdict.clone()
        };

        let checking = Checking { steps: self.steps, is_undecided: verdict == gives_up() };
        let outcome = Outcome { verdict, steps: 1, ..Outcome::unknown(String::new()) };
        RunResult { checking, ..outcome.into() }
    }
}

struct Searched {
    report: Report,
    hard: BTreeSet<u64>,
    retried: BTreeSet<u64>,
}

fn search(period: u64, verdict: Verdict, steps: u64, budget: &Budget) -> Searched {
    let simulator =
        Hard { period, verdict, steps, hard: Mutex::default(), retried: Mutex::default() };
    let report = explorer::explore_while(&simulator, budget, &Progress::default(), &|_| None);
    let hard = simulator.hard.into_inner().expect("no run panics");
    let retried = simulator.retried.into_inner().expect("no run panics");
    Searched { report, hard, retried }
}

fn budget(cases: u64, jobs: usize) -> Budget {
    Budget { jobs: NonZero::new(jobs), strategy: Strategy::Random, ..Budget::seeds(cases) }
}

#[test]
fn costly_retries_are_few_and_the_same_for_any_number_of_jobs() {
    let alone = search(40, gives_up(), STEPS, &budget(8000, 1));
    assert!(alone.hard.len() > 150, "{}", alone.hard.len());
    assert!((5..=10).contains(&alone.retried.len()), "{}", alone.retried.len());
    assert_eq!(alone.report.unknown, 0);

    for jobs in [2, 7] {
        assert_eq!(search(40, gives_up(), STEPS, &budget(8000, jobs)).retried, alone.retried);
    }
}

#[test]
fn cheap_retries_are_all_made() {
    let searched = search(50, Verdict::Holds, STEPS / 50, &budget(2000, 2));
    assert!(searched.hard.len() > 20);
    assert_eq!(searched.retried, searched.hard);
}

#[test]
fn a_test_whose_histories_are_usually_hard_decides_them_all() {
    let searched = search(2, Verdict::Holds, STEPS, &budget(300, 2));
    assert!(searched.hard.len() > 100);
    assert_eq!(searched.retried, searched.hard);
}

#[test]
fn a_retry_can_find_a_violation() {
    let stale = Verdict::violated("linearizable", "not linearizable", "a stale read");
    assert_eq!(search(50, stale.clone(), STEPS, &budget(500, 2)).report.verdict(), stale);
}

#[test]
fn a_single_seed_stays_unknown() {
    let searched = search(1, gives_up(), STEPS, &Budget { only: Some(Seed(7)), ..budget(1, 1) });
    assert_eq!(searched.retried, [7].into());
    assert_eq!(searched.report.reason.map(Verdict::Unknown), Some(gives_up()));
}
