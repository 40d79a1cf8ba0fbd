//! Tests that every search strategy respects its limits, reports a valid bound and is
//! deterministic.

use super::pair::{Op, Pair, Pairs, ms};
use checkers::Verdict;
use explorer::{
    AnyScenario as _, Budget, CaseOptions, Progress, Report, Run, Shape, Strategy as Search,
};
use history::Outcome;
use std::num::NonZero;
use std::time::Duration;
use world::{Faults, Kind};

/// A small number of operations. With more, later writes would hide the loss.
const FEW: usize = 4;

fn reads_only_grow(run: &Run<'_, Pair>) -> Verdict {
    let operations = run.history().operations();
    let read = operations.iter().filter_map(|operation| match (operation.op, operation.outcome) {
        (Op::Read, Outcome::Ok(sum)) => Some(*sum),
        _ => None,
    });
    let read: Vec<u32> = read.collect();
    if operations.len() <= FEW && !read.is_sorted() {
        return Verdict::violated("pair", "gone", "what was read is gone");
    }
    Verdict::Holds
}

fn explore(budget: &Budget) -> Report {
    let shape = Shape { nodes: 2, trouble: ms(500), deadline: ms(500), ..Shape::default() };
    Pairs { name: "pair", shape, check: reads_only_grow }.explore(budget, &Progress::default())
}

#[test]
#[ignore = "slow"]
fn a_campaign_is_the_same_on_any_number_of_threads() {
    let with = |strategy, jobs| {
        explore(&Budget { strategy, jobs: NonZero::new(jobs), ..Budget::seeds(2_300) }).digest
    };
    for strategy in [Search::Portfolio, Search::Random, Search::Sweep] {
        assert_eq!(with(strategy, 1), with(strategy, 3), "{}", strategy.name());
    }
}

/// Fails if a message or a call is too late.
fn is_in_time(run: &Run<'_, Pair>) -> Verdict {
    let (healed, last) = (run.case.heal_at, run.case.calls.iter().map(|call| call.at).max());
    if last.unwrap_or_default() > healed + (run.case.end_at - healed) / 4 {
        return Verdict::violated("pair", "asked at the end", format!("{last:?}"));
    }
    let mut slow = Vec::new();
    for fault in &run.case.faults {
        let late = match &fault.kind {
            Kind::Delay { by } => *by,
            Kind::Duplicate { takes } => *takes,
            Kind::SlowLink { from, to, by, .. } => {
                slow.push((*from, *to));
                *by * slow.iter().filter(|link| **link == (*from, *to)).count() as u32
            }
            _ => Duration::ZERO,
        };
        if late > Duration::from_secs(1) {
            return Verdict::violated("pair", "too late", format!("{late:?}"));
        }
    }
    Verdict::Holds
}

/// Protocols may expire state, and they need time to answer. So no strategy may delay messages or
/// calls by more than random cases do.
#[test]
#[ignore = "slow"]
fn no_strategy_makes_anything_too_late() {
    let shape = Shape { nodes: 2, trouble: ms(20_000), deadline: ms(2_000), ..Shape::default() };
    let scenario = Pairs { name: "pair_in_time", shape, check: is_in_time };
    for strategy in [Search::Portfolio, Search::Sweep] {
        let report =
            scenario.explore(&Budget { strategy, ..Budget::seeds(1_000) }, &Progress::default());
        report.assert_holds();
    }
}

/// A search that passes gives a statistical bound on the failure rate. Three times as many
/// passing cases make the bound three times as tight.
#[test]
#[ignore = "slow"]
fn a_campaign_that_holds_bounds_what_it_has_not_seen() {
    let of = |cases, max_calls, strategy| {
        let narrow =
            CaseOptions { max_calls, faults: Some(Faults::NONE), ..CaseOptions::default() };
        explore(&Budget { narrow, strategy, ..Budget::seeds(cases) }).bound()
    };
    assert_eq!(of(3_000, Some(1), Search::Random), Some(1_000));
    assert_eq!(of(29, Some(1), Search::Random), None, "so few say nothing");
    assert_eq!(of(3_000, Some(1), Search::Portfolio), Some(1_000), "narrowed so far, it is random");
    let past = "whoever reads at the backup reads the past";
    assert_eq!(of(3_000, Some(4), Search::Random), None, "{past}");
}

/// The bound on the failure rate needs a random sample, so it excludes the cases that a search
/// strategy chose.
#[test]
fn only_random_cases_give_a_bound() {
    let drawn = |strategy: Search| strategy.drawn_at_random(4_048);
    assert_eq!([Search::Portfolio, Search::Random, Search::Sweep].map(drawn), [1_755, 4_048, 0]);
    assert_eq!(
        [0, 128, 129, 130, 131].map(|n| Search::Portfolio.drawn_at_random(n)),
        [0, 128, 129, 129, 130]
    );
}
