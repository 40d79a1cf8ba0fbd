//! Interfaces, routing netlink, and missing families. Only loopback is the same on every host.

use super::sys::{Fd, Name, socket, socket_with};
use super::{compare, see};
use libc::*;

fn address(port: u32, groups: u32) -> Name {
    Name([AF_NETLINK as u32, port, groups].map(u32::to_ne_bytes).concat())
}

/// Sends a request, and returns the type, flags and body of each message in the reply.
fn ask(fd: &Fd, kind: u16, flags: i32, body: &[u8]) -> Vec<(u16, u16, Vec<u8>)> {
    let flags = (flags | NLM_F_REQUEST) as u32;
    let header =
        [16 + body.len() as u32, flags << 16 | u32::from(kind), 7, 0].map(u32::to_ne_bytes);
    fd.send(&[&header.concat(), body].concat(), Some(&address(0, 0)), &[]).unwrap();
    let mut messages = Vec::new();
    while let Ok(reply) = fd.recv(1 << 16, MSG_DONTWAIT) {
        assert_eq!(reply.from, address(0, 0));
        let mut rest = &reply.bytes[..];
        while !rest.is_empty() {
            let half = |at: usize| u16::from_ne_bytes([rest[at], rest[at + 1]]);
            assert_eq!((half(8), &rest[12..16]), (7, &fd.name().0[4..8]));
            messages.push((half(4), half(6), rest[16..half(0).into()].to_vec()));
            rest = &rest[usize::from(half(0)).next_multiple_of(4)..];
        }
    }
    messages
}

/// Returns the fixed part of a body, followed by the values of the `wanted` attributes.
fn parse(body: &[u8], fixed: usize, wanted: &[u16]) -> Vec<Vec<u8>> {
    let (mut found, mut rest) = (vec![body[..fixed].to_vec()], &body[fixed..]);
    while let [a, b, c, d, ..] = *rest {
        let len = usize::from(u16::from_ne_bytes([a, b]));
        found.extend(wanted.contains(&u16::from_ne_bytes([c, d])).then(|| rest[4..len].to_vec()));
        rest = &rest[len.next_multiple_of(4)..];
    }
    found
}

#[isolated::test]
fn links_and_addresses_are_listed() {
    compare(|log, _| {
        const LINK: &[u16] = &[IFLA_IFNAME, IFLA_MTU, IFLA_ADDRESS, IFLA_BROADCAST, IFLA_OPERSTATE];
        let fd = socket(AF_NETLINK, SOCK_RAW).unwrap();
        let links = ask(&fd, RTM_GETLINK, NLM_F_DUMP, &[0]);
        see!(log: links[0].0, links[0].1, parse(&links[0].2, 16, LINK), links.last());
        for family in [AF_UNSPEC, AF_INET, AF_INET6] {
            for (kind, flags, body) in ask(&fd, RTM_GETADDR, NLM_F_DUMP, &[family as u8]) {
                if body.get(4..8) == Some(&1_u32.to_ne_bytes()) {
                    see!(log: (kind, flags, parse(&body, 8, &[IFA_ADDRESS, IFA_LOCAL, IFA_LABEL])));
                }
            }
        }
        let by_name = [&[0; 16][..], &[7, 0, IFLA_IFNAME as u8, 0], b"lo\0\0"].concat();
        let reply = ask(&fd, RTM_GETLINK, NLM_F_ACK, &by_name);
        see!(log: reply[0].1, parse(&reply[0].2, 16, LINK), &reply[1..]);
        let missing = [0, i32::MAX, 0, 0].map(i32::to_ne_bytes).concat();
        see!(log: ask(&fd, RTM_GETLINK, 0, &missing), ask(&fd, 2000, 0, &[0; 4]));
        see!(log: ask(&fd, RTM_GETROUTE, NLM_F_DUMP, &[AF_INET as u8; 1]).last());
    });
}

#[isolated::test]
fn sockets_get_ports_and_subscribe() {
    compare(|log, _| {
        let [a, b] = [SOCK_RAW, SOCK_DGRAM].map(|kind| socket(AF_NETLINK, kind).unwrap());
        see!(log: a.name().0, a.peer().unwrap().0, a.bind(&address(0, RTMGRP_NOTIFY as u32)));
        see!(log: &a.name().0[8..], b.bind(&a.name()), a.bind(&address(1, 0)));
        see!(log: b.connect(&address(0, 0)), b.name().0[4..8] != a.name().0[4..8]);
        for group in [2, 0, 1000] {
            see!(log: b.set(SOL_NETLINK, NETLINK_ADD_MEMBERSHIP, &[group]), &b.name().0[8..]);
        }
        see!(log: a.poll(), a.recv(1, MSG_DONTWAIT), a.listen(1), a.shutdown(SHUT_RD));
        see!(log: a.get(SOL_SOCKET, SO_TYPE), a.get(IPPROTO_IP, IP_TTL), a.ioctl(FIONREAD, 0));
    });
}

/// Returns the names and the addresses of the IPv4 interfaces.
fn interfaces() -> Vec<(String, [u8; 4])> {
    let (mut first, mut found) = (std::ptr::null_mut(), Vec::new());
    // SAFETY: the list is valid until it is freed, and each address is as long as its family says.
    unsafe {
        assert_eq!(getifaddrs(&raw mut first), 0);
        for entry in std::iter::successors(first.as_ref(), |entry| entry.ifa_next.as_ref()) {
            if entry
                .ifa_addr
                .as_ref()
                .is_some_and(|address| i32::from(address.sa_family) == AF_INET)
            {
                let name = std::ffi::CStr::from_ptr(entry.ifa_name).to_string_lossy().into_owned();
                found.push((
                    name,
                    (*entry.ifa_addr.cast::<sockaddr_in>()).sin_addr.s_addr.to_ne_bytes(),
                ));
            }
        }
        freeifaddrs(first);
    }
    found
}

#[isolated::test]
#[cfg(target_arch = "x86_64")]
fn getifaddrs_starts_with_loopback() {
    crate::program::compare(|_| interfaces().swap_remove(0));
}

#[isolated::test]
fn getifaddrs_lists_the_machines_own_interfaces() {
    let expected = [("lo".to_owned(), [127, 0, 0, 1]), ("eth0".to_owned(), [10, 1, 0, 0])];
    assert_eq!(crate::harness::simulated(|_| interfaces()).unwrap(), expected);
}

#[isolated::test]
fn only_other_machines_are_neighbors() {
    compare(|log, _| {
        let fd = socket(AF_INET, SOCK_DGRAM).unwrap();
        for ip in ["127.0.0.1", "::1"] {
            see!(log: ["lo", "", "missing"].map(|device| fd.neighbor(&Name::inet(ip, 0), device)));
        }
    });
    let found = crate::harness::simulated(|_| {
        let fd = socket(AF_INET, SOCK_DGRAM).unwrap();
        ["10.1.255.255", "10.1.0.0", "10.1.0.9"].map(|ip| fd.neighbor(&Name::inet(ip, 0), "eth0"))
    });
    assert_eq!(found.unwrap(), [Ok(vec![2, 0, 10, 1, 255, 255]), Err(ENXIO), Err(ENXIO)]);
}

#[isolated::test]
fn other_families_types_and_protocols_are_refused() {
    compare(|log, _| {
        for family in [AF_INET, AF_INET6, AF_UNIX, AF_NETLINK, AF_UNSPEC, 200] {
            for (kind, protocol) in [(SOCK_RDM, 0), (SOCK_DGRAM, 99), (SOCK_STREAM, 300), (11, 0)] {
                see!(log: (family, kind, protocol, socket_with(family, kind, protocol)));
            }
        }
        see!(log: socket(AF_UNIX, SOCK_RAW).unwrap().get(SOL_SOCKET, SO_TYPE));
    });
}
