//! Presents failures to people: counterexamples, stories, explanations, and replays of saved cases.

mod certainty;
pub(crate) mod counterexample;
pub mod drafts;
pub mod invocation;
pub mod json;
pub mod output;
pub(crate) mod refit;
pub(crate) mod replay;
pub mod story;
pub mod unclaimed;
pub mod why;
