//! Message delivery. A message's fate is drawn when it is sent. Cuts, loss and the receiving
//! incarnation are decided when it arrives.

use crate::clients::Status;
use crate::engine::{Event, Misuse, World};
use crate::fault::{Address, FaultKind, Faults, Kind};
use crate::machine::Input;
use crate::network::{Drawn, Fate, Late};
use crate::origin::OriginId;
use crate::trace::Happening;
use crate::words::debug;
use derive_where::derive_where;
use node::{Answer, Node, NodeId, RequestId};

/// What travels.
#[derive_where(Clone)]
pub(crate) enum Wire<N: Node> {
    Peer(N::Msg),
    /// The index of the call, and what it asks.
    Request(u32, N::Op),
    /// The index of the call, the answer, and its number among all answers to the call.
    Answer(u32, Answer<N::Ret>, u32),
}

/// A message under way.
#[derive_where(Clone)]
pub(crate) struct Envelope<N: Node> {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) origin: OriginId,
    pub(crate) nth: u32,
    /// Its number among all messages, in the order of sending.
    pub(crate) sent: u32,
    pub(crate) epoch: u32,
    /// What will have had an effect when it is handled.
    pub(crate) counts: Faults,
    pub(crate) lost: bool,
    pub(crate) corrupt: bool,
    pub(crate) wire: Wire<N>,
}

impl<N: Node> World<N> {
    /// Sends a node's message to another one. Most have no fate, and take this short way.
    #[inline(always)]
    pub(crate) fn send(&mut self, from: NodeId, to: NodeId, origin: OriginId, msg: N::Msg) {
        let counts = Faults::NONE;
        let watched = !self.healed && (self.plan.has_fates() || self.outline.is_some());
        if watched || !self.network.is_calm() || from == to {
            return self.send_as(from, to, origin, Wire::Peer(msg), counts);
        }
        let nth = self.origins.next(origin, from, to);
        let at = self.now + self.network.takes(from, to, self.origins.code(origin), nth);
        let (at, epoch) =
            if self.network.is_stream() { self.network.enqueue(from, to, at) } else { (at, 0) };
        self.sent += 1;
        let (sent, lost, corrupt) = (self.sent, false, false);
        let slot = self.queue.reserve(at);
        let wire = Wire::Peer(msg);
        let envelope = Envelope { from, to, origin, nth, sent, epoch, counts, lost, corrupt, wire };
        *slot = Some(Event::Deliver(envelope));
    }

    /// Sends a message with the fate of its address. The kinds in `counts` will have had an effect
    /// when it is handled.
    #[inline(never)]
    pub(crate) fn send_as(
        &mut self,
        from: NodeId,
        to: NodeId,
        origin: OriginId,
        wire: Wire<N>,
        mut counts: Faults,
    ) {
        let nth = self.origins.next(origin, from, to);
        self.sent += 1;
        let (mut at, mut epoch, mut fate) = (self.now, 0, Fate::default());
        let mut kept = None;
        if from != to {
            fate = self.network.fate(from, to, self.origins.code(origin), nth);
            if self.plan.has_fates() || self.drawn.is_some() {
                self.settle_fate(from, to, origin, nth, &mut fate);
            }
            if self.hand.is_some() {
                let address = Address { from, to, origin: self.origins.get(origin), nth };
                kept = self.keep_back(address, &mut fate);
            }
            at += fate.delay + self.lateness(from, to, &fate, &mut counts);
            if self.network.is_stream() {
                (at, epoch) = self.network.enqueue(from, to, at);
                fate.copy = None;
            }
        }
        if self.outline.is_some() && !self.healed && from != to {
            self.sketch_message(Address { from, to, origin: self.origins.get(origin), nth }, at);
        }
        let Fate { lost, corrupt, copy, .. } = fate;
        if let Wire::Request(call, _) = &wire {
            self.clients.calls[*call as usize].attempts.copies(1 + u32::from(copy.is_some()));
        }
        let sent = self.sent;
        let envelope = Envelope { from, to, origin, nth, sent, epoch, counts, lost, corrupt, wire };
        if let Some(takes) = copy {
            let counts = Faults::of(&[FaultKind::Duplicate]);
            let copy = Envelope { counts, corrupt: false, lost: false, ..envelope.clone() };
            let of_copy =
                |fault: &mut usize| matches!(self.plan.fault(*fault).kind, Kind::Duplicate { .. });
            match kept.take_if(of_copy) {
                Some(fault) => self.hold(fault, self.now + takes, copy),
                None => self.queue.push(self.now + takes, Event::Deliver(copy)),
            }
        }
        match kept {
            Some(fault) => self.hold(fault, at, envelope),
            None => self.queue.push(at, Event::Deliver(envelope)),
        }
    }

    /// Adds what is placed on a message, and keeps what was drawn for it.
    fn settle_fate(&mut self, from: NodeId, to: NodeId, by: OriginId, nth: u32, fate: &mut Fate) {
        let address = Address { from, to, origin: self.origins.get(by), nth };
        if !self.healed {
            self.plan.place_fates(address, fate);
        }
        if let Some(drawn) = &mut self.drawn {
            drawn.extend(fate.as_placed().map(|kind| Drawn { address, kind }));
        }
    }

    /// How much longer a message takes than the shortest ways and its own draw.
    #[inline]
    fn lateness(&mut self, from: NodeId, to: NodeId, fate: &Fate, counts: &mut Faults) -> u64 {
        let mut late = self.network.slowness(from, to);
        if late > 0 {
            counts.add(FaultKind::SlowLink);
        }
        match fate.late {
            None => {}
            Some(Late::Delay(by)) => {
                late = late.saturating_add(by);
                if by > 0 {
                    counts.add(FaultKind::Delay);
                }
            }
            Some(Late::Reorder(by)) => {
                late = late.saturating_add(by);
                self.plan.reordered(from, to, self.sent);
            }
        }
        late
    }

    /// A message arrives, or does not.
    #[inline]
    pub(crate) fn deliver(&mut self, envelope: Envelope<N>) {
        if let Some(why) = self.lost_on_the_way(&envelope) {
            return self.drop_message(&envelope, why);
        }
        self.deliveries += 1;
        let Envelope { from, to, origin, nth, sent, mut counts, .. } = envelope;
        self.plan.arrived(from, to, sent);
        // Hash the message in place: reading a fresh copy stalls the processor.
        if let Wire::Peer(msg) = &envelope.wire {
            self.note(Happening::Receive, to, origin, &(from, msg), |event| {
                event.peer = Some(from);
                event.nth = nth;
                event.text = format!("{msg:?}");
            });
        }
        match envelope.wire {
            Wire::Peer(msg) => {
                self.plan.count(counts);
                self.tell(to, Input::Message(from, msg), origin);
            }
            Wire::Request(call, op) => {
                let request = self.clients.request(call);
                self.note(Happening::Request, to, origin, &(from, request, &op), |event| {
                    event.peer = Some(from);
                    event.nth = nth;
                    event.text = format!("{op:?}");
                });
                self.plan.count(counts);
                self.tell(to, Input::Request(request, op), origin);
            }
            Wire::Answer(call, answer, reply) => {
                if self.trace.events.is_some() {
                    let address = Address { from, to, origin: self.origins.get(origin), nth };
                    self.tell_answer(address, origin, &answer, counts);
                }
                if !self.answered(from, call, answer, reply) {
                    counts = counts.without(Faults::of(&[FaultKind::Duplicate]));
                }
                self.plan.count(counts);
            }
        }
    }

    /// Why a message is not handled, if it is not. A fault counts only where no other reason
    /// before it would have kept the message away.
    #[inline]
    fn lost_on_the_way(&mut self, envelope: &Envelope<N>) -> Option<&'static str> {
        let (from, to) = (envelope.from, envelope.to);
        if let Some(machine) = self.machines.get(to.index())
            && machine.node.is_none()
        {
            if let Some(fault) = machine.host.downed_by {
                self.plan.effective(fault);
            }
            return Some("node down");
        }
        if let Some(fault) = self.network.cut_by(from, to) {
            self.plan.effective(fault);
            return Some("cut");
        }
        if let Some(by) = self.network.broken(from, to, envelope.epoch) {
            if let Some(fault) = by {
                self.plan.effective(fault);
            }
            return Some("connection broken");
        }
        if envelope.lost && !self.healed {
            self.plan.count(Faults::of(&[FaultKind::Loss]));
            return Some("lost");
        }
        // The codec refuses every message in which a bit has flipped.
        if envelope.corrupt && !self.healed {
            self.plan.count(Faults::of(&[FaultKind::Corrupt]));
            return Some("corrupt");
        }
        None
    }

    /// A message is gone; on a stream, so is all behind it on the same connection.
    #[cold]
    fn drop_message(&mut self, envelope: &Envelope<N>, why: &'static str) {
        let Envelope { from, to, origin, nth, epoch, .. } = *envelope;
        self.network.break_off(from, to, epoch);
        self.note(Happening::Drop, to, origin, &(from, why), |event| {
            event.peer = Some(from);
            event.nth = nth;
            let text = match &envelope.wire {
                Wire::Peer(msg) => debug(msg),
                Wire::Request(_, op) => debug(op),
                Wire::Answer(_, answer, _) => debug(answer),
            };
            event.text = format!("{why}: {text}");
        });
    }

    /// Answers a request that a client has sent. Any node may: in chain replication the head is
    /// asked, and the tail answers.
    pub(crate) fn reply(&mut self, id: NodeId, request: RequestId, answer: Answer<N::Ret>) {
        self.trace.hash(self.now, Happening::Reply, id, &(request, &answer));
        let Some(index) = self.clients.find(request) else {
            return self.misuse(id, Misuse::Reply(request));
        };
        let call = &mut self.clients.calls[index as usize];
        if call.status == Status::Waiting {
            return self.misuse(id, Misuse::Reply(request));
        }
        let reply = call.attempts.reply();
        let origin = self.call_origin(index);
        self.send_as(id, request.client, origin, Wire::Answer(index, answer, reply), Faults::NONE);
    }
}
