//! Presents results to people: counterexamples, traces, explanations and the results of replays.
//! It runs no case. `campaign` and `triage` do that.

pub mod counterexample;
pub(crate) mod describe;
pub mod invocation;
pub mod output;
pub(crate) mod replayed;
pub mod trace;
pub mod unclaimed;
pub mod verbosity;
pub mod why;
