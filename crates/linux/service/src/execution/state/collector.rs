//! The timed events from which a run's evidence is derived.
//!
//! A result checks something only if it follows the fault that could have made it wrong, so the
//! order of faults, requests and replies matters. A *role* identifies a command: a client, the
//! setup, the script or the final command.

use crate::evidence::judge::{Actor, Event, Role, TimedEvent};
use crate::evidence::recovery::Asked;
use crate::test::Test;
use node::NodeId;
use std::collections::BTreeMap;
use world::Faults;
use world::parts::STOPPING;

/// The events of a run's evidence. An operation's number is its position among those begun.
#[derive(Default)]
pub(in crate::execution) struct Collector {
    /// Whether the body says what each result has checked.
    reports_checks: bool,
    /// The events in the order of their reports, which is not always that of their times.
    events: Vec<TimedEvent>,
    /// The commands that have run on the body's machine, in order.
    own_commands: Vec<OwnCommand>,
    /// The last reply that each command has read.
    last_replies: BTreeMap<Role, LastReply>,
    /// The operations, by number.
    operations: Vec<Operation>,
}

/// A run of a command on the body's machine.
struct OwnCommand {
    start: u64,
    role: Role,
}

/// The last reply that a command has read.
struct LastReply {
    read_at: u64,
    sender: NodeId,
}

/// An operation that has begun.
#[derive(Clone)]
struct Operation {
    start: u64,
    /// Its kind, if that is known.
    kind: Option<String>,
}

impl Collector {
    pub(super) fn new(test: &Test) -> Self {
        Self { reports_checks: test.policy().reports_checks, ..Self::default() }
    }

    pub(in crate::execution) fn report(&mut self, at: u64, event: Event) {
        self.events.push(TimedEvent { at, event });
    }

    /// Attributes what the body's machine does from now on to a command.
    pub(in crate::execution) fn begin_command(&mut self, command: Role) {
        self.own_commands.push(OwnCommand { start: kernel::now(), role: command });
    }

    /// Returns the latest command that had begun on the body's machine by a time.
    pub(in crate::execution) fn command_at(&self, at: u64) -> Option<Role> {
        self.own_commands.iter().rfind(|own| own.start <= at).map(|own| own.role)
    }

    /// Returns when a command has first begun on the body's machine.
    pub(in crate::execution) fn first_start(&self, command: Role) -> Option<u64> {
        self.own_commands.iter().find(|own| own.role == command).map(|own| own.start)
    }

    /// Records that a command reads, at the time `at`, what a node has sent at the time `sent`.
    pub(in crate::execution) fn note_reply(&mut self, to: Role, from: NodeId, sent: u64, at: u64) {
        self.last_replies.insert(to, LastReply { read_at: at, sender: from });
        self.report(at, Event::Reply { to, sent });
    }

    /// Returns the sender of the last reply that a command read, unless that was before `since`.
    pub(in crate::execution) fn replier(&self, command: Role, since: u64) -> Option<NodeId> {
        let reply = self.last_replies.get(&command)?;
        (reply.read_at >= since).then_some(reply.sender)
    }

    /// Records a response to a Rust test. The harness cannot see what the body does with a
    /// response, so it counts every one as checked.
    pub(in crate::execution) fn respond(&mut self, started: u64, end: u64) {
        if !self.reports_checks {
            self.report(end, Event::Response { started });
        }
    }

    /// Records the start of an operation, given as its `Debug` text. The kinds of a Rust test's
    /// operations are their enum's variants.
    pub(in crate::execution) fn begin(&mut self, text: &str) {
        let name = text.split(|c: char| !c.is_alphanumeric() && c != '_').next();
        let is_kind = |name: &&str| name.starts_with(char::is_uppercase);
        let kind = name.filter(is_kind).filter(|_| !self.reports_checks);
        let kind = kind.map(str::to_owned);

        let now = kernel::now();
        if kind.is_some() {
            self.report(now, Event::Attempt { by: Role::Client(0), kind: kind.clone() });
        }
        self.operations.push(Operation { start: now, kind });
    }

    /// Records that the operation with this number has succeeded.
    pub(in crate::execution) fn succeed(&mut self, number: u32) {
        let Operation { start, kind } = self.operations[number as usize].clone();
        if let Some(kind) = kind {
            self.report(kernel::now(), Event::Success { by: Role::Client(0), kind });
        }
        self.respond(start, kernel::now());
    }

    /// Returns all that a command has sent since this time, as one operation.
    pub(in crate::execution) fn traffic(&self, command: Role, since: u64) -> Option<Asked> {
        let events: Vec<_> = self.events.iter().filter(|timed| timed.at >= since).collect();
        Asked::of_traffic(&events, command, kernel::now())
    }

    /// Returns whether a command has used the network or seen a machine's file since this time.
    pub(in crate::execution) fn has_contact(&self, command: Role, since: u64) -> bool {
        let mut recent = self.events.iter().rev().filter(|timed| timed.at >= since);
        recent.any(|timed| match timed.event {
            Event::Reply { to: by, .. }
            | Event::Request(by)
            | Event::FileSeen { by, writer: Actor::Machine(_), .. } => by == command,
            _ => false,
        })
    }

    /// Takes the events in order of time, without the faults that need no evidence. `effects` are
    /// the kinds of generated faults that have had an effect. `is_alone` means that the test's own
    /// machine is the only node.
    pub(in crate::execution) fn take_events(
        &mut self,
        effects: Faults,
        is_alone: bool,
    ) -> Vec<TimedEvent> {
        let last_call = self.operations.last().map_or(0, |operation| operation.start);
        let mut events = std::mem::take(&mut self.events);
        let mut untimed = effects;

        events.retain(|timed| match timed.event {
            Event::Fault { kind, is_scripted: false, .. } => {
                untimed = untimed.without(Faults::NONE.with(kind));
                effects.has(kind)
            }
            // A Rust test can check a scripted fault in other ways, such as by a call that must
            // fail. So keep only those that stop a process and are followed by a call.
            Event::Fault { kind, .. } => {
                self.reports_checks || STOPPING.has(kind) && timed.at <= last_call
            }
            _ => true,
        });

        // Effective kinds without an event, such as random delays and losses, are placed at time 0.
        // Skip them if the test has no other machine: they hit the test itself, whose result checks
        // them.
        if !is_alone {
            let fault = |kind| Event::Fault { kind, groups: Vec::new(), is_scripted: false };
            events
                .splice(0..0, untimed.iter().map(|kind| TimedEvent { at: 0, event: fault(kind) }));
        }
        events.sort_by_key(|timed| timed.at);
        events
    }
}

#[test]
fn a_late_report_hides_no_contact() {
    let mut collector = Collector::default();
    collector.report(20, Event::Request(Role::Script));
    // A stalled sync is reported when it ends, with the time at which it began.
    collector.report(5, Event::Request(Role::Script));

    assert!(collector.has_contact(Role::Script, 10));
    assert!(!collector.has_contact(Role::Script, 30));
}
