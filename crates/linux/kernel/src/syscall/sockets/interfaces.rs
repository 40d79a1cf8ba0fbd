//! A machine's network interfaces, `lo` and `eth0`, and the `ioctl` requests that describe them.

use crate::errno::{SysResult, fail};
use crate::memory::{Addr, Plain as _, plain};
use crate::net::{ETHERNET_MTU, LOOPBACK_MTU, SUBNET_MASK};
use crate::syscall::Call;
use libc::{IFF_BROADCAST, IFF_LOOPBACK, IFF_MULTICAST, IFF_RUNNING, IFF_UP};
use std::net::Ipv4Addr;

/// The length of a transmit queue, in packets.
pub(super) const QUEUE_LEN: i32 = 1000;

plain! {
    /// `struct ifreq`.
    struct Request { name: [u8; 16], value: [u8; 24] }
}

plain! {
    /// `struct ifconf`.
    struct List { len: i32, padding: u32, buffer: Addr }
}

plain! {
    /// `struct arpreq`.
    struct Neighbor {
        address: [u8; 16], kind: u16, hardware: [u8; 6], padding: [u8; 8], flags: i32,
        mask: [u8; 16], device: [u8; 16],
    }
}

#[derive(Clone, Copy)]
pub(super) struct Interface {
    pub(super) index: i32,
    pub(super) name: &'static str,
    pub(super) address: Ipv4Addr,
    pub(super) mask: Ipv4Addr,
}

impl Interface {
    pub(super) fn all(own: Ipv4Addr) -> [Self; 2] {
        [
            Self {
                index: 1,
                name: "lo",
                address: Ipv4Addr::LOCALHOST,
                mask: [255, 0, 0, 0].into(),
            },
            Self { index: 2, name: "eth0", address: own, mask: SUBNET_MASK },
        ]
    }

    pub(super) fn flags(&self) -> i32 {
        let is_loopback = self.address.is_loopback();
        IFF_UP
            | IFF_RUNNING
            | if is_loopback { IFF_LOOPBACK } else { IFF_BROADCAST | IFF_MULTICAST }
    }

    pub(super) fn mtu(&self) -> i32 {
        (if self.address.is_loopback() { LOOPBACK_MTU } else { ETHERNET_MTU }) as i32
    }

    pub(super) fn prefix_len(&self) -> u8 {
        self.mask.to_bits().count_ones() as u8
    }

    pub(super) fn broadcast(&self) -> Ipv4Addr {
        if self.address.is_loopback() { Ipv4Addr::UNSPECIFIED } else { self.address | !self.mask }
    }

    /// Returns its hardware type and address.
    pub(super) fn hardware(&self) -> (u16, [u8; 6]) {
        match self.address.octets() {
            [127, ..] => (libc::ARPHRD_LOOPBACK, [0; 6]),
            // A locally administered address, derived from the IP address.
            [a, b, c, d] => (libc::ARPHRD_ETHER, [2, 0, a, b, c, d]),
        }
    }

    /// Returns the start of the answer to a request, if an interface has one.
    fn value(&self, request: u64) -> Option<Vec<u8>> {
        let int = |value: i32| value.to_ne_bytes().to_vec();
        let inet = |ip: Ipv4Addr| [int(libc::AF_INET), ip.octets().to_vec(), vec![0; 8]].concat();
        Some(match request {
            libc::SIOCGIFNAME | libc::SIOCGIFINDEX => int(self.index),
            libc::SIOCGIFFLAGS => int(self.flags()),
            libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => inet(self.address),
            libc::SIOCGIFBRDADDR => inet(self.broadcast()),
            libc::SIOCGIFNETMASK => inet(self.mask),
            libc::SIOCGIFMETRIC => int(0),
            libc::SIOCGIFMTU => int(self.mtu()),
            libc::SIOCGIFTXQLEN => int(QUEUE_LEN),
            libc::SIOCGIFMAP => vec![0; 24],
            libc::SIOCGIFHWADDR => {
                [&self.hardware().0.to_ne_bytes()[..], &self.hardware().1].concat()
            }
            _ => return None,
        })
    }

    fn answer(&self, request: u64, mut asked: Request) -> SysResult<Request> {
        // The drivers have no `ethtool` operations and no hardware timestamps.
        let Some(value) = self.value(request) else { return fail(libc::EOPNOTSUPP) };
        asked.name = [0; 16];
        asked.name[..self.name.len()].copy_from_slice(self.name.as_bytes());
        asked.value[..value.len()].copy_from_slice(&value);
        Ok(asked)
    }
}

/// Handles a request that the socket's protocol does not know.
pub(super) fn ioctl(call: &mut Call<'_>, request: u64, argument: Addr) -> SysResult {
    let all = Interface::all(call.machine().ip);
    match request {
        libc::SIOCGIFCONF => return list(call, &all, argument),
        libc::SIOCETHTOOL | libc::SIOCGHWTSTAMP => {}
        _ if all[0].value(request).is_none() => return fail(libc::ENOTTY),
        _ => {}
    }
    let asked: Request = call.memory.get(argument)?;
    let name = asked.name.split(|byte| *byte == 0).next();
    let found = all.iter().find(|interface| match request {
        libc::SIOCGIFNAME => interface.index == i32::decode(&asked.value[..4]),
        _ => name == Some(interface.name.as_bytes()),
    });
    let Some(interface) = found else { return fail(libc::ENODEV) };
    call.memory.put(argument, &interface.answer(request, asked)?)?;
    Ok(0)
}

/// Looks up a hardware address. The ARP cache of `eth0` always has all the other machines.
pub(super) fn neighbor(call: &mut Call<'_>, argument: Addr) -> SysResult {
    let asked: Neighbor = call.memory.get(argument)?;
    if i32::from(u16::decode(&asked.address[..2])) != libc::AF_INET {
        return fail(libc::EPFNOSUPPORT);
    }
    let ip = Ipv4Addr::from(<[u8; 4]>::decode(&asked.address[4..8]));
    let is_neighbor = ip != call.machine().ip && call.kernel.machine_at(ip.into()).is_some();
    let (name, all) = (asked.device.split(|byte| *byte == 0).next(), Interface::all(ip));
    match all.iter().find(|interface| name == Some(interface.name.as_bytes())) {
        None => fail(libc::ENODEV),
        Some(interface) if is_neighbor && interface.address == ip => {
            let (kind, hardware) = interface.hardware();
            call.memory
                .put(argument, &Neighbor { kind, hardware, flags: libc::ATF_COM, ..asked })?;
            Ok(0)
        }
        Some(_) => fail(libc::ENXIO),
    }
}

/// Lists the interfaces that fit into the caller's buffer, or without one, returns their size.
fn list(call: &Call<'_>, all: &[Interface], argument: Addr) -> SysResult {
    let List { len, buffer, .. } = call.memory.get(argument)?;
    let room = if buffer.is_null() { all.len() } else { len.max(0) as usize / Request::SIZE };
    let listed = &all[..room.min(all.len())];
    for (index, interface) in listed.iter().enumerate().filter(|_| !buffer.is_null()) {
        let entry = interface.answer(libc::SIOCGIFADDR, Request::default())?;
        call.memory.put(buffer.offset(index * Request::SIZE), &entry)?;
    }
    call.memory.put(argument, &((listed.len() * Request::SIZE) as i32))?;
    Ok(0)
}
