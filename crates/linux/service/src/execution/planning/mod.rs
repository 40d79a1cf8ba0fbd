//! Decides when the faults and calls of a run happen.
//!
//! A case places them at fixed times or after events, and the test's body can add its own. Cases
//! that begin alike share a frozen run, so a run may learn its case only after the start.
//!
//! - `anchors`: faults, calls and preemptions that follow an event
//! - `binding`: when a run learns its case, and which other cases it could still become
//! - `snapshots`: serves further cases from a frozen run
//! - `script`: the faults and calls that the test's body asks for

pub(super) mod anchors;
pub(super) mod binding;
pub(super) mod script;
pub(super) mod snapshots;
