//! TCP over loopback.

use super::sys::{Fd, Name, bound, socket};
use super::{compare, pause, see};
use crate::harness::known_gap;
use libc::*;
use std::thread::scope;

/// How long a test waits for an event that it expects, in milliseconds.
const SOON: u64 = 10_000;

pub fn listener(ip: &str) -> Fd {
    let listener = bound(ip, SOCK_STREAM);
    listener.listen(8).unwrap();
    listener
}

pub fn pair() -> (Fd, Fd) {
    let (listener, client) = (listener("127.0.0.1"), socket(AF_INET, SOCK_STREAM).unwrap());
    client.connect(&listener.name()).unwrap();
    (client, listener.accept(0).unwrap().0)
}

#[isolated::test]
fn a_refused_connection_is_reported_once() {
    compare(|log, _| {
        let closed = bound("127.0.0.1", SOCK_STREAM);
        let (to, blocking) = (closed.name(), socket(AF_INET, SOCK_STREAM).unwrap());
        see!(log: blocking.connect(&to), blocking.error(), blocking.poll(), blocking.peer());
        let fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK).unwrap();
        see!(log: fd.connect(&to), fd.wait(POLLOUT, SOON), fd.error(), fd.error(), fd.poll());
        see!(log: fd.read(1), fd.write(b"x"), fd.connect(&to), fd.poll());
        closed.listen(1).unwrap();
        see!(log: fd.connect(&to), fd.wait(POLLOUT, SOON), fd.connect(&to), fd.connect(&to));
    });
}

#[isolated::test]
fn closing_with_unread_data_or_no_linger_resets() {
    compare(|log, _| {
        let (a, b) = pair();
        see!(log: b.write(b"unread"), a.recv(1, MSG_PEEK), drop(a), b.read(1), b.peer());
        see!(log: b.read(1), b.write(b"x"), b.shutdown(SHUT_WR), b.poll());
        let (a, b) = pair();
        see!(log: a.write(b"last"), a.set(SOL_SOCKET, SO_LINGER, &[1, 0]), drop(a));
        see!(log: b.wait(0, SOON), b.recv(9, MSG_WAITALL), b.read(9), b.read(9));
    });
}

#[isolated::test]
fn the_second_write_to_a_closed_peer_fails() {
    compare(|log, _| {
        let (a, b) = pair();
        see!(log: drop(b), a.read(1), a.write(b"x"), a.wait(0, SOON), a.read(1), a.write(b"x"));
    });
}

#[isolated::test]
fn a_blocking_write_waits_for_the_reader() {
    compare(|log, _| {
        let ((a, b), bytes) = (pair(), [1, 2, 3, 4, 5, 6, 7].repeat(500_000));
        scope(|scope| {
            let writer = scope.spawn(|| (a.write(&bytes), a.shutdown(SHUT_WR)));
            let message = b.recv(bytes.len() + 1, MSG_WAITALL).unwrap();
            see!(log: message.len, message.bytes == bytes, writer.join().unwrap());
        });
    });
}

#[isolated::test]
fn a_full_buffer_pushes_back_until_it_is_read() {
    compare(|log, _| {
        let (a, b) = pair();
        a.set(SOL_SOCKET, SO_SNDBUF, &[8192]).and(a.ioctl(FIONBIO, 1)).unwrap();
        let mut sent = 0;
        while a.wait(POLLOUT, 100) != 0 {
            sent += a.write(&[7; 10_000]).unwrap_or(0);
        }
        see!(log: (1..2 << 20).contains(&sent), b.recv(sent, MSG_WAITALL).unwrap().len == sent);
        see!(log: a.wait(POLLOUT, SOON));
    });
}

#[isolated::test]
fn timeouts_end_blocking_calls() {
    compare(|log, _| {
        let ((a, b), listener) = (pair(), listener("127.0.0.1"));
        for fd in [&a, &listener] {
            fd.set(SOL_SOCKET, SO_RCVTIMEO, &[0, 0, 20_000, 0]).unwrap();
        }
        see!(log: a.read(1), listener.accept(0), b.write(b"ab"), a.wait(POLLIN, SOON));
        see!(log: a.recv(3, MSG_WAITALL | MSG_PEEK), a.recv(3, MSG_WAITALL));
        a.set(SOL_SOCKET, SO_SNDTIMEO, &[0, 0, 20_000, 0])
            .and(a.set(SOL_SOCKET, SO_SNDBUF, &[1]))
            .unwrap();
        see!(log: a.write(&vec![0; 2 << 20]).map(|sent| sent < 2 << 20));
    });
}

#[isolated::test]
fn a_full_backlog_holds_up_connections() {
    compare(|log, _| {
        let listener = bound("127.0.0.1", SOCK_STREAM);
        listener.listen(1).unwrap();
        let [a, b, c] = [(); 3].map(|()| socket(AF_INET, SOCK_STREAM).unwrap());
        let to = listener.name();
        c.set(SOL_SOCKET, SO_SNDTIMEO, &[0, 0, 20_000, 0]).unwrap();
        see!(log: a.connect(&to), b.connect(&to), pause(20), c.connect(&to), c.connect(&to));
        see!(log: c.poll(), listener.accept(0), c.wait(POLLOUT, SOON), c.error());
    });
}

#[isolated::test]
fn shutdown_wakes_a_blocked_accept_but_close_does_not() {
    compare(|log, _| {
        let first = listener("127.0.0.1");
        scope(|scope| {
            let acceptor = scope.spawn(|| first.accept(0));
            see!(log: pause(10), first.shutdown(SHUT_RD), acceptor.join().unwrap());
        });
    });
    // Only in a simulation can a test be sure that the other thread has blocked.
    let read = crate::harness::simulated(|_| {
        let ((a, b), (other, _peer)) = (pair(), pair());
        scope(|scope| {
            let reader = scope.spawn(|| a.read(1));
            pause(10);
            other.dup_onto(&a, 0).and(b.write(b"x")).unwrap();
            reader.join().unwrap()
        })
    });
    assert_eq!(read.ok(), Some(Ok(b"x".to_vec())));
}

#[isolated::test]
fn binds_conflict_unless_both_sockets_share() {
    compare(|log, _| {
        for kind in [SOCK_STREAM, SOCK_DGRAM] {
            for case in 0..18 {
                let options = [None, Some(SO_REUSEADDR), Some(SO_REUSEPORT)];
                let [a, b] = [options[case % 3], options[case / 3 % 3]].map(|option| {
                    let fd = socket(AF_INET, kind).unwrap();
                    option.map(|option| fd.set(SOL_SOCKET, option, &[1]));
                    fd
                });
                // An address of its own keeps other programs' sockets out of the result.
                a.bind(&Name::inet("127.0.44.5", 0)).unwrap();
                let listens = (case >= 9).then(|| a.listen(1));
                let binds = b.bind(&a.name());
                let both_listen = binds.and_then(|_| a.listen(1).and(b.listen(1)));
                see!(log: (kind, case, listens, binds, both_listen));
            }
        }
    });
}

#[isolated::test]
fn ipv6_sockets_reach_ipv4_through_mapped_addresses() {
    compare(|log, _| {
        let four = listener("127.0.0.1");
        let mapped = Name::inet("::ffff:127.0.0.1", four.name().port());
        let [dual, only, other] = [(); 3].map(|()| socket(AF_INET6, SOCK_STREAM).unwrap());
        only.set(IPPROTO_IPV6, IPV6_V6ONLY, &[1]).unwrap();
        see!(log: dual.connect(&four.name()), dual.connect(&mapped), dual.local(), dual.peer());
        see!(log: four.accept(0), only.connect(&mapped), only.bind(&mapped), other.bind(&mapped));
        see!(log: dual.set(IPPROTO_IPV6, IPV6_V6ONLY, &[1]));
        see!(log: socket(AF_INET, SOCK_STREAM).unwrap().connect(&mapped));
    });
}

#[isolated::test]
fn close_lingers_until_its_data_is_delivered_or_the_time_is_up() {
    let waited = crate::harness::compare(|_| {
        let (a, _b) = pair();
        a.set(SOL_SOCKET, SO_LINGER, &[1, 1]).and(a.set(SOL_SOCKET, SO_SNDBUF, &[50_000])).unwrap();
        a.set(SOL_SOCKET, SO_SNDTIMEO, &[0, 0, 20_000, 0]).and(a.write(&vec![0; 2 << 20])).unwrap();
        let (c, _d) = pair();
        c.set(SOL_SOCKET, SO_LINGER, &[1, 100]).and(c.write(b"delivered")).unwrap();
        let seconds = |socket| {
            let start = std::time::Instant::now();
            drop(socket);
            start.elapsed().as_secs_f64()
        };
        (seconds(a) > 0.5, seconds(c) > 50.0)
    });
    assert_eq!(waited, (true, false));
}

#[isolated::test]
fn there_is_no_urgent_data() {
    compare(|log, _| see!(log: pair().0.recv(1, MSG_OOB), listener("::1").recv(1, MSG_OOB)));
    known_gap("sending with `MSG_OOB` ends the simulation", |_| {
        pair().0.send_with(b"x", None, &[], MSG_OOB)
    });
}
