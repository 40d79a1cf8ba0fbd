//! The network, and the sockets of all machines.
//!
//! Nothing here waits. An operation that would block fails with `EAGAIN`, and the socket's file is
//! notified when it is worth trying again.

pub(crate) mod dns;
mod inet;
mod link;
mod netlink;
pub(crate) mod options;
mod socket;
mod tcp;
mod udp;
mod unix;

pub(crate) use inet::{ETHERNET_MTU, LOOPBACK_MTU, SUBNET_MASK};
pub(crate) use socket::{Address, Ancillary, Read, SOMAXCONN, Socket};
pub(crate) use tcp::round_deferral;
pub use tcp::{Abandoned, Answer, Closing, HttpLink};
pub(crate) use unix::{UnixKey, UnixName};

use crate::id::Id;
use crate::state::{self, Kernel};
use crate::timers::TimerId;
use crate::trigger::ConnectionFault;
use inet::Ports;
pub use link::Partition;
use link::{BaseLatency, Captured, LinkKey, Packet, Standstill};
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

/// The state of the network. A *link* is a sender and a receiver, in that order.
#[derive(Default)]
pub(crate) struct Net {
    /// The links, from one machine to another, that drop every packet.
    pub(crate) cut: BTreeSet<(Id, Id)>,
    pub(crate) partitions: Vec<Partition>,
    /// Each machine's address.
    pub(crate) addresses: BTreeSet<(Ipv4Addr, Id)>,
    /// The extra latency of links, in nanoseconds.
    pub(crate) extra_latency: BTreeMap<(Id, Id), u64>,
    pub(crate) base_latency: BaseLatency,
    /// Whether UDP sockets ignore the size of their receive buffers.
    pub(crate) has_unbounded_udp: bool,
    /// Whether programs find the other machines through the name server, and not in `/etc/hosts`.
    pub(crate) has_name_server: bool,
    /// The machines whose names containers find only while they run.
    pub(crate) hidden_while_down: BTreeSet<Id>,
    /// The addresses that a TCP socket reports in place of its peer's own.
    pub(crate) shown_addresses: BTreeMap<IpAddr, IpAddr>,
    /// For each querying machine and name, the index of the address that came first in the last DNS
    /// reply.
    rotations: BTreeMap<(Id, String), usize>,
    pub(crate) name_faults: Vec<dns::NameFault>,
    pub(crate) closings: Vec<Closing>,
    /// For some machines, what they have sent and read on each stream.
    pub(crate) transcripts: BTreeMap<Id, BTreeMap<u64, Vec<u8>>>,
    pub(crate) captured: Captured,
    standstill: Standstill,
    /// Each receiver whose packets are held back, with their sender, or `None` for any.
    holds: BTreeSet<(Id, Option<Id>)>,
    /// The packets that are held back for each receiver.
    held: BTreeMap<Id, Vec<Packet>>,
    /// The number of packets on each link, not counting bare acknowledgements.
    pub(crate) packets: FxHashMap<(Id, Id), u32>,
    /// The first machine and port to refuse a peer because it listens on another address.
    pub(crate) unreachable_listener: Option<(Id, u16)>,
    /// For some machines, the source of the random choices for all packets to and from them.
    keys: BTreeMap<Id, LinkKey>,
    /// Whether the random delay, loss and duplication of packets have ended.
    is_healed: bool,
    /// Whether TCP segments are no longer split at random.
    pub(crate) keeps_writes_whole: bool,
    /// The timers of the arrivals and retransmissions that were pending at the heal.
    backlog: Vec<TimerId>,
    /// The loopback packets that are delivered before the current operation returns.
    loopback: VecDeque<Packet>,
    /// The sockets of each protocol. An index is never reused, and a closed socket keeps no data.
    tcp: Vec<tcp::Tcp>,
    udp: Vec<udp::Udp>,
    unix: Vec<unix::Unix>,
    netlink: Vec<netlink::Netlink>,
    tcp_ports: Ports,
    udp_ports: Ports,
    netlink_ports: BTreeSet<(Id, u32)>,
    connections: tcp::Connections,
    unix_names: BTreeMap<(Id, UnixKey), usize>,
}

/// The event of a network timer. Each `usize` is the index of a TCP socket.
pub(crate) enum Event {
    Arrival(Box<Packet>),
    /// A TCP socket retransmits, probes a closed window, or ends a lingering state.
    Timeout(usize),
    Keepalive(usize),
    /// The name server replies on a TCP socket.
    NameReply(usize, Vec<u8>),
    /// A TCP socket's connection breaks, some time after a send.
    Break(usize, Box<ConnectionFault>),
    StallEnd,
}

impl Kernel {
    pub(crate) fn on_net_event(&mut self, event: Event) {
        match event {
            Event::Arrival(packet) => self.deliver(*packet),
            Event::Timeout(socket) => self.on_tcp_timeout(socket),
            Event::Keepalive(socket) => self.on_keepalive(socket),
            Event::NameReply(socket, reply) => self.send_name_reply(socket, &reply),
            Event::Break(socket, fault) => self.break_after_send(socket, &fault),
            Event::StallEnd => self.end_stall(),
        }
        self.flush_loopback();
    }

    /// Ends the random faults of packets and lookups, and records the arrivals and retransmissions
    /// that are still pending.
    pub(crate) fn heal_network(&mut self) {
        self.net.is_healed = true;
        self.net.name_faults.retain(|fault| fault.hits_test);
        let is_backlog = |event: &state::Event| match event {
            state::Event::Net(Event::Arrival(_)) => true,
            state::Event::Net(Event::Timeout(socket)) => self.net.tcp[*socket].may_retransmit(),
            _ => false,
        };
        self.net.backlog = self.timers.select(is_backlog);
    }

    /// Returns the time of the next arrival or retransmission that was pending at the heal.
    pub(crate) fn network_backlog(&self) -> Option<u64> {
        self.net.backlog.iter().find_map(|timer| self.timers.time_of(*timer))
    }
}
