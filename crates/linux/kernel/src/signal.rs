//! Signal masks, and the signals that a closure (code under test that runs in our own process)
//! sends to itself. Signals to separate programs are in `program::signals`.
//!
//! Each process of a closure has its own handlers, as it has the statics that they use.

use crate::id::ThreadId;
use crate::memory::plain;
use crate::os::statics::{self, ImageId};
use std::collections::BTreeMap;

plain! {
    /// The kernel's `struct sigaction`.
    struct Action { handler: usize, flags: u64, restorer: usize, mask: u64 }
}

impl Action {
    pub(crate) fn has(&self, flag: i32) -> bool {
        self.flags & u64::from(flag as u32) != 0
    }

    /// Returns the signals that are blocked in addition while this handles `signal`.
    pub(crate) fn blocks(&self, signal: i32) -> u64 {
        self.mask | if self.has(libc::SA_NODEFER) { 0 } else { bit(signal) }
    }
}

pub(crate) const MAX_SIGNAL: i32 = 64;
/// The first real-time signal. Several instances of such a signal can be pending at once.
pub(crate) const FIRST_REAL_TIME: i32 = 32;

#[derive(Default)]
pub(crate) struct Signals {
    /// Each process's actions. A handler relies on the statics of the process that has set it.
    actions: BTreeMap<(ImageId, i32), Action>,
    /// The blocked signals of each thread, as bits.
    pub(crate) masks: BTreeMap<ThreadId, u64>,
    /// The pending signals of closures, each with its thread and its `si_code`.
    pub(crate) pending: Vec<(ThreadId, i32, i32)>,
}

/// Returns a signal's bit in a mask.
pub(crate) fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

impl Signals {
    pub(crate) fn action(&self, signal: i32) -> Action {
        // Rust programs start with `SIGPIPE` ignored.
        let handler = if signal == libc::SIGPIPE { libc::SIG_IGN } else { libc::SIG_DFL };
        self.actions
            .get(&(statics::loaded(), signal))
            .copied()
            .unwrap_or(Action { handler, ..Action::default() })
    }

    pub(crate) fn set_action(&mut self, signal: i32, action: Action) {
        self.actions.insert((statics::loaded(), signal), action);
        if action.handler == libc::SIG_IGN {
            self.pending.retain(|(_, pending, _)| *pending != signal);
        }
    }

    pub(crate) fn mask(&self, thread: ThreadId) -> u64 {
        self.masks.get(&thread).copied().unwrap_or(0)
    }

    pub(crate) fn set_mask(&mut self, thread: ThreadId, mask: u64) {
        self.masks.insert(thread, mask & !(bit(libc::SIGKILL) | bit(libc::SIGSTOP)));
    }

    /// Takes a signal that the thread must handle now, with its `si_code` and its action.
    pub(crate) fn take_pending(&mut self, thread: ThreadId) -> Option<(i32, i32, Action)> {
        let pending = self.pending.iter().enumerate();
        let due =
            pending.filter(|(_, entry)| entry.0 == thread && self.mask(thread) & bit(entry.1) == 0);
        let (position, _) = due.min_by_key(|(_, entry)| entry.1)?;
        let (_, signal, code) = self.pending.remove(position);
        let action = self.action(signal);
        if action.has(libc::SA_RESETHAND) {
            self.actions.remove(&(statics::loaded(), signal));
        }
        Some((signal, code, action))
    }
}

/// Returns whether a signal's default action is to do nothing.
pub(crate) fn is_ignored_by_default(signal: i32) -> bool {
    matches!(signal, libc::SIGCHLD | libc::SIGCONT | libc::SIGURG | libc::SIGWINCH)
}
