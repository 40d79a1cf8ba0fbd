//! File locks and robust mutexes, between processes.

use super::{c, pipe, read_byte, see, spawn, wait, write_byte, zeroed};
use crate::program::compare;
use std::fs::File;
use std::os::fd::AsRawFd as _;
use std::ptr::null_mut;

fn lock(file: &File, command: i32, byte: usize) -> Result<i64, i32> {
    let (l_type, l_start) = (libc::F_WRLCK as i16, byte as i64);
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
                    lock(&file, libc::F_SETLK, own).and(write_byte(is_ready)).unwrap();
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
        let (mut seen, open) = (Vec::new(), || File::create(directory.join("file")).unwrap());
        let flock = |file: &File| c!(flock(file.as_raw_fd(), libc::LOCK_EX | libc::LOCK_NB));
        let probe = || {
            let is_free = [lock(&open(), libc::F_SETLK, 0).is_ok(), flock(&open()).is_ok()];
            i32::from(is_free[0]) + 2 * i32::from(is_free[1])
        };
        let file = open();
        see!(seen, lock(&file, libc::F_SETLK, 0), flock(&file), wait(spawn(probe)));
        see!(seen, drop(open()), wait(spawn(probe)));
        seen
    });
}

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
