//! Breaks single connections as a proxy or a NAT between their ends does, and logs how connections
//! end.
//!
//! A [`ConnectionFault`] counts the handshakes or the sends that match it, and fires at its `nth`.
//! A [`Cue`](crate::Cue) can instead place one on the send with a given label. The end that has
//! connected sends *requests*, and the other end sends *replies*.

use super::output::{Content, Flow, Segment};
use super::{State, copy};
use crate::id::Id;
use crate::log::Activity;
use crate::net::Event;
use crate::state::{self, Kernel};
use crate::trigger::{ConnectionFault, Response};
use std::time::Duration;
use world::parts::{Breakage, Phase};

/// The moment at which a machine ends a connection with another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Closing {
    /// Nanoseconds since the simulation started.
    pub at: u64,
    /// The machine.
    pub machine: Id,
    /// The other end.
    pub peer: Id,
    /// The [stream](crate::Message::stream) from the peer to the machine.
    pub stream: u64,
    /// A verb for what the machine does to the connection, such as `closes`.
    pub verb: &'static str,
}

impl ConnectionFault {
    fn is_answer(&self) -> bool {
        matches!(self.breakage, Breakage::Answer { .. })
    }

    /// Returns whether the fault may hit a call. `dependent` is its caller, if its server is one of
    /// that machine's dependencies.
    fn covers_call(&self, dependent: Option<Id>) -> bool {
        let is_narrow = matches!(self.breakage, Breakage::Answer { only_dependencies: true, .. });
        !is_narrow || dependent == Some(self.ends.0)
    }

    /// Returns whether the fault may hit a connection between two machines, in either direction.
    fn applies_to(&self, one: Id, other: Id) -> bool {
        let (machine, peer) = self.ends;
        let selects = |near, far| machine == near && peer.is_none_or(|peer| peer == far);
        one != other
            && (self.hits_test || ![one, other].contains(&Id::TEST))
            && (selects(one, other) || selects(other, one))
    }
}

impl Kernel {
    /// Returns the connecting end of each established connection whose ends `selects` accepts.
    pub(crate) fn open_connections(&self, selects: impl Fn(Id, Id) -> bool) -> Vec<usize> {
        let mut sockets: Vec<usize> = self.net.connections.sockets.values().copied().collect();
        sockets.retain(|id| {
            let socket = &self.net.tcp[*id];
            let Some(Flow { number, initiator: true, peer: Some(peer), .. }) = socket.flow else {
                return false;
            };
            socket.state == State::Established
                && !self.net.connections.broken.contains_key(&number)
                && selects(socket.common.machine, peer)
        });
        sockets.sort_unstable();
        sockets
    }

    /// Returns the number of connections that programs have opened, and not closed.
    pub(crate) fn held_connections(&self) -> usize {
        let held = self.net.tcp.iter().filter(|socket| socket.common.file.is_some());
        held.filter(|socket| socket.flow.is_some_and(|flow| flow.initiator)).count()
    }

    /// Returns whether a fault has reset or closed a segment's connection.
    pub(in crate::net) fn is_broken(&self, segment: &Segment) -> bool {
        self.net
            .connections
            .broken
            .get(&segment.flow.number)
            .is_some_and(|breakage| *breakage != Breakage::Silence)
    }

    /// Returns the socket at the other end of a socket's connection.
    pub(super) fn other_end(&self, id: usize) -> Option<usize> {
        let flow = self.net.tcp[id].flow?;
        let other = *self.net.connections.sockets.get(&(flow.peer?, flow.remote, flow.local))?;
        self.net.tcp[other].flow.is_some_and(|its| its.number == flow.number).then_some(other)
    }

    /// Applies a fault to connections that are open now, or else keeps it until its moment comes.
    pub(crate) fn arm_connection_fault(&mut self, mut fault: ConnectionFault) {
        if !fault.breakage.suits(fault.phase) {
            return;
        }

        if fault.phase == Phase::Open {
            let mut open = self.open_connections(|one, other| fault.applies_to(one, other));
            // An `nth` of 0 selects all open connections. Any other value selects one, counting
            // from 1 and wrapping around: with two connections, 3 selects the first.
            if fault.nth > 0 && !open.is_empty() {
                open = vec![open[(fault.nth as usize - 1) % open.len()]];
            }
            if fault.nth == 0 || !open.is_empty() {
                for id in open {
                    self.break_connection(id, &fault, "");
                }
                return;
            }

            // No connection is open, so the fault hits the next one.
            fault.phase = Phase::Accepted;
            fault.nth = 1;
        }
        self.triggers.connections.push(fault);
    }

    /// Counts an event of a socket's connection, and takes the fault that is due at it.
    fn take_connection_fault(
        &mut self,
        id: usize,
        selects: impl Fn(&ConnectionFault) -> bool,
    ) -> Option<ConnectionFault> {
        let socket = &self.net.tcp[id];
        let flow =
            socket.flow.filter(|flow| !self.net.connections.broken.contains_key(&flow.number))?;
        let here = socket.common.machine;
        let peer = flow.peer?;

        let due = self.triggers.connections.extract_if(.., |fault| {
            let counts = selects(fault) && fault.applies_to(here, peer);
            fault.nth = fault.nth.saturating_sub(counts.into());
            counts && fault.nth == 0
        });
        // A connection breaks only once, so of several faults that are due, the last one wins.
        due.last()
    }

    /// Applies the faults at the end of a handshake.
    pub(super) fn after_accept(&mut self, id: usize) {
        if let Some(fault) = self.take_connection_fault(id, |fault| fault.phase == Phase::Accepted)
        {
            self.break_connection(id, &fault, " right after it is accepted");
        }
    }

    /// Adds the receiver and the stream to the [`Effect`](crate::Effect) that a send has just
    /// logged. Then applies any delay, stall or later break that a cue has placed on the send.
    fn note_send(&mut self, id: usize, is_answerable: bool) {
        let socket = &self.net.tcp[id];
        let here = socket.common.machine;
        let Some(flow @ Flow { peer: Some(peer), .. }) = socket.flow else { return };
        let effect = self.triggers.effects.last_mut();
        if let Some(effect) =
            effect.filter(|effect| (effect.at, effect.machine) == (self.now, here))
        {
            effect.sent = (peer != here).then_some((peer, flow.outgoing_stream()));
            effect.is_answerable = is_answerable;
        }

        match self.triggers.after_send.take() {
            Some(Response::Delay(delay)) => {
                // Later segments cannot overtake this time, so the whole direction is delayed.
                let last =
                    &mut self.net.connections.arrivals[flow.number][usize::from(flow.initiator)];
                *last = self.now.saturating_add(delay).max(*last);
                let name = &self.machines[peer.0].name;
                let time = Duration::from_nanos(delay);
                let text = format!("a message to {name} is held for {time:?}");
                self.record(here, Activity::Hold, None, text, &[]);
            }
            Some(Response::Stall(stall)) => self.begin_stall(id, stall),
            Some(Response::BreakLater(delay, fault)) => {
                let event = state::Event::Net(Event::Break(id, fault.into()));
                self.set_timer(self.now.saturating_add(delay), event);
            }
            _ => {}
        }
    }

    /// Carries out a [`Response::BreakLater`], unless the connection or the faults have ended.
    pub(in crate::net) fn break_after_send(&mut self, id: usize, fault: &ConnectionFault) {
        if self.net.tcp[id].state == State::Established && !self.net.is_healed {
            self.break_connection(id, fault, " between two messages");
        }
    }

    /// Applies the faults at a send, whose bytes have just been queued.
    pub(super) fn before_send(&mut self, id: usize, bytes: &[u8]) {
        let flow = self.net.tcp[id].flow;
        let is_request = flow.is_some_and(|flow| flow.initiator);
        let is_intact =
            flow.is_some_and(|flow| !self.net.connections.broken.contains_key(&flow.number));
        let is_answerable = self.follow_http(id, bytes) && is_intact;
        self.note_send(id, is_answerable);
        self.send_answer_if_due(id);

        let dependent = if is_answerable { self.dependent_of(id) } else { None };
        let selects = |fault: &ConnectionFault| {
            let is_its_direction = match fault.phase {
                Phase::Request => is_request,
                Phase::Reply { .. } => !is_request,
                Phase::Accepted | Phase::Open => false,
            };
            let is_possible =
                is_answerable && fault.breakage.suits(fault.phase) && fault.covers_call(dependent);
            is_its_direction && (is_possible || !fault.is_answer())
        };

        // A cue has chosen this very send, so its fault applies in either direction. Only an HTTP
        // error must still fit the send, because it replaces a request or a reply.
        let cued = self.triggers.at_send.take();
        let cued = cued.filter(|fault| !fault.is_answer() || selects(fault));
        let repeated = if is_answerable { self.take_repeat(id) } else { None };
        let due = repeated.or_else(|| self.take_connection_fault(id, selects));

        match cued.or(due) {
            Some(fault) if fault.is_answer() => self.answer_with_error(id, &fault),
            Some(fault) => self.break_at_send(id, &fault, bytes.len()),
            None => {}
        }
    }

    /// Breaks a connection at a send of `len` bytes. A request is lost entirely, but the first
    /// bytes of a reply may still arrive.
    fn break_at_send(&mut self, id: usize, fault: &ConnectionFault, len: usize) {
        if self.net.tcp[id].flow.is_some_and(|flow| flow.initiator) {
            return self.break_connection(id, fault, " before a request arrives");
        }
        let bytes = if let Phase::Reply { bytes } = fault.phase { bytes } else { 0 };
        // Part of the reply gets through only if it can be sent immediately: no earlier bytes are
        // waiting, and it fits into the peer's window.
        let socket = &mut self.net.tcp[id];
        let room = socket.sender.window_end.saturating_sub(socket.sender.next) as usize;
        let kept = if socket.unsent() == len { (bytes as usize % len).min(room) } else { 0 };
        if kept == 0 {
            return self.break_connection(id, fault, " before a reply arrives");
        }

        let sender = &mut socket.sender;
        let sequence = sender.next;
        let bytes = copy(&sender.buffer, sender.buffer.len() - len, kept);
        sender.next += kept as u64;
        self.send_segment(id, Content::Data { sequence, bytes, fin: false });
        self.break_connection(id, fault, &format!(" after {kept} of a reply's {len} bytes"));
    }

    /// Breaks a connection, and logs the fault with `when` appended to the text. Both ends get a
    /// reset or a FIN, except with `Breakage::Silence`.
    fn break_connection(&mut self, id: usize, fault: &ConnectionFault, when: &str) {
        let what = match fault.breakage {
            Breakage::Reset => "is reset",
            Breakage::Close => "is closed",
            Breakage::Silence => "goes silent for good",
            // Between two messages, there is nothing to answer.
            Breakage::Answer { .. } => return,
        };

        let socket = &self.net.tcp[id];
        let Some(flow @ Flow { peer: Some(peer), .. }) = socket.flow else { return };
        let here = socket.common.machine;
        let other = self.net.connections.sockets.get(&(peer, flow.remote, flow.local));
        let sent_here = socket.sender.next;
        let sent_by_peer = other.map_or(0, |other| self.net.tcp[*other].sender.next);

        // The proxy forges a last segment from each end, which acknowledges all that the other end
        // has sent.
        let directions = [
            (here, flow, sent_here, sent_by_peer),
            (peer, flow.reversed(here), sent_by_peer, sent_here),
        ];
        for (from, flow, sequence, acknowledged) in directions {
            let content = match fault.breakage {
                Breakage::Reset => Content::Reset,
                Breakage::Close => Content::Data { sequence, bytes: Vec::new(), fin: true },
                Breakage::Silence | Breakage::Answer { .. } => break,
            };
            self.transmit(from, Segment { flow, acknowledged, window_end: 0, content });
        }

        // This comes last, because `transmit` does not deliver the segments of a broken connection.
        self.net.connections.broken.insert(flow.number, fault.breakage);
        let (client, server) = if flow.initiator { (here, peer) } else { (peer, here) };
        self.record(server, Activity::Break(fault.id), Some(client), format!("{what}{when}"), &[]);
    }

    /// Notes that a socket ends its connection.
    pub(super) fn note_closing(&mut self, id: usize, verb: &'static str) {
        let socket = &self.net.tcp[id];
        let Some(flow @ Flow { peer: Some(peer), .. }) = socket.flow else { return };
        let machine = socket.common.machine;
        let stream = flow.incoming_stream();
        if peer != machine {
            self.net.closings.push(Closing { at: self.now, machine, peer, stream, verb });
            if self.triggers.watches_closings {
                self.interrupt_harness();
            }
        }
    }
}
