//! Tests searches, traces and case files through the crate's public API.

mod determinism;
mod hard_cases;
mod invocation;
mod repeats;
mod round_trip;
mod text;
mod trace;
