//! Stands in for single-stepping on processors that do not let a thread step itself.

use super::threads::Locked;
use libc::ucontext_t;
use std::time::Duration;

pub(super) const SPIN_CHECK_INTERVAL: Duration = Duration::MAX;

pub(super) fn check_for_spinning() {}

pub(super) fn prepare() {}

pub(super) fn disarm() {}

pub(super) fn plan(_: &mut Locked, _is_counted: bool) {}

pub(super) fn resume() {}

pub(super) fn enter_trap() {}

pub(super) fn leave_trap(_: &mut ucontext_t) {}

/// Keeps this thread from being preempted between instructions, until its next system call.
pub fn end_stepping() {}

/// Says why closures cannot be preempted between instructions in this process, if they cannot.
pub fn stepping_gap() -> Option<&'static str> {
    Some("preempting there needs x86-64")
}
