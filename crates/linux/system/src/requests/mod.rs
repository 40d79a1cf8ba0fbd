//! Tests a system that has no client program: through `[requests]`, or through a *journey*.
//!
//! A case makes the user's requests concurrently and under faults. It passes if some *serial run*,
//! which makes one request at a time and has no faults, gives the same replies and the same state.
//!
//! - `keys`, `declared`, `pasted`: what the test's file says, and its mistakes
//! - `journey`: a recorded script, whose writes take the place of those requests
//! - `journey_sweep`: plans which of those writes meet, and under which faults
//! - `requester`: makes the requests of one run, and logs their results
//! - `judge`: gets the oracle its serial runs, and turns its finding into a verdict

pub(crate) mod declared;
pub(crate) mod journey;
pub(crate) mod journey_sweep;
pub(crate) mod judge;
pub(crate) mod keys;
mod pasted;
pub(crate) mod requester;
pub(crate) mod script_files;
mod watched;
