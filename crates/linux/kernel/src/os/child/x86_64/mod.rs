//! Runs a program's thread on x86-64, where it can be single-stepped.

#[path = "../../../../loader/opcode.rs"]
mod opcode;
mod spin;
mod steps;

pub(crate) use opcode::Opcode;

use super::protocol::SHARED;
use super::{Context, Interruption, Stretch, Thread, Trap};
use crate::errno::SysResult;
use spin::Watch;
use steps::Outcome;

/// The processor's number in an executable's header, and its name.
pub(crate) const ELF_MACHINE: u16 = libc::EM_X86_64;
pub(crate) const PROCESSOR: &str = "x86-64";

impl Thread {
    /// Runs the thread until it traps, spins, or reaches a stop of its stretch.
    pub(super) fn run(
        &self,
        context: &mut Context,
        stretch: &mut Stretch,
    ) -> SysResult<Interruption> {
        Ok(match self.step_through(stretch, context)? {
            Outcome::Stopped(stop) => Interruption { spins: false, stop: Some(stop) },
            Outcome::Trapped => Interruption::default(),
            Outcome::Free => Interruption { spins: self.run_freely(context)?, stop: None },
        })
    }

    /// Executes one instruction. Returns its trap, if it has one.
    pub(crate) fn step_once(&self, context: &mut Context) -> SysResult<Option<Trap>> {
        Ok((!self.step(context, &mut Watch::default())?).then(|| self.last_trap()))
    }

    /// Returns the name of a register that the thread uses and that a snapshot would lose, because
    /// it is neither in a signal frame nor the thread pointer.
    pub(super) fn other_thread_register(&self) -> SysResult<Option<&'static str>> {
        /// The `libc` crate has this number only when it is compiled for x86-64.
        const SYS_ARCH_PRCTL: i64 = 158;
        const GET_GS: usize = 0x1004;

        // The call writes its answer to the slot's last word, by that word's address in the
        // program. The word is also the call's unused sixth argument.
        let word = self.slot().words[6].as_ptr() as usize - self.family.shared + SHARED;
        self.call(SYS_ARCH_PRCTL, [GET_GS, word, 0, 0, 0, 0])?;
        Ok((self.word(6) != 0).then_some("GS"))
    }
}
