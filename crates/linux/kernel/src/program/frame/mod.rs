//! Enters and leaves signal handlers. `cpu` has the layout of their stack frames.

#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
#[cfg_attr(not(target_arch = "aarch64"), path = "x86_64.rs")]
mod cpu;

use super::signals::{Effect, Info, SignalStack};
use crate::errno::{Errno, Stop, SysResult};
use crate::id::ThreadId;
use crate::signal::Action;
use crate::state::Kernel;

/// The contents of a signal frame, besides the thread's registers.
#[derive(Clone, Copy)]
struct Entry {
    info: Info,
    action: Action,
    /// The address below which the frame goes.
    top: usize,
    /// The signal mask and the alternate stack from before the handler.
    mask: u64,
    stack: SignalStack,
}

impl Kernel {
    /// Delivers a signal to a thread. Fails with [`Stop::Exit`] if that ends its process.
    pub(crate) fn deliver_signal(&mut self, thread: ThreadId, info: Info) -> SysResult<()> {
        let pid = self.programs.task(thread).pid;
        let fatal = match self.programs.process(pid).effect(info.signal) {
            // A stop signal has had its effect when it was taken.
            Effect::Ignore | Effect::Stop => return Ok(()),
            Effect::Terminate => info.signal,
            Effect::Handle => match self.enter_handler(thread, info) {
                Ok(()) => return Ok(()),
                // As on Linux, a stack on which the frame cannot be written kills the process.
                Err(_) => libc::SIGSEGV,
            },
        };
        self.exit_process(pid, fatal);
        Err(Stop::Exit)
    }

    /// Pushes a signal frame, and makes the thread continue in its handler.
    fn enter_handler(&mut self, thread: ThreadId, info: Info) -> Result<(), Errno> {
        let memory = self.programs.memory(thread);
        let mask = self.signals.mask(thread);
        let pid = self.programs.task(thread).pid;
        let action = self.programs.process(pid).action(info.signal);
        if action.has(libc::SA_RESETHAND) {
            self.programs.process(pid).actions.remove(&info.signal);
        }

        let task = self.programs.task(thread);
        let pointer = task.registers.stack_pointer();
        let stack = task.signal_stack;
        let top = match action.has(libc::SA_ONSTACK) && stack.len > 0 && !stack.holds(pointer) {
            true => stack.start.offset(stack.len).0,
            false => pointer.0.wrapping_sub(cpu::RED_ZONE),
        };
        // A call such as `ppoll` has replaced the mask. The handler returns to the original one.
        let saved_mask = task.saved_mask.take().unwrap_or(mask);
        let entry = Entry { info, action, top, mask: saved_mask, stack: stack.seen_from(pointer) };
        cpu::push(task, &memory, &entry)?;

        self.signals.set_mask(thread, mask | action.blocks(info.signal));
        Ok(())
    }

    /// Restores the state from before a signal handler, as `rt_sigreturn` does. Returns the
    /// restored value of the result register, so that storing this call's result leaves it
    /// unchanged.
    pub(crate) fn leave_handler(&mut self, thread: ThreadId) -> SysResult {
        let memory = self.programs.memory(thread);
        let mask = cpu::pop(self.programs.task(thread), &memory)?;
        self.signals.set_mask(thread, mask);
        Ok(self.programs.task(thread).registers.result())
    }
}
