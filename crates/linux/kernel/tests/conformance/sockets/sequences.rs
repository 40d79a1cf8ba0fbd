//! Seeded random sequences of nonblocking calls. `CONFORMANCE_SEQUENCES` sets their number, and
//! `CONFORMANCE_FIRST_SEED` the seed of the first.

use super::sys::{self, Fd, Name};
use super::{Log, pause};
use crate::harness::simulated;
use libc::*;
use node::Rng;
use std::cell::Cell;
use std::path::Path;
use std::rc::Rc;

const STEPS: usize = 60;
/// The bit that is set in the user data of an edge-triggered epoll registration.
const EDGE: u64 = 0x100;
/// The number of sequences that share a simulation.
const BATCH: u64 = 50;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Tcp(&'static str),
    Udp(&'static str),
    Unix(i32),
    Pipe,
    Event,
    Epoll,
}

/// The sets of file kinds. Each sequence opens files from only one set, because with fewer kinds,
/// its calls interact more and reach deeper states.
const THEMES: &[&[Kind]] = &[
    &[Kind::Tcp("127.0.0.1")],
    &[Kind::Tcp("127.0.0.1")],
    &[Kind::Tcp("::1"), Kind::Tcp("::ffff:127.0.0.1")],
    &[Kind::Udp("127.0.0.1")],
    &[Kind::Udp("::1"), Kind::Udp("::ffff:127.0.0.1")],
    &[Kind::Unix(SOCK_STREAM)],
    &[Kind::Unix(SOCK_DGRAM)],
    &[Kind::Unix(SOCK_SEQPACKET)],
    &[Kind::Pipe, Kind::Event, Kind::Epoll],
    &[Kind::Tcp("127.0.0.1"), Kind::Udp("127.0.0.1"), Kind::Unix(SOCK_STREAM), Kind::Pipe],
];

struct File {
    /// A serial number that identifies the descriptor, since real descriptor numbers vary.
    label: u64,
    /// The label of the descriptor that this one duplicates, or its own.
    origin: u64,
    kind: Kind,
    fd: Fd,
    /// Whether it is a TCP socket that has stopped listening, or whose connection has failed.
    /// Versions of Linux disagree on whether such a socket can be used again.
    spent: Rc<Cell<bool>>,
}

struct Sequence {
    rng: Rng,
    files: Vec<File>,
    opened: u64,
    epoll: Fd,
    /// Keeps UDP ports bound after a close, so that nothing is sent to another program's socket.
    reserved: Vec<Fd>,
    /// The descriptor number of the last duplicate. Each duplicate gets a higher one, because epoll
    /// would notice a reused number, and the two kernels reuse numbers differently.
    last_duplicate: i32,
    /// The TCP sockets that have sent a FIN. The epoll event for its acknowledgement may be late.
    half_closed: Vec<u64>,
    /// The number of Unix datagrams sent. A host may queue as few as ten, so no more are sent.
    datagrams: usize,
}

fn summary(bytes: &[u8]) -> (usize, Option<u8>, Option<u8>) {
    (bytes.len(), bytes.first().copied(), bytes.last().copied())
}

/// Returns whether this is an unconnected Unix datagram socket. Versions of Linux disagree on which
/// error a send on it reports first.
fn lacks_destination(kind: Kind, fd: &Fd) -> bool {
    kind == Kind::Unix(SOCK_DGRAM) && fd.peer().is_err()
}

/// Counts a send, and returns whether the sequence has now exceeded ten Unix datagrams.
fn exceeds_queue(kind: Kind, datagrams: &mut usize) -> bool {
    *datagrams += usize::from(kind == Kind::Unix(SOCK_DGRAM));
    *datagrams > 10
}

fn is_unconnected(fd: &Fd) -> bool {
    fd.get(SOL_SOCKET, SO_ACCEPTCONN) == Ok(0) && fd.peer().is_err() && fd.poll() & POLLRDHUP == 0
}

impl Sequence {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.below(choices.len() as u64) as usize]
    }

    fn add(&mut self, kind: Kind, fd: Fd) -> u64 {
        self.opened += 1;
        self.files.push(File {
            label: self.opened,
            origin: self.opened,
            kind,
            fd,
            spent: Rc::default(),
        });
        self.opened
    }

    fn tcp(ip: &str) -> Fd {
        let family = if ip.contains(':') { AF_INET6 } else { AF_INET };
        let fd = sys::socket(family, SOCK_STREAM | SOCK_NONBLOCK).unwrap();
        // With Nagle's algorithm, what has arrived would depend on timing.
        fd.set(IPPROTO_TCP, TCP_NODELAY, &[1]).unwrap();
        fd
    }

    /// Opens a file, or a connected pair.
    fn open(&mut self, kind: Kind) -> String {
        let paired = self.rng.below(2) == 0;
        let fds = match kind {
            Kind::Tcp(ip) if paired => {
                let (listener, client) = (Self::tcp(ip), Self::tcp(ip));
                listener.bind(&Name::inet(ip, 0)).and(listener.listen(100)).unwrap();
                assert_eq!(client.connect(&listener.name()), Err(EINPROGRESS));
                listener.wait(POLLIN, 10_000);
                let server = listener.accept(SOCK_NONBLOCK).unwrap().0;
                let keeps_listener = self.rng.below(3) == 0;
                [client, server].into_iter().chain(keeps_listener.then_some(listener)).collect()
            }
            Kind::Tcp(ip) => vec![Self::tcp(ip)],
            Kind::Udp(ip) => {
                let fd = sys::bound(ip, SOCK_DGRAM | SOCK_NONBLOCK);
                self.reserved.push(fd.fcntl(F_DUPFD, 0).map(sys::own).unwrap());
                vec![fd]
            }
            Kind::Unix(kind) if paired => sys::socketpair(kind | SOCK_NONBLOCK).into(),
            Kind::Unix(kind) => vec![sys::socket(AF_UNIX, kind | SOCK_NONBLOCK).unwrap()],
            Kind::Pipe => sys::pipe(O_NONBLOCK).into(),
            Kind::Event => vec![sys::eventfd(0, EFD_NONBLOCK | i32::from(paired)).unwrap()],
            Kind::Epoll => vec![sys::epoll()],
        };
        let labels: Vec<_> = fds.into_iter().map(|fd| self.add(kind, fd)).collect();
        format!("open {kind:?} = {labels:?}")
    }

    /// Picks a destination: an address to which one of the sequence's sockets is known to be bound.
    fn target(&mut self, kind: Kind) -> Option<(u64, Name)> {
        let holds = |file: &&File| match kind {
            Kind::Tcp(_) => file.fd.get(SOL_SOCKET, SO_ACCEPTCONN) == Ok(1),
            Kind::Udp(_) => true,
            // An accepted socket has its listener's name, but does not hold it.
            Kind::Unix(SOCK_DGRAM) => file.fd.name().0.len() > 2,
            Kind::Unix(_) => file.fd.name().0.len() > 2 && file.fd.peer().is_err(),
            _ => false,
        };
        let all: Vec<_> =
            self.files.iter().filter(|file| file.kind == kind).filter(holds).collect();
        let file = all.get(self.rng.below(all.len().max(1) as u64) as usize)?;
        Some((file.label, file.fd.name()))
    }

    fn payload(&mut self, kind: Kind) -> Vec<u8> {
        let len = match kind {
            Kind::Event if self.rng.below(8) > 0 => {
                return self.pick(&[0, 1, 3, u64::MAX - 2, u64::MAX]).to_ne_bytes().to_vec();
            }
            Kind::Pipe => self.pick(&[0, 1, 100, 3000, 4096, 5000, 40_000, 70_000]),
            // Versions of Linux disagree on whether an empty packet counts as unread data.
            Kind::Unix(SOCK_SEQPACKET) => self.pick(&[1, 7, 100, 500]),
            _ => self.pick(&[0, 1, 7, 100, 500]),
        };
        let first = self.rng.bits() as u8;
        let mut bytes = [0, 1, 2, 3, 4, 5, 6].map(|at| first ^ at).repeat(len / 7 + 1);
        bytes.truncate(len);
        bytes
    }

    fn step(&mut self, theme: &[Kind]) -> String {
        if self.files.len() < 2 || self.files.len() < 6 && self.rng.below(10) == 0 {
            let kind = self.pick(theme);
            return self.open(kind);
        }
        let index = self.rng.below(self.files.len() as u64) as usize;
        let File { label, kind, .. } = self.files[index];
        let is_socket = matches!(kind, Kind::Tcp(_) | Kind::Udp(_) | Kind::Unix(_));
        let call = match self.rng.below(40) {
            0..20 if is_socket => self.socket_call(index, kind),
            0 => self.socket_call(index, kind),
            _ => self.file_call(index, kind),
        };
        // The readiness of every file shows most differences at the step that causes them.
        let ready: Vec<_> = self.files.iter().map(|file| (file.label, file.fd.poll())).collect();
        format!("{label}: {call}    {ready:x?}")
    }

    fn file_call(&mut self, index: usize, kind: Kind) -> String {
        let (choice, bytes) = (self.rng.below(20), self.payload(kind));
        let len = self.pick(&[0, 1, 8, 50, 4096, 100_000]);
        let interest = self.pick(&[EPOLLIN, EPOLLOUT, EPOLLIN | EPOLLOUT | EPOLLRDHUP, 0])
            | self.pick(&[0, EPOLLET, EPOLLET, EPOLLONESHOT]);
        let operation = self.pick(&[EPOLL_CTL_ADD, EPOLL_CTL_ADD, EPOLL_CTL_MOD, EPOLL_CTL_DEL]);
        let other = self.rng.below(self.files.len() as u64) as usize;
        let (epoll, on) = match &self.files[other] {
            File { kind: Kind::Epoll, fd, label, .. } => (fd, *label),
            _ => (&self.epoll, 0),
        };
        let File { fd, origin, .. } = &self.files[index];
        match choice {
            0..4 if lacks_destination(kind, fd) || exceeds_queue(kind, &mut self.datagrams) => {
                "skip".to_owned()
            }
            0..4 => format!("write {} = {:?}", bytes.len(), fd.write(&bytes)),
            4..8 => format!("read {len} = {:?}", fd.read(len).map(|bytes| summary(&bytes))),
            8..12 => {
                let data = origin | if interest & EPOLLET != 0 { EDGE } else { 0 };
                let result = epoll.control(operation, fd, interest, data);
                format!("epoll_ctl on {on}, {operation}, {interest:#x} = {result:?}")
            }
            12..16 => {
                let mut events = epoll.events(64, 0).unwrap();
                events.retain(|(data, _)| !self.half_closed.contains(&(data ^ EDGE)));
                events.sort_unstable();
                format!("epoll_wait on {on} = {events:x?}")
            }
            16 => format!(
                "{:?}",
                (fd.ioctl(FIONREAD, 0), fd.fcntl(F_GETFL, 0), sys::select(&[fd], 0))
            ),
            17 => {
                let copy = fd.fcntl(F_DUPFD, self.last_duplicate + 1).map(sys::own).unwrap();
                self.last_duplicate = copy.raw();
                self.opened += 1;
                let (origin, spent) = (*origin, self.files[index].spent.clone());
                self.files.push(File { label: self.opened, origin, kind, fd: copy, spent });
                format!("dup = {}", self.opened)
            }
            _ => {
                self.files.remove(index);
                "close".to_owned()
            }
        }
    }

    fn socket_call(&mut self, index: usize, kind: Kind) -> String {
        let (choice, bytes, target) = (self.rng.below(20), self.payload(kind), self.target(kind));
        let len = self.pick(&[0, 1, 50, 1000]);
        let flags = self.pick(&[0, 0, MSG_PEEK, MSG_TRUNC, MSG_WAITALL]);
        let how = self.pick(&[SHUT_RD, SHUT_WR, SHUT_WR, SHUT_RDWR]);
        let File { fd, spent, origin, .. } = &self.files[index];
        let is_tcp = matches!(kind, Kind::Tcp(_));
        let bind = || match kind {
            Kind::Tcp(ip) | Kind::Udp(ip) => fd.bind(&Name::inet(ip, 0)),
            _ => fd.bind(&Name::unix(Path::new(""))),
        };
        match (choice, target) {
            (0, _) => format!("bind = {:?}", bind()),
            (1..7, _) if spent.get() => "skip".to_owned(),
            (1 | 2, _) => format!("bind, listen = {:?}", (bind(), fd.listen(100))),
            (3..7, Some((to, name))) => {
                let result = fd.connect(&name);
                spent.set(is_tcp && !matches!(result, Ok(_) | Err(EINPROGRESS | EISCONN)));
                format!("connect {to} = {result:?}")
            }
            (7 | 8, _) => {
                let result = fd.accept(SOCK_NONBLOCK);
                format!("accept = {:?}", result.map(|(fd, peer)| (self.add(kind, fd), peer)))
            }
            (9..12, _) if exceeds_queue(kind, &mut self.datagrams) => "skip".to_owned(),
            (9 | 10, Some((to, name))) => {
                format!("send {} to {to} = {:?}", bytes.len(), fd.send(&bytes, Some(&name), &[]))
            }
            (9..12, _) if lacks_destination(kind, fd) => "skip".to_owned(),
            (9..12, _) => format!("send {} = {:?}", bytes.len(), fd.send(&bytes, None, &[])),
            // Versions of Linux disagree on what this does to a socket that is connected later.
            (12 | 13, _) if !matches!(kind, Kind::Udp(_)) && is_unconnected(fd) => {
                "skip".to_owned()
            }
            (12 | 13, _) => {
                spent.set(
                    spent.get()
                        || is_tcp && how != SHUT_WR && fd.get(SOL_SOCKET, SO_ACCEPTCONN) == Ok(1),
                );
                self.half_closed.extend((is_tcp && how != SHUT_RD).then_some(origin));
                format!("shutdown {how} = {:?}", fd.shutdown(how))
            }
            (14, _) => format!("error = {:?}", fd.error()),
            (15, _) => format!("names = {:?}", (fd.local(), fd.peer())),
            (16, _) => format!("linger = {:?}", fd.set(SOL_SOCKET, SO_LINGER, &[1, 0])),
            _ => {
                let message = fd.recv(len, flags).map(|message| {
                    (summary(&message.bytes), sys::Message { bytes: Vec::new(), ..message })
                });
                format!("recv {len}, {flags:#x} = {message:?}")
            }
        }
    }
}

/// Runs a sequence, with a pause of `millis` after each step.
fn run(seed: u64, millis: u64) -> Log {
    let mut sequence = Sequence {
        rng: Rng::new(node::mix(0x50c, seed)),
        files: Vec::new(),
        opened: 0,
        epoll: sys::epoll(),
        reserved: Vec::new(),
        last_duplicate: 500,
        half_closed: Vec::new(),
        datagrams: 0,
    };
    let theme = sequence.pick(THEMES);
    let step = |_| {
        let line = sequence.step(theme);
        pause(millis);
        line
    };
    (0..STEPS).map(step).collect()
}

#[isolated::test]
#[ignore = "slow"]
fn random_sequences_give_the_same_results() {
    let setting = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let start: u64 = setting("CONFORMANCE_FIRST_SEED", 0);
    let end = start + setting("CONFORMANCE_SEQUENCES", 400);
    let mut failures = Vec::new();
    for first in (start..end).step_by(BATCH as usize) {
        let seeds = first..end.min(first + BATCH);
        let batch = seeds.clone();
        let logs = simulated(move |_| batch.map(|seed| run(seed, 0)).collect::<Vec<_>>());
        for (seed, model) in seeds.zip(logs.unwrap_or_else(|halt| panic!("{halt}"))) {
            // A busy Linux can defer a packet, so retry on Linux if the results differ.
            let mut linux = Log::new();
            if [0, 0, 2].into_iter().all(|millis| {
                linux = run(seed, millis);
                linux != model
            }) {
                let step = linux.iter().zip(&model).take_while(|(a, b)| a == b).count();
                let (before, linux, model) = (linux[..step].join("\n"), &linux[step], &model[step]);
                failures.push(format!("seed {seed}\n{before}\nLinux: {linux}\nmodel: {model}\n"));
            }
        }
        if failures.len() >= 20 {
            break;
        }
    }
    failures.sort_by_key(String::len);
    assert!(failures.is_empty(), "{} differ\n{}", failures.len(), failures.join("\n"));
}
