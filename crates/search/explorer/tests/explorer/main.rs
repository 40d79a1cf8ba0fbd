//! Tests searches, traces and case files through the crate's public API.

mod determinism;
mod invocation;
mod hard_cases;
mod repeats;
mod round_trip;
mod text;
mod trace;
