//! Tests the kits on small local implementations, correct and broken. This file has a log with one
//! primary.

mod document;
mod membership;
#[path = "../../src/foreign/log/replace.rs"]
mod replace;
mod saved;
mod stalls;

use explorer::{AnyScenario, case_of_seed, judge, judge_recorded};
use std::collections::BTreeMap;
use std::time::Duration;
use tribunal::foreign::log::{
    Boot, Command, Entry, LogScenario, Op, Refused, ReplicatedLog, Setup, settled_at,
};
use tribunal::foreign::progress::{Standing, leader_gets_on};
use tribunal::foreign::{self, Foreign, Journal};
use tribunal::prelude::*;
use world::{Case, EventKind, Seed};

/// Server 0 is the primary, and broadcasts its decisions on every tick. `DECIDES` selects when it
/// decides an entry.
struct Primary<const DECIDES: u8> {
    me: NodeId,
    setup: Setup,
    log: Vec<Command>,
    decided: usize,
    /// The length of each server's durable log.
    has: BTreeMap<NodeId, usize>,
    disk: Journal<(usize, Command)>,
    out: Vec<(NodeId, Foreign<Msg>)>,
}

/// When a majority has stored the entry.
const MAJORITY: u8 = 0;
/// When the primary has stored it.
const ALONE: u8 = 1;
/// Before the primary has stored it.
const EARLY: u8 = 2;
/// At the next tick, which syncs.
const LATER: u8 = 3;
/// Not at all.
const NEVER: u8 = 4;
/// Like `ALONE`, and it also sends to a server that does not exist.
const STRAY: u8 = 5;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(crate = "tribunal::serde")]
enum Msg {
    /// The whole log, and the number of decided entries.
    Log(Vec<Command>, usize),
    /// The length of the sender's durable log.
    Has(usize),
}

impl<const DECIDES: u8> Primary<DECIDES> {
    fn leads(&self) -> bool {
        self.me == NodeId(0)
    }

    fn append(&mut self, command: Command) {
        self.disk.write((self.log.len(), command.clone()));
        self.log.push(command);
    }

    fn decide(&mut self) {
        let majority = usize::from(self.setup.servers) / 2;
        let at = |length: usize| self.has.values().filter(|has| **has >= length).count();
        let safe = (0..=self.log.len()).rev().find(|length| at(*length) >= majority);
        let all = match DECIDES {
            MAJORITY => safe,
            LATER | NEVER => None,
            _ => Some(self.log.len()),
        };
        self.decided = self.decided.max(all.unwrap_or(0));
    }
}

impl<const DECIDES: u8> ReplicatedLog for Primary<DECIDES> {
    type Msg = Foreign<Msg>;
    type Call = (usize, Command);
    const NOISE: &[&str] = &["Log", "Has"];
    const SHORT: &[(&str, &str)] = &[("#", "call ")];

    fn start(boot: Boot<'_, Self::Call>) -> Self {
        let log = boot.calls.iter().map(|(_, command)| command.clone()).collect();
        let (has, out) = Default::default();
        Self { me: boot.me, setup: boot.setup, log, decided: 0, has, disk: boot.journal, out }
    }

    fn tick(&mut self) {
        if self.leads() {
            if DECIDES == LATER {
                self.disk.sync();
                self.decided = self.log.len();
            }
            for peer in (1..self.setup.servers + u16::from(DECIDES == STRAY)).map(NodeId) {
                self.out.push((peer, Foreign::new(Msg::Log(self.log.clone(), self.decided))));
            }
        }
    }

    fn receive(&mut self, from: NodeId, message: Foreign<Msg>) {
        match message.0 {
            Msg::Log(log, decided) => {
                for command in log.iter().skip(self.log.len()).cloned().collect::<Vec<_>>() {
                    self.append(command);
                }
                self.disk.sync();
                self.decided = self.decided.max(decided);
                self.out.push((from, Foreign::new(Msg::Has(self.log.len()))));
            }
            Msg::Has(length) => {
                let has = self.has.entry(from).or_default();
                *has = length.max(*has);
                self.decide();
            }
        }
    }

    fn propose(&mut self, command: Command) -> Result<(), Refused> {
        if !self.leads() {
            return Err(Refused::NotLeader(Some(NodeId(0))));
        }
        self.append(command);
        if DECIDES != EARLY && DECIDES != LATER {
            self.disk.sync();
        }
        self.decide();
        Ok(())
    }

    fn messages(&mut self) -> Vec<(NodeId, Self::Msg)> {
        std::mem::take(&mut self.out)
    }

    fn leader(&self) -> Option<NodeId> {
        Some(NodeId(0))
    }

    fn decided(&self) -> Vec<Entry> {
        self.log[..self.decided].iter().cloned().map(Entry::Command).collect()
    }
}

/// Creates the scenario. No node is permanently lost, because there is only one primary.
fn primary<const DECIDES: u8>() -> LogScenario<Primary<DECIDES>> {
    let mut scenario = LogScenario::new("primary");
    scenario.shape.may_lose = 0;
    scenario
}

/// Also requires every request to complete, which takes longer runs.
fn patient<const DECIDES: u8>() -> LogScenario<Primary<DECIDES>> {
    LogScenario { progress: true, ..primary() }
}

#[test]
#[ignore = "slow"]
fn a_log_that_asks_a_majority_holds() {
    explore(&patient::<MAJORITY>(), Budget::seeds(600)).assert_holds();
}

/// A decision counts only once it is on disk. An earlier crash undoes both.
#[test]
#[ignore = "slow"]
fn a_log_that_decides_alone_once_it_is_on_disk_holds() {
    explore(&patient::<ALONE>(), Budget::seeds(600)).assert_holds();
}

#[test]
fn a_log_that_decides_too_early_is_found_broken() {
    let explored = explore(&primary::<EARLY>(), Budget { first: true, ..Budget::seeds(5_000) });
    let counterexample = explored.assert_violated();
    assert!(
        counterexample.after.1 <= 2,
        "{:?}\n{}",
        counterexample.after,
        counterexample.story.join("\n")
    );
}

/// Ordered links stay ordered in every case, including the shrunk one.
#[test]
#[ignore = "slow"]
fn ordered_links_stay_ordered() {
    let mut scenario = primary::<EARLY>();
    scenario.shape.ordered = true;
    let explored = explore(&scenario, Budget { first: true, ..Budget::seeds(5_000) });
    let repro = &explored.assert_violated().repro;
    assert!(repro.contains("profile = \"stream\""), "{repro}");
    for seed in (0..20).map(Seed) {
        let case = case_of_seed(&scenario, seed, &CaseOptions::default());
        assert_eq!(case.network.profile, world::Profile::Stream);
        assert!(settled_at(&case) > case.heal_at);
    }
}

/// Creates a case with one write at the primary, and no faults.
fn calm<const DECIDES: u8>(scenario: &LogScenario<Primary<DECIDES>>) -> Case<Op, Setup> {
    let narrow =
        CaseOptions { faults: Some(Faults::NONE), max_calls: Some(1), ..CaseOptions::default() };
    let mut case = case_of_seed(scenario, Seed(0), &narrow);
    (case.calls[0].op, case.calls[0].at) = (Op::Write(1), Duration::ZERO);
    Case { nodes: vec![Setup { servers: 3, tick_ms: 10 }; 3], ..case }
}

fn signature<S: Scenario>(scenario: &S, case: &CaseFor<S>) -> String {
    judge(scenario, case).verdict.anomaly().map_or_default(Anomaly::signature)
}

/// Returns the signatures found in this many cases.
fn signatures(scenario: &dyn AnyScenario, cases: u64) -> Vec<String> {
    let report = scenario.explore(&Budget::seeds(cases), &Default::default());
    report.findings.iter().map(|finding| finding.anomaly.signature()).collect()
}

#[test]
#[ignore = "slow"]
fn a_sync_in_a_later_handler_makes_writes_durable() {
    let scenario = primary::<LATER>();
    let (_, record) = judge_recorded(&scenario, &calm(&scenario));
    let forced = record.events.iter().filter(|e| (e.what, e.node) == (EventKind::Force, NodeId(0)));
    assert_eq!(forced.map(|event| &event.text).collect::<Vec<_>>(), ["Sync"]);
    assert_eq!(signatures(&scenario, 300), [""; 0]);
}

#[test]
fn a_leader_in_office_must_get_on_unless_messages_are_still_late() {
    let scenario = primary::<NEVER>();
    let mut case = calm(&scenario);
    assert_eq!(signature(&scenario, &case), "progress / leader does not get on");
    (case.network.delay, case.network.tail) = (1, case.end_at - case.heal_at);
    assert_eq!(signature(&scenario, &case), "");
}

#[test]
fn a_leader_without_a_majority_or_with_slow_links_is_given_time() {
    let mut case = calm(&primary::<NEVER>());
    let (long, leader) = (Duration::from_secs(2), Some(NodeId(0)));
    let servers =
        [0, 1].map(NodeId).map(|id| Standing { id, leader, follows_for: long, stuck_for: long });
    assert!(leader_gets_on(&case, &servers, Duration::ZERO).is_violated());
    assert!(leader_gets_on(&case, &servers[..1], Duration::ZERO).holds());
    (case.network.slowest, case.end_at) = (long / 10, long * 100);
    assert!(leader_gets_on(&case, &servers, Duration::ZERO).holds());
}

#[test]
#[ignore = "slow"]
fn a_message_to_no_server_is_named_and_can_be_set_aside() {
    let scenario = primary::<STRAY>();
    let verdict = judge(&scenario, &calm(&scenario)).verdict;
    let anomaly = verdict.anomaly().expect("a finding");
    assert!(anomaly.message.ends_with("to n3, but the nodes are n0 to n2"), "{anomaly}");
    let budget = Budget { except: vec!["transport / no such node".into()], ..Budget::seeds(30) };
    let report = scenario.explore(&budget, &Default::default());
    assert_eq!((report.findings.len(), report.known.len()), (0, 1));
}

#[test]
fn a_trace_has_short_texts_and_no_noise() {
    let scenario = primary::<NEVER>();
    let counterexample =
        explorer::any::counterexample(&scenario, calm(&scenario), false).expect("it fails");
    let trace = counterexample.story.join("\n");
    assert!(trace.contains("(leads)") && trace.contains("call 0=1"), "{trace}");
    assert!(!trace.contains("Has(") && trace.matches('⋯').count() == 1, "{trace}");
}

#[test]
fn envelopes_are_left_out() {
    let cases = [
        ("Paxos(Letter { to: (1, 2), msg: Vote(Vote { n: 3 }) })", "Vote { n: 3 }"),
        ("Vote(Vote { n: 3 })", "Vote { n: 3 }"),
        ("Ack(3)", "Ack(3)"),
        ("Letter { msg: None }", "None"),
        ("", ""),
    ];
    for (text, expected) in cases {
        assert_eq!(foreign::text(&format_args!("{text}")), expected);
    }
}
