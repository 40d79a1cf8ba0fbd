//! Detects a thread that spins while it waits for another thread to change some memory.
//!
//! A long-running thread is interrupted and single-stepped. If its registers repeat, it is stopped
//! at the point in the cycle where their values compare lowest. That point does not depend on when
//! the thread was interrupted, so the run stays deterministic. If they do not repeat, the thread
//! continues, unaffected.

use super::protocol::{INTERRUPT, RESUME};
use super::{Context, Thread};
use crate::errno::SysResult;
use crate::memory::Addr;
use crate::os::raw;

/// The length of the longest cycle that is recognised, in instructions.
const MAX_CYCLE: usize = 2000;
/// The longest cycle that the first interrupt looks for. Most threads that run long are computing,
/// and a step costs as much as a system call. Each further interrupt looks four times as far.
const FIRST_CYCLE: usize = 64;
/// The CPU time after which a thread is first interrupted, in nanoseconds.
const PATIENCE: u64 = 30_000_000;

const R11: usize = 3;
const FLAGS: usize = 17;
const VECTORS: usize = 23;
const TRAP_FLAG: u64 = 1 << 8;
const RESUME_FLAG: u64 = 1 << 16;

/// Decides when to interrupt a thread: each time that its running time has doubled.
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
        if now.saturating_sub(*self.start.get_or_insert(now)) >> self.interrupts >= PATIENCE {
            self.interrupts += 1;
            let arguments = [process as usize, thread.id(), INTERRUPT, 0, 0, 0];
            // SAFETY: the call takes no pointers.
            unsafe { raw::syscall(libc::SYS_tgkill, arguments) };
        }
    }
}

/// How a thread has stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stopped {
    Interrupted,
    Stepped,
    Trapped,
}

impl Thread {
    /// Runs the thread until it traps, or is found to spin. Returns whether it spins.
    pub(super) fn run(&self, context: &mut Context) -> SysResult<bool> {
        let watch = &mut Watch::default();
        while self.go_on(context, false, watch)? == Stopped::Interrupted {
            // Ignore a late interrupt that was meant for the previous call of `run`.
            if watch.interrupts > 0
                && let Some(spins) = self.find_cycle(context, watch)?
            {
                return Ok(spins);
            }
        }
        Ok(false)
    }

    /// Like [`run`](Self::run), but single-steps, and returns `None` if the thread neither traps
    /// nor repeats a state soon.
    fn find_cycle(&self, context: &mut Context, watch: &mut Watch) -> SysResult<Option<bool>> {
        let state = |context: &Context| context[..=FLAGS].to_vec();
        let (first, vectors) = (state(context), self.vector_registers(context));
        let (mut least, mut steps_to_least) = (first.clone(), 0);
        for steps in 1..=MAX_CYCLE.min(FIRST_CYCLE << (2 * watch.interrupts.min(4) - 2)) {
            if !self.step(context, watch)? {
                return Ok(Some(false));
            }
            if state(context) < least {
                (least, steps_to_least) = (state(context), steps);
            } else if state(context) == first && self.vector_registers(context) == vectors {
                for _ in 0..steps_to_least {
                    if !self.step(context, watch)? {
                        return Ok(Some(false));
                    }
                }
                return Ok(Some(true));
            }
        }
        Ok(None)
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

    fn go_on(&self, context: &mut Context, step: bool, watch: &mut Watch) -> SysResult<Stopped> {
        context[FLAGS] |= if step { TRAP_FLAG } else { 0 };
        self.set_context(context);
        let signal = self.watched_order(RESUME, &[], Some(watch))? as i32;
        *context = self.context();
        context[FLAGS] &= !(TRAP_FLAG | RESUME_FLAG);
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

    /// Returns the x87 and SSE registers.
    fn vector_registers(&self, context: &Context) -> Option<[u8; 384]> {
        let mut bytes = [0; 384];
        self.read(Addr(context[VECTORS] as usize).offset(32), &mut bytes).ok().map(|()| bytes)
    }
}
