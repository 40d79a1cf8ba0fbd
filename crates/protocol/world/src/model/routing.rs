//! Message routing, shared by the simulated engines.
//!
//! A message's fate (delay, loss, duplication, corruption) is chosen when it is sent. Partitions,
//! broken connections and the state of the receiver are checked when it arrives. Between the send
//! and the arrival, the engine keeps the payload in its own queue.
//!
//! Times and delays are virtual nanoseconds. A fault is *effective* once it has affected the run,
//! which a search counts to show that its faults were exercised.

use super::adversary::Host;
use super::environment::Environment;
use super::network::{Drawn, Fate, Late};
use super::origin::OriginId;
use crate::fault::set::fault_word;
use crate::fault::{Address, FaultKind, Faults};
use crate::trace::{EventKind, TraceEvent};
use node::NodeId;

/// The routing data of a message in flight.
#[derive(Clone, Copy)]
pub struct Header {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The event that caused the message, such as a client's call.
    pub origin: OriginId,
    /// The message's position among those with the same origin, sender and receiver, counted from
    /// 1.
    pub nth: u32,
    /// Fault kinds to count as effective on delivery.
    pub counts: Faults,
    /// Whether one of its bits is flipped.
    pub corrupt: bool,
    lost: bool,
    /// Its position among all messages, in send order.
    sent: u32,
    /// On a stream link, the generation of the connection that carries the message.
    epoch: u32,
}

impl Header {
    /// Marks the message to be dropped on arrival.
    pub(crate) fn lose(&mut self) {
        self.lost = true;
    }

    /// Returns the fault kinds that count as effective now that the message is delivered. A
    /// `duplicate` fault counts only if the receiver `handled` the copy instead of ignoring it.
    #[inline]
    pub fn effective(&self, handled: bool) -> Faults {
        if handled { self.counts } else { self.counts.without(Faults::of(&[FaultKind::Duplicate])) }
    }
}

/// A message's arrival time and its header.
pub type Delivery = (u64, Header);

impl Environment {
    #[inline(always)]
    fn new_header(&mut self, from: NodeId, to: NodeId, origin: OriginId) -> Header {
        let nth = self.origins.next(origin, from, to);
        self.sent += 1;
        Header {
            from,
            to,
            origin,
            nth,
            counts: Faults::NONE,
            corrupt: false,
            lost: false,
            sent: self.sent,
            epoch: 0,
        }
    }

    /// Returns the address by which a case refers to this message.
    pub(crate) fn address(&self, &Header { from, to, origin, nth, .. }: &Header) -> Address {
        Address { from, to, origin: self.origins.get(origin), nth }
    }

    /// Returns how long a message takes if no fault affects it.
    pub(crate) fn latency(&self, &Header { from, to, origin, nth, .. }: &Header) -> u64 {
        self.links.calm_latency(from, to, self.origins.code(origin), nth)
    }

    /// The fast path of `draw_fate` and `route`, for a message that no fault can affect.
    #[inline(always)]
    pub(crate) fn route_calm(&mut self, from: NodeId, to: NodeId, origin: OriginId) -> Delivery {
        let mut header = self.new_header(from, to, origin);
        let mut at =
            self.now + self.links.calm_latency(from, to, self.origins.code(origin), header.nth);
        if self.links.is_stream() {
            (at, header.epoch) = self.links.enqueue(from, to, at);
        }
        (at, header)
    }

    /// Creates the header of a new message and decides its fate, by combining the network's random
    /// faults with any that the case places on this message.
    #[inline]
    pub fn draw_fate(&mut self, from: NodeId, to: NodeId, origin: OriginId) -> (Header, Fate) {
        let header = self.new_header(from, to, origin);
        if from == to {
            return (header, Fate::default());
        }
        let mut fate = self.links.fate(from, to, self.origins.code(origin), header.nth);
        if self.plan.has_fates() || self.drawn.is_some() {
            self.place_fates(self.address(&header), &mut fate);
        }
        (header, fate)
    }

    /// Applies the case's faults on this message, and records its fate if the run is recorded.
    fn place_fates(&mut self, address: Address, fate: &mut Fate) {
        if !self.healed {
            self.plan.place_fates(address, fate);
        }
        if let Some(drawn) = &mut self.drawn {
            drawn.extend(fate.as_placed().map(|kind| Drawn { address, kind }));
        }
    }

    /// Computes when a message with this fate arrives. Returns the delivery of the message, and
    /// that of its duplicate if there is one.
    #[inline]
    pub fn route(&mut self, mut header: Header, fate: &Fate) -> (Delivery, Option<Delivery>) {
        let Header { from, to, .. } = header;
        if from == to {
            return ((self.now, header), None);
        }
        let mut at = self.now + fate.delay + self.extra_delay(&mut header, fate);
        let mut copy = None;
        if self.links.is_stream() {
            (at, header.epoch) = self.links.enqueue(from, to, at);
        } else if let Some(takes) = fate.copy {
            let counts = Faults::of(&[FaultKind::Duplicate]);
            copy = Some((self.now + takes, Header { counts, ..header }));
        }
        ((at, Header { lost: fate.lost, corrupt: fate.corrupt, ..header }), copy)
    }

    /// Returns the delay that faults add to a message's normal latency.
    #[inline]
    fn extra_delay(&mut self, header: &mut Header, fate: &Fate) -> u64 {
        let slowness = self.links.slowness(header.from, header.to);
        if slowness > 0 {
            header.counts.add(FaultKind::SlowLink);
        }
        let late = match fate.late {
            None | Some(Late::Delay(0)) => 0,
            Some(Late::Delay(by)) => {
                header.counts.add(FaultKind::Delay);
                by
            }
            Some(Late::Reorder(by)) => {
                self.plan.reordered(header.from, header.to, header.sent);
                by
            }
        };
        slowness.saturating_add(late)
    }

    /// Returns the reason for dropping an arriving message, or `None` if there is none. `down` is
    /// the receiver's state if the receiver is down, and `None` otherwise.
    ///
    /// If several faults would drop the message, only the first one checked counts as effective.
    /// The reasons are hashed into the digest, so their text must not change.
    #[inline(always)]
    pub fn drop_reason(&mut self, header: &Header, down: Option<&Host>) -> Option<&'static str> {
        let Header { from, to, epoch, .. } = *header;
        let (fault, reason) = if let Some(host) = down {
            (host.downed_by, "node down")
        } else if let Some(fault) = self.links.cut_by(from, to) {
            (Some(fault), "cut")
        } else if let Some(fault) = self.links.broken(from, to, epoch) {
            (fault, "connection broken")
        } else if header.lost && !self.healed {
            self.plan.count(Faults::of(&[FaultKind::Loss]));
            (None, LOST)
        } else {
            return None;
        };
        if let Some(fault) = fault {
            self.plan.effective(fault);
        }
        Some(reason)
    }

    /// Counts a message that reached its receiver.
    #[inline(always)]
    pub fn count_delivery(&mut self, header: &Header) {
        self.deliveries += 1;
        self.plan.arrived(header.from, header.to, header.sent);
    }

    /// Drops a message, which breaks its connection on a stream link. `text` describes the payload.
    #[cold]
    pub fn drop_message(&mut self, header: &Header, reason: &str, text: &dyn Fn() -> String) {
        let Header { from, to, origin, nth, epoch, .. } = *header;
        self.links.break_off(from, to, epoch);
        self.note(EventKind::Drop, to, origin, &(from, reason), |event| {
            (event.peer, event.nth) = (Some(from), nth);
            event.set_quote(fault_word(reason), &text());
        });
    }

    /// Drops a message that the receiver's codec rejected because of a flipped bit.
    #[cold]
    pub fn drop_corrupt(&mut self, header: &Header, text: &dyn Fn() -> String) {
        self.plan.count(Faults::of(&[FaultKind::Corrupt]));
        self.drop_message(header, CORRUPT, text);
    }
}

/// The drop reason of the fault `loss`.
pub const LOST: &str = "lost";
/// The drop reason of the fault `corrupt`.
pub const CORRUPT: &str = "corrupt";

impl TraceEvent {
    /// Returns the reason and the payload that [`Environment::drop_message`] has stored.
    pub fn dropped(&self) -> Option<(&str, &str)> {
        self.quote().filter(|_| self.what == EventKind::Drop)
    }
}
