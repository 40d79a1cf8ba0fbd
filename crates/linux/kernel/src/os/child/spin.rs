//! Detects a thread that spins while it waits for another thread to change some memory.
//!
//! A long-running thread is interrupted and single-stepped. It spins if it goes through the same
//! register values twice in a row, and the second lap leaves memory as it was. Such a loop cannot
//! end by itself. The thread is then stopped at the point in the cycle where the values compare
//! lowest. That point does not depend on when the thread was interrupted, so the run stays
//! deterministic. Any other thread continues, unaffected.

use super::protocol::{INTERRUPT, RESUME, STACK_SIZE};
use super::{Context, Thread};
use crate::errno::SysResult;
use crate::memory::Addr;
use crate::os::raw;
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The length of the longest cycle that is recognized, in instructions.
const MAX_CYCLE: usize = 2000;
/// The longest cycle that the first interrupt looks for. Most threads that run long are computing,
/// and a step costs as much as a system call. Each further interrupt looks four times as far.
const FIRST_CYCLE: usize = 64;
/// The CPU time after which a thread is first interrupted, in nanoseconds.
const PATIENCE: u64 = 30_000_000;

const R11: usize = 3;
pub(super) const RIP: usize = 16;
const FLAGS: usize = 17;
/// The error code and the number of the thread's last processor exception.
const EXCEPTION: std::ops::Range<usize> = 19..21;
const VECTORS: usize = 23;
const TRAP_FLAG: u64 = 1 << 8;
const RESUME_FLAG: u64 = 1 << 16;

/// The general registers, the instruction pointer and the flags.
type State = [u64; FLAGS + 1];

/// Returns the addresses of the instructions of all spins so far. Programs tend to spin in the same
/// loop again, as Go's sweeper does whenever another thread is preempted while it sweeps. A thread
/// that is interrupted at such an address is single-stepped without further patience. That changes
/// only how soon a spin is found, so an address from another program does no harm.
fn known_spins() -> MutexGuard<'static, BTreeSet<u64>> {
    static ADDRESSES: Mutex<BTreeSet<u64>> = Mutex::new(BTreeSet::new());
    ADDRESSES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Decides when to interrupt a thread: each time that its running time has doubled, and also at the
/// first check if there are [`known_spins`].
#[derive(Default)]
pub(super) struct Watch {
    /// The process's CPU time at the first check.
    start: Option<u64>,
    pub(super) interrupts: u32,
}

impl Watch {
    pub(super) fn check(&mut self, thread: &Thread) {
        let (process, mut time) = (thread.process.id(), [0_u64; 2]);
        // This is what `clock_getcpuclockid` returns.
        let clock = (!process << 3 | 2) as usize;
        // SAFETY: the call writes one `timespec`, which `time` has room for.
        unsafe {
            raw::syscall(libc::SYS_clock_gettime, [clock, time.as_mut_ptr() as usize, 0, 0, 0, 0])
        };
        let now = time[0] * 1_000_000_000 + time[1];

        let looks_early = self.start.is_none() && !known_spins().is_empty();
        let running_time = now.saturating_sub(*self.start.get_or_insert(now));
        let has_doubled = running_time >> self.interrupts >= PATIENCE;
        self.interrupts += u32::from(has_doubled);
        if has_doubled || looks_early {
            let arguments = [process as usize, thread.id(), INTERRUPT, 0, 0, 0];
            // SAFETY: the call takes no pointers.
            unsafe { raw::syscall(libc::SYS_tgkill, arguments) };
        }
    }
}

/// How a thread has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stopped {
    Interrupted,
    Stepped,
    Trapped,
}

impl Thread {
    /// Runs the thread until it traps, or is found to spin. Returns whether it spins.
    pub(super) fn run(&self, context: &mut Context) -> SysResult<bool> {
        let watch = &mut Watch::default();
        while self.go_on(context, false, watch)? == Stopped::Interrupted {
            let is_known = known_spins().contains(&context[RIP]);
            let limit = match watch.interrupts {
                _ if is_known => MAX_CYCLE,
                // The interrupt is an early one, or was meant for the previous call of `run`.
                0 => continue,
                count => MAX_CYCLE.min(FIRST_CYCLE << (2 * count.min(4) - 2)),
            };
            if let Some(spins) = self.find_cycle(context, limit, watch)? {
                return Ok(spins);
            }
        }
        Ok(false)
    }

    /// Like [`run`](Self::run), but single-steps, and returns `None` if the thread neither traps
    /// nor proves to be in a cycle of at most `limit` instructions.
    fn find_cycle(
        &self,
        context: &mut Context,
        limit: usize,
        watch: &mut Watch,
    ) -> SysResult<Option<bool>> {
        let state = |context: &Context| -> State { std::array::from_fn(|index| context[index]) };
        let mut cycle = Vec::new();
        while cycle.first() != Some(&state(context)) {
            if cycle.len() == limit {
                return Ok(None);
            }
            cycle.push(state(context));
            if !self.step(context, watch)? {
                return Ok(Some(false));
            }
        }
        // A loop that ends can repeat its registers too, if it counts somewhere else.
        let operands = self.memory_operands(&cycle, context)?;
        let before = self.snapshot(&operands, context);
        for expected in &cycle {
            if state(context) != *expected {
                return Ok(None);
            }
            if !self.step(context, watch)? {
                return Ok(Some(false));
            }
        }
        if state(context) != cycle[0] || self.snapshot(&operands, context) != before {
            return Ok(None);
        }
        for _ in 0..(0..cycle.len()).min_by_key(|index| &cycle[*index]).unwrap_or(0) {
            if !self.step(context, watch)? {
                return Ok(Some(false));
            }
        }
        known_spins().extend(cycle.iter().map(|state| state[RIP]));
        Ok(Some(true))
    }

    /// Returns a superset of the addresses that the instructions of a cycle name as operands.
    fn memory_operands(&self, cycle: &[State], context: &Context) -> SysResult<BTreeSet<u64>> {
        /// The `libc` crate has this number only when it is compiled for x86-64.
        const SYS_ARCH_PRCTL: i64 = 158;
        const ARCH_GET_FS: usize = 0x1003;
        // The loader does not use the far end of the stack on which it handles traps.
        let scratch = context[VECTORS] as usize / STACK_SIZE * STACK_SIZE;
        self.call(SYS_ARCH_PRCTL, [ARCH_GET_FS, scratch, 0, 0, 0, 0])?;
        let mut thread_pointer = [0; 8];
        self.read(Addr(scratch), &mut thread_pointer)?;
        let segments = [0, u64::from_le_bytes(thread_pointer)];
        let mut addresses = BTreeSet::new();
        for state in cycle {
            let code: [u8; 16] = self.peek(state[RIP]);
            // Any byte after the first may be the ModR/M byte. Trying them all needs no decoder.
            for (offset, bytes) in (1..).zip(code[1..].windows(6)) {
                for extensions in [[0, 0], [0, 8], [8, 0], [8, 8]] {
                    if let Some(address) = effective_address(state, offset, bytes, extensions) {
                        addresses.extend(segments.map(|base| base.wrapping_add(address)));
                    }
                }
            }
        }
        Ok(addresses)
    }

    /// Returns the vector registers, and the memory at each of `operands`.
    fn snapshot(&self, operands: &BTreeSet<u64>, context: &Context) -> Vec<u8> {
        const LEGACY: std::ops::Range<usize> = 32..416;
        const XSAVE_LEN_OFFSET: u64 = 480;
        const EXTENDED: usize = 576;
        let len = u32::from_le_bytes(self.peek(context[VECTORS] + XSAVE_LEN_OFFSET)) as usize;
        let mut area = vec![0; len.clamp(EXTENDED, STACK_SIZE)];
        self.read_available(context[VECTORS], &mut area);
        let mut bytes = [&area[LEGACY], &area[EXTENDED..]].concat();
        bytes.extend(operands.iter().flat_map(|address| self.peek::<64>(*address)));
        bytes
    }

    /// Returns the bytes at an address, with zeros for those that cannot be read.
    pub(super) fn peek<const N: usize>(&self, address: u64) -> [u8; N] {
        let mut bytes = [0; N];
        self.read_available(address, &mut bytes);
        bytes
    }

    /// Fills `into` up to the first page that cannot be read.
    pub(super) fn read_available(&self, address: u64, into: &mut [u8]) {
        const PAGE: u64 = 4096;
        let (head, tail) = into.split_at_mut(into.len().min((PAGE - address % PAGE) as usize));
        if self.read(Addr(address as usize), head).is_ok() && !tail.is_empty() {
            self.read_available(address + head.len() as u64, tail);
        }
    }

    /// Executes one instruction, and returns `false` if that traps.
    fn step(&self, context: &mut Context, watch: &mut Watch) -> SysResult<bool> {
        loop {
            match self.go_on(context, true, watch)? {
                Stopped::Interrupted => {}
                stopped => return Ok(stopped == Stopped::Stepped),
            }
        }
    }

    pub(super) fn go_on(
        &self,
        context: &mut Context,
        step: bool,
        watch: &mut Watch,
    ) -> SysResult<Stopped> {
        context[FLAGS] |= if step { TRAP_FLAG } else { 0 };
        self.set_context(context);
        let signal = self.watched_order(RESUME, &[], Some(watch))? as i32;
        *context = self.context();
        context[FLAGS] &= !(TRAP_FLAG | RESUME_FLAG);
        if [libc::SIGSYS, libc::SIGTRAP, INTERRUPT as i32].contains(&signal) {
            // These would tell a signal handler whether the thread has ever been single-stepped.
            context[EXCEPTION].fill(0);
        }
        Ok(match signal {
            _ if signal == INTERRUPT as i32 => Stopped::Interrupted,
            libc::SIGTRAP if step && self.word(1) as i32 == libc::TRAP_TRACE => Stopped::Stepped,
            libc::SIGSYS => {
                // The `syscall` instruction has copied the flags to `r11`.
                context[R11] &= !(TRAP_FLAG | RESUME_FLAG);
                Stopped::Trapped
            }
            _ => Stopped::Trapped,
        })
    }
}

/// Decodes `bytes`, which are at `offset` in the current instruction, as a ModR/M byte with its SIB
/// byte and displacement. `extensions` is what a prefix adds to the numbers of the base and index
/// registers. An address relative to `rip` is too low by the length of any immediate operand.
fn effective_address(state: &State, offset: u64, bytes: &[u8], extensions: [u8; 2]) -> Option<u64> {
    /// The place in a `State` of each register, by its number in machine code.
    const PLACES: [usize; 16] = [13, 14, 12, 11, 15, 10, 9, 8, 0, 1, 2, 3, 4, 5, 6, 7];
    let register = |number: u8| state[PLACES[usize::from(number)]];
    let (mode, has_sib) = (bytes[0] >> 6, bytes[0] & 7 == 4);
    let (base, rest) = (bytes[usize::from(has_sib)] & 7, &bytes[1 + usize::from(has_sib)..]);
    let index = match (bytes[1] >> 3 & 7) + extensions[1] {
        number if has_sib && number != 4 => register(number) << (bytes[1] >> 6),
        _ => 0,
    };
    let long = i32::from_le_bytes(*rest.first_chunk()?);
    let (base, displacement) = match (mode, base) {
        (0, 5) if has_sib => (0, long),
        (0, 5) => (state[RIP] + offset + 5, long),
        (0, _) => (register(base + extensions[0]), 0),
        (1, _) => (register(base + extensions[0]), i32::from(rest[0] as i8)),
        (2, _) => (register(base + extensions[0]), long),
        _ => return None,
    };
    Some(base.wrapping_add(index).wrapping_add_signed(displacement.into()))
}
