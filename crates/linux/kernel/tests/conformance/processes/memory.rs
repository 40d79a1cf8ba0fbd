//! Tests address spaces, and the memory that processes share.
//!
//! `compare` runs a body on Linux and in the simulation, and asserts that both return the same.
//! `see!` records values for that comparison. Many calls are invalid on purpose, so that their
//! errors are compared too.

use super::{TICK, c, see, spawn, wait};
use crate::program::compare;
use libc::{MAP_ANONYMOUS, MAP_PRIVATE, MAP_SHARED, PROT_READ, PROT_WRITE};
use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

/// Maps one writable page, and returns its first word.
fn map(flags: i32, fd: i32) -> &'static AtomicU32 {
    word(c!(mmap(null_mut(), 4096, PROT_READ | PROT_WRITE, flags, fd, 0)).unwrap())
}

fn word(address: i64) -> &'static AtomicU32 {
    // SAFETY: the tests pass only aligned addresses, and use them only while they are mapped.
    unsafe { AtomicU32::from_ptr(address as *mut u32) }
}

#[isolated::test]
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

#[isolated::test]
fn maps_grow_and_bad_addresses_are_errors() {
    compare(|_| {
        let mut seen = Vec::new();
        let first = map(MAP_PRIVATE | MAP_ANONYMOUS, -1);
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

#[isolated::test]
fn a_map_grows_in_place_and_holes_are_errors() {
    compare(|_| {
        let mut seen = Vec::new();
        let flags = MAP_PRIVATE | MAP_ANONYMOUS;
        let mut resident = [0; 4];
        let start = c!(mmap(null_mut(), 4 << 12, PROT_READ, flags, -1, 0)).unwrap();
        let page = |index: i64| (start + (index << 12)) as *mut libc::c_void;
        // Pages 1 and 2 of the four become a hole. Below, 8 is an invalid flag for `mlock2`.
        see!(seen, c!(munmap(page(1), 2 << 12)), c!(mincore(page(0), 2 << 12, &mut resident[0])));
        see!(seen, c!(mlock(page(1), 1)), c!(munlock(page(1), 1)), c!(mlock2(page(0), 1, 8)));
        see!(seen, c!(madvise(page(1), 4096, libc::MADV_FREE)), c!(mlockall(0)));
        see!(seen, c!(mremap(page(0), 4096, 4 << 12, 0)));
        see!(seen, c!(mremap(page(0), 4096, 3 << 12, 0)) == Ok(start));
        see!(seen, c!(mincore(page(0), 4 << 12, resident.as_mut_ptr())), c!(mlock(page(1), 1)));
        seen
    });
}

#[isolated::test]
fn a_store_through_a_map_changes_the_modification_time() {
    compare(|directory| {
        let file = File::create_new(directory.join("file")).unwrap();
        file.set_len(4096).and(file.set_modified(std::time::UNIX_EPOCH)).unwrap();
        let word = map(MAP_SHARED, file.as_raw_fd());
        word.store(1, SeqCst);
        c!(msync(word.as_ptr().cast(), 4096, libc::MS_SYNC)).unwrap();
        file.metadata().unwrap().modified().unwrap() != std::time::UNIX_EPOCH
    });
}

#[isolated::test]
fn locked_pages_are_not_discarded() {
    compare(|_| {
        let mut seen = Vec::new();
        let flags = MAP_PRIVATE | MAP_ANONYMOUS;
        let page = map(flags, -1);
        let locked = map(flags | libc::MAP_LOCKED, -1);
        let advise = |word: &AtomicU32, advice| c!(madvise(word.as_ptr().cast(), 4096, advice));
        let discard = |word: &AtomicU32| {
            (word.swap(1, SeqCst), advise(word, libc::MADV_DONTNEED), word.load(SeqCst))
        };
        see!(seen, c!(mlock(page.as_ptr().cast(), 1)), discard(page), discard(locked));
        see!(seen, wait(spawn(|| discard(page).2 as i32)), advise(page, libc::MADV_FREE));
        see!(seen, advise(locked, libc::MADV_DONTNEED_LOCKED), locked.load(SeqCst));
        see!(seen, c!(munlock(page.as_ptr().cast(), 1)), discard(page), advise(page, 999));
        see!(seen, c!(mlockall(libc::MCL_FUTURE)), discard(page), discard(map(flags, -1)));
        see!(seen, c!(munlockall()), discard(locked));
        seen
    });
}

#[isolated::test]
fn maps_can_grow_down_and_can_lose_their_data() {
    compare(|_| {
        let mut seen = Vec::new();
        let flags = MAP_PRIVATE | MAP_ANONYMOUS;
        see!(seen, map(flags | libc::MAP_GROWSDOWN, -1).swap(1, SeqCst));
        let fd = c!(memfd_create(c"name".as_ptr(), 0)).unwrap() as i32;
        c!(ftruncate(fd, 4096)).unwrap();
        let kept = map(MAP_SHARED, fd);
        let other = map(MAP_SHARED, fd);
        let mut byte = 0_u8;
        see!(seen, other.swap(7, SeqCst), c!(munmap(other.as_ptr().cast(), 4096)));
        see!(seen, c!(pread(fd, (&raw mut byte).cast(), 1, 0)), byte);
        see!(seen, c!(madvise(kept.as_ptr().cast(), 4096, libc::MADV_REMOVE)), kept.load(SeqCst));
        // Bit 9 is not a valid flag, so `MAP_SHARED_VALIDATE` must refuse it.
        see!(seen, c!(mmap(null_mut(), 1, PROT_READ, libc::MAP_SHARED_VALIDATE | 1 << 9, fd, 0)));
        seen
    });
}

#[isolated::test]
fn a_fork_lists_the_pages_that_it_shares() {
    /// Returns whether `/proc/self/smaps` lists shared dirty pages in the mapping at `address`.
    fn shares(address: usize) -> Option<bool> {
        let has_address = |line: &&str| {
            let mut ends = line.split(['-', ' ']).map(|end| usize::from_str_radix(end, 16));
            matches!([ends.next(), ends.next()], [Some(Ok(start)), Some(Ok(end))]
                if (start..end).contains(&address))
        };

        let smaps = fs::read_to_string("/proc/self/smaps").ok()?;
        let mut area = smaps.lines().skip_while(|line| !has_address(line));
        let shared = area.find_map(|line| line.strip_prefix("Shared_Dirty:"))?;
        Some(shared.trim() != "0 kB")
    }

    compare(|_| {
        let page = map(MAP_PRIVATE | MAP_ANONYMOUS, -1);
        page.store(1, SeqCst);
        wait(spawn(|| (shares(page.as_ptr().addr()) == Some(true)).into()))
    });
}
