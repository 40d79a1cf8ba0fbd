//! Collects the events from which [`judge`] derives a run's evidence.
//!
//! A run without a violation proves something only if its checks could have failed. *Evidence*
//! shows that: a client has read a reply after a fault, for example. An *actor* is a machine's
//! program or a *command* of the workload, and a *transfer* is one send or read on a connection.

use crate::evidence::error_replies::HttpLink;
use crate::evidence::judge::{Actor, Event, Role, judge};
use crate::evidence::{Evidence, Fact};
use crate::execution::state::State;
use kernel::control;
use node::NodeId;
use wire::http::Transport;
use world::{FaultKind, Faults};

impl State {
    /// Records the injection of a fault, and the nodes that it stops.
    pub(in crate::execution) fn note_injection(
        &mut self,
        kind: FaultKind,
        stops: &[NodeId],
        is_scripted: bool,
    ) {
        self.note_injection_at(kernel::now(), kind, stops, is_scripted);
    }

    /// Records the injection of a fault of any kind at the time `at`, which may be in the past.
    pub(in crate::execution) fn note_injection_at(
        &mut self,
        at: u64,
        kind: FaultKind,
        stops: &[NodeId],
        is_scripted: bool,
    ) {
        self.faults.note_injected(kind);
        let nodes = stops.iter().filter(|node| self.topology.is_node(**node));
        let groups = nodes.map(|node| self.topology.group_name(*node).to_owned()).collect();
        self.findings.collector.report(at, Event::Fault { kind, groups, is_scripted });
    }

    /// Returns the program that was running on a machine at a time.
    pub(in crate::execution) fn actor(&self, node: NodeId, at: u64) -> Actor {
        // The ids are those of the nodes, then of the clients, and then of the body, whose machine
        // runs all other commands.
        match node.0.checked_sub(self.topology.node_count() as u16) {
            None => Actor::Machine(node),
            Some(client) if client < self.topology.client_count() => {
                Actor::Command(Role::Client(client))
            }
            Some(_) => {
                Actor::Command(self.findings.collector.command_at(at).unwrap_or(Role::Setup))
            }
        }
    }

    /// Records the sends and the observed file changes of the command `by` since the last call.
    pub(in crate::execution) fn observe(&mut self, by: Role) {
        self.catch_up();
        let client = by.client().unwrap_or(self.topology.client_count());
        let machine = self.topology.kernel_id(self.topology.client(client));
        let now = kernel::now();
        if control::take_has_sent(machine) {
            self.findings.collector.report(now, Event::Request(by));
        }
        for change in control::take_sightings(machine) {
            let Some(node) = self.topology.column(change.writer) else { continue };
            let writer = self.actor(node, change.at);
            let written = change.at;
            self.findings.collector.report(now, Event::FileSeen { by, writer, written });
        }
    }

    /// Records the latest transfer as evidence if it is a command's send, or a command's read of
    /// bytes that a node has sent.
    pub(in crate::execution) fn note_reply(&mut self) {
        let [earlier @ .., latest] = &self.trace.transfers[..] else { return };
        if self.input.test.programs().is_none() {
            return;
        }

        // `from` is the machine that has made the system call, for a read too.
        let Actor::Command(command) = self.actor(latest.address.from, latest.at) else { return };
        if latest.is_send {
            return self.findings.collector.report(latest.at, Event::Sent(command));
        }

        // Find the last send whose bytes this read has reached.
        let send = earlier.iter().rfind(|transfer| {
            transfer.is_send
                && transfer.message.stream == latest.message.stream
                && transfer.message.bytes.start < latest.message.bytes.end
        });
        if let Some(send) = send.filter(|send| self.topology.is_node(send.address.from)) {
            self.findings.collector.note_reply(command, send.address.from, send.at, latest.at);
        }
    }

    /// Returns a warning if a machine has refused a connection because it listens on loopback.
    pub(in crate::execution) fn unreachable_listener(&self) -> Option<String> {
        let (machine, port) = control::unreachable_listener()?;
        Some(format!(
            "{} refused another machine on port {port}, where it listens only on an address such \
             as 127.0.0.1: a server must listen on 0.0.0.0",
            self.topology.name(self.topology.column(machine)?)
        ))
    }

    /// Records the assumed errors that unsimulated system calls have returned.
    pub(in crate::execution) fn add_assumptions(&mut self) {
        for fact in assumptions() {
            self.findings.add(fact);
        }
    }

    /// Records the calls that have failed with `ENOSYS`, as on an older kernel.
    pub(in crate::execution) fn add_fallbacks(&mut self) {
        for call in control::fallbacks() {
            self.findings.add(Fact::Fallback(call.to_owned()));
        }
    }

    /// Returns the evidence of a run that has ended.
    pub(in crate::execution) fn take_evidence(&mut self) -> Evidence {
        // These are the kinds of faults that have had an effect on the machines under test.
        let effects = self.faults.plan.effects().without(Faults::of(&[FaultKind::ClientCrash]));
        let effects = effects.and(self.faults.service.effects());
        self.add_drawn_kinds();

        // The only node is the one on which a test without clients runs its own body.
        let is_alone = self.topology.tester().is_some() && self.topology.node_count() == 1;
        let mut evidence = judge(&self.findings.collector.take_events(effects, is_alone));
        evidence.faults_end =
            if effects.is_empty() { 0 } else { self.trace.healed_at().unwrap_or(0) };
        self.add_fallbacks();

        let facts = &mut evidence.facts;
        facts.extend(self.findings.facts().iter().cloned());
        facts.extend(self.failover_facts());
        facts.extend(control::http_links().into_iter().filter_map(|link| self.http_fact(link)));
        facts.extend(self.unreachable_listener().map(Fact::Unreachable));
        if control::has_seccomp_filter() {
            let note = "a seccomp filter was accepted, but is not enforced";
            facts.insert(Fact::Note(note.to_owned()));
        }
        if !effects.is_empty() {
            facts.insert(Fact::Effect);
        }
        evidence
    }

    /// Returns a fact that names the groups at both ends of an HTTP link. Returns `None` for a link
    /// of the test's body, which no fault affects.
    fn http_fact(&self, link: kernel::HttpLink) -> Option<Fact> {
        if [link.caller, link.server].contains(&kernel::Id::TEST) {
            return None;
        }

        let group = |id| self.topology.is_node(id).then(|| self.topology.group_name(id).to_owned());
        let caller = group(self.topology.column(link.caller)?);
        let server = group(self.topology.column(link.server)?);
        let obstacle = (link.transport != Transport::Http1).then(|| link.transport.name().into());
        Some(Fact::Http(HttpLink { caller, server, obstacle }))
    }
}

/// Returns a fact for each assumed error that an unsimulated system call has returned so far.
pub(in crate::execution) fn assumptions() -> impl Iterator<Item = Fact> {
    control::assumptions().into_iter().map(|(call, error)| Fact::Unsimulated(call, error))
}
