//! Signal masks, and the signals that a closure (code under test that runs in our own process)
//! sends to itself. Signals to separate programs are in `program::signals`.
//!
//! Closures share their signal handlers across all machines, just as they share the statics that
//! the handlers use.

use crate::memory::plain;
use crate::scheduler::ThreadId;
use std::collections::BTreeMap;

plain! {
    /// The kernel's `struct sigaction`.
    struct Action { handler: usize, flags: u64, restorer: usize, mask: u64 }
}

impl Action {
    pub(crate) fn has(&self, flag: i32) -> bool {
        self.flags & u64::from(flag as u32) != 0
    }
}

pub(crate) const MAX_SIGNAL: i32 = 64;

#[derive(Default)]
pub(crate) struct Signals {
    actions: BTreeMap<i32, Action>,
    /// The blocked signals of each thread, as bits.
    pub(crate) masks: BTreeMap<ThreadId, u64>,
    pub(crate) pending: Vec<(ThreadId, i32)>,
}

/// Returns a signal's bit in a mask.
pub(crate) fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

impl Signals {
    pub(crate) fn action(&self, signal: i32) -> Action {
        // Rust programs start with `SIGPIPE` ignored.
        let handler = if signal == libc::SIGPIPE { libc::SIG_IGN } else { libc::SIG_DFL };
        self.actions.get(&signal).copied().unwrap_or(Action { handler, ..Action::default() })
    }

    pub(crate) fn set_action(&mut self, signal: i32, action: Action) {
        self.actions.insert(signal, action);
    }

    pub(crate) fn mask(&self, thread: ThreadId) -> u64 {
        self.masks.get(&thread).copied().unwrap_or(0)
    }

    pub(crate) fn set_mask(&mut self, thread: ThreadId, mask: u64) {
        self.masks.insert(thread, mask & !(bit(libc::SIGKILL) | bit(libc::SIGSTOP)));
    }

    /// Takes a signal that the thread must handle now, with its action.
    pub(crate) fn take_pending(&mut self, thread: ThreadId) -> Option<(i32, Action)> {
        let due =
            |&(to, signal): &(ThreadId, i32)| to == thread && self.mask(to) & bit(signal) == 0;
        let (_, signal) = self.pending.remove(self.pending.iter().position(due)?);
        let action = self.action(signal);
        if action.has(libc::SA_RESETHAND) {
            self.actions.remove(&signal);
        }
        (action.handler > libc::SIG_IGN).then_some((signal, action))
    }
}
