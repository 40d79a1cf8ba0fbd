//! File locks and robust mutexes, between processes.

use super::{c, pipe, read_byte, see, spawn, wait, write_byte, zeroed};
use crate::program::compare;
use libc::{F_GETLK, F_OFD_GETLK, F_OFD_SETLK, F_OFD_SETLKW, F_RDLCK, F_SETLK, F_WRLCK};
use std::ffi::CString;
use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::ptr::null_mut;

/// Requests a write lock on one byte of a file, with an `fcntl` command such as `F_SETLK`.
fn lock(file: &File, command: i32, byte: usize) -> Result<i64, i32> {
    let l_type = F_WRLCK as i16;
    let l_start = byte as i64;
    c!(fcntl(file.as_raw_fd(), command, &libc::flock { l_type, l_start, l_len: 1, ..zeroed() }))
}

#[isolated::test]
fn one_process_in_a_cycle_of_record_locks_gets_edeadlk() {
    compare(|directory| {
        let file = File::create(directory.join("file")).unwrap();
        // Each process holds its own byte, and then waits for the next process's.
        let contend = |count: usize, is_cycle: bool| {
            let ([ready, is_ready], [go, may_go]) = (pipe(), pipe());
            let start = |own| {
                spawn(|| {
                    lock(&file, F_SETLK, own).and(write_byte(is_ready)).unwrap();
                    let next = if is_cycle { (own + 1) % count } else { own + 1 };
                    read_byte(go).and(lock(&file, libc::F_SETLKW, next)).err().unwrap_or(0)
                })
            };
            let children: Vec<_> = (0..count).map(start).collect();
            children.iter().for_each(|_| _ = read_byte(ready));
            children.iter().for_each(|_| _ = write_byte(may_go));
            let mut errors: Vec<_> = children.into_iter().map(|child| wait(child) >> 8).collect();
            errors.sort();
            errors
        };
        [contend(2, true), contend(4, true), contend(4, false)]
    });
}

#[isolated::test]
fn any_close_drops_record_locks_but_not_a_flock() {
    compare(|directory| {
        let mut seen = Vec::new();
        let open = || File::create(directory.join("file")).unwrap();
        let flock = |file: &File| c!(flock(file.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB));
        // Returns an exit code: bit 0 is set if the record lock is free, and bit 1 if the flock is.
        let probe = || {
            let is_free = [lock(&open(), F_SETLK, 0).is_ok(), flock(&open()).is_ok()];
            i32::from(is_free[0]) + 2 * i32::from(is_free[1])
        };
        let file = open();
        see!(seen, lock(&file, F_SETLK, 0), flock(&file), wait(spawn(probe)));
        see!(seen, drop(open()), wait(spawn(probe)));
        seen
    });
}

/// Takes every kind of lock through one descriptor, and probes them through the other.
fn lock_in_every_way([first, second]: [i32; 2]) -> Vec<String> {
    let record = |fd: i32, command: i32, kind: i32| {
        let l_type = kind as i16;
        let l_whence = libc::SEEK_END as i16;
        let mut lock = libc::flock { l_type, l_whence, l_start: 3, l_len: 2, ..zeroed() };
        let result = c!(fcntl(fd, command, &raw mut lock));
        result.map(|_| (lock.l_type, lock.l_start, lock.l_len, lock.l_pid.signum()))
    };
    let probe = || record(second, F_OFD_GETLK, F_WRLCK);
    let flock = |fd: i32| c!(flock(fd, libc::LOCK_EX | libc::LOCK_NB));

    let mut seen = Vec::new();
    see!(seen, probe(), record(first, F_SETLK, F_RDLCK), probe());
    see!(seen, record(second, F_GETLK, F_WRLCK));
    let duplicate = c!(dup(first)).unwrap() as i32;
    see!(seen, c!(close(duplicate)), probe());
    see!(seen, record(first, F_OFD_SETLK, F_WRLCK), record(first, F_OFD_SETLKW, F_RDLCK), probe());
    see!(seen, record(second, F_OFD_SETLK, F_WRLCK), flock(first), flock(second));
    see!(seen, c!(close(first)), probe(), flock(second), c!(close(second)));
    seen
}

#[isolated::test]
fn every_kind_of_descriptor_can_be_locked() {
    compare(|directory| {
        let fd = |result: Result<i64, i32>| result.unwrap() as i32;
        let mut sockets = [0; 2];
        c!(socketpair(libc::AF_UNIX, libc::SOCK_STREAM, 0, sockets.as_mut_ptr())).unwrap();
        let path = CString::new(directory.join("fifo").to_str().unwrap()).unwrap();
        c!(mkfifo(path.as_ptr(), 0o600)).unwrap();

        let pairs = [
            pipe(),
            [pipe()[0], pipe()[1]],
            [0; 2].map(|_| fd(c!(open(path.as_ptr(), libc::O_RDWR)))),
            sockets,
            [fd(c!(eventfd(0, 0))), fd(c!(epoll_create1(0)))],
            [fd(c!(inotify_init())), fd(c!(timerfd_create(libc::CLOCK_MONOTONIC, 0)))],
        ];
        pairs.map(lock_in_every_way)
    });
}

#[isolated::test]
fn a_lock_on_a_pipe_waits_for_its_holder() {
    compare(|_| {
        let [reader, writer] = pipe();
        c!(flock(reader, libc::LOCK_EX)).unwrap();
        let child =
            spawn(|| c!(flock(writer, libc::LOCK_EX)).and(write_byte(writer)).err().unwrap_or(0));

        let mut entry = libc::pollfd { fd: reader, events: libc::POLLIN, revents: 0 };
        let early = c!(poll(&raw mut entry, 1, 50));
        (early, c!(flock(reader, libc::LOCK_UN)), read_byte(reader), wait(child))
    });
}

/// The first owner is a thread that ends, and the second is a process that is killed.
#[isolated::test]
fn a_robust_mutex_is_released_when_its_owner_dies() {
    compare(|_| {
        let (mut seen, mut attributes, [ready, is_ready]) = (Vec::new(), zeroed(), pipe());
        let flags = libc::MAP_SHARED | libc::MAP_ANONYMOUS;
        let address = c!(mmap(null_mut(), 4096, libc::PROT_READ | libc::PROT_WRITE, flags, -1, 0));
        let mutex = || address.unwrap() as *mut libc::pthread_mutex_t;
        see!(
            seen,
            c!(pthread_mutexattr_setrobust(&mut attributes, libc::PTHREAD_MUTEX_ROBUST)),
            c!(pthread_mutexattr_setpshared(&mut attributes, libc::PTHREAD_PROCESS_SHARED)),
            c!(pthread_mutex_init(mutex(), &attributes)),
        );
        let acquire = || c!(pthread_mutex_lock(mutex()));
        let repair = || (c!(pthread_mutex_consistent(mutex())), c!(pthread_mutex_unlock(mutex())));
        see!(seen, std::thread::scope(|scope| scope.spawn(acquire).join().unwrap()));
        see!(seen, acquire(), repair());
        let child =
            spawn(|| (acquire(), write_byte(is_ready), c!(usleep(50_000)), c!(raise(9)), 0).4);
        see!(seen, read_byte(ready), acquire(), repair(), wait(child));
        seen
    });
}
