//! The registers of an x86-64 thread, and what Linux keeps in them.

use crate::memory::{Addr, Memory};
use crate::os::child::{Context, Trap};
use std::ops::{Index, IndexMut};

/// Returns `AT_HWCAP`: the features that every x86-64 processor has.
pub(super) fn features() -> usize {
    0x078b_fbff
}

/// A position in `gregset_t`.
#[derive(Clone, Copy)]
pub(super) enum Register {
    R8 = 0,
    R9 = 1,
    R10 = 2,
    Rdi = 8,
    Rsi = 9,
    Rdx = 12,
    Rax = 13,
    Rcx = 14,
    Rsp = 15,
    Rip = 16,
    Flags = 17,
    /// The address of the vector registers, in the loader's signal frame.
    Vectors = 23,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Registers(pub(crate) Context);

impl Index<Register> for Registers {
    type Output = u64;

    fn index(&self, register: Register) -> &u64 {
        &self.0[register as usize]
    }
}

impl IndexMut<Register> for Registers {
    fn index_mut(&mut self, register: Register) -> &mut u64 {
        &mut self.0[register as usize]
    }
}

impl Registers {
    /// Returns the registers with which a program starts.
    pub(super) fn at_entry(loader: &Context, entry: usize, stack: usize) -> Self {
        let mut registers = Self::default();
        registers[Register::Vectors] = Self(*loader)[Register::Vectors];
        registers[Register::Rip] = entry as u64;
        registers[Register::Rsp] = stack as u64;
        registers
    }

    /// Returns the initial registers of a child that this thread creates with `clone`.
    pub(super) fn of_child(mut self, child: &Context, stack: Addr) -> Self {
        self[Register::Rax] = 0;
        self[Register::Vectors] = Self(*child)[Register::Vectors];
        if !stack.is_null() {
            self[Register::Rsp] = stack.0 as u64;
        }
        self
    }

    pub(super) fn address(&self, register: Register) -> Addr {
        Addr(self[register] as usize)
    }

    pub(crate) fn stack_pointer(&self) -> Addr {
        self.address(Register::Rsp)
    }

    pub(crate) fn next_instruction(&self) -> Addr {
        self.address(Register::Rip)
    }

    pub(crate) fn jump(&mut self, to: Addr) {
        self[Register::Rip] = to.0 as u64;
    }

    /// Returns the number and the arguments of a system call.
    pub(crate) fn call(&self) -> (i64, [usize; 6]) {
        use Register::{R8, R9, R10, Rax, Rdi, Rdx, Rsi};
        (self[Rax] as i64, [Rdi, Rsi, Rdx, R10, R8, R9].map(|register| self[register] as usize))
    }

    pub(super) fn result(&self) -> usize {
        self[Register::Rax] as usize
    }

    pub(crate) fn set_result(&mut self, result: i64) {
        self[Register::Rax] = result as u64;
    }

    /// Rewinds the thread to its system call. Returns the call's number, which shares `rax` with
    /// the result, so that storing it as the result leaves the call unchanged.
    pub(crate) fn restart_call(&mut self) -> usize {
        const SYSCALL_LEN: u64 = 2;
        self[Register::Rip] -= SYSCALL_LEN;
        self[Register::Rax] as usize
    }

    /// Returns the instruction that has trapped, if it reads the CPU's counter.
    pub(crate) fn counter_read(&self, trap: &Trap, memory: &dyn Memory) -> Option<CounterRead> {
        match (trap.signal, trap.code, memory.get::<[u8; 3]>(self.next_instruction()).ok()?) {
            (libc::SIGSEGV, libc::SI_KERNEL, [0x0f, 0x31, _]) => Some(CounterRead::Rdtsc),
            (libc::SIGSEGV, libc::SI_KERNEL, [0x0f, 0x01, 0xf9]) => Some(CounterRead::Rdtscp),
            _ => None,
        }
    }

    /// Emulates an instruction that `counter_read` has recognized, with `ticks` as the counter's
    /// value.
    pub(crate) fn finish_counter_read(&mut self, read: CounterRead, ticks: u64) {
        self[Register::Rax] = ticks & 0xffff_ffff;
        self[Register::Rdx] = ticks >> 32;

        // Skip the instruction. `rdtscp` also returns the number of the core.
        match read {
            CounterRead::Rdtsc => self[Register::Rip] += 2,
            CounterRead::Rdtscp => {
                self[Register::Rcx] = 0;
                self[Register::Rip] += 3;
            }
        }
    }
}

/// An instruction that reads the CPU's counter.
#[derive(Clone, Copy)]
pub(crate) enum CounterRead {
    Rdtsc,
    Rdtscp,
}
