//! UDP over loopback.

use super::sys::{Fd, Name, bound, socket};
use super::{compare, see};
use libc::*;

/// Returns a socket that holds its port, but refuses what others send to it.
fn refusing(ip: &str) -> Fd {
    let fd = bound(ip, SOCK_DGRAM);
    fd.connect(&fd.name()).unwrap();
    fd
}

#[isolated::test]
fn datagrams_have_a_maximum_size() {
    compare(|log, _| {
        for ip in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            for len in [0, 65_507, 65_508, 65_527, 65_528, 70_000] {
                let fd = bound(ip, SOCK_DGRAM);
                let sent = fd.send(&vec![1; len], Some(&fd.name()), &[]);
                see!(log: (ip, len, sent, sent.map(|_| fd.recv(2, MSG_TRUNC))));
            }
        }
    });
}

#[isolated::test]
fn only_a_connected_socket_hears_of_a_closed_port() {
    compare(|log, _| {
        let (closed, fd) = (refusing("127.0.0.1"), bound("127.0.0.1", SOCK_DGRAM));
        see!(log: fd.send(b"x", Some(&closed.name()), &[]), fd.wait(0, 20), fd.error());
        see!(log: fd.connect(&closed.name()), fd.write(b"x"), fd.read(1), fd.write(b"x"));
        see!(log: fd.wait(0, 10_000), fd.write(b"x"), fd.poll());
    });
}

#[isolated::test]
fn errors_are_queued_on_request() {
    compare(|log, _| {
        for (ip, level, option) in
            [("127.0.0.1", IPPROTO_IP, IP_RECVERR), ("::1", IPPROTO_IPV6, IPV6_RECVERR)]
        {
            let (closed, fd) = (refusing(ip), bound(ip, SOCK_DGRAM));
            see!(log: fd.set(level, option, &[1]), fd.send(b"lost", Some(&closed.name()), &[]));
            see!(log: fd.wait(0, 10_000), fd.recv(9, MSG_ERRQUEUE), fd.poll());
            see!(log: fd.recv(9, MSG_ERRQUEUE));
        }
    });
}

#[isolated::test]
fn connecting_picks_a_source_address_and_disconnecting_drops_it() {
    compare(|log, _| {
        for (family, ip) in [(AF_INET, "127.0.0.2"), (AF_INET6, "::1"), (AF_INET6, "127.0.0.1")] {
            let (peer, fd) = (bound(ip, SOCK_DGRAM), socket(family, SOCK_DGRAM).unwrap());
            see!(log: fd.local(), fd.connect(&peer.name()), fd.local(), fd.peer(), fd.write(b"x"));
            see!(log: peer.recv(1, 0), fd.connect(&Name::unspecified()), fd.local(), fd.peer());
        }
    });
}

#[isolated::test]
fn control_messages_carry_addresses_and_ecn() {
    compare(|log, _| {
        let int = |value: i32| value.to_ne_bytes().to_vec();
        for ip in ["127.0.0.1", "::1", "::ffff:127.0.0.1"] {
            let (from, to) = (bound(ip, SOCK_DGRAM), bound(ip, SOCK_DGRAM));
            see!(log: to.set(IPPROTO_IP, IP_RECVTOS, &[1]), to.set(IPPROTO_IP, IP_PKTINFO, &[1]));
            see!(log: to.set(IPPROTO_IPV6, IPV6_RECVPKTINFO, &[1]));
            see!(log: to.set(IPPROTO_IPV6, IPV6_RECVTCLASS, &[1]));
            let ecn = match ip {
                "::1" => [(IPPROTO_IPV6, IPV6_TCLASS, int(2))],
                _ => [(IPPROTO_IP, IP_TOS, int(2))],
            };
            for room in [256, 20, 8] {
                see!(log: from.send(b"x", Some(&to.name()), &ecn), to.recv_control(1, 0, room));
            }
        }
        let (from, to) = (bound("127.0.0.1", SOCK_DGRAM), bound("127.0.0.1", SOCK_DGRAM));
        let source = [(IPPROTO_IP, IP_PKTINFO, vec![0, 0, 0, 0, 127, 0, 0, 9, 0, 0, 0, 0])];
        see!(log: from.send(b"x", Some(&to.name()), &source), to.recv(1, 0).unwrap().from);
    });
}

#[isolated::test]
fn sends_are_segmented_and_batched() {
    compare(|log, _| {
        let (from, to) = (bound("127.0.0.1", SOCK_DGRAM), bound("127.0.0.1", SOCK_DGRAM));
        from.connect(&to.name()).unwrap();
        let segments = [(IPPROTO_UDP, UDP_SEGMENT, 4_u16.to_ne_bytes().to_vec())];
        see!(log: from.send(b"0123456789", None, &segments), from.send(&[0; 999], None, &segments));
        see!(log: from.batch(true, &mut [vec![1; 3], vec![], vec![2; 9]], 0));
        let mut buffers = vec![vec![0; 5]; 6];
        see!(log: to.batch(false, &mut buffers, 0), buffers, from.write(b"last"));
        see!(log: to.batch(false, &mut buffers, MSG_WAITFORONE));
        see!(log: to.batch(false, &mut buffers, MSG_DONTWAIT));
    });
}

#[isolated::test]
fn a_loopback_broadcast_needs_permission() {
    compare(|log, _| {
        let (from, to) = (bound("127.0.0.1", SOCK_DGRAM), bound("127.255.255.255", SOCK_DGRAM));
        see!(log: from.send(b"x", Some(&to.name()), &[]), from.set(SOL_SOCKET, SO_BROADCAST, &[1]));
        see!(log: from.send(b"y", Some(&to.name()), &[]), to.recv(1, 0));
    });
}
