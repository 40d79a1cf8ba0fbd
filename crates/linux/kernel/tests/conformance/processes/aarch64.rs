//! Helpers in arm64 assembly for the signal tests, and tests that apply only to arm64.

use super::signals::handle;
use crate::program::{self, compare};
use libc::{SIGUSR1, siginfo_t, ucontext_t};
use std::arch::asm;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

/// Loads from the unmapped address 16. Returns the load's destination register, and a vector
/// register that was set to 1.5 before the load.
pub(super) fn fault() -> (u64, f64) {
    let mut value = 16;
    let mut vector = 1.5;
    // SAFETY: the load faults. The handler skips it, or the process dies.
    unsafe { asm!("ldr x0, [x0]", inout("x0") value, inout("v5") vector) };
    (value, vector)
}

/// Makes the thread resume after the load in [`fault`], with `value` as its result. Also overwrites
/// the vector register, which the return from the signal handler must restore.
pub(super) fn skip_fault(context: &mut ucontext_t, value: u64) {
    context.uc_mcontext.pc += 4;
    context.uc_mcontext.regs[0] = value;
    // SAFETY: the register is declared as overwritten.
    unsafe { asm!("movi d5, 0", out("v5") _) };
}

#[isolated::test]
fn a_handler_inherits_the_rounding_mode_and_its_return_restores_it() {
    // Bits 22 and 23 of `fpcr` hold the rounding mode.
    const UPWARD: u64 = 1 << 22;
    const DOWNWARD: u64 = 2 << 22;
    static SEEN: AtomicU64 = AtomicU64::new(0);
    fn exchange(new: u64) -> u64 {
        let old;
        // SAFETY: nothing computes with floats in the new modes.
        unsafe { asm!("mrs {}, fpcr", "msr fpcr, {}", out(reg) old, in(reg) new) };
        old
    }
    extern "C" fn look(_: i32, _: &mut siginfo_t, _: &mut ucontext_t) {
        SEEN.store(exchange(DOWNWARD), SeqCst);
    }

    compare(|_| {
        handle(SIGUSR1, look, 0);
        let default = exchange(UPWARD);
        super::c!(raise(SIGUSR1)).unwrap();
        (exchange(default), SEEN.load(SeqCst))
    });
}

/// Some hosts cannot simulate the counter `cntvct_el0`. `kernel::gaps` must list it exactly then.
#[isolated::test]
fn the_counter_follows_the_simulated_clock_unless_the_report_names_it() {
    let seconds_of_an_hour = |_: &_| {
        let read = || {
            let (ticks, frequency): (u64, u64);
            // SAFETY: the instructions only read registers.
            unsafe {
                asm!("mrs {}, cntvct_el0", "mrs {}, cntfrq_el0", out(reg) ticks, out(reg) frequency)
            };
            ticks as f64 / frequency as f64
        };
        let start = read();
        std::thread::sleep(Duration::from_secs(3600));
        (read() - start).round()
    };

    if program::begin(seconds_of_an_hour) {
        let is_simulated = program::simulated().as_deref() == Some("3600.0");
        assert_ne!(is_simulated, kernel::gaps().iter().any(|gap| gap.contains("counter")));
    }
}

#[isolated::test]
fn a_spin_ends_the_simulation_at_its_deadline() {
    let spin = |_: &_| loop {
        std::hint::spin_loop();
    };

    if program::begin::<()>(spin) {
        let config =
            kernel::Config { deadline: Some(Duration::from_secs(20)), ..Default::default() };
        let halt = std::panic::catch_unwind(|| program::simulated_with(config, |_| {}));
        let why = halt.expect_err("it has no result").downcast::<String>().expect("a text");
        assert!(why.contains("a thread that spins"), "{why}");
    }
}

/// On arm64, one register holds both a call's first argument and its result. Linux uses results
/// from -512 to -516 to restart a call, and -4 is `EINTR`. Such an argument must not be taken for a
/// result. The second `umask` returns the mask that the first one received.
#[isolated::test]
fn an_argument_that_looks_like_a_restart_code_arrives_intact() {
    compare(|_| {
        let set_mask = |mask: i64| super::c!(syscall(libc::SYS_umask, mask));
        Vec::from_iter((-517..-510).chain([-4]).map(|mask| set_mask(mask).and(set_mask(0))))
    });
}

/// Pointer authentication uses random keys, which would make runs differ. So signing must leave the
/// address 0x1000 (4096) unchanged.
#[isolated::test]
fn a_return_address_is_not_signed_with_a_random_key() {
    let sign = |_: &_| {
        let mut address: u64 = 0x1000;
        // SAFETY: this is `pacia1716`, which changes only `x17`, or else does nothing.
        unsafe { asm!("hint 8", inout("x17") address, in("x16") 0_u64) };
        address
    };

    if program::begin(sign) {
        assert_eq!(program::simulated().as_deref(), Some("4096"));
    }
}
