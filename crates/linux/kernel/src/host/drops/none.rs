//! Stands in for the breakpoints in drop code, on processors that do not let a thread step itself.

use super::awaits::{Hit, Unwatched};

pub(super) fn arm() -> Result<(), Unwatched> {
    Err(Unwatched::Processor)
}

pub(super) fn take_hits() -> Vec<Hit> {
    Vec::new()
}
