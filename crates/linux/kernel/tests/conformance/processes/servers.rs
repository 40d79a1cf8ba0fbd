//! The calls that PostgreSQL, the JVM, etcd, memcached, nginx and MariaDB need.

use super::signals::{block, handle, handled, note, set};
use super::{TICK, c, read_byte, see, spawn, wait, write_byte, zeroed};
use crate::program::{self, compare};
use libc::{IPC_CREAT, IPC_EXCL, SIGCHLD, SIGIO, SIGUSR1, SIGUSR2};
use std::fs;
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixStream;
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::thread::sleep;

#[isolated::test]
fn a_segment_is_shared_and_outlives_its_removal() {
    compare(|_| {
        let (mut seen, key) = (Vec::new(), 0x7200_0000 | std::process::id() as i32);
        let get = |len, flags| c!(shmget(key, len, flags | 0o600));
        see!(seen, get(100, 0), get(0, IPC_CREAT));
        let id = get(100, IPC_CREAT).unwrap() as i32;
        see!(seen, get(100, IPC_CREAT | IPC_EXCL), get(101, 0), get(0, 0) == Ok(id.into()));
        let status = || {
            let mut info: libc::shmid_ds = zeroed();
            let result = c!(shmctl(id, libc::IPC_STAT, &mut info));
            result.map(|_| {
                (info.shm_segsz, info.shm_nattch, info.shm_perm.mode, info.shm_perm.__key == key)
            })
        };
        let attach = || c!(shmat(id, null(), 0)).unwrap() as *mut u32;
        // SAFETY: the address is aligned, and is used only while it is attached.
        let word = |address| unsafe { AtomicU32::from_ptr(address) };
        see!(seen, status(), wait(spawn(|| word(attach()).swap(7, SeqCst) as i32)), status());
        let ours = attach();
        see!(seen, word(ours).load(SeqCst), wait(spawn(|| status().unwrap().1 as i32)));
        see!(seen, c!(shmctl(id, libc::IPC_RMID, null_mut())), status(), get(0, 0));
        see!(seen, c!(shmdt(ours.wrapping_add(1024).cast())), c!(shmdt(ours.cast())), status());
        seen
    });
}

#[isolated::test]
fn a_signalfd_shows_the_signals_of_its_reader() {
    compare(|_| {
        let mut seen = Vec::new();
        block(&[SIGUSR1, SIGUSR2, SIGCHLD]);
        let fd = c!(signalfd(-1, &set(&[SIGUSR1, SIGCHLD]), libc::SFD_NONBLOCK)).unwrap() as i32;
        let take = || {
            let mut all: [libc::signalfd_siginfo; 3] = zeroed();
            let len = c!(read(fd, all.as_mut_ptr().cast(), size_of_val(&all)))? as usize;
            let taken = all[..len / 128]
                .iter()
                .map(|info| (info.ssi_signo, info.ssi_code, info.ssi_status));
            Ok::<Vec<_>, i32>(taken.collect())
        };
        let epoll = c!(epoll_create1(0)).unwrap() as i32;
        let mut event = libc::epoll_event { events: libc::EPOLLIN as u32, u64: 0 };
        c!(epoll_ctl(epoll, libc::EPOLL_CTL_ADD, fd, &mut event)).unwrap();
        let mut ready = |timeout| c!(epoll_wait(epoll, &mut event, 1, timeout));
        see!(seen, take(), read_byte(fd), c!(raise(SIGUSR2)), ready(0));
        see!(seen, c!(raise(SIGUSR1)), ready(0), wait(spawn(|| take().unwrap_err())), take());
        let child = spawn(|| (sleep(TICK), 3).1);
        see!(seen, ready(5000), take(), ready(0), wait(child));
        see!(seen, c!(signalfd(fd, &set(&[SIGUSR2]), 0)) == Ok(fd.into()), ready(0), take());
        see!(seen, c!(signalfd(epoll, &set(&[]), 0)), c!(signalfd(-1, &set(&[]), 1)));
        seen
    });
}

#[isolated::test]
fn input_signals_the_owner_of_a_socket() {
    compare(|_| {
        let (mut seen, (ours, theirs)) = (Vec::new(), UnixStream::pair().unwrap());
        let (fd, pid) = (ours.as_raw_fd(), std::process::id());
        let send = || (write_byte(theirs.as_raw_fd()), sleep(TICK), handled());
        handle(SIGIO, note, 0);
        see!(seen, c!(fcntl(fd, libc::F_GETOWN)), c!(fcntl(fd, libc::F_SETOWN, pid)), send());
        see!(seen, c!(fcntl(fd, libc::F_GETOWN)) == Ok(pid.into()));
        see!(seen, c!(ioctl(fd, libc::FIOASYNC, &1)), c!(fcntl(fd, libc::F_GETFL)), send());
        see!(seen, c!(fcntl(fd, libc::F_SETFL, 0)), send());
        see!(seen, c!(fcntl(fd, libc::F_SETOWN, i32::MAX)));
        seen
    });
}

#[isolated::test]
fn a_process_has_no_ambient_capabilities() {
    compare(|_| {
        let ambient = |(command, capability): (i32, usize)| {
            c!(prctl(libc::PR_CAP_AMBIENT, command as usize, capability, 0_usize, 0_usize))
        };
        let commands =
            [1, 2, 3, 4, 5].map(|command| [(command, 0), (command, 5), (command, 99)].map(ambient));
        (c!(prctl(libc::PR_GET_SECUREBITS)), c!(prctl(libc::PR_GET_KEEPCAPS)), commands)
    });
}

#[isolated::test]
#[expect(clippy::disallowed_methods, reason = "the thread is under test")]
fn threads_are_listed_and_renamed_in_proc() {
    compare(|_| {
        let (sender, receiver) = std::sync::mpsc::channel();
        let thread = std::thread::spawn(move || {
            sender.send(c!(gettid()).unwrap()).unwrap();
            std::thread::park();
            let mut name = [0_u8; 16];
            c!(prctl(libc::PR_GET_NAME, name.as_mut_ptr())).map(|_| name)
        });
        let name = format!("/proc/self/task/{}/comm", receiver.recv().unwrap());
        fs::write(&name, "a name that is too long").unwrap();
        let seen =
            (fs::read_dir("/proc/self/task").unwrap().count(), fs::read_to_string(name).ok());
        thread.thread().unpark();
        (seen, thread.join().unwrap(), fs::exists("/proc/self/task/1").ok())
    });
}

#[isolated::test]
fn the_loopback_interface_is_listed() {
    compare(|_| {
        let (mut seen, socket) = (Vec::new(), UdpSocket::bind("127.0.0.1:0").unwrap());
        let (fd, mut all) = (socket.as_raw_fd(), [[0_u8; 40]; 16]);
        let mut list = [size_of_val(&all), all.as_mut_ptr() as usize];
        see!(seen, c!(ioctl(fd, libc::SIOCGIFCONF, &mut list)), list[0] % 40, all[0]);
        for request in [0x8913, 0x8915, 0x8919, 0x891b, 0x8921, 0x8927, 0x8933] {
            let [mut known, mut unknown] = [[0; 40], [0; 40]];
            known[..2].copy_from_slice(b"lo");
            unknown[..2].copy_from_slice(b"xy");
            see!(
                seen,
                c!(ioctl(fd, request, &mut known)),
                known,
                c!(ioctl(fd, request, &mut unknown))
            );
        }
        // A host may have IPv6 turned off.
        let v6 = fs::read_to_string("/proc/net/if_inet6").unwrap_or_default();
        let loopback = v6.lines().find(|line| line.ends_with("lo"));
        see!(seen, loopback.map_or("01 80 10 80", |line| &line[33..44]));
        seen
    });
}

#[isolated::test]
fn tcp_info_has_the_state_and_the_queue_of_a_listener() {
    compare(|_| {
        let info = |fd| {
            let (mut words, mut len) = ([0_u32; 26], 104);
            c!(getsockopt(
                fd,
                libc::IPPROTO_TCP,
                libc::TCP_INFO,
                words.as_mut_ptr().cast(),
                &mut len
            ))
            .map(|_| (len, words[0] as u8, words[6]))
        };
        let (mut seen, listener) = (Vec::new(), TcpListener::bind("127.0.0.1:0").unwrap());
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        see!(seen, info(listener.as_raw_fd()), info(client.as_raw_fd()));
        drop(listener.accept());
        sleep(TICK);
        see!(seen, info(listener.as_raw_fd()), info(client.as_raw_fd()));
        seen
    });
}

#[isolated::test]
fn a_huge_range_can_be_reserved_again() {
    compare(|_| {
        const LEN: usize = 8 << 40;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
        let reserve = || c!(mmap(null_mut(), LEN, libc::PROT_NONE, flags, -1, 0));
        [(); 3].map(|()| reserve().and_then(|start| c!(munmap(start as *mut _, LEN))))
    });
}

/// A host may have this call, so there is nothing to compare with.
#[isolated::test]
fn io_uring_is_absent() {
    if program::begin(|_| c!(syscall(libc::SYS_io_uring_setup, 1, null::<u8>()))) {
        let expected = format!("{:#?}", Err::<i64, _>(libc::ENOSYS));
        assert_eq!(program::simulated(), Some(expected));
    }
}

#[isolated::test]
fn splicing_checks_its_arguments_before_it_waits() {
    compare(|_| {
        let ([from, _], [wrong, to], none) = (super::pipe(), super::pipe(), null_mut());
        [
            c!(splice(from, none, to, none, 1, 0x100)),
            c!(splice(from, none, wrong, none, 1, 0)),
            c!(tee(from, to, 1, 0x100)),
            c!(tee(from, wrong, 1, 0)),
            c!(vmsplice(to, null(), 0, 0x100)),
        ]
    });
}
