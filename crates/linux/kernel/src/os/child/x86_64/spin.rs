//! Runs a program's thread, and interrupts it now and then to [check for a spin](spins).
//!
//! Only one thread runs at a time, so a thread that *spins*, waiting in a loop for another one,
//! would never end. A check single-steps it to see whether a *lap*, or round of the loop, repeats.

use super::{Context, Thread};
use crate::errno::SysResult;
use crate::os::child::protocol::{INTERRUPT, RESUME, STACK_SIZE};
use crate::os::memory::RealMemory;
use crate::os::raw;
use crate::os::spins::{self, Check, Finding, LONGEST_LAP};
use crate::os::x86::{self, FLAGS, RIP, Registers};
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The longest lap that the first interrupt looks for, in instructions. Most threads that run long
/// are computing, and a step costs as much as a system call. Each further interrupt looks four
/// times as far.
const FIRST_LAP: u32 = 64;
/// The CPU time after which a thread is first interrupted, in nanoseconds.
const FIRST_INTERRUPT_NS: u64 = 30_000_000;

// Indices into a thread's `Context`, which has the layout of Linux's `sigcontext`.
const R11: usize = 3;
/// The error code and the number of the thread's last processor exception.
const EXCEPTION: std::ops::Range<usize> = 19..21;
/// The address at which the vector registers are saved.
const VECTORS: usize = 23;

const TRAP_FLAG: u64 = 1 << 8;
const RESUME_FLAG: u64 = 1 << 16;

/// Returns the addresses of the instructions of all spins so far. Programs tend to spin in the same
/// loop again, as Go's sweeper does whenever another thread is preempted while it sweeps. A thread
/// that is interrupted at such an address is single-stepped at once. That changes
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
    /// The number of times that the running time has doubled. The early interrupt for
    /// [`known_spins`] does not count.
    pub(super) interrupts: u32,
}

impl Watch {
    /// Interrupts a thread that is still running, if that is due.
    pub(super) fn check(&mut self, thread: &Thread) {
        let process = thread.process.id();
        let mut time = [0_u64; 2];
        // This is what `clock_getcpuclockid` returns.
        let clock = (!process << 3 | 2) as usize;
        // SAFETY: the call writes one `timespec`, which `time` has room for.
        unsafe {
            raw::syscall(libc::SYS_clock_gettime, [clock, time.as_mut_ptr() as usize, 0, 0, 0, 0])
        };
        let [seconds, nanos] = time;
        let now = seconds * 1_000_000_000 + nanos;

        let looks_early = self.start.is_none() && !known_spins().is_empty();
        let running_time = now.saturating_sub(*self.start.get_or_insert(now));
        let has_doubled = running_time >> self.interrupts >= FIRST_INTERRUPT_NS;
        self.interrupts += u32::from(has_doubled);
        if has_doubled || looks_early {
            let arguments = [process as usize, thread.id(), INTERRUPT, 0, 0, 0];
            // SAFETY: the call takes no pointers.
            unsafe { raw::syscall(libc::SYS_tgkill, arguments) };
        }
    }
}

/// Whether a thread is resumed with the trap flag, which raises a signal after each instruction.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    Free,
    SingleStep,
}

/// The reason why a resumed thread has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stopped {
    /// A [`Watch`] interrupted the thread.
    Interrupted,
    /// The thread completed a single step.
    Stepped,
    /// The thread made a system call, or raised a fault of its own.
    Trapped,
}

/// A thread that is being checked.
struct Suspect<'a> {
    thread: &'a Thread,
    context: &'a mut Context,
    thread_pointer: u64,
}

impl spins::Stepped for Suspect<'_> {
    fn registers(&self) -> Registers {
        std::array::from_fn(|index| self.context[index])
    }

    fn memory(&self) -> &dyn RealMemory {
        self.thread
    }

    fn thread_pointer(&self) -> u64 {
        self.thread_pointer
    }

    fn vectors(&self) -> u64 {
        // The parts of an XSAVE area that hold registers, and where Linux puts the area's length.
        const LEGACY: std::ops::Range<usize> = 32..416;
        const XSAVE_LEN_OFFSET: u64 = 480;
        const EXTENDED: usize = 576;

        let address = self.context[VECTORS];
        let len = u32::from_le_bytes(x86::peek(self.thread, address + XSAVE_LEN_OFFSET)) as usize;
        let mut area = vec![0; len.clamp(EXTENDED, STACK_SIZE)];
        x86::read_available(self.thread, address, &mut area);
        [&area[LEGACY], &area[EXTENDED..]].into_iter().fold(0, spins::hash_bytes)
    }

    fn may_stop(&self) -> bool {
        true
    }
}

impl Thread {
    /// Runs the thread until it traps, or is found to spin. Returns whether it spins.
    pub(super) fn run_freely(&self, context: &mut Context) -> SysResult<bool> {
        let watch = &mut Watch::default();
        while self.go_on(context, Pace::Free, watch)? == Stopped::Interrupted {
            let is_known = known_spins().contains(&context[RIP]);
            let longest_lap = match watch.interrupts {
                _ if is_known => LONGEST_LAP,
                // The interrupt is an early one, or was meant for the previous run.
                0 => continue,
                count => LONGEST_LAP.min(FIRST_LAP.saturating_mul(4_u32.saturating_pow(count - 1))),
            };
            match self.check(context, Check::new(longest_lap), watch)? {
                Some(Finding::Computes) => {}
                Some(Finding::Spins) => return Ok(true),
                None => return Ok(false),
            }
        }
        Ok(false)
    }

    /// Single-steps the thread until the check ends. Returns `None` if it traps first.
    fn check(
        &self,
        context: &mut Context,
        mut check: Check,
        watch: &mut Watch,
    ) -> SysResult<Option<Finding>> {
        let thread_pointer = self.thread_pointer()? as u64;
        let suspect = Suspect { thread: self, context, thread_pointer };

        let mut addresses = BTreeSet::new();
        loop {
            addresses.insert(suspect.context[RIP]);
            match check.observe(&suspect) {
                None => {
                    if !self.step(suspect.context, watch)? {
                        return Ok(None);
                    }
                }
                Some(Finding::Spins) => {
                    known_spins().extend(addresses);
                    return Ok(Some(Finding::Spins));
                }
                Some(Finding::Computes) => return Ok(Some(Finding::Computes)),
            }
        }
    }

    /// Executes one instruction, and returns `false` if that traps.
    pub(super) fn step(&self, context: &mut Context, watch: &mut Watch) -> SysResult<bool> {
        loop {
            match self.go_on(context, Pace::SingleStep, watch)? {
                Stopped::Interrupted => {}
                stopped => return Ok(stopped == Stopped::Stepped),
            }
        }
    }

    /// Resumes the thread until its next signal.
    pub(super) fn go_on(
        &self,
        context: &mut Context,
        pace: Pace,
        watch: &mut Watch,
    ) -> SysResult<Stopped> {
        let step = pace == Pace::SingleStep;
        context[FLAGS] |= if step { TRAP_FLAG } else { 0 };
        self.set_context(context);
        let signal = self.watched_order(RESUME, &[], &mut || watch.check(self))? as i32;

        *context = self.context();
        context[FLAGS] &= !(TRAP_FLAG | RESUME_FLAG);
        if [libc::SIGSYS, libc::SIGTRAP, INTERRUPT as i32].contains(&signal) {
            // These would tell a signal handler whether the thread has ever been single-stepped.
            context[EXCEPTION].fill(0);
        }

        Ok(match signal {
            _ if signal == INTERRUPT as i32 => Stopped::Interrupted,
            // The slot's second word is `si_code`.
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
