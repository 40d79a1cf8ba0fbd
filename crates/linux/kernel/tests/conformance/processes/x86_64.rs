//! Helpers in x86-64 assembly for the signal tests, and tests that apply only to x86-64.

use super::signals::handle;
use super::{c, see};
use crate::program::compare;
use libc::{SIGUSR1, siginfo_t, ucontext_t};
use std::ptr::null_mut;
use std::sync::Mutex;

/// Loads from the unmapped address 16. Returns the load's destination register, and a vector
/// register that was set to 1.5 before the load.
pub(super) fn fault() -> (u64, f64) {
    let mut value = 16;
    let mut vector = 1.5;
    // SAFETY: the load faults. The handler skips its three bytes, or the process dies.
    unsafe { std::arch::asm!("mov rax, [rax]", inout("rax") value, inout("xmm5") vector) };
    (value, vector)
}

/// Makes the thread resume after the load in [`fault`], with `value` as its result. Also overwrites
/// the vector register, which the return from the signal handler must restore.
pub(super) fn skip_fault(context: &mut ucontext_t, value: u64) {
    let registers = &mut context.uc_mcontext.gregs;
    registers[libc::REG_RIP as usize] += 3;
    registers[libc::REG_RAX as usize] = value as i64;
    // SAFETY: the register is declared as overwritten.
    unsafe { std::arch::asm!("pxor xmm5, xmm5", out("xmm5") _) };
}

#[isolated::test]
fn a_handler_starts_with_the_default_floating_point_state() {
    static SEEN: Mutex<(u32, u16)> = Mutex::new((0, 0));
    /// Sets the control words of SSE (`mxcsr`) and x87, and returns their old values.
    fn exchange(new: (u32, u16)) -> (u32, u16) {
        let mut old = (0, 0);
        // SAFETY: the pointers are to locals, and nothing computes with floats in the new modes.
        unsafe {
            std::arch::asm!("stmxcsr [{}]", "fnstcw [{}]", "ldmxcsr [{}]", "fldcw [{}]",
                in(reg) &raw mut old.0, in(reg) &raw mut old.1, in(reg) &new.0, in(reg) &new.1);
        }
        old
    }
    extern "C" fn look(_: i32, _: &mut siginfo_t, _: &mut ucontext_t) {
        // Round downward. The return from the handler must undo this.
        *SEEN.lock().unwrap() = exchange((0x3f80, 0x077f));
    }
    compare(|_| {
        handle(SIGUSR1, look, 0);
        // Round upward. The handler must not inherit this.
        let default = exchange((0x5f80, 0x0b7f));
        c!(raise(SIGUSR1)).unwrap();
        (exchange(default), *SEEN.lock().unwrap())
    });
}

/// `MAP_32BIT` maps into the second GiB. Four maps of 300 MiB fit only if unmapped space is reused,
/// and a map of 2 GiB never fits.
#[isolated::test]
fn maps_can_be_low() {
    compare(|_| {
        let mut seen = Vec::new();
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
        for len in [300 << 20, 300 << 20, 300 << 20, 300 << 20, 2 << 30] {
            let start = c!(mmap(null_mut(), len, libc::PROT_READ, flags | libc::MAP_32BIT, -1, 0));
            see!(
                seen,
                start.map(|address| (address >> 30, c!(munmap(address as *mut libc::c_void, len))))
            );
        }
        seen
    });
}

#[isolated::test]
fn a_directory_can_be_read_in_the_old_format() {
    compare(|directory| {
        let mut seen = Vec::new();
        // 48 bytes hold the entries `.` and `..`. Byte 18 starts the first name, and byte 23 is
        // that entry's type.
        let mut entries = [0_u8; 64];
        let fd = c!(open(crate::files::c_path(directory).as_ptr(), libc::O_RDONLY)).unwrap();
        see!(
            seen,
            c!(syscall(libc::SYS_getdents, fd, &mut entries, 48)),
            [entries[18], entries[23]]
        );
        seen
    });
}
