//! The effects of socket options and flags.

use super::sys::{Fd, Name, bound, socket, socketpair};
use super::tcp::{listener, pair};
use super::{compare, pause, see};
use libc::*;

fn int(value: i32) -> Vec<u8> {
    value.to_ne_bytes().to_vec()
}

/// Reads what has arrived, after waiting for at most `millis`.
fn arrived(fd: &Fd, millis: u64) -> Option<usize> {
    (fd.wait(POLLIN, millis) != 0).then(|| fd.read(1 << 20).unwrap().len())
}

#[isolated::test]
fn a_cork_holds_a_partial_segment_until_it_is_pushed() {
    compare(|log, _| {
        let pushes: [fn(&Fd) -> _; 4] = [
            |fd| fd.set(IPPROTO_TCP, TCP_CORK, &[0]),
            |fd| fd.set(IPPROTO_TCP, TCP_NODELAY, &[1]),
            |fd| fd.shutdown(SHUT_WR),
            // The timer pushes it.
            |_| Ok(0),
        ];
        for push in pushes {
            let (a, b) = pair();
            see!(log: a.set(IPPROTO_TCP, TCP_CORK, &[1]), a.write(b"head"), a.write(b"body"));
            see!(log: b.poll(), a.ioctl(SIOCOUTQNSD, 0), a.ioctl(TIOCOUTQ, 0));
            see!(log: push(&a), a.ioctl(SIOCOUTQNSD, 0), arrived(&b, 5000));
        }
        let (a, b) = pair();
        see!(log: a.send_with(b"head", None, &[], MSG_MORE), b.poll());
        see!(log: a.write(b"body"), arrived(&b, 5000));
        see!(log: a.set(IPPROTO_TCP, TCP_CORK, &[1]), a.write(&[0; 70_000]));
        see!(log: arrived(&b, 5000).is_some_and(|len| len < 70_000));
    });
}

#[isolated::test]
fn corked_sends_form_one_datagram() {
    compare(|log, _| {
        let [a, b] = [(); 2].map(|()| bound("127.0.0.1", SOCK_DGRAM));
        see!(log: a.send_with(b"x", None, &[], MSG_MORE), a.send_with(b"x", None, &[], MSG_OOB));
        see!(log: a.send_with(b"one", Some(&b.name()), &[], MSG_MORE), b.poll());
        see!(log: a.send(b"two", None, &[]), b.recv(99, 0));
        see!(log: a.connect(&b.name()), a.set(IPPROTO_UDP, UDP_CORK, &[1]));
        see!(log: a.write(b"3"), a.write(b"4"), b.poll());
        see!(log: a.set(IPPROTO_UDP, UDP_CORK, &[0]), b.recv(99, 0));
    });
}

#[isolated::test]
fn a_deferred_accept_waits_for_data_or_the_timeout() {
    compare(|log, _| {
        for case in 0..3 {
            let (server, client) = (listener("127.0.0.1"), socket(AF_INET, SOCK_STREAM).unwrap());
            server.set(IPPROTO_TCP, TCP_DEFER_ACCEPT, &[if case == 2 { 1 } else { 30 }]).unwrap();
            see!(log: client.connect(&server.name()), server.wait(POLLIN, 20));
            match case {
                0 => see!(log: client.write(b"x")),
                1 => see!(log: client.shutdown(SHUT_WR)),
                _ => {}
            }
            see!(log: server.wait(POLLIN, 2500));
            let accepted = server.accept(0).unwrap().0;
            see!(log: accepted.get(IPPROTO_TCP, TCP_DEFER_ACCEPT), arrived(&accepted, 20));
        }
    });
}

#[isolated::test]
fn a_low_water_mark_delays_reads() {
    compare(|log, _| {
        for (a, b) in [pair(), socketpair(SOCK_STREAM).into()] {
            see!(log: b.set(SOL_SOCKET, SO_RCVLOWAT, &[4]), a.write(b"ab"), b.poll());
            see!(log: b.recv(1, 0), b.recv(9, MSG_DONTWAIT), a.write(b"cde"));
            std::thread::scope(|scope| {
                let reader = scope.spawn(|| b.read(99));
                see!(log: pause(20), reader.is_finished(), a.write(b"fghi"), reader.join().unwrap());
            });
            see!(log: a.write(b"j"), b.set(SOL_SOCKET, SO_RCVLOWAT, &[1]), b.poll());
            see!(log: b.set(SOL_SOCKET, SO_RCVLOWAT, &[4]), a.shutdown(SHUT_WR), b.read(9));
        }
    });
}

#[isolated::test]
fn a_limit_on_unsent_data_pushes_back_early() {
    compare(|log, _| {
        let (a, b) = pair();
        a.set(IPPROTO_TCP, TCP_NOTSENT_LOWAT, &[1000]).and(a.fcntl(F_SETFL, O_NONBLOCK)).unwrap();
        let mut sent = 0;
        while a.wait(POLLOUT, 100) != 0 {
            sent += a.write(&[0; 1 << 16]).unwrap();
        }
        see!(log: (500..=1 << 17).contains(&a.ioctl(SIOCOUTQNSD, 0).unwrap()));
        see!(log: b.recv(sent, MSG_WAITALL).unwrap().len == sent, a.wait(POLLOUT, 5000));
    });
}

#[isolated::test]
fn tcp_reports_unread_bytes_and_opens_fast() {
    compare(|log, _| {
        let (server, a) = (listener("127.0.0.1"), socket(AF_INET, SOCK_STREAM).unwrap());
        for _ in 0..2 {
            see!(log: a.send_with(b"hello", Some(&server.name()), &[], MSG_FASTOPEN));
        }
        let b = server.accept(0).unwrap().0;
        see!(log: b.set(IPPROTO_TCP, TCP_INQ, &[1]), b.recv(2, 0), b.ioctl(0x8905, 9));
        see!(log: a.shutdown(SHUT_WR), b.recv(9, 0), b.recv(9, 0), a.get(IPPROTO_IP, IP_MTU));
    });
}

#[isolated::test]
fn bind_can_leave_the_port_to_connect() {
    compare(|log, _| {
        let (server, fd) = (listener("127.0.0.1"), socket(AF_INET, SOCK_STREAM).unwrap());
        fd.set(IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &[1]).unwrap();
        see!(log: fd.bind(&Name::inet("127.0.0.2", 0)), fd.local());
        see!(log: fd.connect(&server.name()), fd.local());
    });
}

#[isolated::test]
fn datagrams_carry_hop_limits_times_and_destinations() {
    compare(|log, _| {
        for (ip, level, [request, option, message, destination]) in [
            ("127.0.0.1", IPPROTO_IP, [IP_RECVTTL, IP_TTL, IP_TTL, IP_RECVORIGDSTADDR]),
            ("::1", IPPROTO_IPV6, [IPV6_RECVHOPLIMIT, IPV6_UNICAST_HOPS, IPV6_HOPLIMIT, 74]),
        ] {
            let fd = bound(ip, SOCK_DGRAM);
            see!(log: fd.connect(&fd.name()), fd.set(level, request, &[1]));
            see!(log: fd.set(level, option, &[9]), fd.write(b"x"), fd.recv(1, 0));
            for hops in [7, 0, -1, 256] {
                see!(log: fd.send(b"x", None, &[(level, message, int(hops))]));
                see!(log: fd.recv(1, MSG_DONTWAIT));
            }
            see!(log: fd.send(b"x", None, &[(level, 99, int(0))]));
            see!(log: fd.send(b"x", None, &[(SOL_SOCKET, 999, int(0))]));
            fd.set(level, destination, &[1]).unwrap();
            for (option, per_second) in [(SO_TIMESTAMP, 1_000_000), (SO_TIMESTAMPNS, 1_000_000_000)]
            {
                fd.set(SOL_SOCKET, option, &[1]).and(fd.write(b"x")).unwrap();
                let control = fd.recv(1, 0).unwrap().control;
                let word =
                    |at: usize| u64::from_ne_bytes(*control[0].2[at..].first_chunk().unwrap());
                let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
                see!(log: now - word(0) < 60, word(8) < per_second, control[2].2 == fd.name().0);
                see!(log: control.iter().map(|message| (message.0, message.1)).collect::<Vec<_>>());
            }
        }
    });
}

#[isolated::test]
fn obsolete_control_messages_work() {
    compare(|log, _| {
        let fd = bound("::1", SOCK_DGRAM);
        let old_options = [IPV6_2292PKTINFO, IPV6_2292HOPLIMIT];
        see!(log: old_options.map(|option| fd.set(IPPROTO_IPV6, option, &[1])));
        see!(log: fd.send(b"x", Some(&fd.name()), &[(IPPROTO_IPV6, IPV6_2292HOPLIMIT, int(5))]));
        see!(log: fd.recv(1, 0));
    });
}

#[isolated::test]
fn dropped_datagrams_are_counted() {
    compare(|log, _| {
        let fd = bound("127.0.0.1", SOCK_DGRAM);
        fd.set(SOL_SOCKET, SO_RXQ_OVFL, &[1]).and(fd.set(SOL_SOCKET, SO_RCVBUF, &[1])).unwrap();
        fd.connect(&fd.name()).unwrap();
        see!(log: [(); 3].map(|()| fd.write(&[0; 5000])), fd.recv(1, 0));
        see!(log: fd.write(b"x"), fd.recv(1, 0));
    });
}

#[isolated::test]
fn multicast_can_be_confined_to_loopback_and_to_members() {
    compare(|log, _| {
        let word = i32::from_ne_bytes;
        let (group, loopback) = (word([239, 44, 5, 1]), word([127, 0, 0, 1]));
        let [sender, member, other] = [(); 3].map(|()| socket(AF_INET, SOCK_DGRAM).unwrap());
        sender.set(IPPROTO_IP, IP_MULTICAST_IF, &[loopback]).unwrap();
        for fd in [&member, &other] {
            fd.set(SOL_SOCKET, SO_REUSEADDR, &[1]).unwrap();
            fd.bind(&Name::inet("239.44.5.1", member.name().port())).unwrap();
        }
        see!(log: sender.get(IPPROTO_IP, IP_MULTICAST_IF));
        let mut request = [0; 34];
        (request[0], request[2], request[3]) = (1, AF_INET, group);
        see!(log: member.set(IPPROTO_IP, MCAST_JOIN_GROUP, &request));
        for all in [1, 0] {
            other.set(IPPROTO_IP, IP_MULTICAST_ALL, &[all]).unwrap();
            see!(log: sender.send(b"x", Some(&member.name()), &[]));
            see!(log: arrived(&member, 5000), arrived(&other, 20));
        }
        see!(log: [(); 2].map(|()| member.set(IPPROTO_IP, MCAST_LEAVE_GROUP, &request)));
    });
}

#[isolated::test]
fn credentials_are_passed_on_request() {
    compare(|log, _| {
        // SAFETY: these calls have no preconditions.
        let own = unsafe { [getpid(), getuid() as i32, getgid() as i32] }.map(int).concat();
        for kind in [SOCK_STREAM, SOCK_DGRAM] {
            let [a, b] = socketpair(kind);
            see!(log: a.write(b"early"), b.set(SOL_SOCKET, SO_PASSCRED, &[1]), a.write(b"late"));
            see!(log: b.recv(99, 0), b.recv(99, 0).unwrap().control[0].2 == own);
            see!(log: a.send(b"x", None, &[(SOL_SOCKET, SCM_CREDENTIALS, own.clone())]));
            see!(log: a.send(b"x", None, &[(SOL_SOCKET, SCM_CREDENTIALS, int(0))]));
            see!(log: b.recv(99, 0).unwrap().control[0].2 == own, b.write(b"x"), b.local());
        }
    });
}
