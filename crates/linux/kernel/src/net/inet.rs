//! What TCP and UDP share: local addresses, ports and routes.
//!
//! A machine has its own IPv4 address, `127.0.0.0/8` and `::1`. Addresses are stored in canonical
//! form, so an IPv4-mapped address is an IPv4 address until it is returned to the program.

use super::options::Opt;
use super::socket::Common;
use crate::errno::{Errno, fail};
use crate::id::Id;
use crate::state::Kernel;
use node::mix;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;

/// The default of `net.ipv4.ip_local_port_range`.
const EPHEMERAL: RangeInclusive<u16> = 32768..=60999;
const LOOPBACK_BROADCAST: Ipv4Addr = Ipv4Addr::new(127, 255, 255, 255);
pub(crate) const SUBNET_MASK: Ipv4Addr = Ipv4Addr::new(255, 255, 0, 0);
pub(crate) const ETHERNET_MTU: usize = 1500;
pub(crate) const LOOPBACK_MTU: usize = 65536;

/// The local address of a socket.
#[derive(Clone, Copy)]
pub(super) struct Binding {
    pub(super) address: SocketAddr,
    /// Its position in the order in which sockets were bound, if it is listed in [`Ports`].
    ticket: Option<u64>,
    /// The address that was passed to `bind`. An explicit IP or port is kept after a disconnect.
    pub(super) requested: SocketAddr,
}

impl Binding {
    pub(super) fn new(family: i32) -> Self {
        let any: IpAddr = match family {
            libc::AF_INET => Ipv4Addr::UNSPECIFIED.into(),
            _ => Ipv6Addr::UNSPECIFIED.into(),
        };
        Self::to((any, 0).into())
    }

    /// Returns the binding that `bind` asks for, before it has taken its port.
    pub(super) fn to(address: SocketAddr) -> Self {
        Self { address, ticket: None, requested: address }
    }

    pub(super) fn holds_port(&self) -> bool {
        self.ticket.is_some()
    }

    /// Returns whether packets to `ip` are for this socket.
    pub(super) fn accepts(&self, common: &Common, ip: IpAddr) -> bool {
        match self.address.ip() {
            own if !own.is_unspecified() => own == ip,
            IpAddr::V4(_) => ip.is_ipv4(),
            IpAddr::V6(_) => ip.is_ipv6() || !common.options.is_set(Opt::IPV6_V6ONLY),
        }
    }

    /// Ranks the sockets that accept a packet. Linux prefers a specific address, and then IPv4.
    pub(super) fn specificity(&self, common: &Common) -> (bool, bool) {
        (!self.address.ip().is_unspecified(), common.family == libc::AF_INET)
    }
}

/// Returns whether some packet would be accepted by both sockets.
pub(super) fn overlap(a: (&Binding, &Common), b: (&Binding, &Common)) -> bool {
    a.0.accepts(a.1, b.0.address.ip()) || b.0.accepts(b.1, a.0.address.ip())
}

pub(super) fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

pub(super) fn is_broadcast(ip: IpAddr) -> bool {
    ip == Ipv4Addr::BROADCAST || ip == LOOPBACK_BROADCAST
}

/// Returns whether an address is a multicast or broadcast address.
pub(super) fn is_group(ip: IpAddr) -> bool {
    ip.is_multicast() || is_broadcast(ip)
}

/// The sockets that are bound to each port of each machine, in the order in which they were bound.
#[derive(Default)]
pub(super) struct Ports {
    holders: BTreeMap<(Id, u16, u64), usize>,
    tickets: u64,
    /// The last ephemeral port of each machine.
    last: BTreeMap<Id, u16>,
    /// The machines that use another's entry in `last`, because they share its address.
    pub(super) shared: BTreeMap<Id, Id>,
}

impl Ports {
    pub(super) fn holders(&self, machine: Id, port: u16) -> impl Iterator<Item = usize> {
        self.holders.range((machine, port, 0)..=(machine, port, u64::MAX)).map(|(_, id)| *id)
    }

    /// Returns the next usable ephemeral port. A port is usable if it is free, or if `shares`
    /// returns true for every socket that is bound to it.
    pub(super) fn ephemeral(&mut self, machine: Id, shares: impl Fn(usize) -> bool) -> Option<u16> {
        let owner = self.shared.get(&machine).copied().unwrap_or(machine);
        let last = self.last.get(&owner).copied().unwrap_or(*EPHEMERAL.end());
        let mut ports = (last + 1..=*EPHEMERAL.end()).chain(*EPHEMERAL.start()..=last);
        let port = ports.find(|port| self.holders(machine, *port).all(&shares))?;
        self.last.insert(owner, port);
        Some(port)
    }

    pub(super) fn hold(&mut self, machine: Id, socket: usize, binding: &mut Binding, port: u16) {
        binding.address.set_port(port);
        self.tickets += 1;
        binding.ticket = Some(self.tickets);
        self.holders.insert((machine, port, self.tickets), socket);
    }

    pub(super) fn release(&mut self, machine: Id, binding: &mut Binding) {
        if let Some(ticket) = binding.ticket.take() {
            self.holders.remove(&(machine, binding.address.port(), ticket));
        }
    }
}

/// The route from a socket to a destination.
#[derive(Clone, Copy)]
pub(super) struct Route {
    pub(super) source: IpAddr,
    pub(super) destination: SocketAddr,
    /// The machine that has the destination address. If none has, packets are lost.
    pub(super) machine: Option<Id>,
}

impl Kernel {
    pub(crate) fn is_local(&self, machine: Id, ip: IpAddr) -> bool {
        ip.is_loopback() || ip == self.machines[machine.0].ip
    }

    /// Checks that a socket can be bound to an address, ignoring conflicts with other sockets.
    pub(super) fn check_local(&self, common: &Common, ip: IpAddr) -> Result<(), Errno> {
        if ip.is_ipv4() && common.options.is_set(Opt::IPV6_V6ONLY) {
            return fail(libc::EINVAL);
        }
        let is_free =
            ip.is_unspecified() || is_group(ip) || common.options.is_set(Opt::IP_FREEBIND);
        if is_free || self.is_local(common.machine, ip) {
            Ok(())
        } else {
            fail(libc::EADDRNOTAVAIL)
        }
    }

    /// Finds the route from a socket whose local address is `bound`.
    pub(super) fn route(
        &self,
        common: &Common,
        bound: IpAddr,
        mut destination: SocketAddr,
    ) -> Result<Route, Errno> {
        let here = common.machine;
        let specific = Some(bound).filter(|ip| !ip.is_unspecified() && !is_group(*ip));
        if destination.ip().is_unspecified() {
            destination.set_ip(match (destination, specific) {
                (SocketAddr::V4(_), Some(ip)) => ip,
                (SocketAddr::V6(_), _) if bound.is_ipv6() => Ipv6Addr::LOCALHOST.into(),
                _ => Ipv4Addr::LOCALHOST.into(),
            });
        }
        let default: IpAddr = match destination.ip() {
            IpAddr::V6(_) if bound.is_ipv4() => return fail(libc::EAFNOSUPPORT),
            IpAddr::V6(ip) if ip.is_loopback() || ip.is_multicast() => Ipv6Addr::LOCALHOST.into(),
            IpAddr::V6(_) => return fail(libc::ENETUNREACH),
            _ if common.options.is_set(Opt::IPV6_V6ONLY)
                || specific.is_some_and(|ip| ip.is_ipv6()) =>
            {
                return fail(libc::ENETUNREACH);
            }
            IpAddr::V4(ip) if ip.is_loopback() => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V4(_) => self.machines[here.0].ip.into(),
        };
        let (source, ip) = (specific.unwrap_or(default), destination.ip());
        if !self.is_local(here, source) {
            return fail(libc::ENETUNREACH);
        }
        let machine = if self.is_local(here, ip) || is_group(ip) {
            Some(here)
        } else if source.is_loopback() {
            return fail(libc::EINVAL);
        } else {
            self.machine_at(ip)
        };
        let subnet = self.machines[here.0].ip & SUBNET_MASK;
        let is_remote = matches!(ip, IpAddr::V4(ip) if ip & SUBNET_MASK != subnet);
        if is_remote && machine != Some(here) && common.options.is_set(Opt::SO_DONTROUTE) {
            return fail(libc::ENETUNREACH);
        }
        Ok(Route { source, destination, machine })
    }

    /// Picks the member of an `SO_REUSEPORT` group that gets the packets from `source`.
    pub(super) fn balance(&self, group: &[usize], source: SocketAddr) -> Option<usize> {
        let ip = match source.ip() {
            IpAddr::V4(ip) => ip.to_bits().into(),
            IpAddr::V6(ip) => ip.to_bits() as u64,
        };
        let hash = mix(mix(self.config.seed, ip), source.port().into());
        Some(group[hash.checked_rem(group.len() as u64)? as usize])
    }
}
