//! Decides whether reports include their details.
//!
//! By default, a failure has its trace, its signature, its file and one command that repeats it. A
//! pass has what was checked, and what the user can still do to reach more. A line that warns of a
//! possible false pass is never a detail.

use std::sync::atomic::{AtomicBool, Ordering};

/// The variable that asks for the details. It also passes `--verbose` on to a test's program.
pub const VARIABLE: &str = "TRIBUNAL_VERBOSE";

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

/// Adds the details to all later reports of this process.
pub fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

/// Returns whether the user has asked for the details.
#[expect(clippy::disallowed_methods, reason = "this changes no run, but only its report")]
pub fn is_verbose() -> bool {
    let is_on = |value: String| !["", "0", "false"].contains(&value.as_str());
    IS_ENABLED.load(Ordering::Relaxed) || std::env::var(VARIABLE).is_ok_and(is_on)
}

/// Iterates over these lines if the user has asked for the details, and otherwise over none.
pub fn details<T>(lines: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    is_verbose().then_some(lines).into_iter().flatten()
}
