//! Collects the inputs of a verdict other than the body's own result.
//!
//! They show whether the run has checked anything, has panicked, or cannot be trusted.
//!
//! - `evidence`: the events from which a case's evidence is derived
//! - `failovers`: whether a replicated system has had to replace a machine
//! - `invariants`: the claims of `agree` and `never_decreases`
//! - `panics`: the panic hook, and the main futures that it watches
//! - `strays`: files outside the disks
//! - `statics`: the statics that a test expects to share with its nodes

pub(super) mod evidence;
mod failovers;
pub(super) mod invariants;
pub(super) mod panics;
pub(super) mod statics;
pub(super) mod strays;
