//! Collects the events from which [`judge`] derives a run's evidence.

use crate::evidence::error_replies::HttpLink;
use crate::evidence::judge::{Actor, Event, Role, judge};
use crate::evidence::{Evidence, Fact};
use crate::execution::state::State;
use crate::execution::state::collector::Collector;
use kernel::control;
use node::NodeId;
use wire::http::Transport;
use world::parts::{AnyKind, STOPPING};
use world::{EventKind, FaultKind, Faults};

impl State {
    /// Records the injection of a fault, and the nodes that it stops.
    pub(in crate::execution) fn note_injection(
        &mut self,
        kind: FaultKind,
        stops: &[NodeId],
        is_scripted: bool,
    ) {
        self.note_injection_at(kernel::now(), kind.into(), stops, is_scripted);
    }

    pub(in crate::execution) fn note_injection_at(
        &mut self,
        at: u64,
        kind: AnyKind,
        stops: &[NodeId],
        is_scripted: bool,
    ) {
        self.service.injected = self.service.injected.with(kind);
        let groups = stops.iter().filter_map(|node| self.names.get(node.index()));
        let groups = groups.map(|name| name.0.clone()).collect();
        self.collector.report(at, Event::Fault { kind, groups, is_scripted });
    }

    /// Returns the program that was running on a machine at a time.
    pub(in crate::execution) fn actor(&self, node: NodeId, at: u64) -> Actor {
        match node.0.checked_sub(self.machines.len() as u16) {
            None => Actor::Machine(node),
            Some(client) if client < self.clients.count() => Actor::Command(Role::Client(client)),
            Some(_) => {
                let own = self.collector.own_commands.iter().rfind(|(start, _)| *start <= at);
                Actor::Command(own.map_or(Role::Setup, |(_, command)| *command))
            }
        }
    }

    /// Reports what the kernel has seen a command do since this was last called for it.
    pub(in crate::execution) fn observe(&mut self, by: Role) {
        self.catch_up();
        let client = by.client().unwrap_or(self.clients.count());
        let (machine, now) = (self.kernel_id(self.client(client)), kernel::now());
        if control::take_has_sent(machine) {
            self.collector.report(now, Event::Request(by));
        }
        for change in control::take_sightings(machine) {
            let Some(node) = self.column(change.writer) else { continue };
            let (writer, written) = (self.actor(node, change.at), change.at);
            self.collector.report(now, Event::FileSeen { by, writer, written });
        }
    }

    /// Reports the latest transfer, if a command sends or reads what a node has sent.
    pub(in crate::execution) fn note_reply(&mut self) {
        let [earlier @ .., read] = &self.trace.transfers[..] else { return };
        if !self.options.client_kind.is_program() {
            return;
        }
        let Actor::Command(to) = self.actor(read.address.from, read.at) else { return };
        if read.is_send {
            return self.collector.report(read.at, Event::Sent(to));
        }
        let send = earlier.iter().rfind(|transfer| {
            transfer.is_send
                && transfer.message.stream == read.message.stream
                && transfer.message.bytes.start < read.message.bytes.end
        });
        if let Some(send) = send.filter(|send| send.address.from.index() < self.machines.len()) {
            self.collector.repliers.insert(to, (read.at, send.address.from));
            self.collector.report(read.at, Event::Reply { to, sent: send.at });
        }
    }

    /// Returns a warning if a machine has refused a connection because it listens on loopback.
    pub(in crate::execution) fn unreachable_listener(&self) -> Option<String> {
        let (machine, port) = control::unreachable_listener()?;
        Some(format!(
            "{} refused another machine on port {port}, where it listens only on an address such \
             as 127.0.0.1: a server must listen on 0.0.0.0",
            self.name(self.column(machine)?)
        ))
    }

    /// Records the errors that calls which are not simulated have returned.
    pub(in crate::execution) fn add_assumptions(&mut self) {
        self.collector.facts.extend(assumptions());
    }

    /// Records the calls that have failed with `ENOSYS`, as on an older kernel.
    pub(in crate::execution) fn add_fallbacks(&mut self) {
        let calls = control::fallbacks().into_iter();
        self.collector.facts.extend(calls.map(|call| Fact::Fallback(call.to_owned())));
    }

    /// Returns the evidence of a run that has ended.
    pub(in crate::execution) fn take_evidence(&mut self) -> Evidence {
        let effects = self.faults.plan.effects().without(Faults::of(&[FaultKind::ClientCrash]));
        let effects = effects.and(self.service.effects());
        self.add_drawn_kinds();
        let mut evidence = judge(&self.take_reported(effects));
        let heal = self.trace.events.iter().rfind(|event| event.what == EventKind::Heal);
        evidence.faults_end = heal.filter(|_| !effects.is_empty()).map_or(0, |event| event.at);
        self.add_fallbacks();
        let facts = &mut evidence.facts;
        facts.extend(self.collector.facts.iter().cloned());
        facts.extend(self.failover_facts());
        facts.extend(control::http_links().into_iter().filter_map(|link| self.http_fact(link)));
        facts.extend(self.unreachable_listener().map(Fact::Unreachable));
        let filter = || Fact::Note("a seccomp filter was accepted, but is not enforced".to_owned());
        facts.extend(control::has_seccomp_filter().then(filter));
        facts.extend((!effects.is_empty()).then_some(Fact::Effect));
        evidence
    }

    /// Names the groups at the ends of a link, unless it is the test's own, which no fault hits.
    fn http_fact(&self, link: kernel::HttpLink) -> Option<Fact> {
        if [link.caller, link.server].contains(&kernel::Id::TEST) {
            return None;
        }

        let group = |node: NodeId| self.names.get(node.index()).map(|name| name.0.to_string());
        let caller = group(self.column(link.caller)?);
        let server = group(self.column(link.server)?);
        let obstacle = (link.transport != Transport::Http1).then(|| link.transport.name().into());
        Some(Fact::Http(HttpLink { caller, server, obstacle }))
    }

    /// Takes the events in order, with only the faults that need evidence. `effects` are the kinds
    /// of generated faults that have had an effect.
    fn take_reported(&mut self, effects: Faults) -> Vec<(u64, Event)> {
        let Collector { client_kind, events, operations, .. } = &mut self.collector;
        let (mut events, mut untimed) = (std::mem::take(events), effects);
        let last_call = operations.last().map_or(0, |(start, _)| *start);
        events.retain(|(at, event)| match *event {
            Event::Fault { kind, is_scripted: false, .. } => {
                untimed = untimed.without(Faults::NONE.with(kind));
                effects.includes(kind)
            }
            // A Rust body can check its own fault in other ways, such as by a call that must fail.
            Event::Fault { kind, .. } => {
                client_kind.is_system() || STOPPING.includes(kind) && *at <= last_call
            }
            _ => true,
        });
        // Without other machines, a fault hits the test itself, whose own result judges it.
        if self.solo.tester.is_some() && self.machines.len() == 1 {
            untimed = Faults::NONE;
        }
        // Random delays and losses have no time of their own.
        let fault = |kind| (0, Event::Fault { kind, groups: Vec::new(), is_scripted: false });
        events.splice(0..0, untimed.all().map(fault));
        events.sort_by_key(|(at, _)| *at);
        events
    }
}

/// Returns the errors that calls which are not simulated have returned so far.
pub(in crate::execution) fn assumptions() -> impl Iterator<Item = Fact> {
    control::assumptions().into_iter().map(|(call, error)| Fact::Unsimulated(call, error.into()))
}
