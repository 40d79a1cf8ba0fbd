//! Traps a program's calls with a seccomp filter, where Syscall User Dispatch is missing.

use crate::cpu::nr;
use crate::protocol::VDSO;
use crate::{call, check, gate_end, gate_start};

const LOAD: u16 = 0x20;
const IF_EQUAL: u16 = 0x15;
const IF_AT_LEAST: u16 = 0x35;
const AND: u16 = 0x54;
const OR: u16 = 0x44;
const RETURN: u16 = 0x06;
const RETURN_ACCUMULATOR: u16 = 0x16;

const ALLOW: u32 = 0x7fff_0000;
const TRAP: u32 = 0x0003_0000;
/// The bits of a result that become the signal's `si_errno`.
const DATA: u32 = 0xffff;

/// The offset in `seccomp_data` of the instruction pointer's low half. A filter loads 32 bits at a
/// time.
const ADDRESS_LOW: u32 = 8;
/// The offset of the instruction pointer's high half.
const ADDRESS_HIGH: u32 = 12;
/// The offset of the first argument's low half.
const FIRST_ARGUMENT: u32 = 16;

/// A `sock_filter`: one BPF instruction. After a comparison, the filter skips `skip_if_true` or
/// `skip_if_false` instructions.
#[repr(C)]
struct Statement {
    code: u16,
    skip_if_true: u8,
    skip_if_false: u8,
    operand: u32,
}

/// Traps every system call in this thread and its descendants, except those made from the *gate*:
/// the loader's code between `gate_start` and `gate_end`.
pub fn install() {
    const PR_SET_NO_NEW_PRIVS: usize = 38;
    const SET_MODE_FILTER: usize = 1;
    /// Without this flag, older kernels turn on speculation mitigations that slow the program down.
    /// The filter is not a sandbox, so it does not need them.
    const ALLOW_SPECULATION: usize = 4;

    let plain = |code, operand| Statement { code, skip_if_true: 0, skip_if_false: 0, operand };
    let [start, end] = [gate_start as *const () as u32, gate_end as *const () as u32];
    let filter = [
        plain(LOAD, ADDRESS_HIGH),
        Statement { skip_if_false: 4, ..plain(IF_EQUAL, (VDSO >> 32) as u32) },
        plain(LOAD, ADDRESS_LOW),
        Statement { skip_if_false: 2, ..plain(IF_AT_LEAST, start) },
        Statement { skip_if_true: 1, ..plain(IF_AT_LEAST, end) },
        plain(RETURN, ALLOW),
        // `Context::take_trap` needs these bits on arm64.
        plain(LOAD, FIRST_ARGUMENT),
        plain(AND, DATA),
        plain(OR, TRAP),
        plain(RETURN_ACCUMULATOR, 0),
    ];
    let program = [filter.len(), filter.as_ptr() as usize];

    // SAFETY: Linux only copies the program, which has the layout of a `sock_fprog`.
    unsafe {
        check(call!(nr::PRCTL, PR_SET_NO_NEW_PRIVS, 1));
        check(call!(nr::SECCOMP, SET_MODE_FILTER, ALLOW_SPECULATION, program.as_ptr()));
    }
}
