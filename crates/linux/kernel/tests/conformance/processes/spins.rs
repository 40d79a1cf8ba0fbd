//! Loops that make no system calls.

use crate::program::{self, compare};
use std::arch::asm;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

/// Enough iterations to run for some tenths of a second, and so to be interrupted.
const LAPS: u64 = 300_000_000;
/// A step that leaves the low byte of a counter, and so the parity flag, as it is.
const STEP: u64 = 256;

static GLOBAL: AtomicU64 = AtomicU64::new(0);

fn count_on_the_stack() {
    // SAFETY: it changes only the word that it has pushed, and the flags.
    unsafe {
        asm!("push {}", "2: sub qword ptr [rsp], {}", "jnz 2b", "add rsp, 8",
            in(reg) LAPS * STEP, const STEP);
    }
}

fn count_in_a_static() {
    GLOBAL.store(LAPS * STEP, SeqCst);
    // SAFETY: it changes only `GLOBAL`, which no other thread uses, and the flags.
    unsafe { asm!("2: sub qword ptr [rip + {}], {}", "jnz 2b", sym GLOBAL, const STEP) };
}

/// Addresses its counter as thread-local variables are addressed.
fn count_through_the_thread_pointer() {
    let mut counter = LAPS * STEP;
    // SAFETY: `fs:[0]` holds the base of `fs`, so the loop changes only `counter` and the flags.
    unsafe {
        asm!("sub r9, fs:[0]", "2: sub qword ptr fs:[r9], {}", "jnz 2b", const STEP,
            inout("r9") &raw mut counter => _);
    }
}

/// Has the same registers at the end of each lap, but not in the middle.
fn count_through_a_register() {
    // SAFETY: it changes only the word that it has pushed, `rcx` and the flags.
    unsafe {
        asm!("push rcx", "2: pop rcx", "dec rcx", "jrcxz 3f", "push rcx", "xor ecx, ecx",
            "jmp 2b", "3:", inout("rcx") LAPS => _);
    }
}

/// A thread that is taken to spin is suspended for a millisecond, at a point that varies.
#[isolated::test]
#[expect(clippy::disallowed_methods, reason = "the clock is what is tested")]
#[ignore = "slow"]
fn a_loop_that_counts_in_memory_is_not_a_spin() {
    let loops: [fn(); 4] = [
        count_on_the_stack,
        count_in_a_static,
        count_through_the_thread_pointer,
        count_through_a_register,
    ];
    let is_suspended = |count: fn()| {
        let start = Instant::now();
        count();
        start.elapsed() >= Duration::from_millis(1)
    };
    if program::begin(|_| loops.map(is_suspended)) {
        assert_eq!(program::simulated(), Some(format!("{:#?}", [false; 4])));
    }
}

#[isolated::test]
fn a_spin_that_stores_the_same_value_lets_others_run() {
    compare(|_| {
        let (done, is_waiting) = (AtomicBool::new(false), AtomicBool::new(false));
        scope(|scope| {
            scope.spawn(|| (sleep(Duration::from_millis(2)), done.store(true, SeqCst)));
            while !done.load(SeqCst) {
                is_waiting.store(true, SeqCst);
            }
        });
        is_waiting.into_inner()
    });
}
