//! The facts and events from which a run's evidence is derived.

use crate::evidence::Fact;
use crate::evidence::judge::{Actor, Event, Role};
use crate::evidence::recovery::Asked;
use crate::options::ClientKind;
use node::NodeId;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(in crate::execution) struct Collector {
    pub(in crate::execution) client_kind: ClientKind,
    pub(in crate::execution) facts: BTreeSet<Fact>,
    pub(in crate::execution) events: Vec<(u64, Event)>,
    /// The commands that have run on the body's machine, each with its start.
    pub(in crate::execution) own_commands: Vec<(u64, Role)>,
    /// When each command has last read a reply, and whose.
    pub(in crate::execution) repliers: BTreeMap<Role, (u64, NodeId)>,
    /// The start of each operation, and its kind if that is known.
    pub(in crate::execution) operations: Vec<(u64, Option<String>)>,
    /// The number of times that a closure has started as a node.
    pub(in crate::execution) closures: u32,
}

impl Collector {
    pub(in crate::execution) fn new(client_kind: ClientKind) -> Self {
        Self { client_kind, ..Self::default() }
    }

    pub(in crate::execution) fn add(&mut self, fact: Fact) {
        match fact {
            Fact::Unchecked(why) => self.report(kernel::now(), Event::Unchecked(why)),
            fact => _ = self.facts.insert(fact),
        }
    }

    pub(in crate::execution) fn report(&mut self, at: u64, event: Event) {
        self.events.push((at, event));
    }

    /// Records a response to a Rust test. Its body may do anything with it, so it counts as
    /// checked.
    pub(in crate::execution) fn respond(&mut self, started: u64, end: u64) {
        if !self.client_kind.is_system() {
            self.report(end, Event::Response { started });
        }
    }

    /// Records the start of an operation, given as its `Debug` text. The kinds of a Rust test's
    /// operations are their enum's variants.
    pub(in crate::execution) fn begin(&mut self, text: &str) {
        let name = text.split(|c: char| !c.is_alphanumeric() && c != '_').next();
        let is_kind = |name: &&str| name.starts_with(char::is_uppercase);
        let kind = name.filter(is_kind).filter(|_| !self.client_kind.is_system());
        let (now, kind) = (kernel::now(), kind.map(str::to_owned));
        if kind.is_some() {
            self.report(now, Event::Attempt { by: Role::Client(0), kind: kind.clone() });
        }
        self.operations.push((now, kind));
    }

    /// Records that the operation with this number has succeeded.
    pub(in crate::execution) fn succeed(&mut self, number: u32) {
        let (start, kind) = self.operations[number as usize].clone();
        if let Some(kind) = kind {
            self.report(kernel::now(), Event::Success { by: Role::Client(0), kind });
        }
        self.respond(start, kernel::now());
    }

    /// Returns all that a command has sent since this time, as one operation.
    pub(in crate::execution) fn traffic(&self, command: Role, since: u64) -> Option<Asked> {
        let events: Vec<_> = self.events.iter().filter(|(at, _)| *at >= since).collect();
        Asked::of_traffic(&events, command, kernel::now())
    }

    /// Returns whether a command has used the network or seen a machine's file since this time.
    pub(in crate::execution) fn has_contact(&self, command: Role, since: u64) -> bool {
        self.events.iter().rev().take_while(|(at, _)| *at >= since).any(|(_, event)| match *event {
            Event::Reply { to: by, .. }
            | Event::Request(by)
            | Event::FileSeen { by, writer: Actor::Machine(_), .. } => by == command,
            _ => false,
        })
    }
}
