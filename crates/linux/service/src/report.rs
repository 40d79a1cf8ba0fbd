//! The parts of a trial's report that only services have.
//!
//! Each module formats some lines from a search's totals, and `subject` puts them in order. No
//! verdict is decided here: `evidence::rules` does that.
//!
//! - `tried`: the cases, their faults, and the marks that they have reached
//! - `checked`: what they have checked, and what they have left unchecked
//! - `serial`: the serial runs of `[requests]`, and their masks
//! - `failovers`: whether a replicated system has had any
//! - `races`: how far the search for races between system calls has come
//! - `probes`: the settings that vary, and the invariants
//! - `untested`: what a pass has not exercised
//! - `warnings`: mistakes that may have weakened the test
//! - `notes`: failures that may be the harness's doing
//! - `json`: the report's evidence as JSON

mod checked;
mod failovers;
mod json;
mod notes;
mod probes;
mod races;
mod serial;
mod sites;
mod tried;
mod untested;
mod warnings;

use explorer::{Field, field};
pub(crate) use notes::{COUNTED_CALLS, advise, note};

/// Formats the line for something that a pass says nothing about.
fn not_exercised(what: &str) -> Field {
    field!("not exercised", "{what}")
}
