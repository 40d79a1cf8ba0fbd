//! Socket options.

use super::sys::socket;
use super::tcp::listener;
use super::{compare, see};
use crate::harness::simulated;
use libc::*;

const SO_INCOMING_NAPI_ID: i32 = 56;
const IP_RECVERR_RFC4884: i32 = 26;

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
    (SOL_SOCKET, &[SO_DONTROUTE, SO_NO_CHECK, SO_BSDCOMPAT, SO_SNDLOWAT, SO_RCVLOWAT, SO_RXQ_OVFL]),
    (SOL_SOCKET, &[SO_WIFI_STATUS, SO_NOFCS, SO_CNX_ADVICE, SO_SECURITY_AUTHENTICATION, 999]),
    (IPPROTO_TCP, &[TCP_MAXSEG, TCP_CORK, TCP_DEFER_ACCEPT, TCP_WINDOW_CLAMP, TCP_QUICKACK]),
    (IPPROTO_TCP, &[TCP_NOTSENT_LOWAT, TCP_FASTOPEN_CONNECT, TCP_INQ]),
    (IPPROTO_UDP, &[UDP_CORK]),
    (IPPROTO_IP, &[IP_HDRINCL, IP_ROUTER_ALERT, IP_RECVOPTS, IP_RETOPTS, IP_RECVTTL, IP_MTU]),
    (IPPROTO_IP, &[IP_PASSSEC, IP_RECVORIGDSTADDR, IP_NODEFRAG, IP_BIND_ADDRESS_NO_PORT]),
    (IPPROTO_IP, &[IP_MULTICAST_ALL, IP_RECVERR_RFC4884]),
    (IPPROTO_IPV6, &[IPV6_2292HOPOPTS, IPV6_2292DSTOPTS, IPV6_2292RTHDR, IPV6_ROUTER_ALERT]),
    (IPPROTO_IPV6, &[IPV6_RECVERR, IPV6_MULTICAST_ALL, IPV6_ROUTER_ALERT_ISOLATE, IPV6_FREEBIND]),
    (IPPROTO_IPV6, &[IPV6_RECVHOPLIMIT, IPV6_RECVHOPOPTS, IPV6_RECVRTHDR, IPV6_RECVDSTOPTS]),
    (IPPROTO_IPV6, &[IPV6_RECVORIGDSTADDR, IPV6_CHECKSUM, IPV6_NEXTHOP, IPV6_HOPLIMIT]),
];

/// The options whose defaults a host can configure.
const TUNABLE: &[(i32, &[i32])] = &[
    (SOL_SOCKET, &[SO_SNDBUF, SO_RCVBUF]),
    (IPPROTO_TCP, &[TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT, TCP_SYNCNT, TCP_LINGER2]),
    (IPPROTO_IP, &[IP_TTL, IP_MTU_DISCOVER]),
    (IPPROTO_IPV6, &[IPV6_V6ONLY, IPV6_UNICAST_HOPS, IPV6_AUTOFLOWLABEL]),
];

fn each(options: &'static [(i32, &[i32])]) -> impl Iterator<Item = (i32, i32)> {
    options.iter().flat_map(|(level, names)| names.iter().map(|name| (*level, *name)))
}

#[isolated::test]
fn integer_options_read_back() {
    compare(|log, _| {
        for (family, kind) in SOCKETS {
            for (level, name) in each(FIXED) {
                let default = socket(family, kind).unwrap().get(level, name);
                see!(log: (family, kind, level, name, default));
            }
            for (level, name) in each(FIXED).chain(each(TUNABLE)) {
                let fd = socket(family, kind).unwrap();
                // Linux 6.12 and 6.18 have different limits for the time to defer, of many hours.
                let large =
                    if (level, name) == (IPPROTO_TCP, TCP_DEFER_ACCEPT) { 4000 } else { 40_000 };
                let results = [1, 0, 3, 255, 256, large]
                    .map(|value| (fd.set(level, name, &[value]), fd.get(level, name)));
                see!(log: (family, kind, level, name, results));
            }
        }
    });
}

#[isolated::test]
fn an_accepted_socket_inherits_options() {
    compare(|log, _| {
        // Linux derives the others from the connection, or clears them.
        let derived = [TCP_MAXSEG, TCP_WINDOW_CLAMP, TCP_QUICKACK, TCP_FASTOPEN_CONNECT];
        for (level, name) in each(FIXED).chain(each(&TUNABLE[1..])) {
            let (server, client) = (listener("127.0.0.1"), socket(AF_INET, SOCK_STREAM).unwrap());
            if level == IPPROTO_TCP && derived.contains(&name)
                || server.set(level, name, &[1]).is_err()
            {
                continue;
            }
            client.connect(&server.name()).and(client.write(b"x")).unwrap();
            see!(log: (level, name, server.accept(0).unwrap().0.get(level, name)));
        }
    });
}

#[isolated::test]
fn priorities_and_algorithms_read_back() {
    compare(|log, _| {
        let fd = socket(AF_INET, SOCK_STREAM).unwrap();
        see!(log: fd.get(SOL_SOCKET, SO_PRIORITY), fd.set(SOL_SOCKET, SO_PRIORITY, &[5]));
        for tos in [0, 8, 16, 24, 32] {
            see!(log: fd.set(IPPROTO_IP, IP_TOS, &[tos]), fd.get(SOL_SOCKET, SO_PRIORITY));
        }
        see!(log: fd.set(IPPROTO_TCP, TCP_CONGESTION, &[i32::from_ne_bytes(*b"reno")]));
        see!(log: fd.get_words(IPPROTO_TCP, TCP_CONGESTION), fd.get_words(IPPROTO_IP, IP_OPTIONS));
        for len in [5, -1] {
            see!(log: fd.set(IPPROTO_TCP, TCP_FASTOPEN, &[len]), fd.get(IPPROTO_TCP, TCP_FASTOPEN));
        }
    });
}

/// The host's answers depend on its version and on the user who runs the test.
#[isolated::test]
fn privileged_and_recent_options_fail() {
    let results = simulated(|_| {
        let fd = socket(AF_INET, SOCK_STREAM).unwrap();
        [SO_DEBUG, SO_PRIORITY, SO_MARK, SO_RCVBUFFORCE, SO_BINDTODEVICE, SO_PEEK_OFF]
            .map(|name| fd.set(SOL_SOCKET, name, &[7]))
    });
    assert_eq!(results.unwrap(), [EACCES, EPERM, EPERM, EPERM, EPERM, ENOPROTOOPT].map(Err));
}

#[isolated::test]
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

#[isolated::test]
fn an_option_that_is_not_modeled_is_named() {
    let result =
        simulated(|_| socket(AF_INET6, SOCK_STREAM)?.set(IPPROTO_IPV6, IPV6_ADDRFORM, &[2]));
    let halt = result.expect_err("the option is refused").to_string();
    assert!(halt.contains("setsockopt(IPV6_ADDRFORM)"), "{halt}");
}
