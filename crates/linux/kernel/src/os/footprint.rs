//! Measures the memory of a simulation: that of our process, and of the programs' real ones.
//!
//! A program fills memory without any system call, so the thread that watches the simulation
//! measures it while that runs. That thread must not disturb the run, so nothing here allocates,
//! takes a lock or calls the C library.

use super::raw;
use std::io::Write as _;
use std::sync::atomic::AtomicI32;
use std::sync::atomic::Ordering::Relaxed;

/// The most processes that are measured. The quota of a machine is far lower.
const CAPACITY: usize = 8192;
/// An unused entry of [`PROCESSES`].
pub(super) const NO_PROCESS: i32 = 0;
/// The size of the pages that `statm` counts, on each host that can run programs.
const PAGE: u64 = 4096;

/// The ids of the programs' real processes.
static PROCESSES: [AtomicI32; CAPACITY] = [const { AtomicI32::new(NO_PROCESS) }; CAPACITY];

/// Measures the process `new` from now on, instead of `old`. Either may be [`NO_PROCESS`].
pub(super) fn replace(old: i32, new: i32) {
    for entry in &PROCESSES {
        if entry.compare_exchange(old, new, Relaxed, Relaxed).is_ok() {
            return;
        }
    }
}

/// Returns whether all processes together use more than this many bytes.
pub(crate) fn exceeds(limit: u64) -> bool {
    let total = |measure: fn(i32) -> u64| {
        let programs = PROCESSES.iter().map(|entry| entry.load(Relaxed));
        let all = programs.filter(|id| *id != NO_PROCESS).chain([own_id()]);
        all.map(measure).sum::<u64>()
    };
    // The first measure is cheap, but counts a shared page once for each process that has it.
    total(resident) > limit && total(proportional) > limit
}

/// Returns the bytes that our own process uses.
pub(crate) fn of_own_process() -> u64 {
    proportional(own_id())
}

/// Returns the bytes that a process uses, with its share of the pages that others have too.
pub(super) fn proportional(id: i32) -> u64 {
    let kilobytes = read_number(id, "smaps_rollup", |text| text.split_once("\nPss:"));
    kilobytes.unwrap_or(0) << 10
}

/// Returns the size of a process's pages that are in memory.
fn resident(id: i32) -> u64 {
    read_number(id, "statm", |text| text.split_once(' ')).unwrap_or(0) * PAGE
}

fn own_id() -> i32 {
    // SAFETY: the call takes no arguments.
    unsafe { raw::syscall(libc::SYS_getpid, [0; 6]) as i32 }
}

/// Reads the start of a process's file in `/proc`, and returns the number after the point at which
/// `split` divides that text. Returns `None` if the process has ended.
fn read_number(id: i32, file: &str, split: fn(&str) -> Option<(&str, &str)>) -> Option<u64> {
    let mut path = [0; 64];
    write!(&mut path[..], "/proc/{id}/{file}\0").ok()?;

    let flags = (libc::O_RDONLY | libc::O_CLOEXEC) as usize;
    let arguments = [libc::AT_FDCWD as usize, path.as_ptr() as usize, flags, 0, 0, 0];
    // SAFETY: the call only reads `path`, which is alive and ends with a NUL.
    let fd = usize::try_from(unsafe { raw::syscall(libc::SYS_openat, arguments) }).ok()?;

    let mut bytes = [0_u8; 256];
    let arguments = [fd, bytes.as_mut_ptr() as usize, bytes.len(), 0, 0, 0];
    // SAFETY: the call writes at most `bytes.len()` bytes to `bytes`, which nothing else borrows.
    let len = unsafe { raw::syscall(libc::SYS_read, arguments) };
    // SAFETY: the descriptor was opened above, and is not used again.
    unsafe { raw::syscall(libc::SYS_close, [fd, 0, 0, 0, 0, 0]) };

    let text = str::from_utf8(&bytes[..usize::try_from(len).ok()?]).ok()?;
    split(text)?.1.split_whitespace().next()?.parse().ok()
}

#[test]
fn touched_memory_is_measured() {
    const LEN: usize = 32 << 20;
    let touched = std::hint::black_box(vec![1_u8; LEN]);
    assert!(exceeds(LEN as u64) && !exceeds(1 << 40));
    drop(touched);
}
