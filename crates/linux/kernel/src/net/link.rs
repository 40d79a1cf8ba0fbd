//! The links between machines: how long a packet takes, whether it arrives, and what is logged.
//!
//! A *link* carries packets in one direction. All times are in nanoseconds.

use super::Event;
use super::tcp::Segment;
use super::udp::Datagram;
use crate::excerpts;
use crate::id::Id;
use crate::log::{Activity, Message, PacketFault};
use crate::machine::Purpose;
use crate::state::{self, Kernel};
use node::{Rng, mix};
use std::collections::{BTreeMap, BTreeSet};
use world::parts::nanos;

/// The maximum number of bytes captured in one run. `MAX_STREAM` is the limit for each stream.
const MAX_CAPTURED: usize = 64 << 20;
const MAX_STREAM: usize = 8 << 20;
/// The minimum latency of a loopback packet that is not delivered immediately. A random time below
/// `LOOPBACK_JITTER` is added to it.
const LOOPBACK_LATENCY: u64 = 10_000;
const LOOPBACK_JITTER: u64 = 20_000;

/// The latency that the test adds to the drawn one.
#[derive(Default)]
pub(crate) struct BaseLatency {
    /// The latency of the links that `by_link` omits.
    pub(crate) default: u64,
    pub(crate) by_link: BTreeMap<(Id, Id), u64>,
}

/// Drops every packet from some machines to some others.
#[derive(Clone, Debug)]
pub struct Partition {
    /// The machines whose packets it drops.
    pub senders: BTreeSet<Id>,
    /// The machines that those packets do not reach.
    pub receivers: BTreeSet<Id>,
}

/// The start of what was sent on each TCP stream of a run with programs.
#[derive(Default)]
pub(crate) struct Captured {
    pub(crate) streams: BTreeMap<u64, Vec<u8>>,
    total_len: usize,
}

/// A time during which the older TCP connections get no packets.
#[derive(Clone, Copy, Default)]
pub(super) struct Standstill {
    /// The number of the first connection that is not affected.
    first_new: usize,
    ends_at: u64,
}

/// The place of some bytes in a TCP [stream](Message::stream).
#[derive(Clone, Copy)]
pub(super) struct Position {
    pub(super) stream: u64,
    pub(super) offset: u64,
}

/// The combined effect of all faults on one packet.
#[derive(Clone, Copy)]
pub(super) struct PacketFate {
    pub(super) is_lost: bool,
    pub(super) delay: u64,
}

pub(crate) struct Packet {
    pub(super) from: Id,
    pub(super) to: Id,
    pub(super) body: Body,
}

pub(super) enum Body {
    Tcp(Segment),
    Udp(Datagram),
    /// An ICMP "port unreachable" message, which quotes the datagram.
    Unreachable(Datagram),
}

/// The source of the random choices for the packets to and from one machine.
pub(super) struct LinkKey {
    key: u64,
    /// The number of the first connection that is newer than the key.
    first_new: usize,
    /// The number of draws for incoming and for outgoing packets, keyed by the connection's number,
    /// or by `None` for datagrams.
    draws: BTreeMap<Option<usize>, [u64; 2]>,
}

impl Kernel {
    /// Returns whether packets arrive before the call that sends them returns, as they do on
    /// Linux's loopback interface. With the `delay` fault enabled, even loopback packets take a few
    /// microseconds.
    pub(super) fn is_immediate(&self, from: Id, to: Id) -> bool {
        from == to && self.config.network.delay == 0
    }

    /// Reseeds the random choices for all later packets to and from a machine with `key`, so that
    /// they do not depend on earlier traffic.
    pub(crate) fn rekey_links(&mut self, machine: Id, key: u64) {
        let first_new = self.net.connections.count();
        self.net.keys.insert(machine, LinkKey { key, first_new, draws: BTreeMap::new() });
    }

    /// Returns the RNG for the next packet of a TCP connection, or for the next datagram if
    /// `connection` is `None`.
    pub(super) fn link_rng(&mut self, from: Id, to: Id, connection: Option<usize>) -> Rng {
        let is_outgoing = self.net.keys.contains_key(&from);
        let Some(link) = self.net.keys.get_mut(if is_outgoing { &from } else { &to }) else {
            return self.machines[from.0].rng(self.config.seed, Purpose::Link(to));
        };

        // The last packets of an older connection must not shift the draws of a newer one. So the
        // newer ones are numbered from 1, while the older ones and the datagrams all get 0.
        let first = Some(link.first_new);
        let is_new = connection >= first;
        let ordinal = if is_new { link.draws.range(first..connection).count() + 1 } else { 0 };
        let ordinal = ordinal as u64;

        let nth = &mut link.draws.entry(connection).or_default()[usize::from(is_outgoing)];
        *nth += 1;
        Rng::at(mix(self.config.seed, link.key), [2 * ordinal + u64::from(is_outgoing), *nth])
    }

    /// Draws the latency of a packet that is not delayed.
    pub(super) fn latency(&self, from: Id, to: Id, rng: &mut Rng) -> u64 {
        if from == to {
            return LOOPBACK_LATENCY + rng.below(LOOPBACK_JITTER);
        }

        let network = &self.config.network;
        let fastest = nanos(network.fastest);
        let slowest = nanos(network.slowest);
        let extra = self.net.extra_latency.get(&(from, to)).copied().unwrap_or(0);
        let BaseLatency { default, by_link } = &self.net.base_latency;
        let extra = extra.saturating_add(*by_link.get(&(from, to)).unwrap_or(default));
        (fastest + rng.below(slowest.saturating_sub(fastest) + 1)).saturating_add(extra)
    }

    /// Draws whether a fault with this chance, in thousandths, hits a packet.
    pub(super) fn strikes(&self, per_mille: u16, rng: &mut Rng) -> bool {
        rng.per_mille(per_mille) && !self.net.is_healed
    }

    /// Draws the time that the `delay` fault adds to a packet's latency.
    pub(super) fn delay(&self, from: Id, to: Id, rng: &mut Rng) -> u64 {
        let network = &self.config.network;
        let delayed = from != to && self.strikes(network.delay, rng);
        if delayed { rng.below(nanos(network.tail).max(1)) } else { 0 }
    }

    /// Counts a packet, and returns its fate: the random faults in `drawn`, plus those of any
    /// triggers that fire at this packet. Each fault is logged with the text from `describe`.
    pub(super) fn apply_faults(
        &mut self,
        link @ (from, to): (Id, Id),
        drawn @ PacketFate { mut is_lost, mut delay }: PacketFate,
        describe: impl Fn() -> String,
    ) -> PacketFate {
        self.machines[from.0].has_sent = true;
        let count = self.net.packets.entry(link).or_default();
        *count += 1;
        if !is_lost && delay == 0 && self.triggers.packets.is_empty() {
            return drawn;
        }
        let packet = *count;

        // Each fault, with the number of its trigger, or `None` if it was drawn at random.
        let mut faults = Vec::new();
        if is_lost {
            faults.push((PacketFault::Loss, None));
        }
        if delay > 0 {
            faults.push((PacketFault::Delay(delay), None));
        }

        let fired = self.triggers.packets.extract_if(.., |trigger| {
            trigger.nth = trigger.nth.saturating_sub((trigger.link == link).into());
            trigger.link == link && trigger.nth == 0
        });
        for trigger in fired {
            match trigger.fault {
                PacketFault::Delay(by) => delay = delay.saturating_add(by),
                PacketFault::Loss => is_lost = true,
            }
            faults.push((trigger.fault, Some(trigger.number)));
        }

        for (fault, number) in faults {
            let activity = Activity::Packet(fault, number);
            self.record(from, activity, Some(to), describe(), &[]).packet = packet;
        }
        PacketFate { is_lost, delay }
    }

    /// Starts or stops holding back the packets for `to`: those of one sender, or else those of all
    /// other machines. The packets that nothing holds any longer are delivered in order.
    pub(crate) fn hold_packets(&mut self, from: Option<Id>, to: Id, is_held: bool) {
        if is_held {
            self.net.holds.insert((to, from));
            return;
        }

        self.net.holds.remove(&(to, from));
        for packet in self.net.held.remove(&to).unwrap_or_default() {
            match self.is_held(&packet) {
                true => self.net.held.entry(to).or_default().push(packet),
                false => self.schedule_arrival(self.now, packet),
            }
        }
    }

    fn is_held(&self, &Packet { from, to, .. }: &Packet) -> bool {
        from != to && [Some(from), None].iter().any(|from| self.net.holds.contains(&(to, *from)))
    }

    /// Holds back the packets of the TCP connections that exist now.
    pub(crate) fn hold_connections(&mut self, nanos: u64) {
        let first_new = self.net.connections.count();
        self.net.standstill = Standstill { first_new, ends_at: self.now + nanos };
    }

    pub(super) fn schedule_arrival(&mut self, at: u64, packet: Packet) {
        self.set_timer(at, state::Event::Net(Event::Arrival(packet.into())));
    }

    /// Delivers the pending loopback packets, and those that they cause.
    pub(super) fn flush_loopback(&mut self) {
        while let Some(packet) = self.net.loopback.pop_front() {
            self.deliver(packet);
        }
    }

    fn is_cut(&self, from: Id, to: Id) -> bool {
        let separates =
            |own: &Partition| own.senders.contains(&from) && own.receivers.contains(&to);
        self.net.cut.contains(&(from, to)) || self.net.partitions.iter().any(separates)
    }

    /// Hands a packet that has arrived to its protocol, unless a fault holds it back or drops it.
    pub(super) fn deliver(&mut self, packet: Packet) {
        if self.is_held(&packet) {
            return self.net.held.entry(packet.to).or_default().push(packet);
        }
        let Standstill { first_new, ends_at } = self.net.standstill;
        if self.now < ends_at
            && matches!(&packet.body, Body::Tcp(segment) if segment.connection() < first_new)
        {
            return self.schedule_arrival(ends_at, packet);
        }

        let Packet { from, to, body } = packet;
        // The simulated proxy that breaks a connection notifies both ends, even across a partition.
        let is_notice = matches!(&body, Body::Tcp(segment) if self.is_broken(segment));
        let is_cut = from != to && self.is_cut(from, to) && !is_notice;
        if !self.machines[to.0].powered || is_cut {
            return;
        }
        match body {
            Body::Tcp(segment) => self.on_segment(from, to, segment),
            Body::Udp(datagram) => self.on_datagram(from, to, datagram),
            Body::Unreachable(datagram) => self.on_unreachable(to, datagram),
        }
    }

    /// Keeps sent bytes for the protocol decoders of a trace. Every run does so, because a run that
    /// is traced may continue from a snapshot of one that was not.
    fn capture(&mut self, Position { stream, offset }: Position, bytes: &[u8]) {
        let Captured { streams, total_len } = &mut self.net.captured;
        if *total_len < MAX_CAPTURED {
            let captured = streams.entry(stream).or_default();
            if captured.len() as u64 == offset && captured.len() < MAX_STREAM {
                captured.extend(bytes);
                *total_len += bytes.len();
            }
        }
    }

    /// Logs a send or a receive. For traffic within a machine, only the send is logged, with a hash
    /// of the bytes and no description. `position` is `None` for a datagram.
    pub(super) fn record_transfer(
        &mut self,
        machine: Id,
        activity: Activity,
        peer: Option<Id>,
        position: Option<Position>,
        bytes: &[u8],
    ) -> Option<&mut Message> {
        let Some(other) = peer.filter(|peer| *peer != machine) else {
            if activity == Activity::Send {
                self.record(machine, activity, None, String::new(), bytes);
            }
            return None;
        };

        let packet = self.net.packets.get(&(machine, other)).map_or(1, |count| count + 1);
        if let Some(position) = position
            && let Some(transcript) = self.net.transcripts.get_mut(&machine)
        {
            transcript.entry(position.stream).or_default().extend(bytes);
        }
        if activity == Activity::Send
            && let Some(position) = position
        {
            self.capture(position, bytes);
        }

        let traffic = &mut self.machines[machine.0].traffic;
        match activity {
            Activity::Send => traffic.last_send = Some(self.now),
            _ => traffic.last_receive = Some(self.now),
        }

        let is_datagram = position.is_none();
        let excerpt = self.excerpts.keep(bytes, is_datagram);
        let text = match excerpt {
            Some(_) => String::new(),
            None => excerpts::describe(bytes, is_datagram),
        };

        let record = self.record(machine, activity, peer, text, bytes);
        record.excerpt = excerpt;
        record.packet = packet;

        // A datagram is a stream of its own, which the hash of its contents identifies.
        let whole_datagram = Position { stream: record.payload, offset: 0 };
        let Position { stream, offset } = position.unwrap_or(whole_datagram);
        let bytes = offset..offset + bytes.len() as u64;
        Some(record.message.insert(Message { stream, bytes, is_all_that_arrived: false }))
    }
}
