//! Adds events and the kernel's records to a run's trace, and takes them out after the run.

use super::causes::{attribute, mark_late};
use super::hangups::mark_resent;
use super::repeats::{Site, merge_repeats};
use crate::evidence::Fact;
use crate::execution::state::State;
use crate::execution::state::machine::Code;
use crate::execution::state::trace::{Carrier, RunEvent, Transfer};
use crate::scenario::event::EventData;
use crate::scenario::faults;
use checkers::Verdict;
use explorer::engine::Meaning;
use kernel::{Activity, PacketFault, Record, control};
use node::NodeId;
use std::hash::Hash;
use std::iter::from_fn;
use std::path::Path;
use std::time::Duration;
use world::parts::{Syscall, Tag, nanos};
use world::{Address, Drawn, EventKind, Kind, Origin, TraceEvent};

/// The time after which a story points out that a message is still unread, in nanoseconds.
const SLOW_READ: u64 = 50_000_000;

impl State {
    /// Adds an event to the digest and to the trace.
    pub(in crate::execution) fn note(
        &mut self,
        what: EventKind,
        node: NodeId,
        origin: Option<Origin>,
        about: &impl Hash,
        text: impl FnOnce() -> String,
    ) {
        self.catch_up();
        self.add(
            TraceEvent { origin, ..TraceEvent::new(kernel::now(), node, what, text()) },
            about,
        );
    }

    /// Moves the kernel's pending records into the trace.
    pub(in crate::execution) fn catch_up(&mut self) {
        let mut records = control::exchange_records(std::mem::take(&mut self.trace.spare_records));
        if self.trace.closed.is_some() {
            records.clear();
        }
        for record in records.drain(..) {
            self.add_record(record);
        }
        self.trace.spare_records = records;
    }

    fn add_record(&mut self, record: Record) {
        let Record { at, machine, activity, peer, mut text, file, payload, number, .. } = record;
        let mut json = record.json;
        if activity == Activity::Send && peer == Some(self.body_machine()) {
            self.collector.respond(at, at);
        }
        if activity == Activity::Send && peer.is_some() {
            self.collector.add(Fact::Traffic);
        }
        let column = |id| self.column(id);
        let (node, peer) = (column(machine), peer.and_then(column));
        let address = node.zip(peer).map(|(from, to)| {
            let origin = self.trace.latest_call.map_or(Origin::Boot(from.0), Origin::Call);
            Address { from, to, origin, nth: record.packet }
        });
        let mut origin = None;
        let (what, syscall) = match activity {
            Activity::Write => (EventKind::Persist, Some(Syscall::Write)),
            Activity::Sync => (EventKind::Force, Some(Syscall::Sync)),
            Activity::Create => (EventKind::Mark, Some(Syscall::Create)),
            Activity::Rename => (EventKind::Mark, Some(Syscall::Rename)),
            Activity::Unlink => (EventKind::Mark, Some(Syscall::Unlink)),
            Activity::Send => (EventKind::Send, Some(Syscall::Send)),
            Activity::Receive => (EventKind::Receive, None),
            Activity::Preempt | Activity::Output => (EventKind::Mark, None),
            Activity::Error | Activity::Hold => (EventKind::Fault, None),
            // Unlike a hold, a stall makes correct code fail, as a pause of the receiver would.
            Activity::Stall => {
                self.note_injection_at(at, world::FaultKind::Pause.into(), &[], false);
                (EventKind::Fault, None)
            }
            Activity::Break(id)
            | Activity::Answer(id)
            | Activity::Lookup(id)
            | Activity::FullBuffer(id) => {
                origin = Some(Origin::Fault(id));
                self.service.answered.extend(peer.filter(|_| activity == Activity::Answer(id)));
                if let Some((one, other)) = node.zip(peer)
                    && self.options.client_kind.is_system()
                {
                    self.trace.broken_at.extend([([one, other], at), ([other, one], at)]);
                }
                if let Some(peer) = record.peer {
                    let peer = self.peer_name(peer);
                    text = match activity {
                        Activity::Answer(_) => format!("{text}, for {peer}{}", self.repeats_of(id)),
                        _ => format!("connection with {peer} {text}"),
                    };
                }
                (if self.note_hit(id, at, None) { EventKind::Fault } else { EventKind::Mark }, None)
            }
            Activity::Packet(fault, index) => {
                let ends = node.into_iter().chain(peer);
                self.driven.packet_fault_at.extend(ends.map(|end| (end, at)));
                origin = self.add_packet_fault(address, fault, index, &mut text);
                // A story shows every `Fault` event, so random faults are marks.
                (if origin.is_some() { EventKind::Fault } else { EventKind::Mark }, None)
            }
        };
        // A client's calls and results are traced separately, and the test's body is not
        // traced.
        let is_shown = |node: &NodeId| match activity {
            Activity::Preempt | Activity::Packet(..) | Activity::Output => true,
            Activity::Break(_) | Activity::Answer(_) | Activity::Lookup(_) => true,
            Activity::Send | Activity::Receive if peer.is_none() => false,
            _ => node.index() < self.machines.len(),
        };
        let (index, node) = (self.trace.events.len(), node.filter(is_shown));
        if let Some((message, address)) = record.message.zip(address) {
            let (is_send, is_traced) = (activity == Activity::Send, node.is_some());
            let text = if !is_traced { text.clone() } else { String::new() };
            if let Some(bytes) = json.take() {
                self.trace.keep_json(Carrier::Send(self.trace.transfers.len()), bytes);
            }
            self.trace.transfers.push(Transfer {
                index,
                at,
                is_send,
                is_traced,
                message,
                text,
                excerpt: record.excerpt,
                address,
                meaning: None,
            });
            self.note_reply();
        }
        let Some(node) = node else {
            return self.trace.hash(&(activity, &text, payload));
        };
        self.trace.sent += u64::from(what == EventKind::Send);
        if let Some((bytes, file)) = json.zip(file.as_ref()) {
            self.trace.keep_json(Carrier::Write(index, file.clone()), bytes);
        }
        self.trace.records.push((index, number, file));
        match activity {
            // A machine that serves a client has started.
            Activity::Send if peer.is_some_and(|peer| peer.index() >= self.machines.len()) => {
                self.machines[node.index()].was_ready |= self.case.is_some();
            }
            Activity::Preempt => self.trace.preempted.push(index),
            Activity::Error => self.collector.add(Fact::IoError),
            Activity::Write => self.collector.add(Fact::DiskWrite),
            _ => {}
        }
        let peer = peer.filter(|_| !matches!(activity, Activity::Break(_) | Activity::Answer(_)));
        let mut event = TraceEvent { peer, origin, ..TraceEvent::new(at, node, what, &text) };
        if activity == Activity::Stall {
            event.set_tag(Tag::Stall);
        }
        if activity == Activity::Output {
            event.set_tag(Tag::Log);
            if self.script.awaits_output {
                self.notify();
            }
        }
        self.add(event, &(&text, payload));
        let hold = (activity == Activity::Hold).then_some(EventData::Story(Meaning::Preemption));
        syscall.map(EventData::Syscall).or(hold).into_iter().for_each(|data| self.trace.tag(data));
    }

    /// Announces the repeats of an error reply, in its first line.
    fn repeats_of(&self, id: u32) -> String {
        let is_first = self.service.started.get(&id).is_some_and(|fault| !fault.has_hit);
        let fault = self.case.as_ref().and_then(|case| faults::find(case, id));
        match fault.and_then(|(_, mut fault)| fault.repeats().copied()) {
            Some(repeats @ 1..) if is_first => format!(", and up to {repeats} more with 503"),
            _ => String::new(),
        }
    }

    /// Records a fault on a packet, and adds it to the packet's description. `index` is `None` for
    /// a random fault. Otherwise this returns the fault as an origin.
    fn add_packet_fault(
        &mut self,
        address: Option<Address>,
        fault: PacketFault,
        index: Option<usize>,
        text: &mut String,
    ) -> Option<Origin> {
        let kind = match fault {
            PacketFault::Delay(by) => Kind::Delay { by: Duration::from_nanos(by) },
            PacketFault::Loss => Kind::Loss,
        };
        *text = format!("{}: {text}", world::describe(&kind));
        let Some(index) = index else {
            self.trace.drawn.extend(address.map(|address| Drawn { address, kind }));
            return None;
        };
        self.faults.plan.strike(index);
        self.faults.plan.effective(index);
        Some(Origin::Fault(self.faults.plan.fault(index).id))
    }

    /// Returns whether any machine is an unmodified program.
    pub(super) fn runs_programs(&self) -> bool {
        self.machines.iter().any(|machine| matches!(machine.code, Some(Code::Program(_))))
    }

    /// Takes the events. With `package`, each gets the line of that package which caused it, and
    /// repeated writes are merged. Call this after the run.
    pub(in crate::execution) fn take_events(&mut self, package: Option<&Path>) -> Vec<RunEvent> {
        self.correct_fault_lengths();
        let mut events = std::mem::take(&mut self.trace.events);
        self.describe_preemptions(&mut events);
        self.describe_losses(&mut events, package.is_some());
        let Some(package) = package else { return events };
        // The lines of a test are only noise, unless it is its own client.
        let folders: &[_] =
            if self.settings().solo { &["src", "examples", "tests"] } else { &["src", "examples"] };
        let lines = kernel::source_lines(package, folders);
        // A reaction may have to connect first, which takes a round trip.
        let slowest = self.case.as_ref().map_or(0, |case| nanos(case.network.slowest));
        let has_programs = self.runs_programs();
        let is_disturbed = |event: &&RunEvent| {
            matches!(event.what, EventKind::Fault | EventKind::Lifted | EventKind::Boot)
        };
        mark_resent(&mut events, &mut self.trace.transfers);
        if let Some(last) = events.iter().rfind(is_disturbed).filter(|_| has_programs) {
            let until = last.at;
            mark_late(&mut events, &mut self.trace.transfers, 2 * slowest + SLOW_READ, until);
        }
        let nodes = self.machines.len();
        let added = attribute(&mut events, &self.trace.transfers, nodes, 2 * slowest, has_programs);
        let mut sites = vec![None; events.len()];
        for (index, number, file) in &self.trace.records {
            let line = lines.get(number).map(|line| format!(" · {line}")).unwrap_or_default();
            events[*index].text += &line;
            sites[*index] = file.as_deref().map(|file| Site { file, line });
        }
        let (mut added, mut merged) = (added.into_iter().peekable(), Vec::new());
        for (index, event) in events.into_iter().zip(sites).enumerate() {
            merged.extend(
                from_fn(|| added.next_if(|entry| entry.0 == index)).map(|entry| (entry.1, None)),
            );
            merged.push(event);
        }
        merge_repeats(merged)
    }

    /// Takes the events, without their text. Each send has the address of its packet, and the
    /// clients' sends come last. Call this after the run.
    pub(in crate::execution) fn take_data(&mut self) -> Vec<RunEvent> {
        let mut events = self.take_events(None);
        events.iter_mut().for_each(|event| event.text.clear());
        for send in self.trace.transfers.iter().filter(|transfer| transfer.is_send) {
            let Address { from, to, origin, nth } = send.address;
            let index = if send.is_traced { send.index } else { events.len() };
            events.extend(
                (!send.is_traced)
                    .then(|| TraceEvent::new(send.at, from, EventKind::Send, "").into()),
            );
            let event = &mut events[index].trace;
            (event.peer, event.origin, event.nth) = (Some(to), Some(origin), nth);
        }
        events
    }

    /// Ends the trace, if that has not happened. The run's verdict is then `verdict`.
    pub(in crate::execution) fn close_trace(&mut self, verdict: &Verdict) {
        self.catch_up();
        self.trace.closed.get_or_insert_with(|| (kernel::now(), verdict.clone()));
    }

    fn add(&mut self, mut event: TraceEvent, about: &impl Hash) {
        if self.trace.closed.is_some() {
            return;
        }
        event.incarnation =
            self.machines.get(event.node.index()).map_or(0, |machine| machine.incarnation);
        self.trace.push(event, about);
    }
}
