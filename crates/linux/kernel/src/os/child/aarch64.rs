//! Runs a program's thread on arm64, where only a debugger could single-step it.
//!
//! So a thread stops only at its traps. One that spins runs until the deadline, and then makes the
//! verdict unknown.

use super::protocol::RESUME;
use super::{Context, Interruption, Stretch, Thread, Trap};
use crate::errno::{SysResult, unsupported};
use crate::os::symbols::Stack;

/// The processor's number in an executable's header, and its name.
pub(crate) const ELF_MACHINE: u16 = libc::EM_AARCH64;
pub(crate) const PROCESSOR: &str = "arm64";

impl Thread {
    /// Runs the thread until it traps. The stops of a case from x86-64 are missed.
    pub(super) fn run(&self, context: &mut Context, _: &mut Stretch) -> SysResult<Interruption> {
        self.set_context(context);
        self.order(RESUME, &[])?;
        *context = self.context();
        Ok(Interruption::default())
    }

    /// Would execute one instruction.
    pub(crate) fn step_once(&self, _: &mut Context) -> SysResult<Option<Trap>> {
        unsupported("a single step on arm64")
    }

    /// Would copy the stack, but only that of x86-64 can be unwound.
    pub(crate) fn capture(&self, _: &Context) -> Option<Stack> {
        None
    }

    /// Names a register in use that neither a signal frame nor the thread pointer covers.
    pub(super) fn other_thread_register(&self) -> SysResult<Option<&'static str>> {
        Ok(None)
    }
}
