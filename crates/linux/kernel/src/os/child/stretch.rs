//! Single-steps a thread up to a chosen instruction.
//!
//! A *stretch* is what a thread runs from one system call to its next. Its instructions are counted
//! from that call, so they have the same numbers in each run. A step takes about 10 µs, and changes
//! nothing that the program can see.

use super::protocol::Opcode;
use super::spin::{Stopped, Watch};
use super::{Context, Thread};
use crate::errno::SysResult;
use crate::os::symbols::Stack;
use crate::os::x86::{self, RBP, RCX, RIP, RSP};
use std::sync::atomic::Ordering::Relaxed;

/// A place between two instructions of a thread, counted from its last system call.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Instruction {
    /// The number of instructions before it.
    pub steps: u32,
    /// If set, it is instead the place before the atomic instruction with this number, from 1.
    /// That number survives most changes to the code.
    pub atomic: Option<u32>,
    /// The address of the next instruction when it was last reached. It does not choose the place.
    pub address: u64,
}

/// How far a thread has got in a stretch, and where it will stop.
#[derive(Default)]
pub(crate) struct Stretch {
    stops: Vec<Instruction>,
    /// After this many steps, the thread runs freely, even if some stops remain.
    limit: u32,
    pub(crate) steps: u32,
    atomics: u32,
    /// Whether each round of a repeated string instruction is a step, as it is in older cases.
    pub(crate) counts_rounds: bool,
}

/// How stepping has ended.
pub(super) enum Outcome {
    Stopped(Instruction),
    /// The thread has raised a signal, as for a system call.
    Trapped,
    /// No stop is left within the limit.
    Free,
}

impl Stretch {
    pub(crate) fn new(stops: Vec<Instruction>, limit: u32, counts_rounds: bool) -> Self {
        Self { stops, limit, steps: 0, atomics: 0, counts_rounds }
    }

    /// Lowers the limit, so that at most this many steps remain.
    pub(crate) fn end_within(&mut self, steps: u32) {
        self.limit = self.limit.min(self.steps.saturating_add(steps));
    }

    /// Returns the number of steps to the limit or to the next stop that is no atomic instruction.
    pub(crate) fn allowance(&self) -> Option<u32> {
        let ends = self.stops.iter().map(|stop| stop.atomic.map_or(stop.steps, |_| self.limit));
        let next = ends.filter(|end| (self.steps + 1..=self.limit).contains(end)).min()?;
        Some(next - self.steps)
    }

    /// Removes the stop at which the thread now stands, if there is one.
    pub(crate) fn take_stop(&mut self, is_atomic: bool) -> Option<Instruction> {
        self.atomics += u32::from(is_atomic);
        let index = self.stops.iter().position(|stop| match stop.atomic {
            Some(number) => is_atomic && number == self.atomics,
            None => stop.steps == self.steps,
        })?;
        Some(Instruction { steps: self.steps, ..self.stops.remove(index) })
    }
}

impl Thread {
    pub(super) fn step_through(
        &self,
        stretch: &mut Stretch,
        context: &mut Context,
    ) -> SysResult<Outcome> {
        let steps_left = &self.family.shared().steps_left;
        while let Some(allowance) = stretch.allowance() {
            let opcode = self.opcode(context);
            if opcode == Opcode::Barrier {
                stretch.end_within(0);
                break;
            }
            let is_one_step = opcode == Opcode::Repeated && !stretch.counts_rounds;
            if is_one_step && !self.finish_string(context)? {
                return Ok(Outcome::Trapped);
            }

            steps_left.store(allowance, Relaxed);
            let stopped = self.go_on(context, true, &mut Watch::default());
            stretch.steps += allowance.saturating_sub(steps_left.swap(0, Relaxed));

            match stopped? {
                Stopped::Trapped => return Ok(Outcome::Trapped),
                Stopped::Interrupted => {}
                Stopped::Stepped => {
                    if let Some(stop) = stretch.take_stop(self.opcode(context) == Opcode::Atomic) {
                        return Ok(Outcome::Stopped(Instruction { address: context[RIP], ..stop }));
                    }
                }
            }
        }
        Ok(Outcome::Free)
    }

    /// Runs a repeated string instruction up to its last round, if it can tell which that is, and
    /// otherwise to its end. Returns `false` if it traps.
    fn finish_string(&self, context: &mut Context) -> SysResult<bool> {
        let address = context[RIP];
        x86::hasten_string(self, context.first_chunk_mut().expect("they come first"));
        while context[RIP] == address && context[RCX] > 1 {
            if !self.step(context, &mut Watch::default())? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn opcode(&self, context: &Context) -> Opcode {
        let code: [u8; 16] = x86::peek(self, context[RIP]);
        Opcode::of(|offset| code[offset])
    }

    /// Copies what is needed to name the place at which the thread stands.
    pub(crate) fn capture(&self, context: &Context) -> Stack {
        let mut bytes = vec![0; 32 << 10];
        x86::read_available(self, context[RSP], &mut bytes);
        Stack { ip: context[RIP], sp: context[RSP], bp: context[RBP], bytes, maps: self.maps() }
    }
}

#[test]
fn atomic_instructions_are_recognized() {
    let of = |code: &[u8]| Opcode::of(|offset| code[offset]);
    // lock cmpxchg [rdi], ecx; lock xadd [rdi], ax; xchg [rdi], rax
    for code in [&[0xf0, 0x0f, 0xb1, 0x0f][..], &[0x66, 0xf0, 0x0f, 0xc1, 7], &[0x48, 0x87, 7]] {
        assert!(of(code) == Opcode::Atomic, "{code:x?}");
    }
    // xchg rcx, rbx; mov al, 0xf0; movsb; movss xmm0, [rdi]
    for code in [&[0x48, 0x87, 0xd9][..], &[0xb0, 0xf0], &[0xa4], &[0xf3, 0x0f, 0x10, 7]] {
        assert!(of(code) == Opcode::Plain, "{code:x?}");
    }
    assert!(of(&[0xf3, 0xa4]) == Opcode::Repeated && of(&[0xf3, 0x48, 0xab]) == Opcode::Repeated);
    assert!(of(&[0x9c]) == Opcode::Barrier && of(&[0xf3, 0x90]) == Opcode::Barrier);
}
