//! The `NETLINK_ROUTE` requests that list a machine's interfaces, addresses and routes.

use super::encoded;
use super::interfaces::{Interface, QUEUE_LEN};
use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::memory::{Plain, plain};
use crate::syscall::Call;
use libc::{AF_INET, AF_INET6, RT_SCOPE_HOST, RT_SCOPE_LINK, RT_SCOPE_UNIVERSE};
use std::net::Ipv6Addr;

/// The first routing request, and the last one in Linux 6.1. They come in groups of four, of which
/// only the third reads.
const FIRST_REQUEST: u16 = 16;
const LAST_REQUEST: u16 = 123;
/// The length of `struct ifinfomsg`.
const LINK_LEN: usize = 16;
const PERMANENT: u8 = libc::IFA_F_PERMANENT as u8;

plain! {
    /// `struct nlmsghdr`.
    struct Header { len: u32, kind: u16, flags: u16, sequence: u32, port: u32 }
}

/// Handles the requests in a datagram, and queues their replies.
pub(super) fn send(call: &mut Call<'_>, id: usize, mut bytes: &[u8]) -> SysResult<()> {
    let (port, interfaces) = (call.kernel.net.netlink_port(id), Interface::all(call.machine().ip));
    while let Some(header) = bytes.get(..Header::SIZE).map(Header::decode) {
        let Some(body) = bytes.get(Header::SIZE..header.len as usize) else { break };
        let has = |flag: i32| i32::from(header.flags) & flag != 0;
        let message = |kind: i32, flags: i32, body: &[u8]| {
            let (len, kind, flags) =
                ((Header::SIZE + body.len()) as u32, kind as u16, flags as u16);
            padded([&encoded(&Header { len, kind, flags, port, ..header }), body].concat())
        };
        let is_request = has(libc::NLM_F_REQUEST) && header.kind >= FIRST_REQUEST;
        let is_dump = has(libc::NLM_F_DUMP);
        let result = (is_request && !body.is_empty())
            .then(|| answer(&interfaces, header.kind, is_dump, body));
        // The reply to `RTM_GETLINK` is `RTM_NEWLINK`, and so on.
        let (kind, mut replies) = (i32::from(header.kind) - 2, Vec::new());
        let acknowledgement = has(libc::NLM_F_ACK).then(|| {
            const NLM_F_CAPPED: i32 = 0x100;
            message(libc::NLMSG_ERROR, NLM_F_CAPPED, &[&[0; 4], &bytes[..Header::SIZE]].concat())
        });
        match result {
            Some(Ok(entries)) if is_dump => {
                let parts =
                    entries.iter().flat_map(|entry| message(kind, libc::NLM_F_MULTI, entry));
                replies.extend((!entries.is_empty()).then(|| parts.collect()));
                replies.push(message(libc::NLMSG_DONE, libc::NLM_F_MULTI, &[0; 4]));
            }
            Some(Ok(entries)) => {
                replies.extend(
                    entries.iter().map(|entry| message(kind, 0, entry)).chain(acknowledgement),
                );
            }
            Some(Err(Stop::Error(Errno(errno)))) => {
                let quote = [&(-errno).to_ne_bytes(), &bytes[..header.len as usize]].concat();
                replies.push(message(libc::NLMSG_ERROR, 0, &padded(quote)));
            }
            Some(Err(stop)) => return Err(stop),
            None => replies.extend(acknowledgement),
        }
        replies.into_iter().for_each(|reply| call.kernel.netlink_reply(id, reply));
        bytes = bytes.get((header.len as usize).next_multiple_of(4)..).unwrap_or_default();
    }
    Ok(())
}

/// Returns the bodies of the messages that answer a request. The request's body is not empty.
fn answer(all: &[Interface; 2], kind: u16, is_dump: bool, body: &[u8]) -> SysResult<Vec<Vec<u8>>> {
    // Linux lists all families for one that has no handler of its own.
    let family = i32::from(body[0]);
    let (wants_v4, wants_v6) = (family != AF_INET6, family != AF_INET);
    Ok(match (kind, is_dump) {
        _ if kind > LAST_REQUEST => return fail(libc::EOPNOTSUPP),
        _ if kind % 4 != 2 => return fail(libc::EPERM),
        (libc::RTM_GETLINK, true) => all.iter().map(link).collect(),
        (libc::RTM_GETLINK, false) => vec![link(find_link(all, body)?)],
        (libc::RTM_GETADDR, true) => {
            let v4 = all.iter().filter(|_| wants_v4).map(address);
            v4.chain(wants_v6.then(|| ipv6_loopback(&all[0]))).collect()
        }
        (libc::RTM_GETROUTE, true) => {
            let prefixes = [0, all[1].prefix_len()].into_iter().filter(|_| wants_v4);
            prefixes.map(|prefix_len| route(&all[1], prefix_len)).collect()
        }
        (libc::RTM_GETADDR, false) => return unsupported("netlink(RTM_GETADDR) for one address"),
        (libc::RTM_GETROUTE, false) => return unsupported("netlink(RTM_GETROUTE) for one address"),
        (libc::RTM_GETNEIGH, _) => return unsupported("netlink(RTM_GETNEIGH)"),
        // As on a kernel without policy routing, traffic control, bridges and tunnels.
        _ => return fail(libc::EOPNOTSUPP),
    })
}

/// Finds the interface that a request names by its index, or else in an attribute.
fn find_link<'a>(all: &'a [Interface], body: &[u8]) -> Result<&'a Interface, Errno> {
    let (fixed, mut rest) = body.split_at_checked(LINK_LEN).ok_or(Errno(libc::EINVAL))?;
    let (index, mut name) = (i32::decode(&fixed[4..8]), None);
    while let Some(value) = rest.get(..2).and_then(|len| rest.get(4..u16::decode(len).into())) {
        if u16::decode(&rest[2..4]) == libc::IFLA_IFNAME {
            name = value.split(|byte| *byte == 0).next();
        }
        rest = rest.get(4 + value.len().next_multiple_of(4)..).unwrap_or_default();
    }
    let found = match name {
        _ if index > 0 => all.iter().find(|interface| interface.index == index),
        Some(name) => all.iter().find(|interface| interface.name.as_bytes() == name),
        None => return fail(libc::EINVAL),
    };
    found.ok_or(Errno(libc::ENODEV))
}

fn padded(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// Encodes a `struct rtattr` and its value.
fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    padded([&(4 + value.len() as u16).to_ne_bytes(), &kind.to_ne_bytes(), value].concat())
}

fn label(kind: u16, interface: &Interface) -> Vec<u8> {
    attribute(kind, &[interface.name.as_bytes(), &[0]].concat())
}

/// Encodes a `struct ifinfomsg` and its attributes.
fn link(interface: &Interface) -> Vec<u8> {
    let (kind, address) = interface.hardware();
    let flags = interface.flags() | libc::IFF_LOWER_UP;
    let (state, broadcast) = match interface.address.is_loopback() {
        true => (libc::IF_OPER_UNKNOWN, [0; 6]),
        false => (libc::IF_OPER_UP, [0xff; 6]),
    };
    [
        [&[0; 2][..], &encoded(&kind), &encoded(&interface.index), &encoded(&flags), &[0; 4]]
            .concat(),
        label(libc::IFLA_IFNAME, interface),
        attribute(libc::IFLA_TXQLEN, &encoded(&QUEUE_LEN)),
        attribute(libc::IFLA_OPERSTATE, &[state as u8]),
        attribute(libc::IFLA_MTU, &encoded(&interface.mtu())),
        attribute(libc::IFLA_ADDRESS, &address),
        attribute(libc::IFLA_BROADCAST, &broadcast),
    ]
    .concat()
}

/// Encodes a `struct ifaddrmsg` and its attributes.
fn address(interface: &Interface) -> Vec<u8> {
    let (scope, broadcast) = match interface.address.is_loopback() {
        true => (RT_SCOPE_HOST, Vec::new()),
        false => {
            (RT_SCOPE_UNIVERSE, attribute(libc::IFA_BROADCAST, &interface.broadcast().octets()))
        }
    };
    [
        vec![AF_INET as u8, interface.prefix_len(), PERMANENT, scope],
        encoded(&interface.index),
        attribute(libc::IFA_ADDRESS, &interface.address.octets()),
        attribute(libc::IFA_LOCAL, &interface.address.octets()),
        broadcast,
        label(libc::IFA_LABEL, interface),
    ]
    .concat()
}

fn ipv6_loopback(interface: &Interface) -> Vec<u8> {
    let address = attribute(libc::IFA_ADDRESS, &Ipv6Addr::LOCALHOST.octets());
    [vec![AF_INET6 as u8, 128, PERMANENT, RT_SCOPE_HOST], encoded(&interface.index), address]
        .concat()
}

/// Encodes a `struct rtmsg` and its attributes, for an interface's subnet or the default route.
fn route(interface: &Interface, prefix_len: u8) -> Vec<u8> {
    let subnet = attribute(libc::RTA_DST, &(interface.address & interface.mask).octets());
    [
        vec![AF_INET as u8, prefix_len, 0, 0],
        vec![
            libc::RT_TABLE_MAIN,
            libc::RTPROT_KERNEL,
            RT_SCOPE_LINK,
            libc::RTN_UNICAST,
            0,
            0,
            0,
            0,
        ],
        if prefix_len > 0 { subnet } else { Vec::new() },
        attribute(libc::RTA_PREFSRC, &interface.address.octets()),
        attribute(libc::RTA_OIF, &encoded(&interface.index)),
    ]
    .concat()
}
