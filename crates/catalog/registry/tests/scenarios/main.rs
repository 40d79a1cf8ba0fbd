//! Tests the built-in scenarios. Most modules measure the cost of fault-free runs in messages and
//! forced (synced) log writes, run a small search that must pass, and check that known bugs are
//! found.

/// Defines the tests for correct scenarios: a search finds no violation, and it still finds none
/// when messages are handled twice.
macro_rules! small_campaigns {
    ($($scenario:expr),+) => {
        #[test]
        fn a_few_cases_hold() {
            $(crate::campaign(&$scenario, 50, Default::default()).assert_holds();)+
        }

        #[test]
        #[ignore = "slow"]
        fn a_small_campaign_holds() {
            $(crate::holds(&$scenario);)+
        }

        #[test]
        #[ignore = "slow"]
        fn a_message_that_is_handled_twice_does_no_harm() {
            $(crate::copies_do_no_harm(&$scenario);)+
        }
    };
}

// These modules form one test binary, so that the engines and protocols are linked only once.
mod bytes;
mod commit;
mod conditional_requests;
mod coordination;
mod data_sync;
mod fault_kinds;
mod focus;
mod fuzz_targets;
mod generator;
mod lease_lock;
mod login;
mod monitor;
mod orders;
mod orders_2pc;
mod paxos_commit;
mod pipeline;
mod product_page;
mod queue;
mod raft;
mod redlock;
mod sharded_kv;
mod shrinker;
mod stability;
mod stock;
mod subset;
mod three_phase_commit;
mod transactions;

use explorer::Effort;
use explorer::any::CaseSource;
use explorer::{
    AnyScenario, Budget, CaseFor, CaseOptions, Outcome, Progress, Record, Report, Scenario,
    judge_recorded,
};
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use world::case::{CASE_VERSION, Case, Clients, Settings};
use world::{Call, EventKind, FaultKind, Faults, Network, Seed, TraceEvent};

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Builds a fault-free case with one client, in which every message takes 1 ms.
fn calm_case<Op, Config>(
    scenario: &str,
    nodes: Vec<Config>,
    calls: Vec<Call<Op>>,
) -> Case<Op, Config> {
    Case {
        version: CASE_VERSION,
        scenario: scenario.into(),
        mutant: None,
        seed: Seed(1),
        heal_at: ms(1_000),
        end_at: ms(5_000),
        sync: Duration::ZERO,
        clients: Clients { count: 1, give_up: ms(500), deduplicated: false },
        network: Network { fastest: ms(1), slowest: ms(1), ..Network::default() },
        settings: Settings::default(),
        nodes,
        calls,
        faults: Vec::new(),
        anchors: Vec::new(),
    }
}

/// Like [`calm_case`], but with random latencies of up to 1 ms, slow syncs and a longer run.
fn jittery_case<Op, Config>(
    scenario: &str,
    nodes: Vec<Config>,
    calls: Vec<Call<Op>>,
    end_at: Duration,
) -> Case<Op, Config> {
    Case {
        end_at,
        sync: Duration::from_micros(200),
        clients: Clients { count: 1, give_up: ms(1_000), deduplicated: false },
        network: Network { slowest: ms(1), ..Network::default() },
        ..calm_case(scenario, nodes, calls)
    }
}

/// Returns a call for each operation, from client 0 to node `to`. The first call is made at time
/// `first`, and the rest are `interval` apart.
fn calls<Op: Clone>(to: NodeId, first: Duration, interval: Duration, ops: &[Op]) -> Vec<Call<Op>> {
    let call = |(id, op)| Call { id, at: first + interval * id, client: 0, to, op };
    (0..).zip(ops.iter().cloned()).map(call).collect()
}

/// Runs a case that must hold, and records its trace.
#[track_caller]
fn run_ok<S: Scenario>(scenario: &S, case: &CaseFor<S>) -> (Outcome, Record) {
    let (outcome, record) = judge_recorded(scenario, case);
    assert!(outcome.verdict.holds(), "{}", outcome.verdict);
    (outcome, record)
}

/// Runs a valid case whose faults must all be injected, and records its trace.
#[track_caller]
fn run<S: Scenario>(scenario: &S, case: &CaseFor<S>) -> (Outcome, Record) {
    assert!(scenario.valid(case), "the scenario does not accept this case");
    let (outcome, record) = judge_recorded(scenario, case);
    assert!(record.missed.is_empty(), "{:?}", record.missed);
    (outcome, record)
}

fn scenario(name: &str) -> Box<dyn AnyScenario> {
    let mut all = registry::all().into_iter();
    all.find(|scenario| scenario.name() == name).expect("a scenario of that name")
}

fn marked(outcome: &Outcome, mark: &str) -> bool {
    outcome.marks.iter().any(|(known, _)| *known == mark)
}

fn signature(outcome: &Outcome) -> Option<String> {
    outcome.verdict.anomaly().map(|anomaly| anomaly.signature())
}

fn campaign(scenario: &dyn AnyScenario, seeds: u64, narrow: CaseOptions) -> Report {
    let budget = Budget { campaign: Some(1), narrow, ..Budget::seeds(seeds) };
    scenario.explore(&budget, &Progress::default())
}

#[track_caller]
fn holds(scenario: &dyn AnyScenario) {
    campaign(scenario, 2_000, CaseOptions::default()).assert_holds();
}

/// Asserts that a scenario holds with at most three faults per case. With few faults, the progress
/// checks apply more often.
#[track_caller]
fn holds_with_few(scenario: &dyn AnyScenario) {
    let few = CaseOptions { max_faults: Some(3), ..CaseOptions::default() };
    campaign(scenario, 1_000, few).assert_holds();
}

fn planted(mutant: &str) -> CaseOptions {
    CaseOptions { mutant: Some(mutant.parse().expect("a planted bug")), ..CaseOptions::default() }
}

/// Asserts that a planted bug is found with this signature within 1,000 cases. Smaller budgets are
/// tried first, because livelocked cases are slow.
#[track_caller]
fn finds(scenario: &dyn AnyScenario, mutant: &str, signature: &str) {
    let mut found = Vec::new();
    let shown = [10, 100, 1_000].into_iter().any(|seeds| {
        found = signatures(&campaign(scenario, seeds, planted(mutant)));
        found.iter().any(|found| found == signature)
    });
    assert!(shown, "{mutant}: {found:?}");
}

/// Asserts that a planted bug causes some violation within `seeds` cases.
#[track_caller]
fn detects(scenario: &dyn AnyScenario, mutant: &str, seeds: u64) {
    let narrow = planted(mutant);
    let budget = Budget { campaign: Some(1), narrow, first: true, ..Budget::seeds(seeds) };
    assert!(scenario.explore(&budget, &Progress::default()).verdict().is_violated(), "{mutant}");
}

/// Asserts that handling a message twice is harmless. It must be, because the network can duplicate
/// messages.
#[track_caller]
fn copies_do_no_harm(scenario: &dyn AnyScenario) {
    campaign(scenario, 1_000, planted("handle_twice")).assert_holds();
}

/// Correct protocols also hold when a reboot resets a machine's clock.
#[test]
#[ignore = "slow"]
fn reboots_do_no_harm() {
    let kinds = [FaultKind::Reboot, FaultKind::Crash, FaultKind::Cut, FaultKind::Delay];
    let narrow = CaseOptions { faults: Some(Faults::of(&kinds)), ..CaseOptions::default() };
    let all = registry::all().into_iter();
    for scenario in all.filter(|scenario| !scenario.name().starts_with("naive::")) {
        campaign(&*scenario, 100, narrow.clone()).assert_holds();
    }
}

#[test]
fn names_are_unique_and_every_planted_bug_is_registered() {
    let all = registry::all();
    let names: BTreeSet<String> = all.iter().map(|scenario| scenario.name()).collect();
    assert_eq!(names.len(), all.len());
    for bug in &mutants::ALL {
        let home = all.iter().find(|scenario| scenario.name() == bug.scenario);
        let listed = home.is_some_and(|home| home.mutants().iter().any(|(id, _)| *id == bug.id));
        assert!(listed, "{}: register {} with `copies {}`", bug.id, bug.scenario, bug.protocol);
    }
}

fn signatures(report: &Report) -> Vec<String> {
    report.findings.iter().map(|finding| finding.anomaly.signature()).collect()
}

/// Asserts that a search of at most `within` cases finds each failure signature in `errors`, and
/// that each failure shrinks to at most `small.0` operations and `small.1` faults.
#[track_caller]
fn breaks(counterexample: &dyn AnyScenario, within: u64, errors: &[&str], small: (usize, usize)) {
    let mut report = campaign(counterexample, within / 20, CaseOptions::default());
    // Most bugs show in the first few cases, so run the full search only if the short one missed
    // a signature.
    if !errors.iter().all(|error| signatures(&report).iter().any(|found| found == error)) {
        report = campaign(counterexample, within, CaseOptions::default());
    }
    let name = counterexample.name();
    for error in errors {
        let found = report.findings.iter().find(|found| found.anomaly.signature() == *error);
        let found =
            found.unwrap_or_else(|| panic!("{name}: no {error}: {:?}", signatures(&report)));
        let left = counterexample
            .counterexample(
                CaseSource::Seed(found.seed),
                &CaseOptions::default(),
                Some(&Effort::default()),
            )
            .expect("it repeats")
            .expect("it fails again");
        let (calls, faults) = left.after;
        assert_eq!(left.anomaly.signature(), *error);
        assert!(
            calls <= small.0 && faults <= small.1,
            "{name}: {error}: {calls} calls and {faults} faults"
        );
    }
}

/// Lists the sends and log writes among `events`: the node, the effect and the variant's name.
fn effects<'a>(
    events: impl IntoIterator<Item = &'a TraceEvent>,
) -> Vec<(NodeId, EventKind, &'a str)> {
    let costly = [EventKind::Send, EventKind::Force, EventKind::Persist, EventKind::Snapshot];
    let name =
        |text: &'a str| text.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
    let events = events.into_iter().filter(|event| costly.contains(&event.what));
    events.map(|event| (event.node, event.what, name(&event.text))).collect()
}

/// Counts the sends and log writes among `events`, by kind and variant.
fn paid<'a>(events: impl Iterator<Item = &'a TraceEvent>) -> BTreeMap<String, usize> {
    let mut paid = BTreeMap::new();
    for (_, what, name) in effects(events) {
        *paid.entry(format!("{what} {name}")).or_default() += 1;
    }
    paid
}

fn costs(costs: &[(&str, usize)]) -> BTreeMap<String, usize> {
    costs.iter().map(|(what, times)| ((*what).to_owned(), *times)).collect()
}

#[test]
#[ignore = "slow"]
fn the_register_handles_messages_twice() {
    copies_do_no_harm(&scenarios::register::register());
}
