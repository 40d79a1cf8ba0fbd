//! Address spaces, and the memory that processes share.

use super::{TICK, c, see, spawn, wait};
use crate::program::compare;
use libc::{MAP_ANONYMOUS, MAP_PRIVATE, MAP_SHARED, PROT_READ, PROT_WRITE};
use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

fn map(flags: i32, fd: i32) -> &'static AtomicU32 {
    word(c!(mmap(null_mut(), 4096, PROT_READ | PROT_WRITE, flags, fd, 0)).unwrap())
}

fn word(address: i64) -> &'static AtomicU32 {
    // SAFETY: the tests pass only aligned addresses, and use them only while they are mapped.
    unsafe { AtomicU32::from_ptr(address as *mut u32) }
}

#[test]
fn futexes_work_in_shared_maps() {
    compare(|directory| {
        let path = directory.join("file");
        fs::write(&path, [0; 4]).unwrap();
        let file = File::options().read(true).write(true).open(&path).unwrap();
        let anonymous = map(MAP_SHARED | MAP_ANONYMOUS, -1);
        let of_file = || map(MAP_SHARED, file.as_raw_fd());
        let statuses = [(anonymous, anonymous), (of_file(), of_file())].map(|(ours, theirs)| {
            let child = spawn(|| {
                while theirs.load(SeqCst) == 0 {
                    c!(syscall(libc::SYS_futex, theirs, libc::FUTEX_WAIT, 0, 0_usize)).ok();
                }
                theirs.swap(7, SeqCst) as i32
            });
            std::thread::sleep(TICK);
            ours.store(5, SeqCst);
            c!(syscall(libc::SYS_futex, ours, libc::FUTEX_WAKE, 1)).unwrap();
            (wait(child), ours.load(SeqCst))
        });
        let private = map(MAP_PRIVATE | MAP_ANONYMOUS, -1);
        wait(spawn(|| private.swap(1, SeqCst) as i32));
        (statuses, private.load(SeqCst), fs::read(path).unwrap())
    });
}

#[test]
fn maps_grow_and_bad_addresses_are_errors() {
    compare(|_| {
        let (mut seen, first) = (Vec::new(), map(MAP_PRIVATE | MAP_ANONYMOUS, -1));
        first.store(3, SeqCst);
        let moved = c!(mremap(first.as_ptr().cast(), 4096, 1 << 20, libc::MREMAP_MAYMOVE)).unwrap();
        let address = moved as *mut libc::c_void;
        see!(seen, word(moved).load(SeqCst), word(moved + 8192).swap(1, SeqCst));
        see!(seen, c!(madvise(address, 4096, libc::MADV_DONTNEED)), word(moved).load(SeqCst));
        see!(seen, c!(mprotect(address, 4096, PROT_READ)), c!(pipe(address.cast())));
        see!(seen, c!(munmap(address, 1 << 20)), c!(access(address.cast(), libc::F_OK)));
        see!(seen, c!(mmap(null_mut(), 1 << 60, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)));
        let start = c!(sbrk(8192)).unwrap();
        see!(seen, word(start + 4096).swap(1, SeqCst), c!(sbrk(-8192)) == Ok(start + 8192));
        seen
    });
}
