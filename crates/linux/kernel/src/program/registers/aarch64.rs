//! The registers of an arm64 thread, and what Linux keeps in them.

use crate::memory::{Addr, Memory};
use crate::os::child::{CONTEXT_WORDS, Context, Trap};
use crate::os::raw;

/// The positions in a context that have no number of their own, after `x0` to `x28`.
pub(super) const FRAME_POINTER: usize = 29;
pub(super) const LINK: usize = 30;
pub(super) const STACK_POINTER: usize = 31;
pub(super) const PROGRAM_COUNTER: usize = 32;
pub(super) const STATE: usize = 33;
/// The address of the vector registers, in the loader's signal frame.
pub(super) const VECTORS: usize = 34;

/// The bit of the state that lets the processor speculate past stores. Code runs slower with this
/// bit clear.
pub(super) const SPECULATION: u64 = 1 << 12;

const INSTRUCTION_LEN: u64 = 4;

/// Returns `AT_HWCAP`: floating point, NEON, cryptography, CRC and atomics, if the host has them.
/// SVE stays hidden, because a simulated signal frame has no room for its registers.
pub(super) fn features() -> usize {
    raw::auxiliary(libc::AT_HWCAP) & 0x1fb
}

#[derive(Clone, Copy)]
pub(crate) struct Registers(pub(crate) Context);

impl Registers {
    /// Returns the registers with which a program starts.
    pub(super) fn at_entry(loader: &Context, entry: usize, stack: usize) -> Self {
        let mut words = [0; CONTEXT_WORDS];
        words[VECTORS] = loader[VECTORS];
        words[STATE] = loader[STATE] & SPECULATION;
        words[PROGRAM_COUNTER] = entry as u64;
        words[STACK_POINTER] = stack as u64;
        Self(words)
    }

    /// Returns the initial registers of a child that this thread creates with `clone`.
    pub(super) fn of_child(mut self, child: &Context, stack: Addr) -> Self {
        self.set_result(0);
        self.0[VECTORS] = child[VECTORS];
        if !stack.is_null() {
            self.0[STACK_POINTER] = stack.0 as u64;
        }
        self
    }

    pub(crate) fn stack_pointer(&self) -> Addr {
        Addr(self.0[STACK_POINTER] as usize)
    }

    pub(crate) fn next_instruction(&self) -> Addr {
        Addr(self.0[PROGRAM_COUNTER] as usize)
    }

    pub(crate) fn jump(&mut self, to: Addr) {
        self.0[PROGRAM_COUNTER] = to.0 as u64;
    }

    /// Returns the number and the arguments of a system call, in the order that x86-64 has.
    pub(crate) fn call(&self) -> (i64, [usize; 6]) {
        let number = (self.0[8] as i32).into();
        let mut arguments = std::array::from_fn(|index| self.0[index] as usize);
        if number == libc::SYS_clone {
            // On arm64, `clone` takes the thread pointer before the address for the child's id.
            arguments.swap(3, 4);
        }
        (number, arguments)
    }

    pub(super) fn result(&self) -> usize {
        self.0[0] as usize
    }

    pub(crate) fn set_result(&mut self, result: i64) {
        self.0[0] = result as u64;
    }

    /// Rewinds the thread to its system call. Returns the call's first argument, which shares `x0`
    /// with the result, so that storing it as the result leaves the call unchanged.
    pub(crate) fn restart_call(&mut self) -> usize {
        self.0[PROGRAM_COUNTER] -= INSTRUCTION_LEN;
        self.0[0] as usize
    }

    /// Returns the instruction that has trapped, if it reads the CPU's counter or its frequency.
    pub(crate) fn counter_read(&self, trap: &Trap, memory: &dyn Memory) -> Option<CounterRead> {
        let is_refused = (trap.signal, trap.code) == (libc::SIGSEGV, libc::SI_KERNEL);
        CounterRead::of(memory.get(self.next_instruction()).ok().filter(|_| is_refused)?)
    }

    /// Emulates an instruction that `counter_read` has recognized, with `ticks` as the counter's
    /// value.
    pub(crate) fn finish_counter_read(&mut self, read: CounterRead, ticks: u64) {
        read.finish(&mut self.0[..=LINK], || ticks);
        self.0[PROGRAM_COUNTER] += INSTRUCTION_LEN;
    }
}

/// An instruction that reads the CPU's counter or its frequency.
#[derive(Clone, Copy)]
pub(crate) struct CounterRead {
    destination: usize,
    is_frequency: bool,
}

impl CounterRead {
    pub(crate) fn of(instruction: u32) -> Option<Self> {
        // The encodings of `mrs`, whose lowest bits select the destination.
        const DESTINATION: u32 = 0x1f;
        const CNTFRQ: u32 = 0xd53b_e000;
        const CNTVCT: u32 = 0xd53b_e040;
        const CNTVCTSS: u32 = 0xd53b_e0c0;

        let source = instruction & !DESTINATION;
        let destination = (instruction & DESTINATION) as usize;
        matches!(source, CNTFRQ | CNTVCT | CNTVCTSS)
            .then_some(Self { destination, is_frequency: source == CNTFRQ })
    }

    /// Writes its result to one of `x0` to `x30`.
    pub(crate) fn finish(self, registers: &mut [u64], ticks: impl FnOnce() -> u64) {
        // The simulated counter runs at 1 GHz on every host.
        let value = if self.is_frequency { 1_000_000_000 } else { ticks() };

        // The last destination is the zero register, which has no slot.
        if let Some(register) = registers.get_mut(self.destination) {
            *register = value;
        }
    }
}
