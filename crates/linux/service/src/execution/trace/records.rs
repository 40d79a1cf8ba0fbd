//! Adds events and the kernel's records to a run's trace.
//!
//! The kernel keeps a *record* of each system call that matters, and of each fault that it injects.
//! The trace *catches up* with those before each event of the harness's own, so that it stays in
//! order. Every record is part of the digest, but only some become events. A send or a receive
//! between two machines becomes a *transfer*, which stands for its event until the run has ended.

use crate::evidence::Fact;
use crate::execution::state::trace::{Carrier, RunEvent, Transfer};
use crate::execution::state::{State, stops};
use crate::narration::Meaning;
use crate::scenario::event::EventData;
use crate::scenario::faults;
use checkers::Verdict;
use kernel::{Activity, Message, PacketFault, Record};
use node::{Incarnation, NodeId};
use std::hash::Hash;
use std::time::Duration;
use world::parts::{Syscall, Tag};
use world::{Address, Drawn, EventKind, Kind, Origin, TraceEvent};

impl State {
    /// Adds an event from the harness, rather than the kernel, to the trace. `about` is hashed into
    /// the digest with it.
    pub(in crate::execution) fn note(
        &mut self,
        what: EventKind,
        node: NodeId,
        origin: Option<Origin>,
        about: &impl Hash,
        text: impl FnOnce() -> String,
    ) {
        stops::at_event(kernel::now(), node, what);
        self.catch_up();
        let event = TraceEvent { origin, ..TraceEvent::new(kernel::now(), node, what, text()) };
        self.add(event.into(), about);
    }

    /// Moves the kernel's pending records into the trace.
    pub(in crate::execution) fn catch_up(&mut self) {
        let mut records = self.trace.take_records();
        for record in records.drain(..) {
            self.add_record(record);
        }
        self.trace.recycle(records);
    }

    /// Adds one of the kernel's records to the digest. It also becomes a transfer if it is one, or
    /// else an event if `has_event` accepts it.
    fn add_record(&mut self, mut record: Record) {
        let Record { at, activity, payload, .. } = record;
        if activity == Activity::Send && record.peer == Some(self.topology.body_machine()) {
            self.findings.collector.respond(at, at);
        }
        if activity == Activity::Send && record.peer.is_some() {
            self.findings.add(Fact::Traffic);
        }

        let node = self.topology.column(record.machine);
        let peer = record.peer.and_then(|peer| self.topology.column(peer));
        let address = node.zip(peer).map(|(from, to)| {
            let origin = self.trace.latest_call.map_or(Origin::Boot(from.0), Origin::Call);
            Address { from, to, origin, nth: record.packet }
        });

        if let Some((address, message)) = address.zip(record.message.take()) {
            return self.add_transfer(record, address, message);
        }

        let mut origin = None;
        let mut preface = None;
        let what = match activity {
            Activity::Write => EventKind::Persist,
            Activity::Sync => EventKind::Force,
            Activity::Send => EventKind::Send,
            Activity::Receive => EventKind::Receive,
            Activity::Create | Activity::Rename | Activity::Unlink => EventKind::Mark,
            Activity::Preempt | Activity::Output => EventKind::Mark,
            Activity::Error | Activity::Hold => EventKind::Fault,
            // Unlike a hold (an injected delay), a stall can make correct code fail, as a pause of
            // the receiver would. So it is recorded as a pause.
            Activity::Stall => {
                self.note_injection_at(at, world::FaultKind::Pause, &[], false);
                EventKind::Fault
            }
            Activity::Break(id)
            | Activity::Answer(id)
            | Activity::Lookup(id)
            | Activity::FullBuffer(id) => {
                origin = Some(Origin::Fault(id));
                self.add_service_fault(id, node, peer, &mut record)
            }
            Activity::Packet(fault, index) => {
                let ends = node.into_iter().chain(peer);
                self.faults.packet_fault_at.extend(ends.map(|end| (end, at)));
                origin = self.add_packet_fault(address, fault, index);
                let words = describe_packet_fault(fault, at);
                record.text = format!("{words}: {}", record.text);
                preface = Some(words.len());
                // A trace shows every `Fault` event, so random packet faults are recorded as marks.
                if origin.is_some() { EventKind::Fault } else { EventKind::Mark }
            }
        };

        let Some(node) = node.filter(|node| self.has_event(activity, *node)) else {
            self.trace.hash(&(activity, &record.text, payload));
            return;
        };
        // The text of a fault on a connection already names the peer.
        let peer = match activity {
            Activity::Break(_) | Activity::Answer(_) => None,
            _ => peer,
        };
        let event =
            TraceEvent { peer, origin, preface, ..TraceEvent::new(at, node, what, &record.text) };
        self.add_record_event(event, record);
    }

    /// Returns whether a record of this machine becomes an event.
    fn has_event(&self, activity: Activity, node: NodeId) -> bool {
        match activity {
            Activity::Preempt | Activity::Packet(..) | Activity::Output => true,
            Activity::Break(_) | Activity::Answer(_) | Activity::Lookup(_) => true,
            // Those between two of the trace's machines are transfers instead.
            Activity::Send | Activity::Receive => false,
            // A client's calls and results are traced separately, and the test's body is not.
            _ => self.topology.is_node(node),
        }
    }

    /// Records that a fault on a connection or a name takes effect, and adds the peer to the
    /// record's text. Returns the kind of its event: only its first effect counts as a fault.
    fn add_service_fault(
        &mut self,
        id: u32,
        node: Option<NodeId>,
        peer: Option<NodeId>,
        record: &mut Record,
    ) -> EventKind {
        let at = record.at;
        let is_answer = record.activity == Activity::Answer(id);
        if is_answer {
            self.faults.service.answered.extend(peer);
        }
        if let Some((one, other)) = node.zip(peer) {
            self.trace.broken_at.extend([([one, other], at), ([other, one], at)]);
        }

        if let Some(peer) = record.peer {
            let peer = self.topology.peer_name(peer);
            record.text = match is_answer {
                true => format!("{}, for {peer}{}", record.text, self.describe_repeats(id)),
                false => format!("connection with {peer} {}", record.text),
            };
        }
        if self.note_hit(id, at, None) { EventKind::Fault } else { EventKind::Mark }
    }

    /// Adds the record of a send or a receive between two machines.
    fn add_transfer(&mut self, record: Record, address: Address, message: Message) {
        let is_send = record.activity == Activity::Send;
        // A client's calls and results are traced separately, and the test's body is not.
        let is_traced = self.topology.is_node(address.from);
        if is_send && is_traced {
            self.trace.sent += 1;
            // A machine that serves a client has started.
            let is_reply = !self.topology.is_node(address.to);
            self.topology[address.from].was_ready |= is_reply && !self.input.is_first_run();
        }
        if let Some(bytes) = record.json {
            self.trace.keep_json(Carrier::Send(self.trace.transfers.len()), bytes);
        }

        let transfer = Transfer {
            at: record.at,
            is_send,
            is_traced,
            message,
            text: record.text,
            excerpt: record.excerpt,
            address,
            meaning: None,
            incarnation: self.incarnation(address.from),
            record: record.number,
            // The trace sets these two.
            index: 0,
            digest: 0,
        };
        self.trace.push_transfer(transfer, record.payload);
        self.note_reply();
    }

    /// Appends the event of a record, and updates the counters and the findings that it affects.
    fn add_record_event(&mut self, mut event: TraceEvent, record: Record) {
        let Record { activity, text, file, json, payload, number, .. } = record;
        let index = self.trace.next_index();
        if let Some((bytes, file)) = json.zip(file.as_ref()) {
            self.trace.keep_json(Carrier::Write(index, file.clone()), bytes);
        }

        match activity {
            Activity::Preempt => self.trace.preempted.push(index),
            Activity::Error => self.findings.add(Fact::IoError),
            Activity::Stall => event.tag = Some(Tag::Stall),
            Activity::Output => {
                event.tag = Some(Tag::Log);
                if self.waiters.awaits_output {
                    self.notify();
                }
            }
            _ => {}
        }

        let data = payload_of(activity);
        self.add(RunEvent { trace: event, data, record: Some(number), file }, &(&text, payload));
    }

    /// Returns the text that announces the repeats of an `error_reply` fault. Only the fault's
    /// first event has it.
    fn describe_repeats(&self, id: u32) -> String {
        let is_first = self.faults.service.started().get(&id).is_some_and(|fault| !fault.has_hit);
        let fault = self.input.service_fault(id);
        match fault.and_then(|mut kind| faults::repeats(&mut kind).copied()) {
            Some(repeats @ 1..) if is_first => format!(", and up to {repeats} more with 503"),
            _ => String::new(),
        }
    }

    /// Records a fault on a packet.
    ///
    /// `index` is the fault's position in the plan, or `None` for a random fault. Returns the
    /// origin of a planned fault, and `None` for a random one.
    fn add_packet_fault(
        &mut self,
        address: Option<Address>,
        fault: PacketFault,
        index: Option<usize>,
    ) -> Option<Origin> {
        let Some(index) = index else {
            let kind = kind_of(fault);
            self.trace.drawn.extend(address.map(|address| Drawn { address, kind }));
            return None;
        };

        self.faults.plan.strike(index);
        self.faults.plan.effective(index);
        Some(Origin::Fault(self.faults.plan.fault(index).id))
    }

    /// Ends the trace, if that has not happened. The run's verdict is then `verdict`.
    pub(in crate::execution) fn close_trace(&mut self, verdict: &Verdict) {
        self.catch_up();
        self.trace.close(verdict);
    }

    fn add(&mut self, mut event: RunEvent, about: &impl Hash) {
        event.incarnation = self.incarnation(event.node);
        self.trace.push(event, about);
    }

    fn incarnation(&self, node: NodeId) -> Incarnation {
        self.topology.get(node).map_or(0, |machine| machine.incarnation)
    }
}

fn kind_of(fault: PacketFault) -> Kind {
    match fault {
        PacketFault::Delay(by) => Kind::Delay { by: Duration::from_nanos(by) },
        PacketFault::Loss => Kind::Loss,
    }
}

/// Describes a fault on a packet that is sent at the time `at`.
fn describe_packet_fault(fault: PacketFault, at: u64) -> String {
    let mut text = world::describe(&kind_of(fault));
    if let PacketFault::Delay(by) = fault {
        text += &format!(", until {}", explorer::trace::time(at.saturating_add(by)));
    }
    text
}

/// Returns the typed payload of an activity's event, for the scheduler, the shrinker and traces.
fn payload_of(activity: Activity) -> Option<EventData> {
    Some(match activity {
        Activity::Write => EventData::Syscall(Syscall::Write),
        Activity::Sync => EventData::Syscall(Syscall::Sync),
        Activity::Create => EventData::Syscall(Syscall::Create),
        Activity::Rename => EventData::Syscall(Syscall::Rename),
        Activity::Unlink => EventData::Syscall(Syscall::Unlink),
        Activity::Hold => EventData::Meaning(Meaning::Preemption),
        _ => return None,
    })
}
