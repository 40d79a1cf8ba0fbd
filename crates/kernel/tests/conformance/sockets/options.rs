//! Socket options.

use super::sys::socket;
use super::{compare, see};
use crate::harness::simulated;
use libc::*;

const SO_INCOMING_NAPI_ID: i32 = 56;

const SOCKETS: [(i32, i32); 5] = [
    (AF_INET, SOCK_STREAM),
    (AF_INET, SOCK_DGRAM),
    (AF_INET6, SOCK_STREAM),
    (AF_INET6, SOCK_DGRAM),
    (AF_UNIX, SOCK_STREAM),
];

/// The options whose defaults are fixed, by level.
const FIXED: &[(i32, &[i32])] = &[
    (SOL_SOCKET, &[SO_REUSEADDR, SO_KEEPALIVE, SO_BROADCAST, SO_OOBINLINE]),
    (SOL_SOCKET, &[SO_TYPE, SO_DOMAIN, SO_PROTOCOL, SO_ERROR, SO_ACCEPTCONN, SO_INCOMING_NAPI_ID]),
    (IPPROTO_TCP, &[TCP_NODELAY, TCP_USER_TIMEOUT]),
    (IPPROTO_UDP, &[UDP_SEGMENT, UDP_GRO]),
    (
        IPPROTO_IP,
        &[IP_TOS, IP_RECVTOS, IP_PKTINFO, IP_RECVERR, IP_MULTICAST_LOOP, IP_MULTICAST_TTL],
    ),
    (IPPROTO_IP, &[IP_FREEBIND]),
    (IPPROTO_IPV6, &[IPV6_TCLASS, IPV6_RECVTCLASS, IPV6_RECVPKTINFO, IPV6_DONTFRAG]),
    (IPPROTO_IPV6, &[IPV6_MULTICAST_LOOP, IPV6_MULTICAST_HOPS, IPV6_MTU_DISCOVER]),
];

/// The options whose defaults a host can configure.
const TUNABLE: &[(i32, &[i32])] = &[
    (SOL_SOCKET, &[SO_SNDBUF, SO_RCVBUF]),
    (IPPROTO_TCP, &[TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT, TCP_SYNCNT]),
    (IPPROTO_IP, &[IP_TTL, IP_MTU_DISCOVER]),
    (IPPROTO_IPV6, &[IPV6_V6ONLY, IPV6_UNICAST_HOPS]),
];

fn each(options: &'static [(i32, &[i32])]) -> impl Iterator<Item = (i32, i32)> {
    options.iter().flat_map(|(level, names)| names.iter().map(|name| (*level, *name)))
}

#[test]
fn integer_options_read_back() {
    compare(|log, _| {
        for (family, kind) in SOCKETS {
            for (level, name) in each(FIXED) {
                let default = socket(family, kind).unwrap().get(level, name);
                see!(log: (family, kind, level, name, default));
            }
            for (level, name) in each(FIXED).chain(each(TUNABLE)) {
                let fd = socket(family, kind).unwrap();
                let results = [1, 0, 3, 255, 256, 40_000]
                    .map(|value| (fd.set(level, name, &[value]), fd.get(level, name)));
                see!(log: (family, kind, level, name, results));
            }
        }
    });
}

#[test]
fn timeouts_and_linger_read_back() {
    compare(|log, _| {
        let fd = socket(AF_INET, SOCK_STREAM).unwrap();
        for name in [SO_RCVTIMEO, SO_SNDTIMEO] {
            for value in [&[2, 0, 500_000, 0][..], &[0, 0, 1_000_000, 0], &[1], &[0; 4]] {
                see!(log: fd.set(SOL_SOCKET, name, value), fd.get_words(SOL_SOCKET, name));
            }
        }
        for value in [&[1, 5][..], &[0, 9], &[1]] {
            see!(log: fd.set(SOL_SOCKET, SO_LINGER, value), fd.get_words(SOL_SOCKET, SO_LINGER));
        }
    });
}

#[test]
fn an_option_that_is_not_modelled_is_named() {
    let result =
        simulated(|_| socket(AF_INET6, SOCK_STREAM)?.set(IPPROTO_IPV6, IPV6_ADDRFORM, &[2]));
    let halt = result.expect_err("the option is refused").to_string();
    assert!(halt.contains("setsockopt(IPV6_ADDRFORM)"), "{halt}");
}
