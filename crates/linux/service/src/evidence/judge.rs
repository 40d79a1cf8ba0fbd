//! Decides what one case has checked, from what happened in it.
//!
//! The run and the body only report [`Event`]s. The rules about a whole search are in
//! [`rules`](super::rules).

use super::{Check, Checker, Checks, Evidence, Fact, Hit};
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use world::FaultKind;
use world::parts::STOPPING;

const FINAL_ASSERTION: Check = Check::Assertion(Some(Checker::Final));

/// A command of a system's workload.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    /// The command that runs before the faults.
    Setup,
    /// The client with this number.
    Client(u16),
    /// The command that runs beside the clients.
    Script,
    /// The command that runs after the heal.
    Final,
}

/// A program that reports or writes something.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Actor {
    /// A machine's program.
    Machine(NodeId),
    /// A command of the workload.
    Command(Role),
}

/// The parts that a system's workload has.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Parts {
    /// Whether it has clients, which the machines must answer.
    pub clients: bool,
    /// Whether a checker judges its history.
    pub checker: bool,
    /// Whether a script is its only command besides the setup.
    pub only_script: bool,
}

/// Something that has happened in a case. Times are in nanoseconds.
#[derive(Clone, PartialEq, Eq, Debug)]
#[cfg_attr(
    all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)),
    expect(missing_docs, reason = "each variant's text describes its fields")
)]
pub enum Event {
    /// A system's machines are ready, its setup is over, and its workload starts.
    Start(Parts),
    /// A fault is injected. `groups` are those of the machines that it stops.
    Fault { kind: FaultKind, groups: Vec<String>, is_scripted: bool },
    /// A command has sent a packet.
    Request(Role),
    /// A command sends data on a connection.
    Sent(Role),
    /// A command reads what a machine has sent or printed at this time.
    Reply { to: Role, sent: u64 },
    /// A command has seen a file that another program changed at this time.
    FileSeen { by: Role, writer: Actor, written: u64 },
    /// A Rust test gets the response to something that started at this time.
    Response { started: u64 },
    /// A test that is its own client ends without a failure.
    EndedWell,
    /// An operation is invoked. It has no `kind` if the checker skips it.
    Attempt { by: Role, kind: Option<String> },
    /// An operation succeeds.
    Success { by: Role, kind: String },
    /// The checker has judged a result that could have been wrong, of an operation at these times.
    Judged { start: u64, end: u64 },
    /// An `always` assertion is evaluated, in this incarnation of its machine.
    Assertion { by: Actor, id: String, incarnation: u32 },
    /// A command exits with 0.
    Exit(Role),
    /// All machines are ready again after the heal.
    Recovered,
    /// The requests that only decide recovery begin. Their events are no evidence.
    Added,
    /// A repeat of the final command has got its answers, and no check objects to them.
    Confirmed,
    /// The body or the checker says that it could check nothing, for this reason.
    Unchecked(String),
}

/// An event and its time.
pub(crate) struct TimedEvent {
    /// When it has happened, in nanoseconds.
    pub(crate) at: u64,
    pub(crate) event: Event,
}

/// Returns the evidence of a case with these events, which are in the order of their times.
pub(crate) fn judge(events: &[TimedEvent]) -> Evidence {
    let mut judge = Judge::default();
    for TimedEvent { at, event } in events {
        judge.add(*at, event);
    }
    judge.finish()
}

#[derive(Default)]
struct Judge<'a> {
    /// When a system's workload has started, and its parts.
    start: Option<(u64, Parts)>,
    /// When each kind of fault was first injected.
    faults: BTreeMap<Hit, u64>,
    /// The commands that have sent a packet.
    senders: BTreeSet<Role>,
    /// Whether a client has sent data on a connection, and whether a fault has followed that.
    has_sent: bool,
    is_interrupted: bool,
    /// Whether the requests that only decide recovery have begun.
    is_added: bool,
    /// For each command: each time at which it learned something from the machines, with the
    /// latest time that it then knew about.
    knowledge: BTreeMap<Role, Vec<(u64, u64)>>,
    /// The assertions that machines have evaluated before the workload started, and the latest
    /// incarnation of each machine to evaluate them.
    startup_assertions: BTreeMap<(NodeId, &'a str), u32>,
    /// For each check, the latest start and the latest end of a result that it has seen.
    results: BTreeMap<Check, (u64, u64)>,
    /// The attempts and the successes of each kind of operation, and whether they are the clients'.
    operations: BTreeMap<(&'a str, bool), (u32, u32)>,
    /// The commands that have invoked an operation.
    invokers: BTreeSet<Role>,
    evidence: Evidence,
}

impl Role {
    /// Returns the command's name in messages.
    pub fn describe(self) -> String {
        match self {
            Self::Setup => "the workload's setup".to_owned(),
            Self::Client(index) => format!("client {index}"),
            Self::Script => "the script".to_owned(),
            Self::Final => "final".to_owned(),
        }
    }

    /// Returns its number, if it is a client.
    pub fn client(self) -> Option<u16> {
        if let Self::Client(number) = self { Some(number) } else { None }
    }

    fn is_client(self) -> bool {
        self.client().is_some()
    }

    fn checker(self) -> Checker {
        if self.is_client() { Checker::Client } else { Checker::Final }
    }
}

impl<'a> Judge<'a> {
    fn add(&mut self, now: u64, event: &'a Event) {
        match event {
            Event::Confirmed if !self.parts().clients || self.known_to_clients().is_some() => {
                self.evidence.facts.retain(|fact| !matches!(fact, Fact::Unchecked(_)));
                self.operations
                    .retain(|(_, is_clients), (_, successes)| *is_clients || *successes > 0);
                self.check(Check::Recovery, now, now);
            }
            Event::Added | Event::Confirmed => self.is_added = true,
            _ if self.is_added => {}
            Event::Start(parts) => self.start = Some((now, *parts)),
            Event::Fault { kind, groups, .. } => {
                for group in groups.iter().cloned().map(Some).chain([None]) {
                    self.faults.entry(Hit { kind: *kind, group }).or_insert(now);
                }
                self.evidence.last_fault = now;
                self.is_interrupted = self.has_sent;
            }
            Event::Request(by) => _ = self.senders.insert(*by),
            Event::Sent(by) => self.has_sent |= by.is_client(),
            Event::Reply { to, sent } => self.learn(*to, now, Some(*sent)),
            Event::FileSeen { by, writer, written } => {
                // A command's notes are no newer than what it knew when it wrote them.
                let about = match *writer {
                    Actor::Machine(_) => Some(*written),
                    Actor::Command(writer) => self.known_at(writer, *written),
                };
                self.learn(*by, now, about);
            }
            Event::Response { started } => self.check(Check::Body, *started, now),
            Event::EndedWell => self.check(Check::End, now, now),
            Event::Attempt { by, kind } => {
                self.invokers.insert(*by);
                if let Some(kind) = kind {
                    self.operations.entry((kind, by.is_client())).or_default().0 += 1;
                }
            }
            Event::Success { by, kind } => {
                self.operations.entry((kind, by.is_client())).or_default().1 += 1;
            }
            Event::Judged { start, end } => self.check(Check::History, *start, *end),
            Event::Assertion { by: Actor::Machine(node), id, incarnation } => {
                self.machine_asserts(now, (*node, id), *incarnation);
            }
            Event::Assertion { by: Actor::Command(by), .. } => self.command_asserts(now, *by),
            Event::Exit(by) => {
                if let Some(at) = self.basis(*by).filter(|_| !self.parts().checker) {
                    self.check(Check::Exit(by.checker()), at, at);
                }
            }
            Event::Recovered => {
                if self.parts().only_script && !self.senders.contains(&Role::Script) {
                    self.check(Check::Recovery, now, now);
                }
            }
            Event::Unchecked(why) => _ = self.evidence.facts.insert(Fact::Unchecked(why.clone())),
        }
    }

    fn parts(&self) -> Parts {
        self.start.map_or_default(|(_, parts)| parts)
    }

    /// Records that a wrong result of something that ran between these times would fail the case.
    fn check(&mut self, check: Check, start: u64, end: u64) {
        let latest = self.results.entry(check).or_default();
        *latest = (latest.0.max(start), latest.1.max(end));
    }

    /// Records that a command learns about the machines' state at the time `about`. Their state
    /// before the workload says nothing about it.
    fn learn(&mut self, command: Role, now: u64, about: Option<u64>) {
        let is_news = |about: &u64| self.start.is_some_and(|(start, _)| *about >= start);
        if let Some(about) = about.filter(is_news) {
            let about = self.known_at(command, now).unwrap_or(0).max(about);
            self.knowledge.entry(command).or_default().push((now, about));
        }
    }

    /// Returns the latest state of the machines that a command knew about at a time.
    fn known_at(&self, command: Role, time: u64) -> Option<u64> {
        self.knowledge.get(&command)?.iter().rfind(|(at, _)| *at <= time).map(|(_, about)| *about)
    }

    /// Returns the latest state of the machines that any client knows about.
    fn known_to_clients(&self) -> Option<u64> {
        let clients = self.knowledge.keys().filter(|command| command.is_client());
        clients.filter_map(|client| self.known_at(*client, u64::MAX)).max()
    }

    fn have_clients_sent(&self) -> bool {
        self.senders.iter().any(|command| command.is_client())
    }

    /// Returns the time of the state that a command's own checks are about. If no machine has
    /// answered a client, the other commands have nothing to compare that state with, unless a
    /// fault has interrupted a request, which may have damaged it.
    fn basis(&self, command: Role) -> Option<u64> {
        let is_vacuous = self.parts().clients && self.known_to_clients().is_none();
        self.known_at(command, u64::MAX).filter(|_| !is_vacuous || self.is_interrupted)
    }

    fn command_asserts(&mut self, now: u64, by: Role) {
        if self.start.is_none() {
            return;
        }
        if let Some(at) = self.basis(by) {
            self.check(Check::Assertion(Some(by.checker())), at, at);
        } else if !self.senders.contains(&by) {
            // It has not asked the machines, so it knows at most what the clients do.
            let at = if self.have_clients_sent() { self.known_to_clients() } else { Some(now) };
            at.into_iter().for_each(|at| self.check(Check::Assertion(None), at, at));
        }
    }

    fn machine_asserts(&mut self, now: u64, key: (NodeId, &'a str), incarnation: u32) {
        if self.start.is_none() {
            self.startup_assertions.insert(key, incarnation);
            return;
        }
        let previous = self.startup_assertions.get_mut(&key);
        let is_restart =
            previous.is_some_and(|last| std::mem::replace(last, incarnation) != incarnation);
        // A restart has something to recover only if a machine has served a client.
        let needs_clients = is_restart || self.parts().clients && self.have_clients_sent();
        if !needs_clients || self.known_to_clients().is_some() {
            self.check(Check::Assertion(None), now, now);
        }
    }

    fn finish(mut self) -> Evidence {
        let Parts { clients, checker, .. } = self.parts();
        let is_main = |by: &Role| by.is_client() || *by == Role::Script || !clients;
        if checker && !self.invokers.iter().any(is_main) {
            let why = "no client wrote to $TRIBUNAL_HISTORY: append a line of JSON before and \
                 after each operation, or remove `check`";
            self.evidence.facts.insert(Fact::Unchecked(why.to_owned()));
        }
        if self.evidence.facts.iter().any(|fact| matches!(fact, Fact::Unchecked(_))) {
            self.results.retain(|check, _| *check == FINAL_ASSERTION);
        } else if self.results.is_empty() {
            self.evidence.facts.insert(Fact::Unchecked(self.why_unchecked().to_owned()));
        }
        // The clients' counts come last, so that no other command's successes stand for theirs.
        let operations =
            self.operations.iter().map(|((kind, _), counts)| ((*kind).to_owned(), *counts));
        let faults = self.faults.iter().map(|(hit, at)| (hit.clone(), self.checks_after(hit, *at)));
        Evidence {
            operations: operations.collect(),
            checks: self.results.keys().copied().collect(),
            faults: faults.collect(),
            ..self.evidence.clone()
        }
    }

    fn why_unchecked(&self) -> &'static str {
        match self.start {
            None => "no operation succeeded",
            Some((_, parts)) if !parts.clients => {
                "no machine answered the script or final, and no assertion was evaluated after the \
                 start"
            }
            Some(_) => {
                "no machine answered a client, and no assertion was evaluated after the start. \
                 Clients must use the machines' names, and can read $TRIBUNAL_PLAN only once"
            }
        }
    }

    /// Returns the checks of results that came after a fault. After a process has ended, a result
    /// may still be its own, unless its operation started later.
    fn checks_after(&self, hit: &Hit, at: u64) -> Checks {
        let is_later =
            |&(start, end): &(u64, u64)| at <= if STOPPING.has(hit.kind) { start } else { end };
        let later = self.results.iter().filter(|(_, times)| is_later(times));
        let mut checks: Checks = later.map(|(check, _)| *check).collect();
        // A test that never asks a crashed server ends well too.
        checks.remove(&Check::End);
        // An earlier assertion that holds does not make up for a history that ends too soon.
        if self.results.contains_key(&Check::History) {
            checks
                .retain(|check| [Check::History, FINAL_ASSERTION, Check::Recovery].contains(check));
        }
        checks
    }
}

#[cfg(test)]
mod tests;
