//! Resource limits.

use super::signals::{block, handle, handled, note};
use super::{c, pipe, see, spawn, wait, zeroed};
use crate::program::compare;
use libc::{MAP_ANONYMOUS, MAP_PRIVATE, PROT_READ, PROT_WRITE, RLIMIT_NOFILE};
use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::ptr::{null, null_mut};

fn lower(resource: u32, soft: u64) -> Result<i64, i32> {
    let mut limit: libc::rlimit = zeroed();
    c!(getrlimit(resource, &mut limit))?;
    c!(setrlimit(resource, &libc::rlimit { rlim_cur: soft, ..limit }))
}

/// Gives up root, which some limits do not apply to.
pub(super) fn become_a_user() {
    if c!(getuid()) == Ok(0) {
        c!(setuid(65534)).unwrap();
    }
}

#[isolated::test]
fn every_call_that_makes_a_descriptor_obeys_the_limit() {
    compare(|_| {
        let (mut seen, mut fds) = (Vec::new(), [0; 2]);
        c!(close_range(3, u32::MAX, 0)).unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let open = || c!(open(c"/dev/null".as_ptr(), libc::O_RDONLY));
        see!(seen, lower(RLIMIT_NOFILE, 6), open(), c!(pipe(fds.as_mut_ptr())));
        see!(seen, c!(socketpair(libc::AF_UNIX, libc::SOCK_STREAM, 0, fds.as_mut_ptr())));
        see!(seen, c!(dup2(0, 6)), c!(fcntl(0, libc::F_DUPFD, 6)), c!(fcntl(0, libc::F_DUPFD, 5)));
        see!(seen, open(), c!(dup(0)), c!(fcntl(0, libc::F_DUPFD, 0)), c!(dup2(0, 5)));
        see!(seen, c!(socket(libc::AF_INET, libc::SOCK_STREAM, 0)), c!(eventfd(0, 0)));
        see!(seen, c!(epoll_create1(0)), c!(timerfd_create(libc::CLOCK_MONOTONIC, 0)));
        see!(seen, c!(memfd_create(c"name".as_ptr(), 0)), listener.accept().map(drop));
        see!(seen, c!(poll([zeroed(); 7].as_mut_ptr(), 7, 0)), wait(spawn(|| open().unwrap_err())));
        see!(seen, c!(close(4)), open(), lower(RLIMIT_NOFILE, 64));
        seen
    });
}

#[isolated::test]
fn another_process_can_be_limited() {
    compare(|_| {
        let (mut seen, mut old, [reader, _writer]) = (Vec::new(), zeroed::<libc::rlimit>(), pipe());
        let child = spawn(|| super::read_byte(reader).map_or(1, |_| 0));
        let limit = libc::rlimit { rlim_cur: 10, rlim_max: 20 };
        see!(seen, c!(prlimit(child, RLIMIT_NOFILE, &limit, null_mut())));
        see!(seen, c!(prlimit(child, RLIMIT_NOFILE, null(), &mut old)), old.rlim_cur, old.rlim_max);
        see!(seen, c!(getrlimit(RLIMIT_NOFILE, &mut old)), old.rlim_cur > 20);
        see!(seen, c!(prlimit(i32::MAX, RLIMIT_NOFILE, null(), &mut old)));
        see!(seen, c!(kill(child, libc::SIGKILL)), wait(child));
        seen
    });
}

#[isolated::test]
fn a_file_stops_growing_at_the_limit() {
    compare(|directory| {
        let (mut seen, mut file) = (Vec::new(), File::create(directory.join("file")).unwrap());
        see!(seen, lower(libc::RLIMIT_FSIZE, 10), file.write(&[1; 20]));
        see!(seen, wait(spawn(|| file.write(&[1]).map_or(1, |_| 2))));
        handle(libc::SIGXFSZ, note, 0);
        see!(seen, file.write(&[1]), file.set_len(11), c!(fallocate(file.as_raw_fd(), 0, 0, 11)));
        see!(seen, handled(), file.set_len(10), lower(libc::RLIMIT_FSIZE, 1 << 20));
        seen
    });
}

#[isolated::test]
fn memory_is_limited() {
    compare(|_| {
        let map = |mib: usize, protection| {
            c!(mmap(null_mut(), mib << 20, protection, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0))
                .map(drop)
        };
        let (mut seen, writable) = (Vec::new(), PROT_READ | PROT_WRITE);
        see!(seen, lower(libc::RLIMIT_DATA, 64 << 20), map(16, writable), map(64, writable));
        see!(seen, c!(sbrk(64 << 20)).map(drop), map(64, PROT_READ));
        see!(seen, lower(libc::RLIMIT_AS, 512 << 20), map(16, PROT_READ), map(512, PROT_READ));
        see!(seen, wait(spawn(|| map(512, PROT_READ).unwrap_err())));
        seen
    });
}

#[isolated::test]
fn the_stack_limit_decides_how_deep_a_program_can_recurse() {
    compare(|_| {
        const RECURSE: &str = "f() { if [ $1 != 0 ]; then f $(($1 - 1)); fi; }; f 2000";
        ["256", "16384"].map(|kib| {
            let script = format!("ulimit -s {kib} && exec bash -c '{RECURSE}'");
            let status = std::process::Command::new("sh").args(["-c", &script]).status().unwrap();
            std::os::unix::process::ExitStatusExt::signal(&status)
        })
    });
}

#[isolated::test]
#[ignore = "slow"]
fn cpu_time_is_limited() {
    compare(|_| {
        wait(spawn(|| {
            lower(libc::RLIMIT_CORE, 0).and(lower(libc::RLIMIT_CPU, 1)).unwrap();
            loop {
                c!(clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &mut zeroed())).unwrap();
            }
        }))
    });
}

#[isolated::test]
fn processes_signals_priorities_and_locked_memory_are_limited() {
    compare(|_| {
        let error = |resource, call: fn() -> Result<i64, i32>| {
            wait(spawn(|| {
                become_a_user();
                block(&[libc::SIGRTMIN()]);
                lower(resource, 0).and_then(|_| call()).err().unwrap_or(0)
            })) >> 8
        };
        [
            error(libc::RLIMIT_NPROC, || c!(fork())),
            error(libc::RLIMIT_SIGPENDING, || c!(raise(libc::SIGRTMIN()))),
            error(libc::RLIMIT_SIGPENDING, || c!(timer_create(0, null_mut(), &mut null_mut()))),
            error(libc::RLIMIT_NICE, || c!(setpriority(libc::PRIO_PROCESS, 0, -20))),
            error(libc::RLIMIT_RTPRIO, || {
                c!(sched_setscheduler(0, libc::SCHED_RR, &libc::sched_param { sched_priority: 1 }))
            }),
            error(libc::RLIMIT_MEMLOCK, || c!(mlockall(libc::MCL_CURRENT))),
        ]
    });
}
