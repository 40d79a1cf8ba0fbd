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
    /// Runs the thread until it traps. Any preemptions between instructions, as in a case that was
    /// saved on x86-64, do not happen.
    pub(super) fn run(&self, context: &mut Context, _: &mut Stretch) -> SysResult<Interruption> {
        self.set_context(context);
        self.order(RESUME, &[])?;
        *context = self.context();
        Ok(Interruption::default())
    }

    /// Fails as unsupported, because a thread cannot be single-stepped on arm64.
    pub(crate) fn step_once(&self, _: &mut Context) -> SysResult<Option<Trap>> {
        unsupported("a single step on arm64")
    }

    /// Returns `None`, because only x86-64 stacks can be unwound.
    pub(crate) fn capture(&self, _: &Context) -> Option<Stack> {
        None
    }

    /// Returns `None`, because no register is known here that a snapshot would lose. On x86-64, the
    /// `GS` base is one.
    pub(super) fn other_thread_register(&self) -> SysResult<Option<&'static str>> {
        Ok(None)
    }
}
