//! Descriptors, pipes, event counters, timers, and the calls that wait for them.

use super::sys::{Fd, epoll, eventfd, pipe, select, socketpair, timerfd};
use super::{compare, pause, see};
use libc::*;
use std::thread::scope;
use std::time::Instant;

const ONE: [u8; 8] = 1_u64.to_ne_bytes();

#[isolated::test]
fn duplicates_share_status_flags_but_not_descriptor_flags() {
    compare(|log, _| {
        let ([reader, writer], other) = (pipe(O_CLOEXEC), eventfd(0, 0).unwrap());
        see!(log: writer.dup_onto(&writer, 0), writer.dup_onto(&other, 0), other.write(b"x"));
        see!(log: other.fcntl(F_GETFD, 0), writer.fcntl(F_GETFD, 0));
        see!(log: other.fcntl(F_SETFL, O_NONBLOCK | O_RDWR), writer.fcntl(F_GETFL, 0));
        see!(log: other.ioctl(FIOCLEX, 0), other.fcntl(F_GETFD, 0), other.fcntl(F_SETFD, 0));
        see!(log: other.close_range(CLOSE_RANGE_CLOEXEC), other.fcntl(F_GETFD, 0));
        see!(log: drop(writer), reader.poll(), drop(other), reader.read(9), reader.read(9));
    });
}

#[isolated::test]
fn a_pipe_can_be_resized() {
    compare(|log, _| {
        let [reader, writer] = pipe(O_NONBLOCK);
        see!(log: writer.fcntl(F_GETPIPE_SZ, 0), writer.fcntl(F_SETPIPE_SZ, 5000));
        see!(log: writer.write(&[1; 9000]), writer.fcntl(F_SETPIPE_SZ, 1));
        see!(log: reader.read(4000).is_ok());
        see!(log: writer.write(b"x"), reader.read(96).is_ok(), writer.write(&[2; 4096]));
    });
}

#[isolated::test]
fn small_writes_to_a_pipe_are_not_interleaved() {
    compare(|log, _| {
        let [reader, writer] = pipe(0);
        let mut bytes = Vec::new();
        scope(|scope| {
            for (byte, writer) in [1, 2, 3].into_iter().zip([&writer; 3]) {
                scope.spawn(move || (0..40).all(|_| writer.write(&[byte; 3000]) == Ok(3000)));
            }
            while bytes.len() < 360_000 {
                bytes.extend(reader.read(7001).unwrap());
            }
        });
        see!(log: bytes.chunks(3000).all(|chunk| chunk == [chunk[0]; 3000]));
    });
}

/// Mio's waker depends on this.
#[isolated::test]
fn every_write_to_an_unread_counter_is_an_edge() {
    compare(|log, _| {
        let (epoll, counter) = (epoll(), eventfd(0, 0).unwrap());
        epoll.control(EPOLL_CTL_ADD, &counter, EPOLLIN | EPOLLET, 7).unwrap();
        for _ in 0..3 {
            scope(|scope| {
                scope.spawn(|| (pause(2), counter.write(&ONE)));
                see!(log: epoll.events(4, -1));
            });
            see!(log: epoll.events(4, 1));
        }
        see!(log: counter.read(7), counter.recv(1, 0), counter.read(9));
    });
}

#[isolated::test]
fn level_triggered_events_take_turns() {
    compare(|log, _| {
        let (epoll, counters) = (epoll(), [(); 3].map(|()| eventfd(1, 0).unwrap()));
        for (data, counter) in (0..).zip(&counters) {
            epoll.control(EPOLL_CTL_ADD, counter, EPOLLIN, data).unwrap();
        }
        see!(log: epoll.events(2, 0), epoll.events(2, 0), epoll.events(2, 0), epoll.events(0, 0));
    });
}

#[isolated::test]
fn invalid_registrations_are_refused() {
    compare(|log, directory| {
        let (outer, inner, counter) = (epoll(), epoll(), eventfd(1, 0).unwrap());
        let file = Fd::from(std::fs::File::create(directory.join("file")).unwrap());
        let add = |epoll: &Fd, fd: &Fd, events| epoll.control(EPOLL_CTL_ADD, fd, events, 0);
        see!(log: add(&outer, &file, EPOLLIN), file.poll(), add(&outer, &outer, EPOLLIN));
        see!(log: add(&counter, &outer, EPOLLIN), add(&outer, &inner, EPOLLIN | EPOLLEXCLUSIVE));
        see!(log: add(&outer, &inner, EPOLLIN), add(&inner, &outer, EPOLLIN));
        see!(log: add(&inner, &counter, EPOLLIN | EPOLLEXCLUSIVE | EPOLLONESHOT));
        see!(log: add(&inner, &counter, EPOLLIN | EPOLLEXCLUSIVE), outer.events(1, 0));
        see!(log: inner.control(EPOLL_CTL_MOD, &counter, EPOLLIN, 0));
    });
}

#[isolated::test]
fn waits_end_at_their_timeout_or_when_something_is_ready() {
    compare(|log, _| {
        let ([reader, writer], [socket, _peer]) = (pipe(0), socketpair(SOCK_STREAM));
        let start = Instant::now();
        see!(log: reader.wait(POLLIN, 10), select(&[&reader], 10), epoll().events(1, 10));
        see!(log: start.elapsed().as_millis() >= 30, select(&[&reader, &writer, &socket], 10));
        scope(|scope| {
            scope.spawn(|| (pause(5), writer.write(b"x")));
            see!(log: select(&[&reader], 100_000));
        });
    });
}

#[isolated::test]
fn timers_count_their_expirations() {
    compare(|log, _| {
        let ticks = |fd: &Fd| fd.read(8).map(|bytes| u64::from_ne_bytes(bytes.try_into().unwrap()));
        see!(log: timerfd(CLOCK_PROCESS_CPUTIME_ID, 0), timerfd(CLOCK_MONOTONIC, 1));
        for clock in [CLOCK_MONOTONIC, CLOCK_REALTIME] {
            let timer = timerfd(clock, 0).unwrap();
            see!(log: timer.set_timer(0, 5, 0), ticks(&timer), timer.poll(), timer.read(7));
            see!(log: timer.set_timer(0, 2, 2), pause(21), ticks(&timer).unwrap() >= 10);
            see!(log: timer.set_timer(TFD_TIMER_ABSTIME, 1, 0), timer.wait(POLLIN, 10_000));
            see!(log: timer.set_timer(0, 900_000, 7000), timer.ioctl(FIONBIO, 1), ticks(&timer));
            see!(log: timer.set_timer(0, 0, 0).map(|(value, interval)| (value / 100, interval)));
        }
    });
}
