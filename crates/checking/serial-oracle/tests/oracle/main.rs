//! Tests the oracle against models of small systems, whose serial runs cost nothing.

mod common;
mod diffs;
mod gaps;
mod generated;
mod ids;
mod json;
mod orders;
mod replies;
mod sagas;
