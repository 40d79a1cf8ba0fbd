//! Collects a run's evidence: when faults were injected, and when results were checked.

use super::state::State;
use crate::evidence::{Check, Checks, Evidence, Fact, Hit, Role};
use crate::options::ClientKind;
use kernel::control;
use node::NodeId;
use std::collections::BTreeMap;
use world::{EventKind, FaultKind, Faults};

/// The kinds of faults that end a process.
pub(super) const STOPPING: Faults = Faults::of(&[
    FaultKind::Crash,
    FaultKind::Restart,
    FaultKind::CrashLoop,
    FaultKind::PowerLoss,
    FaultKind::Reboot,
    FaultKind::FailedSync,
]);

const FINAL_ASSERTION: Check = Check::Assertion(Some(Role::Final));

#[derive(Default)]
pub(super) struct Collector {
    client_kind: ClientKind,
    pub(super) evidence: Evidence,
    /// When each of the case's kinds of faults was first injected.
    injected: BTreeMap<Hit, u64>,
    /// The same for the body's own faults.
    scripted: BTreeMap<Hit, u64>,
    /// For each check, the latest start and the latest end of a result that it has seen.
    results: BTreeMap<Check, (u64, u64)>,
    /// The start of each operation, and its kind if that is known.
    operations: Vec<(u64, Option<String>)>,
    /// The number of times that a closure has started as a node.
    pub(super) closures: u32,
}

impl Collector {
    pub(super) fn new(client_kind: ClientKind) -> Self {
        Self { client_kind, ..Self::default() }
    }

    pub(super) fn add(&mut self, fact: Fact) {
        self.evidence.facts.insert(fact);
    }

    /// Records that a wrong result of something that ran between these times would fail the case.
    pub(super) fn check(&mut self, check: Check, start: u64, end: u64) {
        let latest = self.results.entry(check).or_default();
        *latest = (latest.0.max(start), latest.1.max(end));
    }

    /// Records a response to a Rust test. Its body may do anything with it, so it counts as
    /// checked.
    pub(super) fn respond(&mut self, start: u64, end: u64) {
        if !self.client_kind.is_system() {
            self.check(Check::Body, start, end);
        }
    }

    /// Records the start of an operation, given as its `Debug` text. The kinds of a Rust test's
    /// operations are their enum's variants.
    pub(super) fn begin(&mut self, text: &str) {
        let name = text.split(|c: char| !c.is_alphanumeric() && c != '_').next();
        let is_kind = |name: &&str| name.starts_with(char::is_uppercase);
        let kind = name.filter(is_kind).filter(|_| !self.client_kind.is_system());
        if let Some(kind) = kind {
            self.evidence.operations.entry(kind.to_owned()).or_default().0 += 1;
        }
        self.operations.push((kernel::now(), kind.map(str::to_owned)));
    }

    /// Records that the operation with this number has succeeded.
    pub(super) fn succeed(&mut self, number: u32) {
        let (start, kind) = self.operations[number as usize].clone();
        if let Some(kind) = kind {
            self.evidence.operations.entry(kind).or_default().1 += 1;
        }
        self.respond(start, kernel::now());
    }

    /// Returns the checks of results that came after a fault. After a process has ended, a result
    /// may still be its own, unless its operation started later.
    fn checks_after(&self, kind: FaultKind, at: u64) -> Checks {
        let is_later =
            |&(start, end): &(u64, u64)| at <= if STOPPING.has(kind) { start } else { end };
        let later = self.results.iter().filter(|(_, times)| is_later(times));
        let mut checks: Checks = later.map(|(check, _)| *check).collect();
        // An earlier assertion that holds does not make up for a history that ends too soon.
        if self.results.contains_key(&Check::History) {
            checks.retain(|check| [Check::History, FINAL_ASSERTION].contains(check));
        }
        checks
    }
}

impl State {
    /// Records the injection of a fault, and the nodes that it stops.
    pub(super) fn note_injection(&mut self, kind: FaultKind, stops: &[NodeId], is_scripted: bool) {
        let Collector { injected, scripted, .. } = &mut self.collector;
        let times = if is_scripted { scripted } else { injected };
        let groups = stops.iter().filter_map(|node| self.names.get(node.index()));
        for group in groups.map(|name| Some(name.0.clone())).chain([None]) {
            times.entry(Hit { kind, group }).or_insert(kernel::now());
        }
    }

    /// Returns a warning if a machine has refused a connection because it listens on loopback.
    pub(super) fn unreachable_listener(&self) -> Option<String> {
        let (machine, port) = control::unreachable_listener()?;
        Some(format!(
            "{} refused another machine on port {port}, where it listens only on an address such \
             as 127.0.0.1: a server must listen on 0.0.0.0",
            self.name(self.column(machine)?)
        ))
    }

    /// Records the errors that calls which are not simulated have returned.
    pub(super) fn add_assumptions(&mut self) {
        self.collector.evidence.facts.extend(control::assumptions().into_iter().map(Fact::Assumed));
    }

    /// Completes the evidence of a run that has ended.
    pub(super) fn take_evidence(&mut self) -> Evidence {
        let unreachable = self.unreachable_listener().map(Fact::Unreachable);
        let effects = self.faults.plan.effects().without(Faults::of(&[FaultKind::ClientCrash]));
        let heal = self.trace.events.iter().rfind(|event| event.what == EventKind::Heal);
        let faults_end = heal.filter(|_| !effects.is_empty()).map_or(0, |event| event.at);
        let collector = &mut self.collector;
        let facts = &mut collector.evidence.facts;
        facts.extend(unreachable);
        facts.extend(control::fallbacks().into_iter().map(|call| Fact::Fallback(call.to_owned())));
        facts.extend((!effects.is_empty()).then_some(Fact::Effect));
        if facts.iter().any(|fact| matches!(fact, Fact::Unchecked(_))) {
            collector.results.retain(|check, _| *check == FINAL_ASSERTION);
        } else if collector.results.is_empty() {
            let why = match collector.client_kind.is_system() {
                false => "no operation succeeded",
                true => {
                    "no machine answered a client, and no assertion was evaluated after the start. \
                     Clients must use the machines' names"
                }
            };
            facts.insert(Fact::Unchecked(why.to_owned()));
        }

        let mut faults = std::mem::take(&mut collector.injected);
        faults.retain(|hit, _| effects.has(hit.kind));
        // Random delays and repeated requests have no time of their own.
        for kind in effects.iter() {
            faults.entry(Hit { kind, group: None }).or_insert(0);
        }
        // A Rust body that makes no call after its own fault checks it in some other way.
        let last_call = collector.operations.last().map_or(0, |(start, _)| *start);
        let last_call = if collector.client_kind.is_system() { u64::MAX } else { last_call };
        for (hit, at) in collector.scripted.iter().filter(|(_, at)| **at <= last_call) {
            faults.entry(hit.clone()).or_insert(*at);
        }
        let checked = |(hit, at): (Hit, u64)| (hit.clone(), collector.checks_after(hit.kind, at));
        let faults = faults.into_iter().map(checked).collect();
        let checks = collector.results.keys().copied().collect();
        Evidence { checks, faults, faults_end, ..collector.evidence.clone() }
    }
}
