//! The registers of an x86-64 thread.

use crate::memory::Addr;
use crate::os::child::Context;
use std::ops::{Index, IndexMut};

/// A position in `gregset_t`.
#[derive(Clone, Copy)]
pub(crate) enum Register {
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
        (registers[Register::Rip], registers[Register::Rsp]) = (entry as u64, stack as u64);
        registers
    }

    /// Returns the initial registers of a child that this thread creates with `clone`.
    pub(super) fn of_child(mut self, child: &Context, stack: Addr) -> Self {
        (self[Register::Rax], self[Register::Vectors]) = (0, Self(*child)[Register::Vectors]);
        if !stack.is_null() {
            self[Register::Rsp] = stack.0 as u64;
        }
        self
    }

    pub(crate) fn address(&self, register: Register) -> Addr {
        Addr(self[register] as usize)
    }

    /// Returns the arguments of a system call.
    pub(crate) fn arguments(&self) -> [usize; 6] {
        use Register::{R8, R9, R10, Rdi, Rdx, Rsi};
        [Rdi, Rsi, Rdx, R10, R8, R9].map(|register| self[register] as usize)
    }
}
