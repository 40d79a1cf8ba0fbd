//! The segments that TCP sends, and how the network's faults affect them.
//!
//! The segments of a connection arrive in order. The `loss` fault delays a segment by a
//! retransmission timeout. The network drops a segment if its link is cut, or if the machine at
//! either end has no power.

use super::timers::MIN_TIMEOUT;
use super::{Sender, copy};
use crate::id::Id;
use crate::net::link::{Body, Packet, PacketFate};
use crate::state::Kernel;
use std::net::SocketAddr;
use wire::preview;
use world::parts::Breakage;

/// One in this many writes arrives in two parts, because a stream has no message boundaries.
const SPLIT_ONE_IN: u64 = 8;

/// A connection, as one of its ends sees it.
#[derive(Clone, Copy)]
pub(super) struct Flow {
    /// Tells apart connections with the same addresses, as initial sequence numbers do.
    pub(super) number: usize,
    /// Whether this end called `connect`.
    pub(super) initiator: bool,
    pub(super) local: SocketAddr,
    pub(super) remote: SocketAddr,
    /// The machine that has the remote address, if there is one.
    pub(super) peer: Option<Id>,
}

impl Flow {
    /// Returns the number of the stream that this end sends, on which both ends agree.
    pub(super) fn outgoing_stream(self) -> u64 {
        2 * self.number as u64 + u64::from(self.initiator)
    }

    /// Returns the number of the stream that this end receives.
    pub(super) fn incoming_stream(self) -> u64 {
        2 * self.number as u64 + u64::from(!self.initiator)
    }

    /// Returns the connection as the other end sees it. `machine` is this end's machine.
    pub(super) fn reversed(self, machine: Id) -> Self {
        let Self { number, initiator, local, remote, .. } = self;
        Self { number, initiator: !initiator, local: remote, remote: local, peer: Some(machine) }
    }
}

pub(in crate::net) struct Segment {
    /// The sender's view of the connection.
    pub(super) flow: Flow,
    pub(super) acknowledged: u64,
    pub(super) window_end: u64,
    pub(super) content: Content,
}

pub(super) enum Content {
    Syn,
    SynAck,
    Ack,
    /// A keepalive or a window probe, which asks for an acknowledgement.
    Probe,
    Data {
        sequence: u64,
        bytes: Vec<u8>,
        fin: bool,
    },
    Reset,
}

impl Content {
    fn describe(&self) -> String {
        match self {
            Self::Data { bytes, .. } if !bytes.is_empty() => return preview::message(bytes),
            Self::Data { .. } => "FIN",
            Self::Syn => "SYN",
            Self::SynAck => "SYN-ACK",
            Self::Ack => "ACK",
            Self::Probe => "TCP probe",
            Self::Reset => "RST",
        }
        .to_owned()
    }
}

impl Segment {
    /// Returns the number of its connection.
    pub(in crate::net) fn connection(&self) -> usize {
        self.flow.number
    }
}

impl Kernel {
    /// Sends the queued bytes that the peer's window has room for, and the FIN after them.
    pub(super) fn send_queued(&mut self, id: usize) {
        let socket = &mut self.net.tcp[id];
        let Sender { ref buffer, acknowledged, next: mut sequence, window_end, fin, corked } =
            socket.sender;
        let skip = ((sequence - acknowledged) as usize).min(buffer.len());
        let ready = buffer.len().saturating_sub(skip + corked);
        let mut bytes = copy(buffer, skip, ready.min(window_end.saturating_sub(sequence) as usize));
        let end = sequence + bytes.len() as u64;
        let fin = fin == Some(end);
        socket.sender.next = end + u64::from(fin);

        let from = socket.common.machine;
        if let Some(to) = socket.peer_machine()
            && bytes.len() > 1
            && !self.is_immediate(from, to)
        {
            let mut rng = self.link_rng(from, to, self.net.tcp[id].flow.map(|flow| flow.number));
            if rng.below(SPLIT_ONE_IN) == 0 && !self.net.keeps_writes_whole {
                let rest = bytes.split_off(1 + rng.below(bytes.len() as u64 - 1) as usize);
                self.send_segment(id, Content::Data { sequence, bytes, fin: false });
                sequence = end - rest.len() as u64;
                bytes = rest;
            }
        }

        if fin || !bytes.is_empty() {
            self.send_segment(id, Content::Data { sequence, bytes, fin });
        }
        self.ensure_timer(id);
    }

    pub(in crate::net) fn tcp_uncork(&mut self, id: usize) {
        if std::mem::take(&mut self.net.tcp[id].sender.corked) > 0 {
            self.end_cork_timer(id);
            self.send_queued(id);
        }
    }

    /// Sends a segment, which also acknowledges what has arrived and advertises the window.
    pub(super) fn send_segment(&mut self, id: usize, content: Content) {
        let socket = &mut self.net.tcp[id];
        let Some(flow) = socket.flow else { return };
        let window_end = socket.window_end().max(socket.receiver.window_end);
        socket.receiver.window_end = window_end;
        let from = socket.common.machine;
        let acknowledged = socket.receiver.next;
        self.transmit(from, Segment { flow, acknowledged, window_end, content });
    }

    /// Answers a segment for which there is no socket.
    pub(super) fn refuse(&mut self, from: Id, flow: Flow) {
        let content = Content::Reset;
        self.transmit(from, Segment { flow, acknowledged: 0, window_end: 0, content });
    }

    /// Sends a segment. On a broken connection, the proxy that has broken it responds instead.
    pub(super) fn transmit(&mut self, from: Id, segment: Segment) {
        let Some(to) = segment.flow.peer else { return };
        if !self.machines[from.0].powered {
            return;
        }

        match (self.net.connections.broken.get(&segment.flow.number), &segment.content) {
            (None, _) => self.put_on_link(from, to, segment),
            (Some(Breakage::Silence), _) | (_, Content::Ack | Content::Reset) => {}
            (Some(Breakage::Answer { .. }), _) if segment.flow.initiator => {
                self.swallow(from, to, &segment);
            }
            // The proxy has forgotten the broken connection, so it answers with a reset.
            (Some(Breakage::Reset | Breakage::Close | Breakage::Answer { .. }), _) => {
                let flow = segment.flow.reversed(from);
                self.put_on_link(to, from, Segment { flow, content: Content::Reset, ..segment });
            }
        }
    }

    /// Draws a segment's latency and faults, and schedules its arrival.
    pub(super) fn put_on_link(&mut self, from: Id, to: Id, segment: Segment) {
        let Some(segment) = self.pass_unless_stalled(segment) else { return };
        let Flow { number, initiator, .. } = segment.flow;
        let is_ack = matches!(segment.content, Content::Ack);
        let packet = |segment| Packet { from, to, body: Body::Tcp(segment) };
        if self.is_immediate(from, to) {
            return self.net.loopback.push_back(packet(segment));
        }

        let mut rng = self.link_rng(from, to, Some(number));
        let mut at = self.now.saturating_add(self.latency(from, to, &mut rng));
        // Nothing queues behind a bare acknowledgement, since the next segment repeats it.
        if !is_ack && from != to {
            let is_lost = self.strikes(self.config.network.loss, &mut rng);
            let drawn = PacketFate { is_lost, delay: self.delay(from, to, &mut rng) };
            let PacketFate { is_lost, delay } =
                self.apply_faults((from, to), drawn, || segment.content.describe());
            at = at.saturating_add(delay).saturating_add(if is_lost { MIN_TIMEOUT } else { 0 });
        }

        // A segment never overtakes an earlier one in its direction.
        let last = &mut self.net.connections.arrivals[number][usize::from(initiator)];
        at = at.max(last.saturating_add(1));
        if !is_ack {
            *last = at;
        }
        self.schedule_arrival(at, packet(segment));
    }
}
