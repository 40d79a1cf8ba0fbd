//! Stands in for the traps on architectures that have none.
//!
//! Traps catch the system calls that bypass the C library, and need code for each architecture.
//! This module has the interface of `traps/mod.rs`, so that callers need no `cfg`. It reports traps
//! as unavailable, and enabling them does nothing.

pub(super) fn are_available() -> bool {
    false
}

pub(super) use are_available as are_enabled;

/// Returns `None`, because a gap describes what stays real although system calls are trapped.
pub(super) fn clock_gap() -> Option<&'static str> {
    None
}

pub(super) fn prepare(_wanted: bool) {}

pub(super) fn enable_on_this_thread(_is_first: bool) -> std::io::Result<()> {
    Ok(())
}

pub(super) fn thread_pointer() -> *mut libc::c_void {
    unreachable!("only programs have snapshots, and they need traps")
}

pub(super) unsafe fn return_to(_context: *mut libc::c_void) -> ! {
    unreachable!("only programs have snapshots, and they need traps")
}
