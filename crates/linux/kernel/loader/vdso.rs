//! The vDSO that programs get in place of Linux's. It reads the virtual clocks without a trap.
//!
//! A vDSO is a small shared object that Linux maps into each process, so that reading a clock needs
//! no system call. Virtual time stands still while a thread computes, so each read here adds a
//! fixed time, and a loop that waits for a clock makes progress.

use crate::cpu::{nr, trap};
use crate::shared;
use core::sync::atomic::Ordering::Relaxed;

/// A second in nanoseconds.
pub const SECOND: u64 = 1_000_000_000;
// Indices into `Shared::clocks` and `Shared::reads`.
const MONOTONIC: usize = 0;
pub const WALL: usize = 1;

/// Defines the vDSO's ELF image, a shared object with four functions. `$code` has their labels,
/// `.Lcode1` to `.Lcode4`.
///
/// glibc expects the image to have one segment, and Go expects symbol versions. It consists of the
/// ELF header, the program headers, the dynamic section, and the tables to which that points.
macro_rules! image {
    (
        machine: $machine:literal, version: $version:literal, version_hash: $hash:literal,
        names: [$first:literal, $second:literal, $third:literal, $fourth:literal],
        code: $code:literal, $($operands:tt)*
    ) => {
        core::arch::global_asm!(
            r#".pushsection .vdso, "ax"
            .macro symbol name, code
              .long \name - .Lnames; .byte 0x12, 0; .short 1; .quad \code - .Lelf, 4
            .endm
            .Lelf: .byte 0x7f, 0x45, 0x4c, 0x46, 2, 1, 1, 0; .quad 0
              .short 3, {machine}; .long 1; .quad 0, .Lsegments - .Lelf, 0
              .long 0; .short 64, 56, 2, 64, 0, 0
            .Lsegments: .long 1, 5; .quad 0, 0, 0, .Lend - .Lelf, .Lend - .Lelf, 4096
              .long 2, 4; .quad .Ldynamic - .Lelf, .Ldynamic - .Lelf, .Ldynamic - .Lelf, 160, 160, 8
            .Ldynamic: .quad 4, .Lhash - .Lelf, 5, .Lnames - .Lelf, 6, .Lsymbols - .Lelf
              .quad 10, .Lnames_end - .Lnames, 11, 24, 14, .Lsoname - .Lnames
              .quad 0x6ffffff0, .Lsymbol_versions - .Lelf, 0x6ffffffc, .Lversions - .Lelf
              .quad 0x6ffffffd, 2, 0, 0
            .Lhash: .long 1, 5, 1, 0, 2, 3, 4, 0
            .Lsymbols: .quad 0, 0, 0
              symbol .Lname1, .Lcode1; symbol .Lname2, .Lcode2; symbol .Lname3, .Lcode3
              symbol .Lname4, .Lcode4
            .Lversions: .short 1, 1, 1, 1; .long 0x0deebfa1, 20, 28, .Lsoname - .Lnames, 0
              .short 1, 0, 2, 1; .long {hash}, 20, 0, .Lversion - .Lnames, 0
            .Lsymbol_versions: .short 0, 2, 2, 2, 2
            .Lnames: .byte 0"#,
            concat!(".Lversion: .asciz \"", $version, "\""),
            r#".Lsoname: .asciz "linux-vdso.so.1""#,
            concat!(".Lname1: .asciz \"", $first, "\"; .Lname2: .asciz \"", $second, "\""),
            concat!(".Lname3: .asciz \"", $third, "\"; .Lname4: .asciz \"", $fourth, "\""),
            ".Lnames_end:",
            $code,
            ".Lend: .popsection",
            machine = const $machine,
            hash = const $hash,
            $($operands)*
        );
    };
}
pub(crate) use image;

/// Returns a clock's reading in nanoseconds, advanced by the reads since the thread was resumed.
pub fn read(clock: usize) -> u64 {
    let clocks = &shared().clocks;
    let reads = &shared().reads;
    let total = || reads[MONOTONIC].load(Relaxed) + reads[WALL].load(Relaxed);
    // A thread that only reads clocks must still let the others run. The trap resets the counts.
    if total() >= shared().max_reads.load(Relaxed).into() {
        // SAFETY: the call has no arguments.
        unsafe { trap(nr::SCHED_YIELD, 0, 0) };
    }
    let reading = clocks[clock].load(Relaxed) + total() * shared().read_time.load(Relaxed);
    reads[clock].store(reads[clock].load(Relaxed) + 1, Relaxed);
    reading
}

/// Reads the wall or the monotonic clock, and leaves any other to a simulated system call.
pub extern "C" fn clock_gettime(clock: i32, time: Option<&mut [u64; 2]>) -> isize {
    let (clock, time) = match (clock, time) {
        // `CLOCK_REALTIME`, coarse or not.
        (0 | 5, Some(time)) => (WALL, time),
        // `CLOCK_MONOTONIC`, raw, coarse or neither, and `CLOCK_BOOTTIME`.
        (1 | 4 | 6 | 7, Some(time)) => (MONOTONIC, time),
        (_, time) => {
            let address = time.map_or(0, |time| time.as_mut_ptr() as usize);
            // SAFETY: the address is null, or that of a writable `timespec`.
            return unsafe { trap(nr::CLOCK_GETTIME, clock as usize, address) };
        }
    };
    let now = read(clock);
    *time = [now / SECOND, now % SECOND];
    0
}

pub extern "C" fn gettimeofday(time: Option<&mut [u64; 2]>, zone: Option<&mut [i32; 2]>) -> isize {
    let now = read(WALL);
    time.into_iter().for_each(|time| *time = [now / SECOND, now % SECOND / 1000]);
    zone.into_iter().for_each(|zone| *zone = [0; 2]);
    0
}
